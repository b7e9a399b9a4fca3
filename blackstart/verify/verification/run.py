"""Perform one run of ``verify``: read the site, update its record, and decide.

With ``--no-state`` and without an inventory, a run also ignores the failures of earlier runs.
"""

import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, date, datetime
from functools import cache, partial
from pathlib import Path
from typing import Any

from blackstart.model.outages.impact import impact
from blackstart.model.outages.operation import (
    CHANGE,
    COLD_START,
    REBOOT,
    UPGRADE,
    PlannedOperation,
    parse_act,
)
from blackstart.model.results.applicability import apply_not_applicable
from blackstart.model.results.coverage import ComparisonCoverage
from blackstart.model.results.finding import (
    CAME_BACK,
    LOSS_CHECKS,
    Finding,
    FindingOrigin,
    GoNoGoDecision,
    decide,
    deduplicate_findings,
    downgrade_partial_decision,
    expired_acceptance_findings,
)
from blackstart.model.results.guest_findings import (
    reconcile_guest_findings,
    without_repeated_predictions,
)
from blackstart.model.results.monitor_results import CHECK as MONITORS_AGREE
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import ObservedBoot, VerifyResult
from blackstart.model.site.census import with_census_additions
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.behaviour.site_addresses import site_map
from blackstart.observe.hoststate.model import HostState
from blackstart.predict.forecast.collect import hosts_that_boot
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.forecast.model import ForecastOperation
from blackstart.predict.forecast.services import with_observed_services
from blackstart.predict.upgrades.report import UpgradeVerifier
from blackstart.reports import verify
from blackstart.reports.history.verifications import read_result
from blackstart.runtime.shipped import short_path
from blackstart.ui.output import free_name
from blackstart.verify.verification.boot_tests import boot_test_statuses, with_twin_tests
from blackstart.verify.verification.checks import (
    AFTER,
    BEFORE,
    CheckResults,
    describe_own_checks,
    own_checks,
    run_checks,
)
from blackstart.verify.verification.clusters import (
    cluster_statuses,
    describe_clusters,
    end_of_maintenance,
    is_peer,
    without_repeated_findings,
)
from blackstart.verify.verification.dhcp_offers import without_repeated_offer_findings
from blackstart.verify.verification.evidence import VerifyEvidence
from blackstart.verify.verification.fixes import for_login
from blackstart.verify.verification.lockouts import with_lockout_causes
from blackstart.verify.verification.losses import without_joined_checks
from blackstart.verify.verification.maintenance import (
    check_accepted,
    missing_comparison,
    with_planned_cold_start,
    with_planned_reboot,
)
from blackstart.verify.verification.moved_guests import with_former_guests
from blackstart.verify.verification.named_hosts import AdHocInventory, ssh_endpoints
from blackstart.verify.verification.observation import HostObservationRequest, HostObservations
from blackstart.verify.verification.outage import find_outages, unresolved_name_findings
from blackstart.verify.verification.preconditions import precondition_findings
from blackstart.verify.verification.races import as_stored, race_findings, with_blocking_races
from blackstart.verify.verification.record import SiteStateStore
from blackstart.verify.verification.request import CheckedSite, TwinResults, VerifyRequest
from blackstart.verify.verification.results import (
    log_verification,
    new_finding_keys,
    save_host_result,
    save_site_result,
)
from blackstart.verify.verification.services import unprobed_service_findings
from blackstart.verify.verification.slow_hosts import with_timeout_cause
from blackstart.verify.verification.status import result_file
from blackstart.verify.verification.unsafe_starts import without_unsafe_starts
lazy from blackstart.observe.hoststate.startup.clients import clients_of


