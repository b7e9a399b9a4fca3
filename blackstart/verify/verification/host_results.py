"""Start the record of a new inventory from the results of ``verify HOST`` in this directory.

A host is the same if its name, address and ssh port are equal. The original files stay unchanged.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from blackstart.model.outages.impact import scope_of
from blackstart.model.outages.operation import CHANGE, REBOOT, PlannedOperation
from blackstart.model.results.finding import OPEN_FAULT, Finding, FindingImpact, Severity, decide
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import VerifyResult
from blackstart.model.site.inventory import Inventory
from blackstart.reports import verify
from blackstart.reports.findings import store
from blackstart.reports.history.verifications import read_result
from blackstart.runtime.directories import DRILLS, site_path
from blackstart.runtime.invocation import blackstart_command
from blackstart.verify.verification.evidence import VerifyEvidence
from blackstart.verify.verification.named_hosts import RECORDS, ssh_endpoints
from blackstart.verify.verification.open_failures import RECORD_IS_READABLE
from blackstart.verify.verification.record import HOST_FINDINGS, SiteStateStore
from blackstart.verify.verification.results import log_verification, save_site_result
from blackstart.verify.verification.run import is_of_one_run
from blackstart.verify.verification.state_files import memory_file
from blackstart.verify.verification.status import result_file
from blackstart.verify.verification.stored_states import read_memory


class _HostResult(NamedTuple):
    """A stored result, and the hosts of the inventory for which it is the latest."""

    result: VerifyResult
    hosts: list[str]


def import_host_results(inventory: Inventory) -> list[str]:
    """Copy the hosts' results, findings and states to a site that has no record of ``verify``.

    Returns the lines to print. Raises ``UsageError`` or ``OSError``.
    """
    drills, file = site_path(DRILLS), result_file(inventory.site)
    if file.exists() or not (latest := [*_latest_results(inventory)]):
        return []
    results = [entry.result for entry in latest]
    hosts = sorted(host for entry in latest for host in entry.hosts)
    began = min(result.began_at or result.taken_at for result in results)
    files = {host: memory_file(inventory, host, named=True) for host in hosts}
    books = [
        store.migrated(store.read(path.with_name(HOST_FINDINGS)), drills) for path in files.values()
    ]

    def with_host_findings(book: store.FindingStore) -> store.FindingStore:
        for other in books:
            known = {finding.id for finding in book.findings}
            new = (finding for finding in other.findings if finding.id not in known)
            update = {"findings": (*book.findings, *new), "boots": (*book.boots, *other.boots)}
            book = book.model_copy(update=update | {"survived": other.survived | book.survived})
        return book

    store.update_under_lock(store.findings_file(drills, inventory.site), with_host_findings)
    tracked = {finding.key[1:] for book in books for finding in book.findings}
    stored = dict.fromkeys(
        finding for entry in latest for finding in _findings_of(entry, inventory)
    )
    untracked = [
        finding
        for finding in stored
        if not is_of_one_run(finding)
        and (finding.key not in tracked or finding.verdict is not Verdict.FAIL)
        if finding.check not in (OPEN_FAULT, RECORD_IS_READABLE)
    ]
    memories = {host: read_memory(path) for host, path in files.items()}
    states = {host: memory.latest.state for host, memory in memories.items() if memory.latest}
    record = SiteStateStore(inventory, drills)
    findings = record.add(VerifyEvidence(began, untracked, states, whole=False), memories)
    findings += filter(is_of_one_run, stored)
    findings += (_unverified(host) for host in ssh_endpoints(inventory) if host not in hosts)
    decision = decide(findings, None, inventory, began.date())
    taken_at = min(result.taken_at for result in results).isoformat()
    document = {
        **verify.document(
            decision, verify.sort_findings(decision, findings), inventory.site, taken_at
        ),
        "began_at": began.isoformat(),
        "twins": {
            host: entry.result.twins[host]
            for entry in latest
            for host in entry.hosts
            if host in entry.result.twins
        },
    }
    save_site_result(file, None, document)
    warning = log_verification(inventory, VerifyResult.model_validate(document))
    copied = f"the record of {inventory.site} has the last result of verify for {', '.join(hosts)}"
    return [*record.warnings, warning or copied]


def _latest_results(inventory: Inventory) -> Iterator[_HostResult]:
    """Yield the results of the built-in checks on unchanged hosts, the newest first."""
    pending = ssh_endpoints(inventory)
    results = filter(None, map(read_result, RECORDS.glob("*.json")))
    for result in sorted(
        results, key=lambda stored: stored.began_at or stored.taken_at, reverse=True
    ):
        if result.act == CHANGE or getattr(result, "own_checks", None) is not None:
            continue
        endpoints: Mapping[str, str] = getattr(result, "endpoints", {})
        if hosts := [host for host in endpoints if pending.get(host) == endpoints[host]]:
            pending = {host: pending[host] for host in pending if host not in hosts}
            yield _HostResult(result, hosts)


def _findings_of(entry: _HostResult, inventory: Inventory) -> Iterator[Finding]:
    """Yield a result's findings under the site's name, without those about its other hosts."""
    old_site, endpoints = getattr(entry.result, "site", ""), getattr(entry.result, "endpoints", {})
    names = {} if old_site in endpoints else {old_site: inventory.site}
    scopes = [scope_of(PlannedOperation(kind=REBOOT, node=host), inventory) for host in entry.hosts]
    for stored in entry.result.findings:
        touches = tuple(names.get(name, name) for name in stored.touches)
        target = names.get(stored.target, stored.target)
        finding = stored.model_copy(update={"target": target, "touches": touches})
        if len(entry.hosts) == len(endpoints) or any(map(finding.is_touched_by, scopes)):
            yield finding


def _unverified(host: str) -> Finding:
    return Finding(
        check="host_is_read",
        target=host,
        verdict=Verdict.UNPROVEN,
        severity=Severity.CRITICAL,
        breaks=FindingImpact.VISIBILITY,
        claim="Every host has been verified.",
        problem=f"{host} has not been verified yet",
        fix=blackstart_command("verify"),
    )
