"""Hold providers back in a twin's next boot, and read from its journal which order occurred.

The twin ends a hold by itself, because ssh may be among the services that wait.
"""

import re
import shlex
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from blackstart.copies.twin.races.model import (
    DELAY_S,
    DelayedBootPlan,
    ServiceDependencyGraph,
    StartupRaceFix,
)
from blackstart.copies.twin.upgrade.session import TwinSshSession
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Unproven
from blackstart.model.hosts.races import NETWORK
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.startup.timeline import BootTimeline, read_timeline

SH = ShellScriptFile(__file__)
SIGNAL = "blackstart: providers released"
"""What the twin writes to its serial port at the end of a hold."""
PATIENCE_S = 80
"""The longest wait for a slow start job. Its default timeout is 90 s."""
LONGEST_HOLD_S = 300
POLL_S = 3
_JOURNAL_LAG_S = 3
_WAIT_ONLINE = tuple(
    f"{manager}-wait-online.service"
    for manager in ("systemd-networkd", "NetworkManager", "ifupdown", "connman")
)
"""These are held with the link, so that their timeouts do not run meanwhile."""
_MARK = re.compile(r"^\[ *([\d.]+)\] .*?blackstart-races\S*: (\w+) ?(\S*)$", re.MULTILINE)


def install(
    session: TwinSshSession,
    topology: ServiceDependencyGraph,
    plan: DelayedBootPlan,
    nics: Sequence[str],
) -> None:
    """Prepare the hold of the twin's next boot. Raises ``Unproven``."""
    containers = topology.containers
    units = sorted(plan.held - {NETWORK, *containers})
    timed = {topology.managers.get(name, name) for name in plan.timed if name not in containers}
    awaited = {topology.managers.get(name, name) for name in plan.awaited} - timed
    variables = {
        "containers": " ".join(containers[name] for name in plan.held if name in containers),
        "timed": " ".join(containers[name] for name in plan.timed if name in containers),
        "nics": " ".join(nics) if NETWORK in plan.held else "",
        "awaited": " ".join(sorted(awaited)),
        "is_timed": "1" if plan.timed else "",
        "delay": DELAY_S,
        "patience": PATIENCE_S,
        "limit": LONGEST_HOLD_S * session.slowness,
        "poll": POLL_S,
        "signal": SIGNAL,
    }
    session.run(
        SH("remove") + SH("install"),
        "\n".join(f"{name}={shlex.quote(str(value))}" for name, value in variables.items()),
        SH("controller"),
        SH("runc"),
        " ".join([*units, *(_WAIT_ONLINE if NETWORK in plan.held else ())]),
        " ".join(sorted(timed)),
    )


def replace_fixes(
    session: TwinSshSession, old: Collection[StartupRaceFix], new: Collection[StartupRaceFix]
) -> None:
    """Undo the fixes that are no longer wanted, and run the new ones as they are printed."""
    kept = {file for fix in new for file in fix.files}
    if files := sorted({file for fix in old for file in fix.files} - kept):
        session.run('rm -f -- "$@"', *files)
    for fix in new:
        if fix not in old:
            session.run(fix.command)


@dataclass(frozen=True, slots=True)
class BootEventLog:
    """The order of one boot. ``marks`` has the first time of each event that ``holds.sh`` logs."""

    topology: ServiceDependencyGraph
    timeline: BootTimeline
    marks: Mapping[tuple[str, str], float]

    @classmethod
    def read(
        cls, session: TwinSshSession, topology: ServiceDependencyGraph, state: HostState
    ) -> BootEventLog:
        """Read the twin's present boot. Raises ``Unproven`` or ``DriverError``."""
        timeline = read_timeline(session.runner, session.name, state)
        return cls.parse(topology, timeline, session.run(SH("marks")))

    @classmethod
    def parse(
        cls, topology: ServiceDependencyGraph, timeline: BootTimeline, text: str
    ) -> BootEventLog:
        """Parse the marks. Raises ``Unproven`` if the journal lacks the hold or the starts."""
        marks = {(event, name): float(at) for at, event, name in reversed(_MARK.findall(text))}
        if ("released", "") not in marks or not timeline.attempts:
            raise Unproven("the twin's journal does not record the order of its boot")
        return cls(topology, timeline, marks)

    @property
    def released_at(self) -> float:
        """When the hold ended."""
        return self.marks["released", ""]

    def marked(self, event: str) -> list[str]:
        """Return the units or containers that had an event."""
        return [name for kind, name in self.marks if kind == event]

    def started_at(self, name: str, *, is_lost: bool = False) -> float | None:
        """Return when a consumer was first started, or when its manager failed to start it."""
        container = self.topology.containers.get(name, "")
        if ("held", container) in self.marks:
            return self.released_at
        own = self.marks.get(("started", container)) or self.timeline.started_at(name)
        manager = self.topology.managers.get(name)
        if manager and (not container or (own is None and is_lost)):
            return self.timeline.started_at(manager)
        return own

    def is_early(self, consumer: str, *, is_lost: bool = False) -> bool:
        """Return whether a consumer faced the whole delay. For a lost one, any part suffices."""
        start = self.started_at(consumer, is_lost=is_lost)
        lead_s = _JOURNAL_LAG_S if is_lost else DELAY_S - _JOURNAL_LAG_S
        return start is not None and self.released_at - start >= lead_s

    def is_late(self, provider: str) -> bool:
        """Return whether a provider was not started before the release."""
        if provider == NETWORK:
            return ("unplugged", "") in self.marks
        start = self.started_at(provider)
        if start is None:  # nothing may have activated it
            starts = (
                attempts[-1].start for attempts in self.timeline.attempts.values() if attempts
            )
            is_complete = any(start >= self.released_at for start in starts)
            return is_complete and provider not in self.topology.containers
        return start >= self.released_at - _JOURNAL_LAG_S

    def is_waiting(self, consumer: str) -> bool:
        """Return whether a consumer's start depended on a job that ran until the release."""
        running = {name for name in self.marked("running") if not name.startswith("blackstart-")}
        if consumer in self.topology.containers:  # such as `docker compose up`
            return not running.isdisjoint(self.topology.predecessors(consumer)) or any(
                self.topology.managers[consumer] in self.topology.predecessors(name)
                for name in running
            )
        return not running.isdisjoint(self.topology.predecessors(consumer))

    def gave_up_s(self, consumer: str) -> float | None:
        """Return how long after its first start a consumer ended, unless it runs again."""
        attempts = self.timeline.attempts.get(consumer, [])
        if consumer in self.marked("rescued"):
            attempts = attempts[:-1]
        if not attempts or attempts[-1].end is None:
            return None
        return attempts[-1].end - (self.started_at(consumer) or attempts[0].start)
