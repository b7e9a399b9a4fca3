"""Extend the four invariants that have a row in the verdict to everything in that row.

Their classes judge what the inventory declares. The row also counts what the hosts ran before the
fault, so the same invariants apply to a site that declares nothing.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from blackstart.drills.invariants.addresses_stable import AddressesStableInvariant
from blackstart.drills.invariants.base import Invariant
from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.drills.invariants.containers_run import ContainersRunInvariant
from blackstart.drills.invariants.findings import explain_missing_targets
from blackstart.drills.invariants.guests_boot import GuestsBootInvariant
from blackstart.drills.invariants.names_resolve import DnsResolutionInvariant
from blackstart.model.results.coverage import ComparisonCoverage, count_items
from blackstart.model.results.questions import (
    NOT_WORKING_BEFORE,
    ON_HOST,
    ROW_INVARIANTS,
    PriorFailure,
    UnrecoveredItem,
    VerdictCategory,
)
from blackstart.model.results.verdict import Judgement, Verdict, worst
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.k3s_facts import KUBERNETES
from blackstart.model.values.text import join_first
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.model import HostState
lazy from blackstart.observe.hoststate.diagnosing.verdict_rows import question_of_kind

MAX_NAMES = 5
_NOUNS = {
    VerdictCategory.GUESTS: "guest",
    VerdictCategory.DNS: "DNS server",
    VerdictCategory.CONTAINERS: "container",
    VerdictCategory.ADDRESSES: "address",
}
_LABELS = {Verdict.FAIL: "lost", Verdict.UNPROVEN: "unproven", Verdict.PASS: "tolerated"}


@dataclass(frozen=True, slots=True)
class HostComparisonResult:
    """One host's baseline, comparison and ``came-back`` verdict; ``None`` if a read failed."""

    before: HostState | None
    coverage: ComparisonCoverage | None
    verdict: Verdict


def hosts_in_row(invariant: Invariant, hosts: Iterable[str]) -> list[str]:
    """Return the hosts whose compared items an invariant judges; none if it has no row."""
    if not isinstance(invariant, ContainersRunInvariant):
        hosts = (host for host in hosts if host != KUBERNETES)
    if isinstance(invariant, GuestsBootInvariant):
        return [host for host in hosts if invariant.node in (None, host)]
    has_row = isinstance(
        invariant, DnsResolutionInvariant | ContainersRunInvariant | AddressesStableInvariant
    )
    return list(hosts) if has_row else []


def explain_nothing_to_judge(
    invariants: Sequence[Invariant],
    inventory: Inventory,
    target: str,
    records: Mapping[str, HostStatesAroundFault],
) -> str:
    """Return why no invariant has a declared or a compared item, or "" if one of them has."""
    reasons = [explain_missing_targets(item, inventory, target) for item in invariants]
    if not (reasons and all(reasons)) or any(_has_items(item, records) for item in invariants):
        return ""
    if any(hosts_in_row(item, records) for item in invariants):
        reasons.append("none was found on the hosts either")
    listed = "; ".join(dict.fromkeys(reasons))
    return f"none of the scenario's invariants applies to this site: {listed}"


def _has_items(invariant: Invariant, records: Mapping[str, HostStatesAroundFault]) -> bool:
    """Return whether the hosts' baselines contain anything for an invariant to judge."""
    return any(
        _count(assess(host, before, before).coverage, ROW_INVARIANTS[invariant.name])
        for host in hosts_in_row(invariant, records)
        if (before := records[host].before) is not None
    )


def judge_row(
    invariant: Invariant, declared: Sequence[Judgement], hosts: Mapping[str, HostComparisonResult]
) -> tuple[Judgement, ...]:
    """Add an invariant's results for the compared hosts to those for its ``declared`` targets.

    Most declared items are compared too, so beside them a host is listed only if it worsens the
    verdict. A row without items passes only if every host was seen to have none.
    """
    question = ROW_INVARIANTS[invariant.name]
    names = hosts_in_row(invariant, hosts)

    def judgement(host: str, verdict: Verdict, reason: str) -> Judgement:
        return Judgement(name=invariant.name, target=ON_HOST + host, verdict=verdict, reason=reason)

    results = [
        judgement(host, *result)
        for host in names
        if hosts[host].coverage or not declared
        if (result := _judge_host(question, hosts[host])) is not None
    ]
    if declared:
        verdict = worst(item.verdict for item in declared)
        return (*declared, *(item for item in results if worst((verdict, item.verdict)) != verdict))
    absences = (judgement(host, *_judge_absence(question, hosts[host].before)) for host in names)
    return tuple(results) or tuple(
        absence.model_copy(update={"not_applicable": absence.verdict is Verdict.PASS})
        for absence in absences
    )


