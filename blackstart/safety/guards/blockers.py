"""The guard against drilling a host that is already known not to come back."""

from __future__ import annotations

from dataclasses import dataclass

from blackstart.safety.guards.base import Pass, Request


@dataclass(slots=True)
class NoKnownBlocker:
    """With ``--refuse-blockers``, refuses a drill whose target has an open critical finding."""

    name: str = "blockers"

    def refuse(self, request: Request) -> str | Pass | None:
        """Return the first blocker, if it refuses the drill."""
        blockers = request.terms.blockers(request.plan)
        if not blockers:
            return None
        if not request.terms.refuse_blockers:
            return Pass("open blockers are only a warning without --refuse-blockers")
        return f"{blockers[0]}; fix or accept that, or add --waive {self.name}=REASON"
