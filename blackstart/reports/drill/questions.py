"""Answer the owner's questions for a drill, from its invariants, probes and compared hosts."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from blackstart.drills.safety.journal_steps import OfflineCompared, ResolversTimed
from blackstart.model.faults.table import kind_of
from blackstart.model.results.coverage import ComparisonCoverage
from blackstart.model.results.dhcp_results import OFFERED_DNS, OFFERED_ROUTES
from blackstart.model.results.host_comparison import COPY_OF, HostStateDiff
from blackstart.model.results.invariant_names import CAME_BACK
from blackstart.model.results.questions import (
    RESOLVER,
    ROW_INVARIANTS,
    VerdictCategory,
    repeats_comparison,
)
from blackstart.model.results.verdict import Judgement, Verdict, worst
from blackstart.model.results.workloads import SUBJECT as WORKLOAD
from blackstart.reports.drill.directory import RecordedDrill
from blackstart.reports.drill.facts import DrillFacts, facts_of
from blackstart.reports.drill.previous_times import fault_took_effect, recovery_times_of
from blackstart.reports.drill.recovery_times import ProbeOutcome
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.drill.workloads import workload_rows
from blackstart.reports.questions import (
    FailedReportItem,
    RecoveredReportItem,
    RecoveryMeasurements,
    VerdictCategoryRow,
)

COUNTED = {
    **ROW_INVARIANTS,
    "virtual-addresses-held": VerdictCategory.ADDRESSES,
    "mounts-answer": VerdictCategory.MOUNTS,
    "services-answer": VerdictCategory.OTHER,
    "dhcp-answers": VerdictCategory.OTHER,
    "maas-answers": VerdictCategory.OTHER,
    "hosts-return": VerdictCategory.OTHER,
    "nodes-ready": VerdictCategory.OTHER,
}
"""The invariants that judge one item of a question for each of their targets."""
SUPPORTING = {
    "others-resolve": VerdictCategory.DNS,
    "addresses-return": VerdictCategory.ADDRESSES,
    "reservations-kept": VerdictCategory.ADDRESSES,
    OFFERED_DNS: VerdictCategory.DNS,
    OFFERED_ROUTES: VerdictCategory.ADDRESSES,
}
"""The invariants that judge the same items in another way; only their problems count."""
_PROBED = {
    "guest": VerdictCategory.GUESTS,
    "dns": VerdictCategory.DNS,
    "mount": VerdictCategory.MOUNTS,
}
_NAMES = {"node": "host {}", "dhcp": "DHCP on {}", "maas": "the MAAS API"}
"""The names of probed subjects, by their kind, where the declared name alone is unclear."""
_KINDS = {"hosts-return": "node", "dhcp-answers": "dhcp", "maas-answers": "maas"}


def rows_of_drill(recorded: RecordedDrill, summary: DrillSummary) -> tuple[VerdictCategoryRow, ...]:
    """Return a drill's rows; none if it did not judge the site's recovery from a fault."""
    if not (fault_took_effect(summary) and summary.compared) or kind_of(summary.fault).beside:
        return ()
    measured = RecoveryMeasurements()
    hosts = [host for host in summary.hosts if not host.host.startswith(COPY_OF)]
    declared = [item for item in summary.invariants if not repeats_comparison(item)]
    measured.declared.update(
        COUNTED[name]
        for name, _ in {(judgement.name, judgement.target) for judgement in declared}
        if name in COUNTED
    )
    for host in hosts:
        _add_host(measured, summary, host)
    for table in (COUNTED, SUPPORTING):
        for judgement in declared:
            if judgement.name in table and judgement.verdict is not Verdict.PASS:
                item = _declared_item(recorded, judgement, table[judgement.name])
                if not any(map(item.is_reported_by, measured.items)):
                    measured.items.append(item)
    if not summary.twin:  # the timing of twins says nothing about the real site
        _add_times(measured, recorded, summary)
    if (facts := facts_of(summary, recorded.directory)).is_repaired_by_undo:
        _replace_service_times(measured, facts)
    measured.add_offline(recorded.journal.first_or_default(OfflineCompared).result)
    if summary.monitors is not None:
        measured.add_monitors(summary.monitors)
    measured.add_gaps(sum(len(host.uncompared) for host in hosts if host.coverage is not None))
    return (*measured.rows(), *workload_rows(summary.workloads))


def _suffix(summary: DrillSummary, host: str) -> str:
    return f" on {host}" if len(summary.hosts) > 1 else ""


def _add_host(measured: RecoveryMeasurements, summary: DrillSummary, host: HostStateDiff) -> None:
    verdicts = [
        judgement.verdict
        for judgement in summary.invariants
        if (judgement.name, judgement.target) == (CAME_BACK, host.host)
    ]
    if not (verdicts or host.coverage):  # a guest without a login
        return
    # Without a result of its own, all its losses were reported with another host.
    verdict, coverage = worst(verdicts or [Verdict.FAIL]), host.coverage or ComparisonCoverage()
    if verdict is Verdict.UNPROVEN:  # a twin's service may only be slow to start
        missing = tuple(
            entry.model_copy(update={"verdict": verdict})
            if entry.verdict is Verdict.FAIL
            else entry
            for entry in coverage.missing
        )
        coverage = coverage.model_copy(update={"missing": missing})
    measured.add_host(host.host, coverage, verdict, _suffix(summary, host.host))
    if not host.compared:
        for question in (VerdictCategory.ADDRESSES, VerdictCategory.MOUNTS):
            measured.unread.setdefault(question, []).append(host.host)


def _declared_item(
    recorded: RecordedDrill, judgement: Judgement, question: VerdictCategory
) -> FailedReportItem:
    """Return a declared target that did not pass, identified as a host's comparison would."""
    target = judgement.target
    label = _name(_KINDS.get(judgement.name, ""), target)
    item = FailedReportItem(question, judgement.verdict, label, is_late=judgement.is_late)
    hosts = {subject.name: (subject.under or "").partition("/")[2] for subject in recorded.subjects}
    if judgement.name == "reservations-kept":  # it matches any address that is already reported
        return replace(item, label=f"a reservation on {target}")
    if judgement.name in (OFFERED_DNS, OFFERED_ROUTES):
        return replace(item, label=f"the DHCP offer of {target}", key=judgement.name)
    if question is VerdictCategory.ADDRESSES:
        return replace(item, machine=target)
    if question is VerdictCategory.DNS:
        return replace(item, machine=hosts.get(f"dns/{target}") or target)
    if question is VerdictCategory.MOUNTS:
        observed = recorded.facts_before.mounts.get(target) if recorded.facts_before else None
        path = observed.value[0].target if observed and observed.value else target
        return replace(item, machine=hosts.get(f"mount/{target}", ""), key=path)
    return replace(item, key=item.label)


