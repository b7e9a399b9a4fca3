"""Changes that several faults make on a host; the others stand in the file of their fault."""

from __future__ import annotations

import shlex
from typing import Literal

from pydantic import Field

from blackstart.model.guest_tools import TOOLS, GuestId, Tool
from blackstart.model.network_changes import changes_network, is_network_unit
from blackstart.model.parts import Mac, ShellLine
from blackstart.model.steps import Change, Undo
from blackstart.model.undo import (
    StartGuest,
    StartUnit,
    UndoOwn,
    Unit,
)


class StopUnit(Change):
    """Stop a unit that is active (systemctl(1))."""

    kind: Literal["stop-unit"] = "stop-unit"
    unit: Unit

    def cuts_network(self) -> bool:
        return is_network_unit(self.unit)

    def possible(self) -> str:
        """Exits with 0 when the unit is active."""
        return f"systemctl is-active --quiet '{self.unit}'"

    def command(self) -> str:
        return f"systemctl stop '{self.unit}'"

    def undo(self) -> tuple[Undo, ...]:
        return (StartUnit(unit=self.unit),)


class RestartUnit(Change):
    """Restart a unit that is active (systemctl(1)); the undo starts it where it stays down."""

    kind: Literal["restart-unit"] = "restart-unit"
    unit: Unit

    def cuts_network(self) -> bool:
        return is_network_unit(self.unit)

    def possible(self) -> str:
        """Exits with 0 when the unit is active."""
        return f"systemctl is-active --quiet '{self.unit}'"

    def command(self) -> str:
        """The change; it does not wait for the unit, so that a slow start is seen as one."""
        return f"systemctl restart --no-block '{self.unit}'"

    def undo(self) -> tuple[Undo, ...]:
        return (StartUnit(unit=self.unit),)


class StopGuest(Change):
    """Stop a running guest hard, like a power cut. Fields are as in ``StartGuest``."""

    kind: Literal["stop-guest"] = "stop-guest"
    vmid: GuestId
    tool: Tool
    mac: Mac | None = None

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Exits with 0 when the guest runs."""
        tool = TOOLS[self.tool]
        return tool.only_with(self.mac, self.vmid, tool.runs(self.vmid))

    def command(self) -> str:
        tool = TOOLS[self.tool]
        return tool.only_with(self.mac, self.vmid, tool.stop.format(id=self.vmid))

    def undo(self) -> tuple[Undo, ...]:
        return (StartGuest(vmid=self.vmid, tool=self.tool, mac=self.mac),)


class RunOwn(Change):
    """Run the line with which a user's own fault breaks something.

    ``network`` is the author's declaration that it cuts the network.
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
        """Exits with 0 when the undo would restore the present state."""
        return f"sh -c {shlex.quote(self.possible_if)}"

    def command(self) -> str:
        """The change, in its own shell."""
        return f"sh -c {shlex.quote(self.line)}"

    def active(self) -> str:
        """Exits with 0 once the fault took effect."""
        return f"sh -c {shlex.quote(self.active_if)}"

    def undo(self) -> tuple[Undo, ...]:
        return (UndoOwn(line=self.back, proven_by=self.back_proven_by),)


def undo_of(changes: tuple[Change, ...]) -> tuple[Undo, ...]:
    """The undo of all changes, in reverse order."""
    return tuple(action for change in reversed(changes) for action in change.undo())
