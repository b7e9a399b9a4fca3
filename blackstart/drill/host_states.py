"""Read each host's state before a fault, and wait for it to come back afterwards."""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial

from blackstart.drill.lockouts import read_lockout_risks
from blackstart.drill.log import DrillLog
from blackstart.drivers.base import Site
from blackstart.drivers.bounded import gather
from blackstart.errors import DriverError
from blackstart.hoststate.assessment import Assessment
from blackstart.hoststate.changes import Problem
from blackstart.hoststate.logs import read_logs
from blackstart.hoststate.model import YOUNG_S, HostState
from blackstart.hoststate.read import PAUSE_S, READ_S, StateReader
from blackstart.hoststate.subjects.units import should_stay_active
from blackstart.invariants.came_back import HostRecord, judge_unreadable
from blackstart.model.quantities import format_time_left
from blackstart.model.subjects import AT_ONCE
from blackstart.model.verdict import Judgement
from blackstart.runtime.redaction import without_secrets
from blackstart.safety.terms import Note, NoteKind

FORMAT = 1
FILE = "host-states.json"
POLL_S = 3.0
LONGEST_POLL_S = 15.0


@dataclass
class _Wait:
    """The wait for one host. ``is_confirming`` means that its latest read showed no loss."""

    began: float
    deadline: float
    due_at: float
    is_last: bool = False
    was_incomplete: bool = False
    is_confirming: bool = False