@dataclass(frozen=True, slots=True)
class VerifyRun:
    """A finished run: its ``report`` for the terminal, and its ``result`` for other readers.

    ``inventory`` includes the undeclared guests, ``details`` are further keys of the JSON, and
    ``warnings`` say what could not be saved.
    """

    inventory: Inventory
    at: datetime
    report: verify.VerifyReport
    result: VerifyResult
    details: Mapping[str, Any]
    screenshots: Mapping[str, Path]
    warnings: tuple[str, ...]

    @property
    def document(self) -> Mapping[str, Any]:
        """The run as JSON data."""
        report, result = self.report, self.result
        taken_at = result.taken_at.isoformat()
        return {
            **verify.document(
                report.decision, result.findings, report.site, taken_at, report.own_checks
            ),
            "began_at": (result.began_at or result.taken_at).isoformat(),
            **self.details,
        }


def run_verify(request: VerifyRequest) -> VerifyRun:
    """Verify a site, and add the findings to its record. Raises ``UsageError`` or ``Unproven``."""
    site, act, when, only_own = request.target, request.act, request.upgrade_stage, request.only_own
    named, began = site.named, datetime.now(UTC)
    record = SiteStateStore(site.inventory, request.drills, named.typed if named else "")
    observe = _what_to_observe(request, record, began)
    known = observe or HostObservationRequest()
    paths = [finding.item for finding in known.expected]
    paths += (finding.path or "" for finding in known.open_monitor_findings)
    check_accepted(request.accepted, known.memories, paths)
    check = cache(partial(_check, request, observe))
    command, here = (
        UpgradeVerifier(site.inventory, named, began).command(""),
        named.here if named else (),
    )
    twins = request.boot_twins(site.inventory, act, here, command, lambda: _for_twins(*check()))
    read, upgrade = check()
    inventory, now, today = upgrade.inventory, upgrade.now, began.date()
    checked = upgrade.escalate_stopped_guests(read.findings) if when == AFTER else read.findings
    observed = _observed_findings(request, read.observations)
    compared = (*observed, *upgrade.findings)
    checked = (*reconcile_guest_findings(checked, compared, inventory, is_discovered=bool(named)),)
    races = (
        finding
        for test in twins.races
        for finding in race_findings(test, _states(read).get(test.host))
    )
    unmet = precondition_findings(read.preconditions, act, inventory, checked) if act else ()
    every = (*deduplicate_findings(checked), *unmet, *compared, *twins.findings, *races)
    results = _with_declarations(
        without_unsafe_starts(every), inventory, named, today, whole=not only_own
    )
    if request.keeps_state or named is None:
        results = _add_to_record(request, record, results, read, began, twins=twins)
    results = with_blocking_races(_with_remedies(results, request, upgrade), twins.races)
    results = with_lockout_causes(results, observed, inventory)
    for outage in find_outages(read.clusters, inventory, known.memories, named):
        results = [*map(outage.attribute, results)]
    results, decision = _decide(request, results, inventory, observe, today)
    upgrade.decided(decision.verdict, request.twin_arguments)
    findings, custom_checks = verify.sort_findings(decision, results), own_checks(request.checks)
    boots = _boots_to_show(request, observe, read.observations)
    offers_twin = not (request.twin_arguments or request.engine or request.rebooted_nodes)
    expected = _with_observed_boots(read.expected, read.observations, act, inventory)
    clusters = read.clusters
    clients = _describe_clients(request, inventory, read)
    down = impact(act, inventory).hosts if act else ()
    report = verify.VerifyReport(
        decision,
        findings,
        inventory.site,
        expected,
        new_finding_keys(findings, read_result(_file_of(request))),
        custom_checks if only_own else None,
        beside=describe_own_checks(checked) if custom_checks is not None and not only_own else "",
        down=down,
        inventory=short_path(site.file) if site.file else "",
        possible=None
        if act or only_own
        else _find_safe_reboot(results, decision, inventory, today),
        overdue=tuple(record.overdue),
        hosts=record.hosts,
        save=free_name("home.yaml"),
        upgrade=tuple(upgrade.lines),
        after=request.after is not None,
        changed={
            host: changes
            for host, changes in read.changed.items()
            if host not in twins.booted_hosts
        },
        twins=(*twins.lines, *_twin_gaps(twins, everything=request.everything)),
        twin_booted=twins.booted,
        with_twin=_twin_command(request, upgrade, _states(read)) if offers_twin else "",
        boot_tests={}
        if request.after
        else boot_test_statuses(inventory, act, read.observations, twins.booted_hosts),
        then=_next_step(request, upgrade, read.observations)
        or end_of_maintenance(clusters, request.rebooted_nodes),
        reboots=boots,
        clients=clients,
        clusters=describe_clusters(clusters, down, inventory, _states(read))
        if request.before
        else (),
    )
    result = VerifyResult(
        act=decision.act,
        taken_at=now.replace(microsecond=0),
        began_at=began,
        decision=decision.word,
        findings=tuple(map(as_stored, findings)),
        twins=twins.document.get("twins", {}),
        clusters=tuple(cluster_statuses(clusters, inventory)),
    )
    details = {
        **({"outage": expected.model_dump(mode="json")} if expected else {}),
        "changed_services": read.changed,
        "boot_tests": {
            host: status.model_dump(mode="json") for host, status in report.boot_tests.items()
        },
        "reboots": [boot.model_dump(mode="json") for boot in boots],
        **({"clients": clients} if clients else {}),
        "clusters": [status.model_dump(mode="json") for status in result.clusters],
        **twins.document,
        **({"hosts": named.typed} if named else {"inventory": report.inventory}),
        **({"endpoints": ssh_endpoints(named.inventory)} if named else {}),
    }
    if when:
        details |= {UPGRADE: upgrade.document, **({"due": read.due} if read.due else {})}
    return VerifyRun(
        inventory, now, report, result, details, twins.screenshots, tuple(record.warnings)
    )


