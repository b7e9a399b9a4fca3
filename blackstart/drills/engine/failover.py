"""Watch the affected clusters during a fault: from the survivors, and as their clients do."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field

from blackstart.drills.engine.floating_addresses import FloatingAddressRequest, requests_for
from blackstart.drills.invariants.failover import (
    ClusterObservation,
    FailoverRecord,
    FloatingIpProbeSamples,
    judge_failover,
)
from blackstart.drivers.base import ProbeRunnerProtocol, SiteDrivers
from blackstart.drivers.time import wait_for
from blackstart.model.outages.samples import ProbeSeries
from blackstart.model.outages.subjects import behind_jump_hosts, subject
from blackstart.model.results.verdict import Judgement
from blackstart.model.snapshots.cluster import Cluster, ClusterMember
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.rules import can_lose, members_on_machines
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.probes.base import Probe
from blackstart.observe.probes.icmp import IcmpEchoSocket, IcmpProbe, may_ping
from blackstart.observe.probes.jump import BlockingProbe
from blackstart.observe.probes.runner import ProbeRunner

POLL_S = 2.0
RATE_HZ = 1.0
FIRST_ANSWER_S = 5.0


@dataclass
class _WatchedCluster:
    before: Cluster
    lost: tuple[ClusterMember, ...]
    requests: dict[str, FloatingAddressRequest] = field(default_factory=dict)
    sightings: list[ClusterObservation] = field(default_factory=list)


@dataclass
class FailoverObserver:
    """Observes the clusters that have a member on a fault's target.

    Attributes:
        states: The state of each node and guest before the fault.
        down: The nodes and guests that the fault takes down.
        units: The units that it stops on ``target`` instead, if it is a service fault.
        hosts: The drill's probes, which show whether a machine is down.
    """

    site: SiteDrivers
    clusters: Sequence[Cluster]
    states: Mapping[str, HostState]
    target: str
    down: Collection[str]
    units: Collection[str]
    hosts: ProbeRunnerProtocol
    _watched: list[_WatchedCluster] = field(default_factory=list)
    _series: tuple[ProbeSeries, ...] = ()
    _running: ExitStack = field(default_factory=ExitStack)

    def start(self) -> None:
        """Begin to send requests and to read the survivors. This does nothing without a cluster."""
        self.down = () if self.units else self.down
        for cluster in self.clusters:
            lost = members_on_machines(cluster, self.down or {self.target}, self.units)
            lost = lost if self.down or self.units else []
            has_address = any(resource.address for resource in cluster.resources)
            has_survivor = any(viewer.name not in self.down for viewer in cluster.viewers)
            is_affected = lost or (has_address and self.target in cluster.hosts)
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
                lambda: all(runner.held(it) is not None for it in runner.subjects()) or None,
                bound_s=FIRST_ANSWER_S,
                poll_s=self.site.poll_s,
            )
        self._running.enter_context(self.site.every(POLL_S, self._read_survivors))

    def stop(self) -> None:
        """Stop observing. Later calls do nothing."""
        self._running.close()

    def judge(self) -> Iterator[Judgement]:
        """Yield the result for each address, role and quorum. Call this after ``stop``."""
        for watched in self._watched:
            before, lost = watched.before, watched.lost
            expected = can_lose(before, lost).outcome if lost else None
            services = tuple(self._services(watched))
            yield from judge_failover(
                FailoverRecord(before, lost, expected, tuple(watched.sightings), services)
            )

    def _stop_requests(self, runner: ProbeRunner) -> None:
        self._series = runner.stop()

    def _probes(self, watched: _WatchedCluster) -> Iterator[Probe]:
        cluster, inventory = watched.before, self.site.inventory
        timeout_s, machines = inventory.probing.timeout, inventory.guests | inventory.nodes
        addresses = {str(machines[host].address) for host in cluster.hosts if host in machines}
        if not addresses.isdisjoint(behind_jump_hosts(inventory)):
            return
        for resource in (it for it in cluster.resources if it.address):
            states = {host: self.states[host] for host in cluster.hosts if host in self.states}
            holders = [it.host for it in cluster.holders(resource) if it.host in states]
            # Behind NAT or a tunnel, the address could be that of another machine near this one.
            if not (holders and addresses.intersection(_own_addresses(states))):
                continue
            holder = states.pop(holders[0])
            if may_ping():
                name = f"icmp {resource.address}"
                yield IcmpProbe(name, cluster.key, resource.address, timeout_s, IcmpEchoSocket())
            if not inventory.compare.requests:
                continue
            for request in requests_for(resource.address, holder, states, timeout_s):
                name, protocol = f"{request.question.id} {cluster.key}", request.question.protocol
                watched.requests[name] = request
                yield BlockingProbe(name, cluster.key, protocol, request.send, timeout_s + 1)

    def _services(self, watched: _WatchedCluster) -> Iterator[FloatingIpProbeSamples]:
        for series in (it for it in self._series if it.subject == watched.before.key):
            if request := watched.requests.get(series.probe):
                yield FloatingIpProbeSamples(request.title, series, request.standbys)
            elif series.samples and series.samples[0].ok:  # a firewall may drop every ping
                yield FloatingIpProbeSamples("ping", series, frozenset(watched.before.hosts))

    def _read_survivors(self) -> None:
        reader = self.site.cluster_views
        assert reader is not None
        known = [watched.before for watched in self._watched]
        survivors = {viewer.name for it in known for viewer in it.viewers} - {*self.down}
        was_down, at = self._are_hosts_down(), self.site.clock.monotonic()
        views = {name: it for name, it in reader.read(survivors, known).items() if not it.error}
        present = merge(reader.inventory, views, known)
        is_down = was_down and self._are_hosts_down()
        for watched in self._watched:
            now = next((it for it in present if it.is_same_as(watched.before)), None)
            if now is not None and {it.name for it in now.viewers} >= _survivors(
                watched, survivors
            ):
                is_stopped = any((own := now.find(it)) and own.is_impaired for it in watched.lost)
                is_away = is_down or (bool(self.units) and is_stopped)
                watched.sightings.append(ClusterObservation(at, now, is_away))

    def _are_hosts_down(self) -> bool:
        """Return whether the machines that the fault takes down have stopped answering."""
        names = {subject(kind, name) for name in self.down for kind in ("node", "guest")}
        probed = names & self.hosts.subjects()
        return bool(probed) and all(self.hosts.held(name) is None for name in probed)


def _survivors(watched: _WatchedCluster, machines: Collection[str]) -> set[str]:
    return {viewer.name for viewer in watched.before.viewers if viewer.name in machines}


def _own_addresses(states: Mapping[str, HostState]) -> set[str]:
    addresses = (address for state in states.values() for address in state.addresses.value or ())
    return {address.partition("/")[0] for address in addresses}
