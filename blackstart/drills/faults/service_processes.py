"""List the processes of a host's services and containers, and decide which of them must return.

A service also runs jobs and on-demand workers, which nothing replaces when they are killed. Only a
process that has run since its service started is certain to belong to it.

A process that started over two minutes after its service may be a one-off job, so its absence is
only unproven.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Annotated

from pydantic import BaseModel, ConfigDict, Field

from blackstart.drills.faults.service_reference import SafeName
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Rejected
from blackstart.model.faults.service_target import ServiceKind
from blackstart.pace import paced

_SH = ShellScriptFile(__file__)
READ_TIMEOUT_S = paced(60.0)
TICKS_PER_S = 100
LONG_LIVED_S = 60
"""The age from which a process counts as long-lived. In a younger service, half its age."""
STARTUP_S = 120
"""The seconds after a service's start in which a new process counts as part of the service."""
_POOL_MANAGER = re.compile(
    r"apache2|httpd|php-fpm.*|uwsgi.*|postgres|postmaster|smbd.*|winbindd|sshd|master|dovecot"
    r"|exim4?|spamd|x?inetd|systemd-udevd"
)
"""Programs that start children as their load requires, and so need not replace one."""


@dataclass(frozen=True, slots=True)
class ProcessEntry:
    """A process with memory of its own.

    Attributes:
        start_ticks: When it started, since the boot. With the PID, this identifies it.
        kib: Its memory in RAM and swap, by which the OOM killer chooses.
        service: Its system unit, the short ID of its container, or ``-``.
        command: A checksum of its executable, name and arguments. A BusyBox applet keeps the
            arguments of the shell that started it.
        program: A checksum of its executable and name.
    """

    pid: int
    parent: int
    start_ticks: int
    kib: int
    oom_score_adj: int
    service: str
    command: int
    program: int
    name: str


class ExpectedProcesses(BaseModel):
    """Processes of one service with the same command, and how many must run after a kill.

    Attributes:
        cgroup: The unit or short container ID, as it appears in the kernel's record of a kill.
        count: How many must have this ``command``. With 0, only the service must run.
        program_count: How many with this ``program`` suffice, if the arguments have changed.
        optional: Whether they started late, and so may have been started on demand.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    kind: ServiceKind
    service: SafeName
    cgroup: SafeName
    pids: Annotated[tuple[int, ...], Field(min_length=1)]
    name: str
    command: int
    count: int
    program: int
    program_count: int
    optional: bool = False


@dataclass(frozen=True, slots=True)
class ProcessTable:
    """The processes of a host; ``total_kib`` is the size of its RAM and swap."""

    uptime_s: int
    total_kib: int
    processes: tuple[ProcessEntry, ...]

    def of_service(self, cgroup: str) -> list[ProcessEntry]:
        """Return the processes of a unit or a short container ID."""
        return [process for process in self.processes if process.service == cgroup]

    def long_lived(self, cgroup: str) -> list[ProcessEntry]:
        """Return the processes of a service, omitting its short-lived children."""
        processes, now = self.of_service(cgroup), (self.uptime_s + 1) * TICKS_PER_S
        began = min((process.start_ticks for process in processes), default=now)
        latest = now - min(LONG_LIVED_S * TICKS_PER_S, (now - began) // 2)
        return [process for process in processes if process.start_ticks <= latest]

    def expected(self, kind: ServiceKind, service: str, cgroup: str) -> Iterator[ExpectedProcesses]:
        """Yield what must return after a kill, for each command of a service."""
        processes = self.long_lived(cgroup)
        began = min((process.start_ticks for process in processes), default=0)
        programs = Counter(process.program for process in self.of_service(cgroup))
        managers = {process.pid for process in processes if _POOL_MANAGER.fullmatch(process.name)}
        unpooled = [process for process in processes if process.parent not in managers]
        permanent = [
            process
            for process in unpooled
            if process.start_ticks - began <= STARTUP_S * TICKS_PER_S
        ]
        for command in dict.fromkeys(process.command for process in processes):
            group = [process for process in processes if process.command == command]
            optional = not _count_command(permanent, command)
            counted = unpooled if optional else permanent
            yield ExpectedProcesses(
                kind=kind,
                service=service,
                cgroup=cgroup,
                pids=tuple(process.pid for process in group),
                name=group[0].name,
                command=command,
                count=_count_command(counted, command),
                program=group[0].program,
                program_count=programs[group[0].program],
                optional=optional,
            )


def _count_command(processes: Sequence[ProcessEntry], command: int) -> int:
    return sum(process.command == command for process in processes)


def with_process_list(script: str) -> str:
    """Return a script in which the shell function ``list_processes`` is defined."""
    return _SH("functions") + script


def read_processes(site: SiteDrivers, host: str) -> ProcessTable:
    """Read the processes of a host. Raises ``DriverError``."""
    result = site.runner.run(host, with_process_list("list_processes"), timeout_s=READ_TIMEOUT_S)
    try:
        totals, *lines = result.stdout.splitlines()
        uptime_s, total_kib = map(int, totals.split())
        processes = sorted(map(_parse_process, lines), key=lambda process: process.pid)
    except ValueError as error:
        reason = result.stderr.strip() or error
        raise Rejected(f"{host}: the processes could not be listed: {reason}") from error
    return ProcessTable(uptime_s, total_kib, tuple(processes))


def _parse_process(line: str) -> ProcessEntry:
    *numbers, service, command, program, name = line.split(" ", 8)
    pid, parent, start_ticks, kib, score = map(int, numbers)
    return ProcessEntry(
        pid, parent, start_ticks, kib, score, service, int(command), int(program), name
    )
