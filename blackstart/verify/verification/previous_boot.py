"""Read which boot a host is in, how the previous one ended, and what the owner had stopped.

Recognising a Docker container that was removed before the shutdown needs a persistent journal, and
a file system that records creation times. It does not work for Podman.
"""

import json
import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.model import DIGEST_DIGITS, ContainerState, HostState
from blackstart.verify.verification.removals import PackageRemoval, find_removals, removal_scripts

# The message ids of systemd's catalog.
SHUTDOWN, STOPPED = "98268866d1d54a499c4e98921d93bc40", "9d1aaa27d60140bd96365438aad20286"
STARTING, STARTED = "7d4958e842da4a758f6c1cdc7b36dcc5", "39f53479d3a045ac8e11786248231fbf"
START_FAILED = "be02cf6855d2428ba40df7e9d022f03d"
SUCCEEDED, FAILED = "7ad2d189f7e94e70a38c781354912448", "d9b373ed55a64feb8242e02dbe79a49c"
_EVENTS = (STOPPED, STARTING, STARTED, START_FAILED, SUCCEEDED, FAILED)
STOP_TIMEOUT_S = 100.0
"""How long a unit may take to stop after one that it is bound to has ended."""
_SAME_S = 1.0
_OF_USER = "user:"
"""The prefix that tells a user's unit from the system's unit of the same name."""
TARGET_DELAY_S = 5.0
"""How long after the start of a shutdown systemd may log that it stopped the default target."""
_STOP_CODES = ("0", "137", "143")
_SH = sections.ShellScriptFile(__file__)


@dataclass(frozen=True, slots=True)
class PreviousBoot:
    """Whether the previous boot ended cleanly, and what the owner has stopped or removed.

    ``removals`` has the package with which a unit or port was removed, by its key.
    ``interrupted_jobs`` are the services of timers that were running at an unclean stop.
    """

    clean: bool | None = None
    units: frozenset[str] = frozenset()
    containers: frozenset[str] = frozenset()
    removals: Mapping[str, PackageRemoval] = field(default_factory=dict)
    interrupted_jobs: tuple[str, ...] = ()

    def excuses(self, problem: StateRegression, before: HostState) -> bool:
        """Return whether a lost unit or container was stopped or removed on purpose."""
        if problem.key in self.removals:
            return self.removals[problem.key].is_named
        if problem.part == "containers":
            container = (before.containers.value or {}).get(problem.subject)
            return container is not None and container.name in self.containers
        if problem.part == "podman":
            return any({unit, _OF_USER + unit} & self.units for unit in problem.needs)
        return problem.part in ("units", "user_units") and _unit_of(problem) in self.units


def _unit_of(problem: StateRegression) -> str:
    if problem.part == "user_units":
        return _OF_USER + problem.owner
    return problem.subject if problem.part == "units" else problem.owner


class LostUnitsAndContainers(NamedTuple):
    """The lost units, each with those that it requires, and the lost containers.

    They ran at the Unix time ``since``. See ``read_previous_boot`` for ``settled_at``.
    """

    since: float
    settled_at: float
    requires: Mapping[str, Sequence[str]]
    containers: Sequence[ContainerState]


class _ShutdownJournalEntry(NamedTuple):
    boot: str
    at: float
    message: str
    unit: str


def _run(runner: CommandRunner, host: str, **scripts: str) -> dict[str, tuple[str, ...]]:
    wanted = [sections.shell_section(name, 60, text) for name, text in scripts.items()]
    timeout_s = sections.max_duration_s(wanted) + sections.LOGIN_S
    answers = sections.run(runner, host, wanted, timeout_s=timeout_s)
    return {name: output.lines if output.error is None else () for name, output in answers.items()}


def read_change_times(runner: CommandRunner, host: str) -> dict[str, datetime] | None:
    """Return when a host's kernel, packages, units and images last changed, on our clock.

    Returns ``None`` if that cannot be read.
    """
    with suppress(DriverError, ValueError, OverflowError):
        lines, now = _run(runner, host, changes=_SH("changes"))["changes"], datetime.now(UTC)
        ages = map(str.split, lines)
        return {kind: now - timedelta(seconds=int(age_s)) for kind, age_s in ages} or None
    return None