def _decide(
    request: VerifyRequest,
    findings: list[Finding],
    inventory: Inventory,
    observe: HostObservationRequest | None,
    today: date,
) -> tuple[list[Finding], GoNoGoDecision]:
    """Return the findings without those that repeat a loss, and the decision."""
    act = request.act
    # Like an upgrade, a change is followed by reboots, not by a cold start.
    operation = PlannedOperation(kind=UPGRADE) if request.tries_change and act is None else act
    if act and request.rebooted_nodes:
        # What endangers only the next cold start does not fail one that has succeeded.
        operation = PlannedOperation(kind=REBOOT, node=act.node)
        if act.node:
            inventory = with_former_guests(inventory, act.node, observe)
        preliminary = decide(findings, operation, inventory, today)
        findings = without_repeated_predictions(findings, preliminary, inventory)
        findings = _with_each_cause_once(findings, preliminary)
    elif any(finding.is_of_twin and finding.predicted_by for finding in findings):
        findings = without_joined_checks(findings, decide(findings, operation, inventory, today))
    decision = decide(findings, operation, inventory, today)
    if request.only_own:
        decision = downgrade_partial_decision(decision)
    name = CHANGE if request.tries_change else str(act) if act else None
    return findings, decision.model_copy(update={"act": name})


def save_result(request: VerifyRequest, run: VerifyRun, output: Path | None = None) -> str:
    """Store a run as the latest, and in ``output``; return a warning or "". Raises ``OSError``."""
    if request.target.named is not None:
        return save_host_result(_file_of(request), output, run.document)
    save_site_result(_file_of(request), output, run.document)
    is_of_site = not (request.only_own or request.tries_change)
    return log_verification(run.inventory, run.result) if is_of_site else ""


