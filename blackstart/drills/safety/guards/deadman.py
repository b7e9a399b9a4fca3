"""The ``dead-man`` guard: the host can store the timer that undoes the fault."""

from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
)


class DeadManStorageGuard:
    """Requires that the directories of the plan's dead-man timer are writable, and not full."""

    name = "dead-man"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if the timer's files or its lease could not be written."""
        deadman = request.plan.deadman
        if deadman is None:
            return SafetyGuardApproval("this fault needs no dead-man timer")
        if problems := request.site.deadmen.storage_problems(deadman.host, request.plan.undo):
            return (
                f"{deadman.host} cannot store the dead-man timer that would undo the fault: "
                f"{'; '.join(problems)}"
            )
        return SafetyGuardApproval(f"{deadman.host} can store the dead-man timer")