def read_previous_boot(
    runner: CommandRunner,
    host: str,
    before: HostState,
    lost: Collection[StateRegression],
    settled_at: float,
) -> PreviousBoot:
    """Read what has happened to lost units and containers since the earlier state.

    ``settled_at`` is the host's time from which a stop in the present boot counts as the owner's.
    Raises ``DriverError``.
    """
    known = before.units.value.units if before.units.value else {}
    names = {*map(_unit_of, lost)}
    requires = {name: known[name].requires for name in names if name in known}
    docker = before.containers.value or {}
    containers = [
        docker[problem.subject]
        for problem in lost
        if problem.part == "containers" and problem.subject in docker
    ]
    events = [f"MESSAGE_ID={message}" for message in _EVENTS]
    units = [f"UNIT={unit}" for name, needed in requires.items() for unit in (name, *needed)]
    matches = ["_PID=1", *events, *units] if units else []
    if of_users := [name for name in names if name.startswith(_OF_USER) and name != _OF_USER]:
        requires |= dict.fromkeys(of_users, ())
        matches += ["+", *events] if matches else events
        matches += [f"USER_UNIT={name.removeprefix(_OF_USER)}" for name in of_users]
    since = {"SINCE": before.taken_at}
    scripts = {"shutdown": _SH("shutdown", **since, SHUTDOWN=SHUTDOWN, STOPPED=STOPPED)}
    if matches:
        scripts["units"] = _SH("units", **since, MATCHES=shlex.join(matches))
    if containers:
        scripts["docker"] = _SH("docker")
        scripts["scopes"] = _SH("scopes", **since, MATCHES=shlex.join(events))
    items = LostUnitsAndContainers(before.taken_at, settled_at, requires, containers)
    output = _run(runner, host, **scripts, **removal_scripts(before, lost))
    previous, removals = parse_previous_boot(output, items), find_removals(output, before, lost)
    # The package manager stops a unit as the owner would, even if it was not asked to.
    stopped = frozenset(unit for unit in previous.units if f"units/{unit}" not in removals)
    jobs = _read_interrupted_jobs(runner, host, before) if previous.clean is False else ()
    return replace(previous, units=stopped, removals=removals, interrupted_jobs=jobs)


def _read_interrupted_jobs(runner: CommandRunner, host: str, before: HostState) -> tuple[str, ...]:
    """Return the services of timers whose last run has no end in the previous boot's journal."""
    if (systemd := before.units.value) is None:
        return ()
    # A timer can also start a daemon, and a job that had failed before is no loss of this boot.
    jobs = {
        name: unit
        for name, unit in systemd.units.items()
        if systemd.triggers.get(name, "").endswith(".timer") and name.endswith(".service")
        if not unit.is_up and unit.active != "failed"
    }
    if not jobs:
        return ()
    matches = [*(f"MESSAGE_ID={event}" for event in _EVENTS), *(f"UNIT={name}" for name in jobs)]
    lines = _run(runner, host, jobs=_SH("jobs", MATCHES=shlex.join(matches)))["jobs"]
    last_events = {entry.unit: entry.message for entry in _parse_entries(lines)}
    # systemd logs a oneshot service as started when it has finished.
    return tuple(
        name
        for name, unit in sorted(jobs.items())
        if last_events.get(name) == STARTING
        or (last_events.get(name) == STARTED and unit.type != "oneshot")
    )


def parse_previous_boot(
    output: Mapping[str, Sequence[str]], items: LostUnitsAndContainers
) -> PreviousBoot:
    """Interpret the script's output. Without a persistent journal, no earlier stop is known."""
    entries = [*_parse_entries(output["shutdown"])]
    last = next((entry for entry in entries if not entry.message), None)
    began = {entry.boot: entry.at - TARGET_DELAY_S for entry in entries if entry.message == STOPPED}
    began |= {entry.boot: entry.at for entry in reversed(entries) if entry.message == SHUTDOWN}
    ends = ({last.boot: last.at} | began) if last else {}
    times = _ManualStopWindows(items.since, ends, items.settled_at)
    units = _stopped_units([*_parse_entries(output.get("units", ()))], items, times)
    docker = _DockerState.parse(output.get("docker", ()), output.get("scopes", ()))
    return PreviousBoot(
        clean=last.boot in began if last else None,
        units=frozenset(units),
        containers=frozenset(
            container.name for container in items.containers if docker.was_ended(container, times)
        ),
    )


def _parse_entries(lines: Iterable[str]) -> Iterator[_ShutdownJournalEntry]:
    for line in lines:
        with suppress(ValueError, LookupError, TypeError):
            fields = json.loads(line)
            at = int(fields["__REALTIME_TIMESTAMP"]) / 1e6
            unit = (
                _OF_USER + fields["USER_UNIT"]
                if "USER_UNIT" in fields
                else str(fields.get("UNIT", ""))
            )
            yield _ShutdownJournalEntry(fields["_BOOT_ID"], at, fields.get("MESSAGE_ID", ""), unit)


