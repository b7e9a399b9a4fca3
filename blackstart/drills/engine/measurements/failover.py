"""Watch the affected clusters during a fault: from the survivors, and as their clients do."""

from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import cached_property

from blackstart.drills.engine.floating_addresses import FloatingAddressRequest, requests_for
from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.failover import (
    ClusterObservation,
    FailoverRecord,
    FloatingIpProbeSamples,
    judge_failover,
)
from blackstart.drivers.time import wait_for
from blackstart.model.outages.samples import ProbeSeries
from blackstart.model.outages.subjects import behind_jump_hosts, subject
from blackstart.model.results.verdict import Judgement
from blackstart.model.snapshots.cluster import Cluster, ClusterMember
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.rules import can_lose, members_on_machines
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.probes.base import Probe
from blackstart.observe.probes.runner import ProbeRunner
lazy from blackstart.observe.hoststate.reading.cluster_states import states_by_machine
lazy from blackstart.observe.probes.icmp import IcmpEchoSocket, IcmpProbe, may_ping
lazy from blackstart.observe.probes.jump import BlockingProbe

POLL_S = 2.0
RATE_HZ = 1.0
FIRST_ANSWER_S = 5.0


@dataclass
class _WatchedCluster:
    before: Cluster
    lost: tuple[ClusterMember, ...]
    requests: dict[str, FloatingAddressRequest] = field(default_factory=dict)
    observations: list[ClusterObservation] = field(default_factory=list)