def _count(coverage: ComparisonCoverage, question: VerdictCategory) -> int:
    if question is VerdictCategory.DNS:
        return len(coverage.dns_items)
    counts = coverage.compared.items()
    return sum(number for kind, number in counts if question_of_kind(kind) is question)


def _judge_host(
    question: VerdictCategory, host: HostComparisonResult
) -> tuple[Verdict, str] | None:
    """Return the verdict and the reason for one host's items, or ``None`` if it has none."""
    if host.coverage is None:
        return Verdict.UNPROVEN, "the host could not be read"
    missing = [entry for entry in host.coverage.missing if entry.question is question]
    named = [entry for entry in missing if entry.name]
    unread = [f"not every {_NOUNS[question]} could be read"] if named != missing else []
    prior = [entry for entry in host.coverage.prior_failures if entry.question is question]
    compared = _count(host.coverage, question)
    if not (compared or named):
        return (Verdict.UNPROVEN, unread[0]) if unread else None
    absent = len(named) + len(prior)
    total = max(compared + sum(not entry.is_counted for entry in prior), absent)
    verdict = worst((Verdict.PASS, *(entry.verdict for entry in missing)))
    if verdict is Verdict.FAIL and host.verdict is Verdict.UNPROVEN:
        verdict = Verdict.UNPROVEN  # a twin's service may only be slow to start
    counts = f"{total - absent} of {count_items(_NOUNS[question], total)} came back"
    if question is VerdictCategory.DNS and total > len(host.coverage.dns_servers):
        counts = f"{total - absent} of {total} DNS servers and clients work again"
    details = [*_describe_missing(named)]
    if prior:
        details.append(f"{NOT_WORKING_BEFORE}: {join_first(map(_label, prior), MAX_NAMES)}")
    return verdict, "; ".join((counts, *details, *unread))


def _label(entry: UnrecoveredItem | PriorFailure) -> str:
    return f"{entry.name} in {entry.guest}" if entry.guest else entry.name


def _describe_missing(missing: Sequence[UnrecoveredItem]) -> Iterator[str]:
    for verdict, label in _LABELS.items():
        names = [_label(entry) for entry in missing if entry.verdict is verdict]
        if names:
            yield f"{label}: {join_first(names, MAX_NAMES)}"


def _judge_absence(question: VerdictCategory, before: HostState | None) -> tuple[Verdict, str]:
    """Judge a host on which nothing of a row was compared."""
    noun = _NOUNS[question]
    if before is None or question is VerdictCategory.ADDRESSES:
        return Verdict.UNPROVEN, f"no {noun} was compared"
    if question is VerdictCategory.DNS and _may_serve_dns(before) and not _has_dns_query(before):
        return Verdict.UNPROVEN, "no DNS query was sent; declare the server and its names in `dns:`"
    listing = before.guests if question is VerdictCategory.GUESTS else before.containers
    if question is not VerdictCategory.DNS and not listing.known:
        return Verdict.UNPROVEN, f"the {noun}s could not be listed: {listing.error}"
    action = "resolved a name" if question is VerdictCategory.DNS else "ran"
    return Verdict.PASS, f"not applicable: no {noun} {action} here before the fault"


def _has_dns_query(state: HostState) -> bool:
    exchanges = (state.answers.value or {}).values()
    return any(item.question.protocol == "dns" and not item.answer.skipped for item in exchanges)


def _may_serve_dns(state: HostState) -> bool:
    if state.ports.value is None:
        return True
    listener = state.ports.value.listeners.get("53/udp")
    # A stub resolver serves only its host, and Podman's server only its containers.
    return listener is not None and not listener.loopback and listener.program != "aardvark-dns"
