"""Withhold the fixes of checks that would start something on a host whose storage is missing."""

from collections.abc import Sequence

from blackstart.model.repairs.starts import withhold_start
from blackstart.model.results.finding import Finding, is_critical_failure
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.diagnosing.predictions import ABSENT_MOUNT_CHECKS

STORAGE_CHECKS = frozenset(
    (
        *ABSENT_MOUNT_CHECKS,
        *("every_entry_is_mounted", "required_device_is_there", "mount_holds_something"),
        *("no_mount_hangs", "every_enabled_store_is_active", "every_volume_is_on_its_store"),
        *("every_store_of_the_guest_is_usable", "host_paths_of_the_guest_are_there"),
    )
)
"""The checks that fail if a mount or volume is missing now, or will be after the next boot."""


def without_unsafe_starts(findings: Sequence[Finding]) -> list[Finding]:
    """Return the findings, with advice in place of each start that may lack its storage.

    A comparison has already judged its losses, with better evidence of what each one needs.
    """
    failures = [finding for finding in findings if _is_storage_failure(finding)]

    def judge(finding: Finding) -> Finding:
        if finding.path or finding.own is not None or _is_storage_failure(finding):
            return finding
        places = (finding.target, Fix.parse(finding.fix).data.host)
        causes = (failure.problem for failure in failures if failure.target in places)
        return finding.model_copy(update={"fix": withhold_start(finding.fix, causes)})

    return [judge(finding) if failures and finding.fix else finding for finding in findings]


def _is_storage_failure(finding: Finding) -> bool:
    is_lost_mount = (finding.path or "").startswith(f"hosts/{finding.target}/mounts/")
    return is_critical_failure(finding) and (is_lost_mount or finding.check in STORAGE_CHECKS)
