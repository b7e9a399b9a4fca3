"""The guard against a drill whose harm the gate has predicted."""

from dataclasses import dataclass

from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
)
from blackstart.model.values.text import count, join_first
from blackstart.runtime.invocation import blackstart_command

MAX_NAMED = 3


@dataclass(slots=True)
class NoKnownBlockerGuard:
    """Refuses a drill for a failed critical check, or an open critical finding."""

    name: str = "blockers"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Return the first blockers, each on a line that ends with its fix, or else the gaps."""
        gate = request.gate
        if gate.blockers:
            lines = [*gate.blockers[:MAX_NAMED]]
            if others := len(gate.blockers) - len(lines):
                lines.append(f"and {others} more; see: {blackstart_command('verify')}")
            return "\n".join([*lines, f"to accept the risk, add --waive {self.name}=REASON"])
        if gate.gaps:
            text = f"not checked before the fault: {join_first(gate.gaps, MAX_NAMED)}"
            return SafetyGuardApproval(text, is_unproven=True)
        if gate.passed_checks:
            return SafetyGuardApproval(f"{count(gate.passed_checks, 'critical check')} passed")
        return None
