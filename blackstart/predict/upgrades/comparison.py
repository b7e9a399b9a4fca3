"""Report the comparison of a host before and after an upgrade as findings of ``verify``."""

from collections.abc import Iterator, Mapping
from typing import Any

from blackstart.model.results.finding import Finding, FindingImpact, FindingOrigin, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.changes import RecoveryPendingReason
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.subject_base import HostStateTopicGroup
from blackstart.observe.hoststate.subjects.categories import category_of, known_categories

_CLAIMS = {
    "packages": "The upgrade is complete, and has not removed Proxmox's own packages.",
    "modules": "The kernel has the modules and drivers that the host used before.",
    "units": "Every unit that ran before the upgrade still runs, and no other failed.",
    "ports": "Every service listens on the same ports as before the upgrade.",
    "containers": "Every guest and container that ran before the upgrade still runs.",
    "files": "The files in /etc could be compared before and after the upgrade.",
    "mounts": "Every file system is mounted as before the upgrade.",
    "answers": "Every service answers and behaves as it did before the upgrade.",
    "databases": "Every database server has the data that it had before the upgrade.",
    "directories": "Every service has the files that it had before the upgrade.",
    "network_settings": "The host has its addresses, and routes and filters as before the upgrade.",
    "clusters": "Every cluster, mirror and bond is as redundant as before the upgrade.",
    "other_subjects": "Everything else that is compared is as it was before the upgrade.",
}
_REPORTED_AS = {
    HostStateTopicGroup.SYSTEM: "modules",
    HostStateTopicGroup.GUESTS: "containers",
    HostStateTopicGroup.SERVICES: "answers",
    HostStateTopicGroup.ADDRESSES: "network_settings",
    HostStateTopicGroup.OTHER: "other_subjects",
}
"""The categories whose check does not have their own name."""
_NAME = "{}_survive_the_upgrade".format
CHECKS: Mapping[HostStateTopicGroup, str] = {
    category: _NAME(_REPORTED_AS.get(category, category.name.lower()))
    for category in HostStateTopicGroup
}
CLAIMS: Mapping[str, str] = {_NAME(name): claim for name, claim in _CLAIMS.items()}


def comparison_findings(
    result: RecoveryAssessment, evidence: tuple[str, ...], retry_command: str
) -> Iterator[Finding]:
    """Yield a finding for each cause of a loss, and a pass for each unaffected check."""

    def finding(check: str, verdict: Verdict, **more: Any) -> Finding:
        more = {
            "severity": Severity.CRITICAL,
            "breaks": FindingImpact.BOOT,
            "evidence": evidence,
            **more,
        }
        return Finding(
            check=check,
            target=result.host,
            verdict=verdict,
            claim=CLAIMS[check],
            origin=FindingOrigin.UPGRADE,
            **more,
        )

    for item in result.results(still_starting=Verdict.UNPROVEN):
        fix = item.problem.fix_on(result.host)
        if item.status in (RecoveryPendingReason.STARTING, RecoveryPendingReason.RECOVERING):
            fix = f"wait a minute, then run: {retry_command}"
        # Changed files are only listed, so being unable to read them hides no regression.
        minor = {"severity": Severity.WARNING, "breaks": FindingImpact.VISIBILITY}
        yield finding(
            _check_of(item.problem.part),
            item.verdict,
            problem=item.reason,
            fix=fix,
            evidence=(*item.evidence, *evidence),
            items=(item.item,),
            path=item.path,
            services=item.services,
            **minor if category_of(item.problem.part) is HostStateTopicGroup.FILES else {},
        )
    lost = (it for loss in result.losses for it in (loss.problem, *loss.consequences))
    affected = {_check_of(it.part) for it in (*lost, *result.unread)}
    compared = {CHECKS[category] for category in known_categories(result.before)}
    for check in sorted(compared - affected):
        yield finding(check, Verdict.PASS)


def _check_of(part: str) -> str:
    return CHECKS[category_of(part)]
