"""The step that keeps a stopped unit down although a supervisor starts it, and its undo.

A drop-in below ``/run`` gives the unit a condition that fails as long as the drop-in exists. So
deleting that file, or a reboot, is enough to let the unit start. A runtime mask would not do: a
unit file in ``/etc`` overrides it, and MAAS treats a masked unit as an error.
"""

from typing import Literal

from blackstart.model.faults.steps import Answers, FaultStep, UndoStep
from blackstart.model.faults.undo import Unit, unit_argument
from blackstart.model.values.shell import to_shell
lazy from blackstart.model.faults.network_changes import is_network_unit

LIST_EDITED_UNITS = (
    "shown=$(systemctl show --property=Id,NeedDaemonReload,Transient '*') && "
    "printf '%s\\n' \"$shown\" | "
    "awk -v RS= '/NeedDaemonReload=yes/ && !/Transient=yes|Id=blackstart-/' | sed -n 's/^Id=//p'"
)
"""A command that prints the units whose files have changed since systemd loaded them.

systemd itself writes the files of transient units, such as the scopes of containers.
"""


def _directory(unit: str) -> str:
    return f"/run/systemd/system/{unit}.d"


def _drop_in(unit: str) -> str:
    # Sorted last, because an empty assignment in a later drop-in would reset all conditions.
    return f"{_directory(unit)}/zz-blackstart-hold.conf"


class AllowUnitStartStep(UndoStep):
    """Undo step: allow a held unit to start again."""

    is_replaced_by_reboot = True
    kind: Literal["release-unit"] = "release-unit"
    unit: Unit

    def command(self) -> str:
        """Return the command that removes the drop-in; it does nothing if that is gone."""
        return to_shell(
            t"{self.proof():raw} || {{ rm -f {_drop_in(self.unit)}; "
            t"rmdir {_directory(self.unit)} 2>/dev/null; systemctl daemon-reload; }}"
        )

    def proof(self) -> str:
        return to_shell(t"[ ! -e {_drop_in(self.unit)} ]")


class BlockUnitStartStep(FaultStep):
    """Make systemd skip every start of a unit."""

    kind: Literal["hold-unit"] = "hold-unit"
    unit: Unit

    def cuts_network(self) -> bool:
        return is_network_unit(self.unit)

    def possible(self) -> str:
        """Return a shell test that succeeds if the unit is not held already."""
        return AllowUnitStartStep(unit=self.unit).proof()

    def command(self) -> str:
        """Return the command that adds the condition, and stops the unit if it has restarted."""
        path = _drop_in(self.unit)
        return to_shell(
            t"mkdir -p {_directory(self.unit)} && "
            t"printf '[Unit]\\nConditionPathExists=!%s\\n' {path} >{path} && "
            t"systemctl daemon-reload && systemctl stop {unit_argument(self.unit):raw}"
        )

    def undo(self) -> tuple[UndoStep, ...]:
        return (AllowUnitStartStep(unit=self.unit),)


CHANGES = (BlockUnitStartStep(unit="example.service"),)
ANSWERS: Answers = {LIST_EDITED_UNITS: lambda _: ""}