def _check(
    request: VerifyRequest, observe: HostObservationRequest | None
) -> tuple[CheckResults, UpgradeVerifier]:
    """Run the checks, and save or compare the hosts' states for an upgrade."""
    site, when = request.target, request.upgrade_stage
    read = run_checks(
        request.checks,
        site,
        request.engine,
        when,
        act=None if request.rebooted_nodes else request.act,
        drills=request.drills,
        only_own=request.only_own,
        observe=observe,
        sends_requests=request.keeps_state,
        planned=None if request.only_own else request.planned_act,
    )
    inventory = with_census_additions(site.inventory, read.census)
    upgrade = UpgradeVerifier(inventory, site.named, datetime.now(UTC), request.everything)
    if when == BEFORE:
        upgrade.before(read.hosts, read.due)
    elif when == AFTER:
        upgrade.after(read.hosts)
    return read, upgrade


def _for_twins(read: CheckResults, upgrade: UpgradeVerifier) -> CheckedSite:
    states = {host: observation.state for host, observation in read.observations.hosts.items()}
    return CheckedSite(upgrade.inventory, states, read.findings)


def _twin_gaps(twins: TwinResults, *, everything: bool) -> Iterator[str]:
    """Yield what was not compared in each host's twin, before or after an upgrade or a change."""
    for host, twin in twins.document.get("twins", {}).items():
        stages = (
            stage.get("coverage") for stage in (twin, twin.get(UPGRADE, {}), twin.get(CHANGE, {}))
        )
        gaps = dict.fromkeys(gap for stage in stages if stage for gap in stage["not_compared"])
        for line in ComparisonCoverage(not_compared=tuple(gaps)).describe_gaps(
            everything=everything
        ):
            yield f"{host}: {line}"


def _file_of(request: VerifyRequest) -> Path:
    named, site = request.target.named, request.target.inventory.site
    file = result_file(site, only_own=request.only_own, of_change=request.tries_change)
    return named.record if named else file


def _what_to_observe(
    request: VerifyRequest, record: SiteStateStore, began: datetime
) -> HostObservationRequest | None:
    """Choose the hosts whose state is kept. ``--after upgrade`` makes a comparison of its own."""
    inventory, nodes = record.inventory, request.returned_nodes
    if request.engine or request.only_own or inventory.rack is not None:
        return None
    keeps_state = request.keeps_state and request.upgrade_stage != AFTER
    memories = record.read_memories() if keeps_state else {}
    upgraded = record.read_memories().values() if request.upgrade_stage == AFTER else ()
    return HostObservationRequest(
        memories=memories,
        awaited=(*nodes, *(guest for node in nodes for guest in inventory.guests_of(node))),
        is_unattended=request.is_unattended,
        accepted=(*request.accepted, *record.closed_paths(memories)),
        planned=request.planned_nodes,
        began=began,
        expected=record.expected_items() if request.keeps_state else (),
        drills=record.drills.absolute(),
        operation=request.planned_act if request.keeps_state else None,
        upgraded=tuple(filter(None, (memory.monitors_before_upgrade for memory in upgraded))),
        open_monitor_findings=record.open_results(MONITORS_AGREE) if keeps_state else (),
    )


def _observed_findings(request: VerifyRequest, observations: HostObservations) -> list[Finding]:
    findings = [*request.waited, *observations.findings]
    findings += (finding for host in observations.hosts.values() for finding in host.findings)
    if request.engine and not request.only_own:
        findings += unprobed_service_findings(request.target.inventory)
    for node in request.returned_nodes:
        findings += missing_comparison(node, observations)
    if named := request.target.named:
        findings += unresolved_name_findings(named, is_after=request.after is not None)
    return findings


def _states(read: CheckResults) -> dict[str, HostState]:
    observed = {host: observation.state for host, observation in read.observations.hosts.items()}
    return {host: reading.state for host, reading in read.hosts.items()} | observed


def _describe_clients(
    request: VerifyRequest, inventory: Inventory, read: CheckResults
) -> tuple[str, ...]:
    """Name the resolvers and gateways on the node of ``--before reboot``, and its clients."""
    node = request.act.node if request.before and request.act else None
    if node is None:
        return ()
    clients = clients_of({node}, inventory, _states(read))
    return (
        *site_map(inventory, _states(read)).describe_roles({node}),
        *(client.describe(node) for client in clients if not is_peer(client, read.clusters)),
    )


