"""The ordered list of guards, each of which can refuse a drill with a reason.

Guards fail closed: an unknown fact causes a refusal. ``--plan`` runs the same code, so that a dry
run and a real run cannot differ (as in Netflix's chaosmonkey).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from blackstart.drills.safety.guards.alerts import NoCriticalAlert
from blackstart.drills.safety.guards.base import (
    IN_MEMORY,
    Guard,
    GuardApproval,
    GuardContext,
    GuardRecord,
    PermissionRequired,
)
from blackstart.drills.safety.guards.blockers import NoKnownBlocker
from blackstart.drills.safety.guards.cluster import NoHaFencing, QuorumSurvives, SurvivorsHaveMemory
from blackstart.drills.safety.guards.condition import (
    GuestsUnlocked,
    NeverDownSurvives,
    NoLeftoverTimers,
    NoReplayDrift,
    SiteHealthy,
)
from blackstart.drills.safety.guards.consent import (
    NoOpenFaults,
    NotHalted,
    SiteArmed,
    TargetsConsented,
    WithinMaintenanceWindow,
)
from blackstart.drills.safety.guards.etc_pve import EtcPveBackedUp
from blackstart.drills.safety.guards.identity import GuestIdsMatch
from blackstart.drills.safety.guards.maintenance import (
    NoMaintenanceRunning,
    StorageHealthy,
    UpsOnMains,
)
from blackstart.drills.safety.guards.open_writes import NoOpenWrites
from blackstart.drills.safety.guards.path import ControlPathSurvives, PowerControlResponds
from blackstart.drills.safety.guards.practised import PassedAttendedRuns
from blackstart.drills.safety.guards.redundancy import ClustersSurvive
from blackstart.drills.safety.guards.undeclared import WithUndeclaredGuests
from blackstart.drills.safety.guards.witness import PowerOnGuaranteed
from blackstart.errors import DriverError, UsageError
from blackstart.model.site.document import did_you_mean

__all__ = [
    "GUARDS",
    "Guard",
    "GuardApproval",
    "GuardContext",
    "GuardRecord",
    "check_waivers",
    "guard_names",
    "run_guards",
]

GUARDS: tuple[Guard, ...] = (
    SiteArmed(),
    TargetsConsented(),
    NotHalted(),
    PassedAttendedRuns(),
    NoOpenFaults(),
    GuestIdsMatch(),
    SiteHealthy(),
    NoKnownBlocker(),
    NoCriticalAlert(),
    WithUndeclaredGuests(QuorumSurvives()),
    WithUndeclaredGuests(ClustersSurvive()),
    SurvivorsHaveMemory(),
    EtcPveBackedUp(),
    NoMaintenanceRunning(),
    StorageHealthy(),
    NoOpenWrites(),
    WithUndeclaredGuests(NoHaFencing()),
    UpsOnMains(),
    WithUndeclaredGuests(GuestsUnlocked()),
    NoLeftoverTimers(),
    NoReplayDrift(),
    PowerControlResponds(),
    PowerOnGuaranteed(),
    WithinMaintenanceWindow(),
    WithUndeclaredGuests(ControlPathSurvives()),
    NeverDownSurvives(),
)
NEVER_WAIVED = frozenset(
    {"armed", "consent", "not-halted", "practised", "nothing-open", "guest-identity", "lease"}
    | {"witness"}
)
"""The guards that cannot be waived: permission, open faults, guest identity and attendance."""


PERMISSIONS = frozenset({"armed", "consent", "window", "etc-pve-backup"})
"""The guards that require the user's permission. A simulated drill reports them and continues."""

NOT_FOR_TWINS = PERMISSIONS | {
    *("not-halted", "practised", "nothing-open", "witness", "blockers", "alerts"),
    *("busy", "storage", "open-writes", "ha-fencing", "ups", "out-of-band", "own-path"),
}
"""The guards that a twin drill skips, because they protect only the real site.

The others make the result meaningful. ``healthy`` and ``leftovers`` find what an earlier drill left
on the same twins; journals do not, because twins end with their run.
"""
ON_TWINS = " (found on the twins; check the real site before you change anything there)"
"""Ends a refusal on twins, whose suggested commands name hosts that also exist for real."""


def guard_names() -> tuple[str, ...]:
    """Return the names of all guards, in the order in which they run."""
    return tuple(guard.name for guard in GUARDS)


def check_waivers(waive: Mapping[str, str]) -> None:
    """Raise ``UsageError`` if a waiver names an unknown or unwaivable guard, or has no reason."""
    waivable = [name for name in guard_names() if name not in NEVER_WAIVED]
    for name, reason in waive.items():
        if name in NEVER_WAIVED:
            raise UsageError(
                f"the guard '{name}' cannot be waived; follow the instructions in its refusal"
            )
        if name not in waivable and not name.startswith(f"{NoCriticalAlert.name}:"):
            raise UsageError(f"there is no guard '{name}' to waive; {did_you_mean(name, waivable)}")
        if not reason.strip():
            raise UsageError(f"the guard '{name}' is waived without a reason; write {name}=REASON")


def run_guards(request: GuardContext, guards: Iterable[Guard] = GUARDS) -> tuple[GuardRecord, ...]:
    """Run the site's guards in order and return the answers; a driver error counts as a refusal.

    Raises ``UsageError`` for an invalid waiver.
    """
    waive = request.terms.waive
    check_waivers(waive)
    given: list[GuardRecord] = []
    for guard in guards:
        if request.site.twin and guard.name in NOT_FOR_TWINS:
            continue
        try:
            said = guard.refuse(request)
        except DriverError as error:
            said = f"this guard could not be evaluated: {error}"
        refusal = said if isinstance(said, str) else None
        because = said.because if isinstance(said, GuardApproval) else ""
        asks_the_owner = refusal is not None and (
            guard.name in PERMISSIONS or isinstance(refusal, PermissionRequired)
        )
        if refusal is not None and request.site.twin:
            refusal += ON_TWINS
        free = IN_MEMORY if request.site.simulated and asks_the_owner else None
        given.append(GuardRecord(guard.name, refusal, waive.get(guard.name, free), because))
    return tuple(given)
