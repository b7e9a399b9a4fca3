"""The last test of a host's boot, and what has changed since."""

from datetime import datetime
from typing import Literal

from pydantic import AwareDatetime

from blackstart.model.results.verdict import Verdict
from blackstart.model.values.ages import format_age
from blackstart.model.values.observed import Record

_OUTCOMES = {Verdict.PASS: "passed", Verdict.FAIL: "failed", Verdict.UNPROVEN: "was unproven"}


class BootTest(Record):
    """The verdict on a real boot or on a twin."""

    method: Literal["real boot", "twin"]
    at: AwareDatetime
    verdict: Verdict


class BootTestStatus(Record):
    """How well the next boot of a host is known.

    ``changed`` has the kinds of software that changed after the ``last`` test, such as
    ``packages``. It is ``None`` if that could not be read.
    """

    last: BootTest | None = None
    changed: tuple[str, ...] | None = None

    @property
    def is_current(self) -> bool:
        """Whether the last test passed with the host's present software."""
        return self.last is not None and self.last.verdict is Verdict.PASS and self.changed == ()

    def describe(self, now: datetime) -> str:
        """Return the last test and the later changes, in one sentence."""
        if self.last is None:
            return "no real boot or twin has been judged yet"
        if self.changed is None:
            since = "later changes could not be read"
        elif self.changed:
            since = f"changed since: {', '.join(self.changed)}"
        else:
            since = "kernel, packages, units and images are unchanged"
        outcome, age = _OUTCOMES[self.last.verdict], format_age(self.last.at, now)
        return f"a {self.last.method} {outcome} {age}; {since}"