def _add_to_record(  # noqa: PLR0913
    request: VerifyRequest,
    record: SiteStateStore,
    results: list[Finding],
    read: CheckResults,
    began: datetime,
    *,
    twins: TwinResults,
) -> list[Finding]:
    """Record a run, except the findings of that run alone, which no later run would close."""
    hosts = read.observations.hosts
    evidence = VerifyEvidence(
        began,
        [finding for finding in results if not is_of_one_run(finding)],
        _states(read),
        {boot.host: boot for boot in _boots_to_record(read.observations)},
        whole=not request.only_own,
        observed=hosts.keys(),
        accepted={host: observation.accepted for host, observation in hosts.items()},
        races={test.host: test for test in twins.races if not test.is_of_change},
        items=read.observations.items,
        accepted_paths=request.accepted,
    )
    memories = with_twin_tests(
        {host: observation.memory for host, observation in hosts.items()}, twins, began
    )
    if (act := request.planned_act) and act.node:
        memories = with_planned_reboot(memories, act.node, began)
    elif act:
        memories = with_planned_cold_start(memories, request.planned_nodes, began)
    return [*record.add(evidence, memories), *filter(is_of_one_run, results)]


def _boots_to_record(observations: HostObservations) -> Iterator[ObservedBoot]:
    """Yield each host's latest boot, but that of a drill only if its verdict has changed."""
    for observed in observations.hosts.values():
        boot, drill = observed.memory.boot, observed.memory.drill
        is_corrected = (
            boot and drill and boot.drill == drill.drill and boot.verdict != drill.verdict
        )
        if boot and (is_corrected or not boot.drill):
            yield boot


def _with_each_cause_once(results: list[Finding], decision: GoNoGoDecision) -> list[Finding]:
    distinct = without_repeated_offer_findings(without_repeated_findings(results, decision))
    return without_joined_checks(distinct, decision)


def _with_remedies(
    results: list[Finding], request: VerifyRequest, run: UpgradeVerifier
) -> list[Finding]:
    again = run.command(shlex.join(_operation_options(request.before, request.after)))
    again = again.replace("verify  ", "verify ", 1).strip()
    here = run.named.here if run.named else ()
    results = [_with_accept_command(finding, again) for finding in results]
    return [
        for_login(finding, run.inventory, here) for finding in with_timeout_cause(results, again)
    ]


def _with_accept_command(finding: Finding, again: str) -> Finding:
    if (
        finding.check not in (CAME_BACK, MONITORS_AGREE)
        or not finding.path
        or is_of_one_run(finding)
    ):
        return finding
    note = f"or accept only this: {again} --accept {shlex.quote(finding.path)}"
    return finding.model_copy(update={"notes": (note, *finding.notes)})


def _operation_options(before: str | None, after: str | None) -> list[str]:
    return ["--before", before] if before else ["--after", after] if after else []


def is_of_one_run(finding: Finding) -> bool:
    """Return whether no later run would close a finding, so that the record omits it."""
    return finding.origin in (
        FindingOrigin.UPGRADE,
        FindingOrigin.MODIFIED_TWIN,
        FindingOrigin.PRECONDITION,
    )


def _boots_to_show(
    request: VerifyRequest, observe: HostObservationRequest | None, observations: HostObservations
) -> tuple[ObservedBoot, ...]:
    """Return the reboots that this run has judged, and those that it was asked about."""
    return tuple(
        boot
        for host, observation in observations.hosts.items()
        if observe and (boot := observation.memory.boot)
        if boot != observe.memories[host].boot or host in request.returned_nodes
    )