def _name(kind: str, name: str) -> str:
    return _NAMES.get(kind, "{}").format(name)


def _add_times(
    measured: RecoveryMeasurements, recorded: RecordedDrill, summary: DrillSummary
) -> None:
    """Add the recovery times, which all count from the moment that ``describe_origin`` names."""
    times = recovery_times_of(summary, recorded.directory)
    for probe in summary.probes:
        if times is not None and probe.subject in times.back_s:
            measured.returns += _return_of(probe, times.back_s[probe.subject])
    servers = {host.host: host.coverage.dns_servers for host in summary.hosts if host.coverage}
    is_dns_probed = any(_question_of(probe) is VerdictCategory.DNS for probe in summary.probes)
    timed = _add_resolvers(measured, recorded, servers)
    for host in summary.services:
        own = () if is_dns_probed or host.host in timed else servers.get(host.host, ())
        measured.add_outages(host, own, _suffix(summary, host.host))
        for outage in host.services:
            if summary.reboot and host.is_late_because_of(outage, summary.reboot):
                measured.add_late(outage.service, _suffix(summary, host.host))
    affected = {entry.question for entry in measured.returns}
    affected |= {item.question for item in measured.items}
    for question in {*_PROBED.values()} - affected:
        probes = [probe for probe in summary.probes if _question_of(probe) is question]
        if probes and all(probe.outage is None and probe.distrusted is None for probe in probes):
            measured.notes[question] = ["no probe failed"]


def _replace_service_times(measured: RecoveryMeasurements, facts: DrillFacts) -> None:
    """Say that the services were counted after the undo's restarts, which are no recovery."""
    timed = {entry.question for entry in measured.returns}
    services = (VerdictCategory.CONTAINERS, VerdictCategory.GUESTS, VerdictCategory.OTHER)
    for question in timed.intersection(services) or [VerdictCategory.OTHER]:
        measured.returns = [entry for entry in measured.returns if entry.question is not question]
        measured.notes[question] = [f"counted after the undo {facts.describe_restarts()}"]


def _add_resolvers(
    measured: RecoveryMeasurements, recorded: RecordedDrill, servers: Mapping[str, Sequence[str]]
) -> set[str]:
    """Add the probed resolvers, and return the machines whose outage they have timed.

    ``servers`` has the DNS servers that each host's comparison has counted already.
    """
    resolvers = recorded.journal.first_or_default(ResolversTimed).resolvers
    for resolver in resolvers:
        is_counted = any(
            not name.startswith(RESOLVER) for name in servers.get(resolver.machine, ())
        )
        if resolver.result != "untimed" and not is_counted:
            measured.count(VerdictCategory.DNS, [RESOLVER + resolver.machine])
        elif not (
            is_counted or any(item.question is VerdictCategory.DNS for item in measured.items)
        ):
            measured.untimed[VerdictCategory.DNS] += 1
        if resolver.back_s is not None:
            measured.returns.append(
                RecoveredReportItem(
                    VerdictCategory.DNS, resolver.machine, resolver.back_s, resolver.away_s
                )
            )
    return {resolver.machine for resolver in resolvers if resolver.result == "back"}


def _question_of(probe: ProbeOutcome) -> VerdictCategory:
    return _PROBED.get(probe.subject.partition("/")[0], VerdictCategory.OTHER)


def _return_of(probe: ProbeOutcome, back_s: float) -> Iterator[RecoveredReportItem]:
    question, outage = _question_of(probe), probe.outage
    if outage is None or probe.distrusted is not None or probe.subject.startswith(WORKLOAD):
        return
    kind, _, name = probe.subject.partition("/")
    away_s = None
    if question in (VerdictCategory.DNS, VerdictCategory.MOUNTS) and outage.upper_s is not None:
        away_s = (outage.lower_s, outage.upper_s)
    yield RecoveredReportItem(question, _name(kind, name), back_s, away_s)


def describe_origin(recorded: RecordedDrill) -> str:
    """Name the moment from which all recovery times of a drill count."""
    if recorded.strength.timed_from_boot:
        return "the boot began"
    if any(recorded.plan.later_s.values()):
        return "power returned to its host"
    return "the fault ended" if recorded.held_s else "the fault began"
