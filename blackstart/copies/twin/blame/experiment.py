"""Start a twin's failed services again, and record what each of them tries to reach.

``observer.pl`` attributes packets by control group, so all services can start together. It cannot
show who followed a path, and it may not run at all. Then a service is started once more, alone.

The observer needs Perl, cgroup v2 and BPF in the twin. Without them, all traffic during a service's
restart counts as that service's own.
"""

import shlex
import time
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from blackstart.copies.twin.blame.services import (
    TwinServiceStatus,
    UnitOrContainer,
    parse_statuses,
    status_sections,
)
from blackstart.copies.twin.blame.traffic import UnansweredTraffic, failed_traffic
from blackstart.copies.twin.blame.usage import with_prefix
from blackstart.copies.twin.link import TwinNetworkLink
from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError
from blackstart.pace import paced

SH = sections.ShellScriptFile(__file__)
DIRECTORY = "/run/blackstart-observer"
LIMIT_S = paced(45.0)
"""How long a service may take to fail again: longer than a lookup with two silent name servers."""
WATCH_S = paced(35.0)
"""How long a running service is watched: longer than the usual interval between two attempts."""
POLL_S = 2.0


@dataclass(frozen=True, slots=True)
class ServiceToObserve:
    """A service to observe. One that is not ``restarted`` is watched while it runs."""

    service: UnitOrContainer
    status: TwinServiceStatus
    cgroup: str
    restarted: bool


@dataclass(frozen=True, slots=True)
class ServiceObservation:
    """What was observed of one service.

    Attributes:
        traffic: Its own failed requests; ``None`` if they could not be recorded.
        dropped: The addresses for which the network dropped frames while it ran alone, if its own
            packets do not show everything.
        planted: The missing paths whose use would have been noticed.
        followed: Those that it used.
        recovered: Whether it stayed up this time.
        exited: Whether it ended again by itself, so that it was not merely slow.
    """

    restarted: bool = True
    traffic: UnansweredTraffic | None = None
    dropped: frozenset[str] = frozenset()
    planted: frozenset[str] = frozenset()
    followed: frozenset[str] = frozenset()
    recovered: bool = False
    exited: bool = False