def _with_observed_boots(
    expected: ExplainedForecast | None,
    observations: HostObservations,
    act: PlannedOperation | None,
    inventory: Inventory,
) -> ExplainedForecast | None:
    """Add to a forecast the latest observed reboot of each host that the operation takes down."""
    if expected is None or act is None:
        return expected
    hosts = hosts_that_boot(inventory, ForecastOperation.from_operation(act))
    boots = (
        observation.memory.boot for host, observation in observations.hosts.items() if host in hosts
    )
    observed = tuple(boot for boot in boots if boot and not boot.drill)
    forecast = expected.forecast
    if forecast is not None:
        outages = (boot.outages for boot in observed if boot.outages)
        forecast = with_observed_services(forecast, outages)
    return expected.model_copy(update={"observed": observed, "forecast": forecast})


def _next_step(
    request: VerifyRequest, upgrade: UpgradeVerifier, observations: HostObservations
) -> str:
    if request.upgrade_stage == BEFORE:
        return f"after each upgrade: {upgrade.command('--after upgrade')}"
    if request.tries_change:
        return f"apply the change, then: {upgrade.command('').replace('  ', ' ', 1).strip()}"
    if (act := request.planned_act) and observations.hosts.keys() & request.planned_nodes:
        step = "switch the site off and on" if act.kind == COLD_START else f"reboot {act.node}"
        return f"{step}, then: {upgrade.command(f'--after {act}')}"
    return ""


def _with_declarations(
    findings: Iterable[Finding],
    inventory: Inventory,
    named: AdHocInventory | None,
    today: date,
    *,
    whole: bool,
) -> list[Finding]:
    """Apply the inventory's exceptions, and adapt the findings to hosts without an inventory."""
    findings = tuple(findings)
    judged = apply_not_applicable(
        findings, _without_idle_exceptions(inventory, findings), whole=whole
    )
    results = [*judged, *expired_acceptance_findings(inventory, today)]
    return results if named is None else [*named.adapt_findings(results)]


def _without_idle_exceptions(inventory: Inventory, findings: Iterable[Finding]) -> Inventory:
    """Remove the unused ``not_applicable`` entries of checks that need an option.

    Most runs leave these checks out, so their entries must not be reported as unnecessary.
    """
    occasional = (
        FindingOrigin.UPGRADE,
        FindingOrigin.TWIN,
        FindingOrigin.MODIFIED_TWIN,
        FindingOrigin.PRECONDITION,
    )
    wrong = {item.key for item in findings if item.verdict is not Verdict.PASS}
    entries = tuple(
        entry.model_copy(
            update={
                "targets": tuple(
                    target for target in entry.targets if (entry.check, target) in wrong
                )
            }
        )
        if entry.check in LOSS_CHECKS or FindingOrigin.from_check_name(entry.check) in occasional
        else entry
        for entry in inventory.not_applicable
    )
    return inventory.model_copy(update={"not_applicable": entries})


def _twin_command(
    request: VerifyRequest, run: UpgradeVerifier, states: Mapping[str, HostState]
) -> str:
    """Return this command with ``--twin``, or nothing if no affected host can have a twin."""
    inventory, here = run.inventory, run.named.here if run.named else ()
    nodes = [request.act.node] if request.act and request.act.node else inventory.nodes
    systems = {host: state.system.value for host, state in states.items()}
    containers = {host for host, system in systems.items() if system and system.container}
    if inventory.rack is not None or not any(
        inventory.ssh_of(node) and node not in {*here, *containers} for node in nodes
    ):
        return ""
    return run.command(shlex.join([*_operation_options(request.before, request.after), "--twin"]))


def _find_safe_reboot(
    results: Iterable[Finding], decision: GoNoGoDecision, inventory: Inventory, today: date
) -> str | None:
    """Return a single reboot that is a GO, if the site is unproven or fails only a cold start."""
    if decision.verdict is not Verdict.UNPROVEN and not decision.forbids_only_a_cold_start:
        return None
    reboots = (f"reboot:{name}" for name in inventory.nodes)
    return next(
        (
            text
            for text in reboots
            if decide(results, parse_act(text, inventory), inventory, today).verdict is Verdict.PASS
        ),
        None,
    )
