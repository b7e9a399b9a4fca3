"""Decide which hosts need a twin in this run, and keep twin results until the next twin."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from datetime import datetime, timedelta

from blackstart.model.finding import Finding, Severity
from blackstart.model.inventory import Inventory
from blackstart.model.verdict import Verdict
from blackstart.monitoring.watch.fingerprint import Fingerprint
from blackstart.monitoring.watch.state import TwinResult

ALWAYS, WEEKLY, CHANGED = "always", "weekly", "changed"
POLICIES = (ALWAYS, WEEKLY, CHANGED, f"{WEEKLY},{CHANGED}")
WEEK = timedelta(days=6, hours=12)
"""Slightly less than a week, so that the seventh night counts even if its run starts earlier."""


def hosts_due_for_twin(
    policy: str,
    inventory: Inventory,
    results: Mapping[str, TwinResult],
    fingerprints: Mapping[str, Fingerprint],
    now: datetime,
) -> dict[str, str]:
    """Return the nodes whose twin should be booted now, each with the reason."""
    due = {}
    for host in inventory.nodes:
        if inventory.ssh_of(host) is not None:
            last = results.get(host, TwinResult())
            open_problem = any(
                it.verdict is not Verdict.PASS
                and it.severity is Severity.CRITICAL
                and it.accepted_by(inventory.accept, now.date()) is None
                for it in last.findings
            )
            # A twin that did not pass is repeated on either trigger, so that a fix is noticed.
            triggers = {*policy.split(","), *((WEEKLY, CHANGED) if open_problem else ())}
            if reason := _reason_to_boot(triggers, last, fingerprints.get(host), now):
                due[host] = reason
    return due


def _reason_to_boot(
    triggers: Collection[str], last: TwinResult, fingerprint: Fingerprint | None, now: datetime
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


def updated_twin_result(
    last: TwinResult | None, findings: Iterable[Finding], booted: datetime | None, digest: str
) -> TwinResult:
    """Return a host's result after an attempt. If no twin was booted, earlier failures remain."""
    earlier = last.findings if last is not None and booted is None else ()
    failures = (it for it in earlier if it.verdict is Verdict.FAIL)
    return TwinResult(booted=booted, digest=digest, findings=(*failures, *findings))
