"""Changes to a host that several faults share; the others are defined next to their fault."""

import shlex
from typing import Literal

from pydantic import Field

from blackstart.model.faults.steps import FaultStep, UndoStep
from blackstart.model.faults.undo import (
    RunCustomUndoStep,
    StartGuestStep,
    StartUnitStep,
    Unit,
    unit_argument,
)
from blackstart.model.hypervisors.guest_tools import GuestId, Tool, find_tool
from blackstart.model.site.sections import Mac, ShellLine
lazy from blackstart.model.faults.network_changes import changes_network, is_network_unit


class StopUnitStep(FaultStep):
    """Stop an active systemd unit."""

    kind: Literal["stop-unit"] = "stop-unit"
    unit: Unit

    def cuts_network(self) -> bool:
        return is_network_unit(self.unit)

    def possible(self) -> str:
        """Return a shell test that succeeds if the unit is active."""
        return f"systemctl is-active --quiet {unit_argument(self.unit)}"

    def command(self) -> str:
        return f"systemctl stop {unit_argument(self.unit)}"

    def undo(self) -> tuple[UndoStep, ...]:
        return (StartUnitStep(unit=self.unit),)


class RestartUnitStep(FaultStep):
    """Restart an active systemd unit; the undo starts it if it stays down."""

    kind: Literal["restart-unit"] = "restart-unit"
    unit: Unit

    def cuts_network(self) -> bool:
        return is_network_unit(self.unit)

    def possible(self) -> str:
        """Return a shell test that succeeds if the unit is active."""
        return f"systemctl is-active --quiet {unit_argument(self.unit)}"

    def command(self) -> str:
        """Return the restart command. It does not block, so that a slow start is measured."""
        return f"systemctl restart --no-block {unit_argument(self.unit)}"

    def undo(self) -> tuple[UndoStep, ...]:
        return (StartUnitStep(unit=self.unit),)


class StopGuestStep(FaultStep):
    """Force a running guest off, like a power cut. The fields are as in ``StartGuestStep``."""

    kind: Literal["stop-guest"] = "stop-guest"
    vmid: GuestId
    tool: Tool
    mac: Mac | None = None

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Return a shell test that succeeds if the guest is running."""
        tool = find_tool(self.tool)
        return tool.only_with(self.mac, self.vmid, tool.runs(self.vmid))

    def command(self) -> str:
        tool = find_tool(self.tool)
        return tool.only_with(self.mac, self.vmid, tool.stop.format(id=self.vmid))

    def undo(self) -> tuple[UndoStep, ...]:
        return (StartGuestStep(vmid=self.vmid, tool=self.tool, mac=self.mac),)


class RunCustomCommandStep(FaultStep):
    """Run the shell command that injects a custom fault.

    ``network`` is set if the fault's author declares that it cuts the network.
    """

    kind: Literal["run-own"] = "run-own"
    line: ShellLine
    possible_if: ShellLine
    active_if: ShellLine
    back: ShellLine
    back_proven_by: ShellLine
    network: bool = Field(default=False, exclude_if=lambda declared: not declared)

    def cuts_network(self) -> bool:
        return self.network or changes_network(self.line) or changes_network(self.back)

    def possible(self) -> str:
        """Return the custom fault's precondition ``possible_if``, wrapped in its own shell."""
        return f"sh -c {shlex.quote(self.possible_if)}"

    def command(self) -> str:
        """Return the command that injects the fault, wrapped in its own shell."""
        return f"sh -c {shlex.quote(self.line)}"

    def active(self) -> str:
        """Return a shell test that succeeds once the fault has taken effect."""
        return f"sh -c {shlex.quote(self.active_if)}"

    def undo(self) -> tuple[UndoStep, ...]:
        return (RunCustomUndoStep(line=self.back, proven_by=self.back_proven_by),)


def undo_of(changes: tuple[FaultStep, ...]) -> tuple[UndoStep, ...]:
    """Return the undo actions of all changes, in reverse order."""
    return tuple(action for change in reversed(changes) for action in change.undo())
