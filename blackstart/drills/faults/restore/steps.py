"""The undo step that starts one service, with the conditions under which it may do so."""

import shlex
from collections.abc import Iterable
from typing import Annotated, Literal

from pydantic import BeforeValidator, SerializeAsAny

from blackstart.drills.faults.service_reference import ServiceReference
from blackstart.drills.faults.steps import read_undo
from blackstart.drivers.sections import ShellScriptFile
from blackstart.linux.systemd import quote_units
from blackstart.model.faults.deadman import START_RECORDS
from blackstart.model.faults.steps import UndoStep
from blackstart.model.snapshots.cluster import ClusterPrimaryRole
from blackstart.pace import paced_seconds

MAX_ATTEMPTS = 2
"""Each start of a damaged database may damage it further."""
PAUSE_S = paced_seconds(30)
STABLE_S = 4
"""Seconds after a start until it counts; a program that fails at once is "running" at first."""
_SH = ShellScriptFile(__file__)


class RestoreServiceStep(UndoStep):
    """Undo step: run ``step`` if its service is down, at most twice.

    Attributes:
        service: ``None`` if the step covers whichever services the OOM killer chose.
        requires: The services that must run first, because this start could start them too.
        roles: The roles that a standby may have taken over. The dead-man timer cannot read the
            other members, so only ``start_command`` starts such a service.
        controller: The cluster manager that decides where the service runs. The step then does
            nothing.
        is_side_effect: Whether the fault does not stop it on purpose, so it must return by itself.
    """

    kind: Literal["restore-service"] = "restore-service"
    step: Annotated[SerializeAsAny[UndoStep], BeforeValidator(read_undo)]
    service: ServiceReference | None = None
    requires: tuple[ServiceReference, ...] = ()
    roles: tuple[ClusterPrimaryRole, ...] = ()
    controller: str = ""
    is_side_effect: bool = False

    @property
    def label(self) -> str:
        """The name of the service in a sentence."""
        return self.service.label if self.service else "what the OOM killer stopped"

    @property
    def record(self) -> str:
        """The file on the host that counts the attempts, quoted for the shell."""
        return shlex.quote(
            f"{START_RECORDS}/{self.service.key if self.service else self.step.kind}"
        )

    def command(self) -> str:
        """Return the start command, unless the service is a former primary."""
        return "true" if self.roles else self.start_command()

    def start_command(self) -> str:
        """Return the command that starts the service; it succeeds even if the start fails."""
        return "true" if self.controller else self._script("start")

    def proof(self) -> str:
        return "true" if self.controller else self._script("check")

    def status_command(self) -> str:
        """Return the command that prints the fields of a ``RestoreStepStatus``."""
        return "echo running 0 0" if self.controller else self._script("status")

    def under_way(self) -> str | None:
        return self.step.under_way()

    def reboot_suffices(self) -> str:
        return self.step.reboot_suffices()

    def by_hand(self) -> str:
        return self.step.by_hand()

    def _script(self, action: str) -> str:
        start = self.step.command() if action == "start" else ":"
        if action == "start" and self.service and self.service.manager == "systemd":
            start = f"systemctl reset-failed {quote_units(self.service.name)} 2>/dev/null; {start}"
        script = _SH(
            "restore",
            RECORD=self.record,
            REQUIREMENTS=" && ".join(other.running_test() for other in self.requires) or "true",
            PROOF=self.step.proof(),
            UNDER_WAY=self.under_way() or "false",
            RESTARTING=self.service.restarting_test() if self.service else "false",
            START=start,
            STABLE_S=STABLE_S,
            PAUSE_S=PAUSE_S,
            MAX_ATTEMPTS=MAX_ATTEMPTS,
        )
        return f"(\nset -- {action}\n{script})"


def restore_steps(actions: Iterable[UndoStep]) -> list[RestoreServiceStep]:
    """Return the actions that restore a service."""
    return [action for action in actions if isinstance(action, RestoreServiceStep)]


def unwrap(action: UndoStep) -> UndoStep:
    """Return the step that an action runs, which is the action itself unless it restores one."""
    return action.step if isinstance(action, RestoreServiceStep) else action


def find_step[U: UndoStep](actions: Iterable[UndoStep], kind: type[U]) -> U:
    """Return the first step of this kind that the actions run."""
    return next(step for step in map(unwrap, actions) if isinstance(step, kind))
