"""Decide which hosts need a twin in this run."""

from collections.abc import Collection, Mapping
from datetime import datetime, timedelta

lazy from blackstart.model.hosts.races import RACES
lazy from blackstart.model.results.finding import Severity
lazy from blackstart.model.results.verdict import Verdict
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.reports.findings.store import FindingStore
lazy from blackstart.verify.automation.watch.fingerprint import HostFingerprint
lazy from blackstart.verify.automation.watch.state import TwinResult

ALWAYS, WEEKLY, CHANGED = "always", "weekly", "changed"
POLICIES = (ALWAYS, WEEKLY, CHANGED, f"{WEEKLY},{CHANGED}")
WEEK = timedelta(days=6, hours=12)
"""Slightly less than a week, so that the seventh night counts even if its run starts earlier."""


def hosts_due_for_twin(  # noqa: PLR0913
    policy: str,
    inventory: Inventory,
    results: Mapping[str, TwinResult],
    fingerprints: Mapping[str, HostFingerprint],
    now: datetime,
    *,
    book: FindingStore | None,
    races: bool = False,
) -> dict[str, str]:
    """Return the nodes whose twin should be booted now, each with the reason.

    ``races`` says whether the twins run with ``--races``. Only then does an open boot race count,
    because an ordinary twin cannot close it.
    """
    due = {}
    failures = [
        result
        for item in (book.open_findings if book else ())
        for result in item.results
        if result.is_of_twin
    ]
    for host in inventory.nodes:
        if inventory.ssh_of(host) is not None:
            last = results.get(host, TwinResult())
            open_problem = any(
                finding.verdict is not Verdict.PASS
                and finding.severity is Severity.CRITICAL
                and finding.accepted_by(inventory.accept, now.date()) is None
                for finding in (*last.findings, *failures)
                if finding.target == host and (races or finding.check != RACES)
            )
            # A twin that did not pass is repeated on either trigger, so that a fix is noticed.
            triggers = {*policy.split(","), *((WEEKLY, CHANGED) if open_problem else ())}
            if reason := _reason_to_boot(triggers, last, fingerprints.get(host), now):
                due[host] = reason
    return due


def _reason_to_boot(
    triggers: Collection[str], last: TwinResult, fingerprint: HostFingerprint | None, now: datetime
) -> str:
    if ALWAYS in triggers:
        return "--twin boots one in every run"
    if last.booted is None:
        return "the watch has no result from a booted twin yet (a VM clone of the host)"
    comparable = fingerprint is not None and fingerprint.is_complete
    if CHANGED in triggers and comparable and fingerprint and fingerprint.digest != last.digest:
        return "its kernel, packages or /etc changed"
    # Where changes cannot be detected, a weekly twin is better than none.
    if (WEEKLY in triggers or not comparable) and not timedelta(0) <= now - last.booted < WEEK:
        return "its twin was last booted over a week ago (a twin is a VM clone of the host)"
    return ""
