"""The guard against drilling a host that is already known not to come back."""

from __future__ import annotations

from dataclasses import dataclass

from blackstart.drills.safety.guards.base import SafetyGuardApproval, SafetyGuardContext
from blackstart.runtime.invocation import blackstart_command

MAX_NAMED = 3


@dataclass(slots=True)
class NoKnownBlockerGuard:
    """With ``--refuse-blockers``, refuses a drill whose target has an open critical finding."""

    name: str = "blockers"

    def refuse(self, request: SafetyGuardContext) -> str | SafetyGuardApproval | None:
        """Return the first blockers with their remedies, if they refuse the drill."""
        blockers = request.terms.blockers(request.plan)
        if not blockers:
            if request.terms.has_record():
                return None
            return SafetyGuardApproval(
                f"no record in {request.terms.drills.parent} yet; to look for known problems "
                f"first, run: {blackstart_command('verify')}",
                is_unproven=True,
            )
        if not request.terms.refuse_blockers:
            return SafetyGuardApproval("open blockers are only a warning without --refuse-blockers")
        named = [*blockers[:MAX_NAMED]]
        if others := len(blockers) - len(named):
            named.append(f"{others} more; see: {blackstart_command('findings list')}")
        return f"{'; also '.join(named)}; or add --waive {self.name}=REASON"
