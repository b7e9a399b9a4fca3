"""The ordered list of guards, each of which can refuse a drill with a reason.

Guards fail closed: an unknown fact causes a refusal. ``--plan`` runs the same code, so that a dry
run and a real run cannot differ (as in Netflix's chaosmonkey).
"""

from collections.abc import Iterable, Mapping

from blackstart.drills.safety.guards.alerts import NoCriticalAlertGuard
from blackstart.drills.safety.guards.base import (
    PermissionRefusalMessage,
    SafetyGuard,
    SafetyGuardApproval,
    SafetyGuardContext,
    SafetyGuardResult,
)
from blackstart.drills.safety.guards.blockers import NoKnownBlockerGuard
from blackstart.drills.safety.guards.cluster import (
    FailoverMemoryGuard,
    NoHaFencingGuard,
    QuorumSurvivesGuard,
)
from blackstart.drills.safety.guards.condition import (
    GuestsUnlockedGuard,
    NeverDownGroupGuard,
    NoLeftoverTimersGuard,
    NoReplayDriftGuard,
    SiteHealthyGuard,
)
from blackstart.drills.safety.guards.consent import (
    DrillsNotHaltedGuard,
    MaintenanceWindowGuard,
    NoOpenFaultsGuard,
    SiteArmedGuard,
    TargetConsentGuard,
)
from blackstart.drills.safety.guards.deadman import DeadManStorageGuard
from blackstart.drills.safety.guards.etc_pve import EtcPveBackupGuard
from blackstart.drills.safety.guards.identity import GuestIdsMatchGuard
from blackstart.drills.safety.guards.maas_config import MaasConfigurationGuard
from blackstart.drills.safety.guards.maintenance import (
    NoMaintenanceRunningGuard,
    StorageHealthyGuard,
    UpsOnMainsGuard,
)
from blackstart.drills.safety.guards.no_login import NoLoginGuard
from blackstart.drills.safety.guards.open_writes import NoOpenWritesGuard
from blackstart.drills.safety.guards.path import ControlPathSurvivesGuard, PowerControlGuard
from blackstart.drills.safety.guards.practised import PassedAttendedRunsGuard
from blackstart.drills.safety.guards.redundancy import ClustersSurviveGuard
from blackstart.drills.safety.guards.rest import HostRestedGuard
from blackstart.drills.safety.guards.undeclared import UndeclaredGuestsGuard
from blackstart.drills.safety.guards.witness import PowerOnGuaranteedGuard
from blackstart.drills.safety.journal import IN_MEMORY
from blackstart.errors import DriverError, UsageError
from blackstart.model.site.document import did_you_mean

__all__ = [
    "GUARDS",
    "SafetyGuard",
    "SafetyGuardApproval",
    "SafetyGuardContext",
    "SafetyGuardResult",
    "check_waivers",
    "guard_names",
    "run_guards",
]

GUARDS: tuple[SafetyGuard, ...] = (
    SiteArmedGuard(),
    TargetConsentGuard(),
    DrillsNotHaltedGuard(),
    PassedAttendedRunsGuard(),
    HostRestedGuard(),
    NoOpenFaultsGuard(),
    GuestIdsMatchGuard(),
    SiteHealthyGuard(),
    NoLoginGuard(),
    MaasConfigurationGuard(),
    NoKnownBlockerGuard(),
    NoCriticalAlertGuard(),
    UndeclaredGuestsGuard(QuorumSurvivesGuard()),
    UndeclaredGuestsGuard(ClustersSurviveGuard()),
    FailoverMemoryGuard(),
    EtcPveBackupGuard(),
    NoMaintenanceRunningGuard(),
    StorageHealthyGuard(),
    NoOpenWritesGuard(),
    UndeclaredGuestsGuard(NoHaFencingGuard()),
    UpsOnMainsGuard(),
    UndeclaredGuestsGuard(GuestsUnlockedGuard()),
    NoLeftoverTimersGuard(),
    DeadManStorageGuard(),
    NoReplayDriftGuard(),
    PowerControlGuard(),
    PowerOnGuaranteedGuard(),
    MaintenanceWindowGuard(),
    UndeclaredGuestsGuard(ControlPathSurvivesGuard()),
    NeverDownGroupGuard(),
)
NEVER_WAIVED = frozenset(
    {"armed", "consent", "not-halted", "practised", "nothing-open", "guest-identity", "lease"}
    | {"witness", "rested"}
)
"""The guards that cannot be waived: permission, open faults, guest identity, attendance, rest."""


PERMISSIONS = frozenset({"armed", "consent", "window", "etc-pve-backup"})
"""The guards that require the user's permission. A simulated drill reports them and continues."""

NOT_FOR_TWINS = PERMISSIONS | {
    *("not-halted", "practised", "nothing-open", "witness", "blockers", "alerts"),
    *("busy", "storage", "open-writes", "ha-fencing", "ups", "out-of-band", "own-path"),
    *("maas-config", "no-login", "rested"),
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
        if name not in waivable and not name.startswith(f"{NoCriticalAlertGuard.name}:"):
            raise UsageError(f"there is no guard '{name}' to waive; {did_you_mean(name, waivable)}")
        if not reason.strip():
            raise UsageError(f"the guard '{name}' is waived without a reason; write {name}=REASON")


def run_guards(
    request: SafetyGuardContext, guards: Iterable[SafetyGuard] = GUARDS
) -> tuple[SafetyGuardResult, ...]:
    """Run the site's guards in order and return the answers; a driver error counts as a refusal.

    Raises ``UsageError`` for an invalid waiver.
    """
    waive = request.terms.waive
    check_waivers(waive)
    given: list[SafetyGuardResult] = []
    for guard in guards:
        if request.site.twin and guard.name in NOT_FOR_TWINS:
            continue
        try:
            said = guard.refuse(request)
        except DriverError as error:
            said = f"this guard could not be evaluated: {error}"
        refusal = said if isinstance(said, str) else None
        approval = said if isinstance(said, SafetyGuardApproval) else SafetyGuardApproval("")
        asks_the_owner = refusal is not None and (
            guard.name in PERMISSIONS or isinstance(refusal, PermissionRefusalMessage)
        )
        if refusal is not None and request.site.twin:
            refusal += ON_TWINS
        free = IN_MEMORY if request.site.simulated and asks_the_owner else None
        waiver = waive.get(guard.name, free)
        given.append(
            SafetyGuardResult(guard.name, refusal, waiver, approval.because, approval.is_unproven)
        )
    return tuple(given)