@dataclass
class FailoverObserver(Measurement):
    """Observes the clusters that have a member on a fault's target."""

    _watched: list[_WatchedCluster] = field(default_factory=list)
    _series: tuple[ProbeSeries, ...] = ()
    _running: ExitStack = field(default_factory=ExitStack)

    @cached_property
    def _states(self) -> dict[str, HostState]:
        """The state of each node and guest before the fault."""
        states: dict[str, HostState] = {}
        if (reader := self.site.cluster_views) is not None:
            for name, baseline in self.drill.hosts.baselines.items():
                states |= states_by_machine(reader.inventory, name, baseline)
        return states

    @cached_property
    def _down(self) -> set[str]:
        """The nodes and guests that the fault takes down; none if it only stops services."""
        plan = self.drill.plan
        reader = self.site.cluster_views
        if reader is None or plan.stopped_services:
            return set()
        names = (*plan.blast_radius, *plan.nodes_down)
        down = {name.removeprefix("node/").removeprefix("guest/") for name in names}
        down |= {guest for node in plan.nodes_down for guest in reader.inventory.guests_of(node)}
        return down & {*self._states, *self.site.inventory.nodes, *self.site.inventory.guests}

    def start(self) -> None:
        """Begin to send requests and to read the survivors. This does nothing without a cluster."""
        plan = self.drill.plan
        for cluster in self.drill.hosts.clusters:
            lost = members_on_machines(cluster, self._down or {plan.target}, plan.stopped_services)
            lost = lost if self._down or plan.stopped_services else []
            has_address = any(resource.address for resource in cluster.resources)
            has_survivor = any(viewer.name not in self._down for viewer in cluster.viewers)
            is_affected = lost or (has_address and plan.target in cluster.hosts)
            if is_affected and (has_survivor or has_address):
                self._watched.append(_WatchedCluster(cluster, tuple(lost)))
        if not self._watched:
            return
        if probes := [probe for watched in self._watched for probe in self._probes(watched)]:
            runner = ProbeRunner(probes, self.site.clock, RATE_HZ)
            runner.start()
            self._running.callback(self._stop_requests, runner)
            # An outage can be measured only from an answer before it.
            wait_for(
                self.site.clock,
                lambda: all(runner.held(name) is not None for name in runner.subjects()) or None,
                bound_s=FIRST_ANSWER_S,
                poll_s=self.site.poll_s,
            )
        self._running.enter_context(self.site.every(POLL_S, self._read_survivors))

    def close(self) -> None:
        """Stop observing. Later calls do nothing."""
        self._running.close()

    on_probe_wait_end = close

    def judge(self, evidence: DrillEvidence) -> Iterator[Judgement]:
        """Yield the result for each address, role and quorum."""
        for watched in self._watched:
            expected = can_lose(watched.before, watched.lost).outcome if watched.lost else None
            observations = tuple(watched.observations)
            services = tuple(self._services(watched))
            yield from judge_failover(
                FailoverRecord(watched.before, watched.lost, expected, observations, services)
            )

    def _stop_requests(self, runner: ProbeRunner) -> None:
        self._series = runner.stop()

    def _probes(self, watched: _WatchedCluster) -> Iterator[Probe]:
        cluster = watched.before
        inventory = self.site.inventory
        timeout_s = inventory.probing.timeout
        machines = inventory.guests | inventory.nodes
        addresses = {str(machines[host].address) for host in cluster.hosts if host in machines}
        if not addresses.isdisjoint(behind_jump_hosts(inventory)):
            return
        for resource in (resource for resource in cluster.resources if resource.address):
            states = {host: self._states[host] for host in cluster.hosts if host in self._states}
            holders = [member.host for member in cluster.holders(resource) if member.host in states]
            # Behind NAT or a tunnel, the address could be that of another machine near this one.
            if not (holders and addresses.intersection(_host_addresses(states))):
                continue
            holder = states.pop(holders[0])
            if may_ping():
                name = f"icmp {resource.address}"
                yield IcmpProbe(name, cluster.key, resource.address, timeout_s, IcmpEchoSocket())
            if not inventory.compare.requests:
                continue
            for request in requests_for(resource.address, holder, states, timeout_s):
                name = f"{request.question.id} {cluster.key}"
                protocol = request.question.protocol
                watched.requests[name] = request
                yield BlockingProbe(name, cluster.key, protocol, request.send, timeout_s + 1)

    def _services(self, watched: _WatchedCluster) -> Iterator[FloatingIpProbeSamples]:
        for series in (series for series in self._series if series.subject == watched.before.key):
            if request := watched.requests.get(series.probe):
                yield FloatingIpProbeSamples(request.title, series, request.standbys)
            elif series.samples and series.samples[0].ok:  # a firewall may drop every ping
                yield FloatingIpProbeSamples("ping", series, frozenset(watched.before.hosts))

    def _read_survivors(self) -> None:
        reader = self.site.cluster_views
        assert reader is not None
        known = [watched.before for watched in self._watched]
        survivors = {name for cluster in known for name in _viewers(cluster)} - self._down
        was_down = self._are_hosts_down()
        at = self.site.clock.monotonic()
        views = reader.read(survivors, known)
        readable = {name: view for name, view in views.items() if not view.error}
        present = merge(reader.inventory, readable, known)
        is_down = was_down and self._are_hosts_down()
        for watched in self._watched:
            now = next((cluster for cluster in present if cluster.is_same_as(watched.before)), None)
            if now is not None and _viewers(now) >= _viewers(watched.before) & survivors:
                is_stopped = any(
                    member and member.is_impaired for member in map(now.find, watched.lost)
                )
                is_away = is_down or (bool(self.drill.plan.stopped_services) and is_stopped)
                watched.observations.append(ClusterObservation(at, now, is_away))

    def _are_hosts_down(self) -> bool:
        """Return whether the machines that the fault takes down have stopped answering."""
        probes = self.drill.probes.session
        names = {subject(kind, name) for name in self._down for kind in ("node", "guest")}
        probed = names & probes.subjects()
        return bool(probed) and all(probes.held(name) is None for name in probed)


def _viewers(cluster: Cluster) -> set[str]:
    return {viewer.name for viewer in cluster.viewers}


def _host_addresses(states: Mapping[str, HostState]) -> set[str]:
    addresses = (address for state in states.values() for address in state.addresses.value or ())
    return {address.partition("/")[0] for address in addresses}
