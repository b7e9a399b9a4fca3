"""Probe the site's undeclared resolvers during a drill, to measure for how long DNS is away.

A resolver that does not answer this computer before the fault is left to the hosts' lookups.

A resolver behind a jump host is not timed.
"""

import asyncio
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cached_property
from math import inf

from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.engine.measurements.pods import with_probed_times
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drivers.time import wait_for
from blackstart.model.network.address_map import MachineAddressIndex
from blackstart.model.outages.samples import (
    ProbeSeries,
    longest_silence_s,
    outages,
    why_samples_are_unreliable,
)
from blackstart.model.outages.service_outages import DnsResolverOutage, HostOutages
from blackstart.model.outages.subjects import behind_jump_hosts
from blackstart.model.results.questions import RESOLVER, VerdictCategory
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.differences import tolerates
from blackstart.model.values.ip_addresses import address_or_none
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.runner import ProbeRunner
lazy from blackstart.observe.hoststate.behaviour.site_addresses import site_map
lazy from blackstart.observe.hoststate.clients.site import site_resolvers
lazy from blackstart.observe.hoststate.kubernetes.views import with_guests
lazy from blackstart.observe.probes.dns import DnsResolverProbe

DNS_PORT = 53
RATE_HZ = 1.0
GRACE_S = 5.0
"""The shortest wait for a resolver after the hosts are back."""


def find_resolvers(
    inventory: Inventory, states: Mapping[str, HostState], local: Iterable[str] = ()
) -> dict[str, str]:
    """Return a name to query for each address at which a machine of the site resolves names.

    ``local`` are this computer's resolvers. Declared servers have their own probes.
    """
    if not inventory.compare.requests or DNS_PORT in inventory.compare.exclude_ports:
        return {}
    names = dict.fromkeys(local, "")
    for state in (state for host in states.values() for state in with_guests(host)):
        configured = dict.fromkeys(state.name_servers.value or (), "")
        for address, name in (configured | _hosted_servers(state) | site_resolvers(state)).items():
            names[address] = names.get(address) or name
    declared = inventory.dns.servers.values() if inventory.dns and inventory.dns.names else ()
    for server in declared:
        names.pop(str(server.address), None)
    machines = site_map(inventory, states)
    default = f"{next(iter(inventory.nodes))}.{inventory.domain}"
    return {
        address: name or default
        for address, name in sorted(names.items())
        if _is_directly_reachable(address, machines, inventory)
    }


def _hosted_servers(state: HostState) -> dict[str, str]:
    """Return a name for each of a host's DNS servers that has answered this computer."""
    return {
        exchange.question.address: exchange.question.name
        for exchange in (state.answers.value or {}).values()
        if exchange.question.outside and exchange.question.port == DNS_PORT
        if exchange.answer.result == "NOERROR" and not exchange.question.rate_limited
    }


def _is_directly_reachable(text: str, machines: MachineAddressIndex, inventory: Inventory) -> bool:
    """Return whether an address leads from here to the site. Behind a tunnel, it may not."""
    address = address_or_none(text)
    node = inventory.nodes.get(machines.node_of(machines.machine_at(text) or ""))
    if address is None or node is None or address.is_link_local:
        return False
    return not node.address.is_loopback and str(node.address) not in behind_jump_hosts(inventory)


async def _responding(probes: Sequence[DnsResolverProbe]) -> list[DnsResolverProbe]:
    queries = (probe.probe_once() for probe in probes)
    results = zip(probes, await asyncio.gather(*queries, return_exceptions=True), strict=True)
    return [probe for probe, result in results if isinstance(result, ProbeResult) and result.ok]