@dataclass(frozen=True, slots=True)
class _ManualStopWindows:
    """The times at which a stop is neither part of a shutdown nor of a boot."""

    since: float
    shutdowns: Mapping[str, float]
    settled_at: float

    def precedes_shutdown(self, at: float) -> bool:
        return self.since <= at < min(self.shutdowns.values(), default=0.0)

    def has_entry(self, entry: _ShutdownJournalEntry) -> bool:
        if entry.boot in self.shutdowns:
            return entry.at <= self.shutdowns[entry.boot]
        return entry.at >= self.settled_at


def _stopped_units(
    entries: list[_ShutdownJournalEntry], items: LostUnitsAndContainers, times: _ManualStopWindows
) -> Iterator[str]:
    """Yield the units whose last event is a stop that did not follow another unit's end."""
    stops = [entry for entry in entries if entry.message == STOPPED]
    unasked_ends = [
        end
        for end in entries
        if end.message in (SUCCEEDED, FAILED)
        and not any(stop.unit == end.unit and abs(stop.at - end.at) < _SAME_S for stop in stops)
    ]
    jobs = {entry.unit: entry for entry in entries if entry.message not in (SUCCEEDED, FAILED)}
    for unit, required in items.requires.items():
        entry = jobs.get(unit)
        if entry is None or entry.message != STOPPED or not times.has_entry(entry):
            continue
        ends = (end for end in unasked_ends if end.unit in required)
        if not any(0 <= entry.at - end.at < STOP_TIMEOUT_S for end in ends):
            yield unit


@dataclass
class _DockerState:
    """Docker's containers, the directory that holds them, and the last event of each one's scope.

    ``is_complete`` means that Docker lists every container in that directory; after a change of its
    storage driver, it does not.
    """

    containers: dict[str, list[str]] = field(default_factory=dict)
    stopped_by_hand: set[str] = field(default_factory=set)
    scopes: dict[str, _ShutdownJournalEntry] = field(default_factory=dict)
    created_at: float = 0.0
    changed_at: float = 0.0
    is_complete: bool = False

    @classmethod
    def parse(cls, lines: Sequence[str], scopes: Iterable[str]) -> _DockerState:
        docker = cls()
        for line in lines:
            match line.split():
                case ["container", name, *fields] if len(fields) == 5:
                    docker.containers[name.removeprefix("/")] = fields
                case ["by-hand", identifier]:
                    docker.stopped_by_hand.add(identifier)
                case ["directory", created, changed, count]:
                    with suppress(ValueError):
                        docker.created_at, docker.changed_at = float(created), float(changed)
                        docker.is_complete = int(count) == len(docker.containers)
        for entry in _parse_entries(scopes):
            docker.scopes[entry.unit.removeprefix("docker-")[:DIGEST_DIGITS]] = entry
        return docker

    def was_ended(self, container: ContainerState, times: _ManualStopWindows) -> bool:
        """Return whether the owner has stopped or removed a container."""
        if container.name not in self.containers:
            return self._was_removed(container, times)
        identifier, status, oom_killed, code, finished = self.containers[container.name]
        if (status, oom_killed) != ("exited", "false"):
            return False
        at, by_hand = (
            datetime.fromisoformat(finished).timestamp(),
            identifier in self.stopped_by_hand,
        )
        if times.precedes_shutdown(at):
            return by_hand or code in _STOP_CODES
        return by_hand and at >= times.settled_at

    def _was_removed(self, container: ContainerState, times: _ManualStopWindows) -> bool:
        """Return whether a container is gone although Docker still has the same data."""
        if not (self.is_complete and 0 < self.created_at <= times.since <= self.changed_at):
            return False
        present = {fields[0][:DIGEST_DIGITS] for fields in self.containers.values()}
        is_owners = {
            identifier: entry.message != STARTED and times.has_entry(entry)
            for identifier, entry in self.scopes.items()
            if identifier not in present
        }
        if times.precedes_shutdown(self.changed_at):
            return is_owners.get(container.id, True)
        if container.restart == "remove":  # it also vanishes when it crashes
            return False
        if container.id not in is_owners:
            return times.settled_at <= times.since  # the host has not rebooted
        # A container that vanished in the shutdown may have been this one's replacement.
        boot = self.scopes[container.id].boot
        return is_owners[container.id] and all(
            is_owners[other] for other in is_owners if self.scopes[other].boot == boot
        )