@dataclass
class HostStates:
    """The states of a site's hosts during one drill."""

    site: Site
    log: DrillLog
    _records: dict[str, HostRecord] = field(default_factory=dict)

    @property
    def _readers(self) -> Mapping[str, StateReader]:
        return {**(self.site.state_readers or {}), **(self.site.guest_readers or {})}

    def read_baselines(self) -> None:
        """Read each host twice. A host that does not answer is recorded with its error."""
        if not self._readers:
            return
        self.log.note(Note("reading what each host runs, answers and keeps", NoteKind.WAITING))
        first = self._each({name: it.read for name, it in self._readers.items()})
        self.site.clock.sleep(PAUSE_S)
        second = self._each(
            {
                name: partial(self._readers[name].read_baseline, state)
                for name, state in first.items()
                if isinstance(state, HostState)
            }
        )
        nodes = self.site.inventory.nodes
        for name, state in (first | second).items():
            if isinstance(state, HostState):
                runner = self._readers[name].runner
                risks = read_lockout_risks(runner, name, state) if name in nodes else ()
                self._records[name] = HostRecord(state, lockout_risks=risks)
            else:
                is_optional = name in (self.site.guest_readers or {})
                self._records[name] = HostRecord(None, error=str(state), is_optional=is_optional)
        self._save()

    def wait_until_back(
        self, deadlines: Mapping[str, float], report: Callable[[str], None]
    ) -> None:
        """Read each host until it has lost nothing, or until its deadline has passed.

        A loss must persist for the inventory's ``settle`` time, even after the deadline. A complete
        host is read once more if it had a loss, or if a service has not run for the hold time yet.
        """
        clock = self.site.clock
        began, poll_s = clock.monotonic(), POLL_S
        waits = {
            name: _Wait(began, deadlines.get(name, 0.0), due_at=began)
            for name, it in self._records.items()
            if it.before is not None
        }
        while waits:
            wake_at = max(min(it.due_at for it in waits.values()), clock.monotonic())
            clock.sleep(max(wake_at - clock.monotonic(), 0.0))
            due = {name: it for name, it in waits.items() if it.due_at <= wake_at}
            self._read([*due], {name for name, it in due.items() if it.is_last})
            texts = {name: self._plan_next_read(name, it, poll_s) for name, it in due.items()}
            waits = {name: it for name, it in waits.items() if texts.get(name) != ""}
            if any(texts.values()):
                report("; ".join(filter(None, texts.values())))
            poll_s = min(poll_s * 1.3, LONGEST_POLL_S)
        self._explain()
        self._save()

    def _plan_next_read(self, name: str, wait: _Wait, poll_s: float) -> str:
        """Set when to read a host again, and return what is awaited; nothing if it is decided."""
        if wait.is_last:
            return ""
        now, inventory = self.site.clock.monotonic(), self.site.inventory
        lost, pending = self._open(name)
        if lost or pending:
            until = wait.began + inventory.settle + (0 if lost else YOUNG_S)
            if pending or not all(it.final for it in lost):
                until = max(until, wait.deadline)
            wait.due_at, wait.is_last = now + poll_s, now + poll_s >= until
            wait.was_incomplete, wait.is_confirming = True, False
            left = format_time_left(until - now)
            return f"{name} to come back ({left}): {[*lost, *pending][0].text}"
        hold_s = inventory.hold - _youngest_age_s(self._records[name])
        if wait.is_confirming or not (hold_s > 0 or wait.was_incomplete):
            return ""
        wait.due_at, wait.is_confirming = now + max(hold_s, POLL_S), True
        return f"{name} to stay healthy"

    def judge_lost_logins(self) -> Iterator[Judgement]:
        """Explain each login that still fails after a fault whose end could not be observed."""
        self._read([name for name, it in self._records.items() if it.before is not None], set())
        for name, record in self._records.items():
            if record.before is not None and record.after is None:
                yield from judge_unreadable(name, record, twin=self.site.twin)[0]

    @property
    def records(self) -> Mapping[str, HostRecord]:
        """Return what was recorded; nothing on a simulated site, which has no host to read."""
        return self._records

    def _each(
        self, reads: Mapping[str, Callable[[], HostState]]
    ) -> dict[str, HostState | DriverError]:
        batches = -(-len(reads) // AT_ONCE)
        return dict(gather(reads, workers=AT_ONCE, timeout_s=2 * READ_S * max(batches, 1)))

    def _read(self, names: list[str], last: set[str]) -> None:
        reads = {
            name: partial(self._readers[name].read, self._records[name].before, last=name in last)
            for name in names
        }
        for name, state in self._each(reads).items():
            if isinstance(state, HostState):
                self._records[name] = replace(self._records[name], after=state, error="")
            else:
                self.site.runner.forget(name)
                self._records[name] = replace(self._records[name], after=None, error=str(state))

    def _assess(self, name: str) -> Assessment | None:
        today = datetime.fromtimestamp(self.site.clock.wall(), UTC).date()
        return self._records[name].assess(self.site.inventory, name, today)

    def _open(self, name: str) -> tuple[list[Problem], list[Problem]]:
        """Return a host's losses, and what is still starting or could not be read just now."""
        result = self._assess(name)
        if result is None:
            return [Problem(part="login", text=self._records[name].error)], []
        lost = [it.problem for it in result.losses if not it.is_pending]
        pending = [it.problem for it in result.losses if it.is_pending]
        return lost, [*pending, *(it for it in result.unread if not it.final)]

    def _explain(self) -> None:
        """Add the logs of the units and containers that have lost something."""
        for name, record in self._records.items():
            if result := self._assess(name):
                logs = read_logs(self._readers[name].runner, name, result.owners, result.before)
                self._records[name] = replace(record, logs=logs)

    def _save(self) -> None:
        hosts = {
            name: {
                when: state.model_dump(mode="json", exclude_defaults=True)
                for when, state in (("before", it.before), ("after", it.after))
                if state is not None
            }
            for name, it in self._records.items()
        }
        if hosts:
            self.log.save(FILE, json.dumps({"format": FORMAT, "hosts": without_secrets(hosts)}))


def _youngest_age_s(record: HostRecord) -> float:
    """Return for how long the service or container that started last has been running."""
    state = record.after or HostState()
    units = state.units.value.units if state.units.value else {}
    ages = [
        it.age_s
        for name, it in units.items()
        if it.sub == "running" and should_stay_active(name, units)
    ]
    ages += [it.age_s for it in (state.containers.value or {}).values() if it.status == "running"]
    return min((it for it in ages if it is not None and it >= 0), default=math.inf)
