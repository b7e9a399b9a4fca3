"""The steps that kill the daemon of a unit without a main process, and start it again."""

from typing import Literal

from blackstart.drills.faults.service_processes import with_process_list
from blackstart.drills.faults.unit_steps import StartMainProcessStep, SystemdUnitFaultStep
from blackstart.drivers.sections import ShellScriptFile
from blackstart.model.faults.deadman import START_RECORDS
from blackstart.model.faults.steps import UndoStep
from blackstart.model.faults.undo import StartUnitStep, Unit

_SH = ShellScriptFile(__file__)


def _script(unit: str, program: int, command: str) -> str:
    """Return a command that can use the functions of ``daemon_steps.sh``."""
    functions = _SH("functions", UNIT=unit, PROGRAM=program, RECORDS=START_RECORDS)
    return f"(\n{with_process_list(functions)}{command}\n)"


class StartDaemonStep(UndoStep):
    """Undo step: restart a unit unless it has a process of ``program`` that is newer than the kill.

    ``program`` is the checksum in a ``ProcessEntry``.
    """

    is_replaced_by_reboot = True
    kind: Literal["start-daemon"] = "start-daemon"
    unit: Unit
    program: int

    def command(self) -> str:
        """Return the command that ends the daemon's orphaned workers, and restarts the unit."""
        restart = StartMainProcessStep(unit=self.unit).restart_command()
        start = f"has_daemon || {self.under_way()} || {{ end_orphans; {restart}; }}"
        return f"{_script(self.unit, self.program, start)} || {self.under_way()}"

    def by_hand(self) -> str:
        return StartMainProcessStep(unit=self.unit).restart_command(in_background=False)

    def under_way(self) -> str:
        """Return a shell test that succeeds while systemd has a job for the unit."""
        return StartUnitStep(unit=self.unit).under_way()

    def proof(self) -> str:
        return _script(self.unit, self.program, "has_daemon")


class KillDaemonStep(SystemdUnitFaultStep):
    """Send SIGKILL to one process of a unit. Its ``start_ticks`` guard against a reused PID."""

    kind: Literal["kill-daemon"] = "kill-daemon"
    pid: int
    start_ticks: int
    program: int
    name: str

    def possible(self) -> str:
        """Return a shell test that succeeds if the process still runs in the unit."""
        return _script(self.unit, self.program, f"is_running {self.pid} {self.start_ticks}")

    def command(self) -> str:
        return _script(self.unit, self.program, f"kill_daemon {self.pid} {self.start_ticks}")

    def undo(self) -> tuple[UndoStep, ...]:
        return (
            StartDaemonStep(unit=self.unit, program=self.program),
            *(StartUnitStep(unit=unit) for unit in self.along),
        )
