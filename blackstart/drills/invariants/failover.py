"""The ``failover`` invariant: a cluster keeps serving while a member is away."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby

from blackstart.model.outages.samples import ProbeSample, ProbeSeries, longest_silence_s, outages
from blackstart.model.results.invariant_names import FAILOVER
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterMember,
    ClusterMemberHealth,
    FailoverResource,
)
from blackstart.model.values.durations import format_duration
from blackstart.observe.clusters.rules import MemberLossOutcome, find_cluster_problems, join_names

NAME = FAILOVER
GRACE_S = 10.0
"""How long a standby may need to serve, beyond the time that its cluster takes to choose it."""
ELECTION_S = 30.0
"""How long the remaining members may need to form a quorum again."""


@dataclass(frozen=True, slots=True)
class FloatingIpProbeSamples:
    """The requests to one port of a floating address.

    Attributes:
        title: Its name in a sentence, such as "DNS".
        standbys: The hosts that are set up to serve it too. Others need not answer.
    """

    title: str
    series: ProbeSeries
    standbys: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class ClusterObservation:
    """A cluster as its remaining members saw it; ``is_away`` if the others were down then."""

    at: float
    cluster: Cluster
    is_away: bool


@dataclass(frozen=True, slots=True)
class FailoverRecord:
    """What was observed of one cluster during a fault.

    Attributes:
        lost: The members that the fault takes away.
        expected: What that should do to the cluster, judged before the fault.
        services: The requests to its floating address.
    """

    before: Cluster
    lost: tuple[ClusterMember, ...]
    expected: MemberLossOutcome | None
    sightings: tuple[ClusterObservation, ...]
    services: tuple[FloatingIpProbeSamples, ...] = ()


def judge_failover(failover: FailoverRecord) -> Iterator[Judgement]:
    """Yield what happened to each address and role, and whether the quorum held."""
    cluster = failover.before
    results = [_judge_resource(failover, resource) for resource in cluster.resources]
    if cluster.needs_quorum and failover.expected is MemberLossOutcome.SAFE:
        results.append(_judge_quorum(failover))
    for result in filter(None, results):
        yield Judgement(name=NAME, target=cluster.key, verdict=result[0], reason=result[1])


_Result = tuple[Verdict, str]


def _longest_run(
    sightings: Sequence[ClusterObservation], matching: Sequence[ClusterObservation]
) -> list[ClusterObservation]:
    """Return the longest run of consecutive sightings that are all among ``matching``."""
    times = {sighting.at for sighting in matching}
    runs = ([*run] for is_in, run in groupby(sightings, lambda it: it.at in times) if is_in)
    return max(runs, key=_length_s, default=[])


def _length_s(run: Sequence[ClusterObservation]) -> float:
    return run[-1].at - run[0].at if run else 0.0


def _judge_resource(failover: FailoverRecord, resource: FailoverResource) -> _Result | None:
    old, sightings = failover.before.holders(resource), failover.sightings

    def successors(sighting: ClusterObservation) -> list[ClusterMember]:
        holders = sighting.cluster.holders(resource)
        return [member for member in holders if not any(map(member.is_same_as, old))]

    if held := _longest_run(sightings, [it for it in sightings if successors(it)]):
        return _judge_takeover(failover, resource, successors(held[-1])[0], held)
    if resource.takeover_s is None or not any(member in failover.lost for member in old):
        return _judge_unmoved(failover, resource)
    away_s = _length_s(_longest_run(sightings, [it for it in sightings if it.is_away]))
    holder = join_names(member.machine for member in old)
    standbys = join_names(it.machine for it in failover.before.members if it not in failover.lost)
    outage = "".join(f"; {text}" for text in _describe_outages(failover.services, resource))
    if failover.expected is not MemberLossOutcome.SAFE:
        return Verdict.PASS, f"no standby of {resource.title} was observed{outage}"
    if away_s < resource.takeover_s + GRACE_S:
        return Verdict.PASS, (
            f"not tested: {holder} was back before {standbys} had to take over "
            f"{resource.title}{outage}"
        )
    if any(_has_served(service, sightings) for service in failover.services):
        return Verdict.PASS, f"a host that is not read took over {resource.title}{outage}"
    return Verdict.FAIL, (
        f"{standbys} did not take over {resource.title} in the {format_duration(away_s)} for which "
        f"{holder} was away"
    )


def _has_served(service: FloatingIpProbeSamples, sightings: Sequence[ClusterObservation]) -> bool:
    away = _longest_run(sightings, [it for it in sightings if it.is_away])
    return any(sample.ok for sample in _samples_during(service, away))


def _samples_during(
    service: FloatingIpProbeSamples, run: Sequence[ClusterObservation]
) -> list[ProbeSample]:
    return [sample for sample in service.series.samples if run[0].at <= sample.at <= run[-1].at]


def _judge_unmoved(failover: FailoverRecord, resource: FailoverResource) -> _Result | None:
    """Report an outage of an address that had no reason to move."""
    texts = [*_describe_outages(failover.services, resource)] if resource.address else []
    return (Verdict.PASS, f"{resource.title} did not move; {'; '.join(texts)}") if texts else None


def _judge_takeover(
    failover: FailoverRecord,
    resource: FailoverResource,
    standby: ClusterMember,
    held: Sequence[ClusterObservation],
) -> _Result:
    host, held_s = standby.machine, _length_s(held)
    services = [it for it in failover.services if it.series.kind != "icmp"] or failover.services
    if not services:
        untested = "; no request could be sent to it" if resource.address else ""
        return Verdict.PASS, f"{resource.title} moved to {host}{untested}"
    failures, texts = [], []
    for service in services:
        what, samples = f"{service.title} at {resource.address}", _samples_during(service, held)
        if any(sample.ok for sample in samples):
            texts.append(f"{what} moved to {host}, and {_describe_downtime(service.series)}")
        elif host not in service.standbys:
            texts.append(f"{what} {_describe_downtime(service.series)}: {host} does not provide it")
        elif held_s < GRACE_S or not samples:
            texts.append(f"not tested: {host} had {what} for only {format_duration(held_s)}")
        else:
            failures.append(
                f"{what} moved to {host}, which did not answer for {format_duration(held_s)} "
                f"({samples[-1].detail}); on {host}, it must listen on {resource.address}"
            )
    return (Verdict.FAIL, "; ".join(failures)) if failures else (Verdict.PASS, "; ".join(texts))


def _describe_outages(
    services: Sequence[FloatingIpProbeSamples], resource: FailoverResource
) -> Iterator[str]:
    for service in [it for it in services if it.series.kind != "icmp"] or services:
        if not all(sample.ok for sample in service.series.samples):
            yield f"{service.title} at {resource.address} {_describe_downtime(service.series)}"


def _describe_downtime(series: ProbeSeries) -> str:
    """Describe the sum of a service's outages; one that moves back has two."""
    found = outages(series.samples, longest_silence_s(series.period_s))
    if not found:
        return "answered every request"
    if found[-1].ended_at is None:
        return "had not returned when the requests ended"
    total = format_duration(sum(outage.upper_s or outage.lower_s for outage in found))
    return f"was away for {'at least ' if found[0].upper_s is None else ''}{total}"


