"""Probe pods as their clients do, so that a recovery time ends at the last true answer.

The reads of the hosts send the same requests, and decide the verdict.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from blackstart.drills.engine.floating_addresses import FloatingAddressRequest
from blackstart.drills.engine.measurements.base import Measurement
from blackstart.model.outages.samples import ProbeSeries
from blackstart.model.outages.service_outages import HostOutages, ServiceOutage
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.model import HostState, ServiceProbeRequest
from blackstart.observe.hoststate.subjects.answers import is_comparable
from blackstart.observe.probes.runner import ProbeRunner
lazy from blackstart.observe.probes.jump import BlockingProbe

MAX_PROBES = 60
TIMEOUT_S = 4.0
"""A node that is still starting its pods answers slowly."""
REQUESTS_HZ = 20.0
"""The rate that all probes share; each sends at most one request a second."""


def _requests(states: Mapping[str, HostState]) -> Iterator[tuple[str, ServiceProbeRequest]]:
    """Yield, with its host, one request for each of the pods' addresses that answered from here."""
    requested = set()
    for host, state in states.items():
        pods = state.kubernetes.value.pods() if state.kubernetes.value else ()
        owners = {f"container {key}" for _, pod in pods for key in pod.containers}
        for exchange in (state.answers.value or {}).values():
            question = exchange.question
            answer = exchange.answer
            place = question.endpoint if question.is_entry_point else (host, question.endpoint)
            works = is_comparable(answer) and answer.final < 400 and not answer.refused
            if question.outside and question.owner in owners and works and place not in requested:
                requested.add(place)
                yield host, question


@dataclass
class PodOutageTimer(Measurement):
    """Times the pods that answered this computer before the fault."""

    _runner: ProbeRunner | None = None
    _series: tuple[ProbeSeries, ...] = ()

    def start(self) -> None:
        """Begin to send requests. This does nothing on a site without pods, or on twins."""
        timeout_s = max(self.site.inventory.probing.timeout, TIMEOUT_S)
        probes = [
            BlockingProbe(
                f"{host} {question.id}",
                f"{host} {display_name(question.owner)}",
                question.protocol,
                FloatingAddressRequest(question, frozenset(), timeout_s).send,
                timeout_s + 1,
            )
            for host, question in [*_requests(self.drill.hosts.baselines)][:MAX_PROBES]
        ]
        if probes and not self.site.twin:
            self._runner = ProbeRunner(probes, self.site.clock, REQUESTS_HZ / len(probes))
            self._runner.start()

    def close(self) -> None:
        """Stop sending. Later calls do nothing."""
        if self._runner is not None:
            self._series = self._runner.stop()
            self._runner = None

    def refine(self, hosts: Iterable[HostOutages]) -> Iterator[HostOutages]:
        """Stop, and replace the times from reads with those that the probes have measured."""
        self.close()
        return with_probed_times(list(hosts), self._series, self.drill.began_at)


def with_probed_times(
    hosts: Sequence[HostOutages], probed: Iterable[ProbeSeries], began_at: float
) -> Iterator[HostOutages]:
    """Yield the hosts' outages. A series' subject is ``HOST SERVICE``."""
    timed: dict[str, tuple[str, ServiceOutage]] = {}
    for series in probed:
        host, _, service = series.subject.partition(" ")
        outage = _last_outage(service, series, began_at)
        if outage and (service not in timed or outage.lower_s > timed[service][1].lower_s):
            timed[service] = host, outage
    lost = {outage.service for host in hosts for outage in host.services if outage.upper_s is None}
    timed = {service: entry for service, entry in timed.items() if service not in lost}
    # Two hosts may report one pod: its own node, and the server that knows its Ingress.
    places = {outage.service: host.host for host in hosts for outage in host.services}
    places |= {service: host.host for host in hosts for service in host.untimed}
    for outages in hosts:
        services = [outage for outage in outages.services if outage.service not in timed]
        services += (
            outage
            for service, (host, outage) in timed.items()
            if places.get(service, host) == outages.host
        )
        services.sort(key=lambda outage: (outage.upper_s is not None, -(outage.upper_s or 0.0)))
        untimed = tuple(service for service in outages.untimed if service not in timed)
        yield outages.model_copy(update={"services": tuple(services), "untimed": untimed})


def _last_outage(service: str, series: ProbeSeries, began_at: float) -> ServiceOutage | None:
    """Return when a probe got an answer again for good; ``None`` unless it failed and then did."""
    failed = [sample for sample in series.samples if sample.at >= began_at and not sample.ok]
    later = [sample for sample in series.samples if failed and sample.at > failed[-1].at]
    if not later:
        return None
    back_s = round(later[0].at + later[0].latency_s - began_at, 1)
    return ServiceOutage(
        service=service,
        down_s=round(failed[0].at - began_at, 1),
        lower_s=round(failed[-1].at - began_at, 1),
        upper_s=back_s,
        confirmed_s=back_s,
        source="reads",
    )
