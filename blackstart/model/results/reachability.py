"""Whether a host or API of the inventory is reachable, and how to fix it if not."""

from collections.abc import Iterable
from enum import StrEnum

from blackstart.model.results.fix_record import RecordWithFix
from blackstart.model.results.verdict import Verdict, worst


class ConnectivityState(StrEnum):
    """The result of contacting a host or API.

    ``wrong``: it answers, but refuses the login or shows too little. ``away``: it does not answer.
    ``closed``: it has ``ssh: none``, which is not an error.
    """

    REACHED = "reached"
    WRONG = "wrong"
    AWAY = "away"
    CLOSED = "closed"


class ConnectivityResult(RecordWithFix):
    """The result of contacting one host or API; ``fix`` is a command or an instruction."""

    thing: str
    state: ConnectivityState
    said: str
    fix: str = ""


_VERDICTS = {
    ConnectivityState.REACHED: Verdict.PASS,
    ConnectivityState.WRONG: Verdict.FAIL,
    ConnectivityState.AWAY: Verdict.UNPROVEN,
}


def verdict_of(things: Iterable[ConnectivityResult]) -> Verdict:
    """Return fail if a login is wrong; unproven if anything is unreachable, or there are none."""
    return worst(_VERDICTS[item.state] for item in things if item.state in _VERDICTS)