def _judge_quorum(failover: FailoverRecord) -> _Result | None:
    cluster, sightings = failover.before, failover.sightings
    names = join_names(member.machine for member in failover.lost)

    def votes(sighting: ClusterObservation, *healths: ClusterMemberHealth) -> int:
        remaining = (
            it for it in sighting.cluster.members if not any(map(it.is_same_as, failover.lost))
        )
        return sum(member.votes for member in remaining if member.health in healths)

    away = [sighting for sighting in sightings if sighting.is_away]
    possible = (
        ClusterMemberHealth.HEALTHY,
        ClusterMemberHealth.UNKNOWN,
        ClusterMemberHealth.RECOVERING,
    )
    stopped = _longest_run(sightings, [it for it in away if votes(it, *possible) < cluster.needed])
    if _length_s(stopped) >= ELECTION_S:
        lost = {member.host for member in failover.lost}
        damage = (
            item for item in find_cluster_problems(stopped[-1].cluster) if item.host not in lost
        )
        cause = "".join(f": {item.text}" for item in [*damage][:1])
        return Verdict.FAIL, (
            f"{cluster.title} had no quorum for {format_duration(_length_s(stopped))} while "
            f"{names} was away{cause}"
        )
    if away and votes(away[-1], ClusterMemberHealth.HEALTHY) >= cluster.needed:
        return Verdict.PASS, f"{cluster.title} kept its quorum without {names}"
    if not away:
        return None
    return Verdict.PASS, f"not tested: {names} was back before {cluster.title} could be judged"