@dataclass
class DnsOutageTimer(Measurement):
    """Times the resolvers that the hosts run or use, and this computer's."""

    _runner: ProbeRunner | None = None
    _series: tuple[ProbeSeries, ...] = ()
    _addresses: Collection[str] = ()
    _lost: list[str] = field(default_factory=list)

    @cached_property
    def _machines(self) -> MachineAddressIndex:
        return site_map(self.site.inventory, self.drill.hosts.baselines)

    def _machine_at(self, address: str) -> str:
        return self._machines.machine_at(address) or address

    def start(self) -> None:
        """Begin to query each resolver once a second. This does nothing on twins or in memory."""
        site = self.site
        if site.twin or site.simulated or not self.drill.hosts.baselines:
            return
        here = site.circumstances.describe_local_machine().value
        self._addresses = names = find_resolvers(
            site.inventory, self.drill.hosts.baselines, here.resolvers if here else ()
        )
        timeout_s = site.inventory.probing.timeout
        probes = [
            DnsResolverProbe(f"dns {address}", address, address, name, timeout_s, DNS_PORT)
            for address, name in names.items()
        ]
        if probes and (probes := asyncio.run(_responding(probes))):
            self._runner = ProbeRunner(probes, site.clock, RATE_HZ)
            self._runner.start()
            self._wait_for(self._runner, dict.fromkeys(self._runner.subjects(), 0.0))

    def _wait_for(self, runner: ProbeRunner, deadlines: Mapping[str, float]) -> list[str]:
        """Return the addresses that do not respond by their deadlines."""
        clock = self.site.clock
        earliest = clock.monotonic() + GRACE_S

        def poll_silent() -> list[str] | None:
            silent = [address for address in deadlines if runner.held(address) is None]
            last_at = max((max(deadlines[address], earliest) for address in silent), default=-inf)
            return silent if clock.monotonic() >= last_at else None

        return wait_for(clock, poll_silent, bound_s=inf, poll_s=0.1) or []

    def wait_until_back(self, deadlines: Mapping[str, float]) -> None:
        """Wait for the resolvers whose loss no host reports, until their machines' deadlines."""
        if self._runner is None:
            return
        inventory = self.site.inventory
        wall = self.site.clock.wall()
        silent = [
            address for address in self._runner.subjects() if self._runner.held(address) is None
        ]
        explained = {*self._explained_machines()} if silent else set()
        awaited = {
            address: deadlines.get(machine, deadlines.get(self._machines.node_of(machine), 0.0))
            for address in silent
            if (machine := self._machine_at(address)) not in explained
            if not tolerates(inventory, wall, f"hosts/{machine}/resolver")
        }
        # This name needs no upstream server, so an outage of the internet cannot fail the drill.
        self._lost = [
            address
            for address in self._wait_for(self._runner, awaited)
            if not self.site.names.ask(address, "localhost").known
        ]
        self.close()
        broken = {series.subject for series in self._series if series.broken}
        self._lost = sorted({*self._lost} - broken)

    def _explained_machines(self) -> Iterator[str]:
        """Yield the machines whose DNS a comparison has found down, even if that is tolerated."""
        today = datetime.fromtimestamp(self.site.clock.wall(), UTC).date()
        for host, record in self.drill.hosts.records.items():
            result = record.assess(self.site.inventory, host, today)
            if record.before and not result:
                yield from (
                    host,
                    *(name for name, node in self._machines.nodes.items() if node == host),
                )
            for entry in result.coverage.missing if result else ():
                if entry.question is VerdictCategory.GUESTS or entry.name.startswith(RESOLVER):
                    yield entry.name.removeprefix(RESOLVER)
                elif entry.question is VerdictCategory.DNS:
                    yield entry.guest or host

    def close(self) -> None:
        """Stop querying. Later calls do nothing."""
        if self._runner is not None:
            self._series = tuple(map(_without_lost_datagrams, self._runner.stop()))
            self._runner = None

    def judge(self, evidence: DrillEvidence) -> Iterator[Judgement]:
        """Yield a failure for each resolver that only this computer has lost."""
        for address in self._lost:
            machine = self._machine_at(address)
            yield Judgement(
                name="names-resolve",
                target=machine,
                verdict=Verdict.FAIL,
                reason=f"the resolver {machine} ({address}) answered this computer before the "
                "fault, and no longer does",
                evidence=(f"to tolerate this, use the path 'hosts/{machine}/resolver'",),
            )

    def add_to(self, hosts: Iterable[HostOutages]) -> Iterator[HostOutages]:
        """Add each resolver in a guest to its node's outages, so that the recovery includes it."""
        probed = (
            series.model_copy(update={"subject": f"{node} {RESOLVER}{machine}"})
            for series in self._series
            if (node := self._machines.nodes.get(machine := self._machine_at(series.subject)))
        )
        return with_probed_times([*hosts], probed, self.drill.began_at)

    def outages(self, hosts: Iterable[HostOutages]) -> Iterator[DnsResolverOutage]:
        """Yield each resolver's result. ``hosts`` supply the deliberate downtime of its node."""
        excluded_s = {host.host: host.excluded_s for host in hosts}
        probed = {series.subject: series for series in self._series}
        for address in self._addresses:
            machine = self._machine_at(address)
            record = DnsResolverOutage(machine=machine, address=address, result="untimed")
            if address in self._lost:
                record = record.model_copy(update={"result": "lost"})
            elif address in probed:
                downtime_s = excluded_s.get(self._machines.node_of(machine), 0.0)
                record = _with_times(record, probed[address], self.drill.began_at + downtime_s)
            yield record


def _without_lost_datagrams(series: ProbeSeries) -> ProbeSeries:
    """Remove each single failure between two responses, because UDP may lose a query."""
    flags = [False, *(sample.ok for sample in series.samples), False]
    neighbours = zip(flags, series.samples, flags[2:], strict=False)
    samples = tuple(
        sample for before, sample, after in neighbours if sample.ok or not (before and after)
    )
    return series.model_copy(update={"samples": samples, "asked": None})


def _with_times(
    record: DnsResolverOutage, series: ProbeSeries, counted_from: float
) -> DnsResolverOutage:
    samples = series.samples
    if not (samples and samples[-1].ok) or series.broken:
        return record
    periods = outages(samples, longest_silence_s(series.period_s))
    bounds = [(period.lower_s, period.upper_s) for period in periods if period.upper_s is not None]
    if bounds and (ended_at := periods[-1].ended_at) is not None:
        times = {"away_s": max(bounds), "back_s": round(max(ended_at - counted_from, 0.0), 1)}
        return record.model_copy(update={"result": "back", **times})
    if periods or why_samples_are_unreliable(
        series, samples[0].at, samples[-1].at + series.period_s
    ):
        return record
    return record.model_copy(update={"result": "steady"})
