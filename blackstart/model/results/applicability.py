"""Applies the inventory's ``not_applicable`` entries to findings.

Such checks still run, and are shown with the user's reason. ``ssh: none`` on a NAS counts as one
such entry for every check that needs a login there.
"""

import re
from collections.abc import Iterable
from dataclasses import replace

from blackstart.model.results.cause import SSH_FAILED
from blackstart.model.results.finding import Finding, FindingImpact, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
lazy from blackstart.model.site.without_ssh import (
    BY_CLIENTS,
    is_nas_without_login,
    ssh_none_cause,
    ssh_none_hint,
)

DUE_CHECKS = re.compile(
    r"upgrade_\w+|due_kernel_\w+|due_packages_are_of_one_release|no_package_is_half_installed"
    r"|every_package_source_has_a_list|release_checker_finds_no_obstacle"
)
"""Matches the names of the checks that run only before an upgrade."""
DECLARED = "inventory: not_applicable"
"""The evidence line of a finding that passes only because the inventory says so."""


def apply_not_applicable(
    findings: Iterable[Finding], inventory: Inventory, *, whole: bool = True
) -> tuple[Finding, ...]:
    """Turn the findings that the inventory declares ``not_applicable`` into passes.

    Each keeps the user's reason. A finding about a NAS that refuses ssh gets a hint to declare
    ``ssh: none``.

    If all checks ran (``whole``), unneeded entries become findings themselves, because they would
    hide a future failure. An entry is unneeded if its check passes anyway, or if it matches no
    check and target.
    """
    reasons = not_applicable_reasons(inventory)
    told: list[Finding] = []
    used: set[tuple[str, str]] = set()
    for finding in findings:
        reason = reasons.get(finding.key)
        if reason is None and (without := nas_without_login_reason(finding, inventory)):
            changes = {
                "verdict": Verdict.PASS,
                "not_applicable": without,
                "evidence": (*finding.evidence, f"inventory: nodes.{finding.target}.ssh"),
            }
            told.append(finding.model_copy(update=changes))
            continue
        if reason is None or finding.verdict is Verdict.PASS:
            told.append(_add_ssh_none_hint(finding, inventory))
            continue
        used.add(finding.key)
        changes = {
            "verdict": Verdict.PASS,
            "not_applicable": reason,
            "evidence": (*finding.evidence, DECLARED),
        }
        told.append(finding.model_copy(update=changes))
    if whole:
        asked = {finding.check for finding in told}
        told += (
            _unneeded_entry_finding(check, target)
            for check, target in sorted(reasons.keys() - used)
            if check in asked or not DUE_CHECKS.fullmatch(check)
        )
    return tuple(told)


def nas_without_login_reason(finding: Finding, inventory: Inventory) -> str | None:
    """Return why a check does not apply if it needs a login on a NAS with ``ssh: none``."""
    hidden = finding.verdict is Verdict.UNPROVEN and finding.because == ssh_none_cause(
        finding.target
    )
    return BY_CLIENTS if hidden and is_nas_without_login(inventory, finding.target) else None


def _add_ssh_none_hint(finding: Finding, inventory: Inventory) -> Finding:
    """Add a hint about ``ssh: none`` to a finding that a failed ssh login to a NAS caused."""
    cause = finding.because
    node = inventory.nodes.get(cause.name) if cause is not None else None
    if cause is None or node is None or node.role != "nas" or cause.kind != SSH_FAILED:
        return finding
    fix = "; ".join(filter(None, (cause.fix, ssh_none_hint(cause.name))))
    return finding.model_copy(update={"because": replace(cause, fix=fix)})


def not_applicable_reasons(inventory: Inventory) -> dict[tuple[str, str], str]:
    """Map each check and target in ``not_applicable`` to the user's reason."""
    return {
        (item.check, target): item.reason
        for item in inventory.not_applicable
        for target in item.targets
    }


def _unneeded_entry_finding(check: str, target: str) -> Finding:
    return Finding(
        check="declaration_is_needed",
        target=target,
        verdict=Verdict.FAIL,
        severity=Severity.WARNING,
        breaks=FindingImpact.VISIBILITY,
        claim="Every `not_applicable` entry in the inventory must still be needed.",
        problem=f"{check} is declared not applicable, but it passes or does not run on {target}",
        evidence=(DECLARED,),
        fix="remove the entry from not_applicable, or correct its check and targets",
    )