@dataclass(frozen=True, slots=True)
class TwinServiceObserver:
    """Observes services in a twin.

    Attributes:
        paths: What the host has and the twin lacks: devices, and the entries of network mounts.
        explains: Reports whether a service's own packets explain its loss.
        limit_s: The longest time for one start.
    """

    runner: CommandRunner
    name: str
    network: TwinNetworkLink
    paths: Collection[str]
    explains: Callable[[ServiceObservation], bool]
    limit_s: float = LIMIT_S

    def run(
        self, subjects: Sequence[ServiceToObserve], provoke: Callable[[], object] | None = None
    ) -> dict[UnitOrContainer, ServiceObservation]:
        """Return what each service did, or nothing if the twin stops answering.

        ``provoke`` makes running services use their backends.
        """
        with suppress(DriverError):
            return self._run(subjects, provoke) if subjects else {}
        return {}

    def _run(
        self, subjects: Sequence[ServiceToObserve], provoke: Callable[[], object] | None
    ) -> dict[UnitOrContainer, ServiceObservation]:
        restarted = [it for it in subjects if it.restarted]
        runs = self._round(subjects, restarted, provoke)
        unclear = [
            it
            for it in restarted
            if _is_unclear(runs[it.service]) and not self.explains(runs[it.service])
        ]
        for subject in restarted if len(subjects) > 1 else ():
            if subject in unclear:
                runs |= self._round([subject], restarted)
            else:
                runs[subject.service] = replace(
                    runs[subject.service], followed=frozenset(), dropped=frozenset()
                )
        self._restore(restarted, runs)
        return runs

    def _round(
        self,
        subjects: Sequence[ServiceToObserve],
        stopped: Sequence[ServiceToObserve],
        provoke: Callable[[], object] | None = None,
    ) -> dict[UnitOrContainer, ServiceObservation]:
        started = [it for it in subjects if it.restarted]
        arguments = [str(int(self.limit_s + paced(900)))]
        arguments += (f"cgroup={it.cgroup}" for it in subjects)
        arguments += (f"path={it}" for it in sorted(self.paths) if started)
        program = shlex.quote(Path(__file__).with_name("observer.pl").read_text())
        observe = SH(
            "observe", DIRECTORY=DIRECTORY, PROGRAM=program, ARGUMENTS=shlex.join(arguments)
        )
        try:
            self._execute(_all("stop", stopped), observe)
            earlier, began = Counter(self.network.unanswered), time.monotonic()
            self._execute(_all("start", started))
            if provoke is not None:
                provoke()
            last = self._wait(started)
            if len(started) < len(subjects):
                time.sleep(max(began + WATCH_S - time.monotonic(), 0))
            dropped = frozenset(Counter(self.network.unanswered) - earlier)
        finally:
            lines = self._execute(SH("collect", DIRECTORY=DIRECTORY))
        runs = {}
        for number, it in enumerate(subjects):
            run = parse_run(lines, number, restarted=it.restarted)
            is_incomplete = run.traffic is None or it.status.runs_containers
            lifetime_s = it.status.lifetime_s
            is_late = lifetime_s is not None and 2 * lifetime_s < self.limit_s
            now = last.get(it.service)
            runs[it.service] = replace(
                run,
                dropped=dropped if is_incomplete and it.restarted else frozenset(),
                recovered=now is not None and now.is_up and not now.restarts and is_late,
                exited=now is not None and _has_ended(now) and now.result != "timeout",
            )
        return runs

    def _wait(
        self, subjects: Sequence[ServiceToObserve]
    ) -> dict[UnitOrContainer, TwinServiceStatus]:
        """Wait until each service has ended or the time is up, and return the last statuses."""
        deadline = time.monotonic() + self.limit_s
        waiting = [it.service for it in subjects]
        statuses: dict[UnitOrContainer, TwinServiceStatus] = {}
        while waiting and time.monotonic() < deadline:
            time.sleep(POLL_S)
            wanted = status_sections(waiting)
            found = parse_statuses(waiting, self._sections(wanted))
            statuses |= found
            waiting = [it for it, now in found.items() if not _has_ended(now)]
        return statuses

    def _restore(
        self,
        subjects: Sequence[ServiceToObserve],
        runs: Mapping[UnitOrContainer, ServiceObservation],
    ) -> None:
        """Stop what was down and has come up, and resume the restart loops."""
        looping = [it for it in subjects if it.status.is_running or it.status.will_restart]
        down = [it for it in subjects if it not in looping]
        resumed = [it for it in looping if not runs[it.service].recovered]
        self._execute(_all("stop", down), _all("start", resumed))

    def _execute(self, *scripts: str) -> list[str]:
        wanted = [sections.shell_section(f"step{n}", 120, it) for n, it in enumerate(scripts) if it]
        answers = self._sections(wanted) if wanted else {}
        return [line for it in answers.values() for line in it.lines]

    def _sections(
        self, wanted: Sequence[sections.ScriptSection]
    ) -> Mapping[str, sections.ScriptSectionOutput]:
        timeout_s = sections.max_duration_s(wanted)
        return sections.run(self.runner, self.name, wanted, timeout_s=timeout_s)


def _has_ended(status: TwinServiceStatus) -> bool:
    return not status.is_running or status.restarts > 0


def _is_unclear(run: ServiceObservation) -> bool:
    """Return whether only a start of its own can show what a service tries to reach."""
    return not run.recovered and bool(run.followed or run.dropped)


def _all(verb: str, subjects: Sequence[ServiceToObserve]) -> str:
    """Return a script that starts or stops services in parallel."""
    jobs = [f"{{ {it.service.command(verb)}; }} >/dev/null 2>&1 &" for it in subjects]
    return " ".join([*jobs, "wait"]) if jobs else ""


def parse_run(lines: Sequence[str], number: int, *, restarted: bool) -> ServiceObservation:
    """Return what the output of ``observer.pl`` says about the control group with this number."""
    if "end" not in lines:
        return ServiceObservation(restarted)
    traffic = None
    with suppress(ValueError):
        own = (it.split() for it in with_prefix(f"packet {number}", lines))
        packets = [(direction == "1", bytes.fromhex(data)) for direction, data in own]
        traffic = failed_traffic(packets) if f"watching {number}" in lines else None
    planted, followed = (
        frozenset(with_prefix(word, lines) if restarted else ()) for word in ("planted", "followed")
    )
    return ServiceObservation(restarted, traffic, planted=planted, followed=followed)
