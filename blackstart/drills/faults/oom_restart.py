"""Wait for the processes that the OOM killer killed, and restart their services if they stay away.

The drill and its undo use one script, so that they agree on what has returned.
"""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Annotated, Literal

from pydantic import Field

from blackstart.drills.faults.service_processes import (
    READ_TIMEOUT_S,
    ExpectedProcesses,
    with_process_list,
)
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Rejected
from blackstart.linux.systemd import quote_units
from blackstart.model.faults.steps import UndoStep
from blackstart.pace import paced
lazy from blackstart.drills.faults.oom_advice import advise

_SH = ShellScriptFile(__file__)
RETURN_S = paced(120.0)
"""Seconds within which a killed process must run again, once memory is free."""
SETTLE_S = 5.0
"""Seconds for systemd or Docker to notice a kill; until then, the service seems to run."""
BootId = Annotated[str, Field(pattern=r"^[a-z0-9-]{1,64}$")]


def restart_script() -> str:
    """Return the script that lists, restarts or checks killed processes."""
    return with_process_list(_SH("restart"))


class RestartKilledServicesStep(UndoStep):
    """Undo step: start or restart each service that lacks a process which the kernel killed.

    Only kills after the kernel's log record ``newest`` count. It is ``None`` for SIGKILL, which the
    kernel does not log. ``uptime_s`` is the time of the plan.
    """

    is_replaced_by_reboot = True
    kind: Literal["restart-killed"] = "restart-killed"
    boot_id: BootId
    newest: int | None
    uptime_s: int
    expected: tuple[ExpectedProcesses, ...]

    def command(self) -> str:
        """Return the command that restarts them; a slow start continues in the background."""
        return self._run("restart")

    def proof(self) -> str:
        """Return a test that each killed process runs again, in a running service."""
        return self._run("check")

    def list_missing_command(self) -> str:
        """Return the command that prints the index and state of each missing entry."""
        return self._run("list")

    def by_hand(self) -> str:
        services = {(entry.kind, entry.service) for entry in self.expected}
        if len(services) != 1:
            return (
                "dmesg | grep oom-kill:  # then restart the services and containers that it names"
            )
        ((kind, service),) = services
        return f"{'systemctl' if kind == 'unit' else 'docker'} restart {quote_units(service)}"

    def _run(self, action: str) -> str:
        rows = "\n".join(
            f"{index} {entry.kind} {entry.service} {entry.cgroup} {entry.command} {entry.count} "
            f"{entry.program} {entry.program_count} {entry.optional:d} "
            + " ".join(map(str, entry.pids))
            for index, entry in enumerate(self.expected)
        )
        newest = "" if self.newest is None else str(self.newest)
        arguments = (action, self.boot_id, newest, str(self.uptime_s), rows)
        return shlex.join(["sh", "-c", restart_script(), "sh", *arguments])


@dataclass(frozen=True, slots=True)
class UnrecoveredProcesses:
    """Killed processes that have not returned.

    ``state`` is ``down`` or ``removed`` for the whole service, ``gone`` for a process of a running
    service, and ``optional`` for such a process that may have been started on demand.
    """

    expected: ExpectedProcesses
    state: str


def read_missing(
    site: SiteDrivers, host: str, undo: RestartKilledServicesStep
) -> list[UnrecoveredProcesses]:
    """Read which killed process of each service has not returned. Raises ``DriverError``."""
    result = site.runner.run(host, undo.list_missing_command(), timeout_s=READ_TIMEOUT_S)
    if not result.ok:
        raise Rejected(f"{host}: the processes could not be listed: {result.describe_failure()}")
    rows = (line.split() for line in result.stdout.splitlines())
    missing = [UnrecoveredProcesses(undo.expected[int(index)], state) for index, state in rows]
    missing.sort(key=lambda item: item.state != "optional")
    return list({(item.expected.kind, item.expected.service): item for item in missing}.values())


def describe_missing(
    site: SiteDrivers, host: str, missing: list[UnrecoveredProcesses]
) -> Iterator[str]:
    """Yield a sentence for each missing process, with a fix that fits its service."""
    for item in missing:
        entry = item.expected
        service = entry.service if entry.kind == "unit" else f"the container {entry.service}"
        if item.state == "optional":
            yield (
                f"{entry.name} has not returned in {service}, which is still running; it had "
                "started later than the service, so it may start only on demand"
            )
        elif item.state == "removed":
            yield f"{service} was removed after the kill, so the drill cannot start it; recreate it"
        else:
            fix = advise(site, host, entry.kind, entry.service)
            if item.state == "gone":
                yield f"{service} is running without its killed process {entry.name} ({fix})"
            else:
                yield f"killed and not running: {service} ({fix})"
