"""The steps that restart or kill one unit, with an undo for everything that stops with it."""

from typing import Literal

from blackstart.model.faults.changes import RestartUnitStep
from blackstart.model.faults.steps import PATIENCE_S, FaultStep, SimulatedHostProtocol, UndoStep
from blackstart.model.faults.undo import StartUnitStep, Unit, unit_argument
lazy from blackstart.model.faults.network_changes import is_network_unit


def kill_command(unit: str) -> str:
    """Return the command that kills a unit's main process, or that of its Podman container.

    Without its conmon, a container can stay in the state "stopping", from which it cannot start.
    systemd 252 calls the option ``--kill-whom``, but accepts both spellings.
    """
    name = unit_argument(unit)
    children = 'grep -lsx "PPid:.$main" /proc/[0-9]*/status | cut -d/ -f3'
    return (
        f"main=$(systemctl show --property=MainPID --value {name}) && "
        f'if grep -qsx conmon "/proc/$main/comm"; then kill -KILL $({children}); '
        f"else systemctl kill --signal=KILL --kill-who=main {name}; fi"
    )


class SystemdUnitFaultStep(FaultStep):
    """Base of the changes to a unit; ``along`` are the units that may stop with it."""

    unit: Unit
    along: tuple[Unit, ...] = ()

    def cuts_network(self) -> bool:
        return any(map(is_network_unit, (self.unit, *self.along)))

    def undo(self) -> tuple[UndoStep, ...]:
        return tuple(StartUnitStep(unit=unit) for unit in (self.unit, *self.along))


class RestartUnitChainStep(SystemdUnitFaultStep):
    """Restart a unit."""

    kind: Literal["restart-unit-chain"] = "restart-unit-chain"

    def possible(self) -> str:
        """Return a shell test that succeeds if the unit is active."""
        return RestartUnitStep(unit=self.unit).possible()

    def command(self) -> str:
        return RestartUnitStep(unit=self.unit).command()


class StartMainProcessStep(UndoStep):
    """Give a unit a main process again.

    ``systemctl start`` is not enough: it does nothing if ``RemainAfterExit=`` keeps the unit
    active, and fails once the unit has reached its start limit.
    """

    is_replaced_by_reboot = True
    kind: Literal["start-main-process"] = "start-main-process"
    unit: Unit

    def command(self) -> str:
        """Return the command that starts the process; a slow start continues in the background."""
        start = self.restart_command()
        return f"{self.proof()} || {self.under_way()} || {start} || {self.under_way()}"

    def by_hand(self) -> str:
        return f"{self.proof()} || {self.restart_command(in_background=False)}"

    def restart_command(self, *, in_background: bool = True) -> str:
        """Return the command that restarts the unit, even if it has reached its start limit."""
        prefix = f"timeout --foreground {PATIENCE_S} " if in_background else ""
        reset = f"systemctl reset-failed {unit_argument(self.unit)} 2>/dev/null"
        return f"{{ {reset}; {prefix}systemctl restart {unit_argument(self.unit)}; }}"

    def under_way(self) -> str:
        """Return a shell test that succeeds while systemd has a job for the unit."""
        return StartUnitStep(unit=self.unit).under_way()

    def proof(self) -> str:
        pid = f"$(systemctl show --property=MainPID --value {unit_argument(self.unit)})"
        return f'{{ {StartUnitStep(unit=self.unit).proof()} && [ "{pid}" -gt 0 ]; }}'

    def simulate(self, host: SimulatedHostProtocol) -> None:
        host.start(self.unit)

    def simulate_proof(self, host: SimulatedHostProtocol) -> bool:
        return host.active(self.unit)


class KillUnitStep(SystemdUnitFaultStep):
    """Send SIGKILL to the main process of a unit."""

    kind: Literal["kill-unit"] = "kill-unit"

    def possible(self) -> str:
        """Return a shell test that succeeds if the unit is active and has a main process."""
        return StartMainProcessStep(unit=self.unit).proof()

    def command(self) -> str:
        return f"{self.possible()} && {kill_command(self.unit)}"

    def undo(self) -> tuple[UndoStep, ...]:
        return (
            StartMainProcessStep(unit=self.unit),
            *(StartUnitStep(unit=unit) for unit in self.along),
        )

    def simulate(self, host: SimulatedHostProtocol) -> None:
        host.restart(self.unit)
