"""Imitate an OOM kill with SIGKILL, on a host where the OOM killer cannot be used.

Neither the kernel nor systemd treats that signal as an OOM kill. So the drill itself kills the
processes that ``memory.oom.group`` would kill. Where ``OOMPolicy=`` would stop the unit, it kills
the main process, so that systemd fails the unit and applies ``Restart=``.
"""

import shlex
from typing import Annotated, Literal

from pydantic import Field

from blackstart.drills.faults.oom_restart import BootId
from blackstart.drills.faults.service_processes import READ_TIMEOUT_S, ProcessEntry
from blackstart.drills.faults.service_reference import SafeName
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Rejected
from blackstart.linux.systemd import parse_properties
from blackstart.model.faults.network_changes import is_network_unit
from blackstart.model.faults.steps import FaultStep, UndoStep

_SH = ShellScriptFile(__file__)


class SigkillProcessesStep(FaultStep):
    """Send SIGKILL to processes, each given by its PID and start time; the victim is the last."""

    kind: Literal["sigkill-processes"] = "sigkill-processes"
    processes: Annotated[tuple[tuple[Annotated[int, Field(gt=1)], int], ...], Field(min_length=1)]
    cgroup: SafeName
    boot_id: BootId

    def cuts_network(self) -> bool:
        return is_network_unit(self.cgroup)

    def possible(self) -> str:
        """Return a test that the victim exists."""
        return f"[ -d /proc/{self.processes[-1][0]} ]"

    def command(self) -> str:
        """Return the command that kills them, unless the victim has ended or become exempt."""
        processes = (f"{pid}:{start_ticks}" for pid, start_ticks in self.processes)
        return shlex.join(["sh", "-c", _SH("kill"), "sh", self.cgroup, self.boot_id, *processes])

    def undo(self) -> tuple[UndoStep, ...]:
        return ()


def find_other_victims(
    site: SiteDrivers, host: str, cgroup: str, victim: ProcessEntry, killable: list[ProcessEntry]
) -> tuple[list[ProcessEntry], str]:
    """Return the ``killable`` processes that must die with the victim, and the setting behind that.

    Raises ``Rejected`` if SIGKILL cannot have the effect of the unit's ``OOMPolicy=``.
    """
    command = shlex.join(["sh", "-c", _SH("consequences"), "sh", str(victim.pid), cgroup])
    result = site.runner.run(host, command, timeout_s=READ_TIMEOUT_S)
    if not result.ok:
        raise Rejected(f"{host}: the OOM policy could not be read: {result.describe_failure()}")
    settings = parse_properties(result.stdout.splitlines())
    pids, setting = set(map(int, settings["Members"].split())), "memory.oom.group"
    if settings.get("OOMPolicy") in ("stop", "kill"):
        main, setting = int(settings["MainPID"]), f"OOMPolicy={settings['OOMPolicy']}"
        problem = f"{host}: SIGKILL cannot imitate an OOM kill of {cgroup}, which has {setting}"
        if settings["Restart"] == "on-abort":
            raise Rejected(
                f"{problem}: Restart=on-abort restarts it after a signal, but not after an OOM "
                f"kill; set Restart=on-failure: systemctl edit {shlex.quote(cgroup)}"
            )
        if main not in (process.pid for process in killable):
            raise Rejected(
                f"{problem} and no main process that the drill may kill; remove it from `units:`"
            )
        pids.add(main)
    return [process for process in killable if process.pid in pids - {victim.pid}], setting
