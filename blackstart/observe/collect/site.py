"""Take a snapshot of the whole site, reading all parts in parallel."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from blackstart.drivers.base import (
    CertificateReader,
    Clock,
    ClusterReaderProtocol,
    CommandRunner,
    DhcpOfferTesterProtocol,
    DhcpScannerProtocol,
    DnsResolverProtocol,
    GuestControl,
    IpamProtocol,
    K3sClientProtocol,
)
from blackstart.drivers.maas.units import with_unit_states
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.drivers.timeouts import Part, gather, gather_with_fallbacks
from blackstart.errors import DriverError
from blackstart.model.hosts.mount_probe import AUTOMOUNT_RETRY_S
from blackstart.model.network.address_rows import non_maas_dhcp_servers
from blackstart.model.network.dhcp_facts import DhcpFacts
from blackstart.model.network.dhcp_offer import DhcpOffer
from blackstart.model.network.maas_facts import MaasFacts
from blackstart.model.outages.subjects import mounts_to_probe
from blackstart.model.site.census import UndeclaredSiteWorkloads
from blackstart.model.site.inventory import Certificate, Inventory, NfsMount
from blackstart.model.snapshots.facts import (
    CertificateFacts,
    ComposeFacts,
    GuestFacts,
    Mount,
    Observed,
    ProxmoxClusterFacts,
    SiteFacts,
    unknown_fact,
    unknown_record,
)
from blackstart.model.snapshots.k3s_facts import K3sFacts
from blackstart.observe.collect.compose import collect_compose_project
from blackstart.observe.collect.dhcp import collect_isc_dhcpd
from blackstart.observe.collect.host.automounts import collect_after_automount
from blackstart.observe.collect.host.state import (
    HostFactsWithVotes,
    collect_host_state,
    collect_mounts,
    unreadable_host,
)
from blackstart.observe.collect.host.subject import derive_fact
from blackstart.observe.collect.k3s import collect_k3s, unreadable_k3s
from blackstart.pace import paced
lazy from blackstart.observe.collect.dhcp_servers import collect_dhcp_servers
lazy from blackstart.observe.collect.dns_queries import (
    PAUSE_S,
    DnsServerResponses,
    query_declared_names,
    skipped_queries,
)

WORKERS = 32
GRACE_S = paced(3.0)
DEADLINE_S = paced(60.0)
InterfaceOffers = tuple[Observed[tuple[str, ...]], dict[str, DhcpOffer]]
"""The addresses of the servers that make an offer, and the offers of the declared ones."""


@dataclass(frozen=True, slots=True)
class SiteFactsCollector:
    """The ``FactsSource`` for a real site. ``cluster``, ``k3s`` and ``maas`` are optional.

    ``authorities`` has the CA file of each declared certificate. A snapshot takes at most
    ``deadline_s`` seconds and a short grace, even if endpoints hang, and as long again if a
    declared mount is not mounted.
    """

    inventory: Inventory
    clock: Clock
    runner: CommandRunner
    guests: GuestControl
    cluster: ClusterReaderProtocol | None
    names: DnsResolverProtocol
    certificates: CertificateReader
    authorities: Mapping[str, Path]
    offers: DhcpScannerProtocol
    k3s: K3sClientProtocol | None = None
    maas: IpamProtocol | None = None
    deadline_s: float = DEADLINE_S
    reachability: UnreachableEndpoints = field(default_factory=UnreachableEndpoints)
    census: UndeclaredSiteWorkloads | None = None
    offer_tester: DhcpOfferTesterProtocol | None = None
    _next_trigger_at: dict[str, float] = field(default_factory=dict, init=False)

    def __call__(self) -> SiteFacts:
        """Read all facts now; a part that does not answer gets errors in its facts."""
        taken_at = self.clock.wall()
        parts = {(kind, name): how for kind, name, how in (*self._host_parts(), *self._api_parts())}
        results = gather_with_fallbacks(
            parts, workers=WORKERS, timeout_s=self._seconds_left() + GRACE_S
        )
        by_kind: defaultdict[str, dict[str, Any]] = defaultdict(dict)
        for (kind, name), result in results.items():
            if result is not None:
                by_kind[kind][name] = result
        hosts: dict[str, HostFactsWithVotes] = by_kind["host"]
        rounds: Collection[DnsServerResponses] = by_kind["dns"].values()
        mounts = {name: host.facts.mounts for name, host in hosts.items()} | by_kind["mounts"]
        mounts |= self._read_idle_automounts(mounts)
        api = by_kind["api"]
        return SiteFacts(
            taken_at=taken_at,
            hosts={name: host.facts for name, host in hosts.items()},
            guests=dict(api["guests"]),
            dns_answers={key: answer for it in rounds for key, answer in it.names.items()},
            reverse_dns_answers={
                key: answer for it in rounds for key, answer in it.reverse.items()
            },
            dhcp=by_kind["maas dhcp"] | by_kind["dhcp"],
            compose=by_kind["compose"],
            certificates=by_kind["certificate"],
            mounts={
                name: _mounted_at(mount, mounts.get(mount.host))
                for name, mount in mounts_to_probe(self.inventory).items()
            },
            proxmox_cluster=self._cluster_facts(hosts, *api["cluster"])
            if "cluster" in api
            else None,
            k3s=api.get("k3s"),
            maas=api.get("maas"),
            dhcp_offers={name: servers for name, (servers, _) in by_kind["offers"].items()},
            dhcp_offer_details={
                name: offer
                for _, offers in by_kind["offers"].values()
                for name, offer in offers.items()
            },
            undeclared_at_start=self.census,
        )

    def _read_idle_automounts(
        self, tables: Mapping[str, Observed[tuple[Mount, ...]]]
    ) -> dict[str, Observed[tuple[Mount, ...]]]:
        """Access the declared mounts that are not mounted, and read their hosts' mounts again.

        A mount that stays unmounted is left alone for a while, to spare its unit's start limit.
        """
        now = self.clock.monotonic()
        missing = {
            name: mount
            for name, mount in mounts_to_probe(self.inventory).items()
            if _mounted_at(mount, tables.get(mount.host)).value == ()
            and now >= self._next_trigger_at.get(name, now)
        }
        paths: defaultdict[str, list[str]] = defaultdict(list)
        for mount in missing.values():
            paths[mount.host].append(mount.path)
        calls = {
            host: partial(collect_after_automount, self.runner, host, paths[host]) for host in paths
        }
        results = gather(calls, workers=WORKERS, timeout_s=self._seconds_left())
        new_tables = {
            host: table
            for host, table in results.items()
            if isinstance(table, Observed) and table.known
        }
        for name, mount in missing.items():
            if not _mounted_at(mount, new_tables.get(mount.host)).value:
                self._next_trigger_at[name] = now + AUTOMOUNT_RETRY_S
        return new_tables

    def _seconds_left(self) -> float:
        return self.reachability.cap_timeout(self.deadline_s)

    def _host_parts(self) -> Iterator[tuple[str, str, Part]]:
        """Yield the kind and name of each per-host part, with its reader and its fallback."""
        inventory = self.inventory
        for name in inventory.nodes:
            yield (
                "host",
                name,
                (self._deferred_ssh_read(collect_host_state, name), partial(unreadable_host, name)),
            )
        for name, project in inventory.compose.items():
            failed = partial(unknown_record, ComposeFacts, f"ssh {project.host}")
            yield (
                "compose",
                name,
                (self._deferred_ssh_read(collect_compose_project, project), failed),
            )
        for name in inventory.dns.servers if inventory.dns else ():
            yield (
                "dns",
                name,
                (partial(self._query_dns_server, name), partial(skipped_queries, inventory, name)),
            )
        if inventory.maas is not None and (guest := inventory.maas.host) is not None:
            yield "maas dhcp", guest, (partial(self._read_maas_dhcp, guest), _dhcp_fallback(guest))
        for name in non_maas_dhcp_servers(inventory):
            if inventory.ssh_of(name) is not None:
                addresses = [str(it.address) for it in inventory.dhcp.values() if it.host == name]
                read = self._deferred_ssh_read(collect_dhcp_servers, name, addresses=addresses)
                yield "dhcp", name, (read, _dhcp_fallback(name))
        for name, certificate in inventory.certificates.items():
            yield "certificate", name, self._certificate_part(name, certificate)
        for name in sorted({mount.host for mount in mounts_to_probe(inventory).values()}):
            if name in inventory.guests:
                read = self._deferred_ssh_read(collect_mounts, name)
                yield "mounts", name, (read, partial(unknown_fact, f"ssh {name}"))
        for name in sorted({server.interface for server in inventory.dhcp.values()}):
            yield "offers", name, (partial(self._read_offers, name), _unreadable_offers)

    def _api_parts(self) -> Iterator[tuple[str, str, Part]]:
        """Yield the parts of the snapshot that come from a site-wide API."""
        yield "api", "guests", (self.guests.observe, self._unreadable_guests)
        if self.cluster is not None:
            yield (
                "api",
                "cluster",
                (partial(_read_membership, self.cluster), _unreadable_membership),
            )
        if self.k3s is not None:
            yield (
                "api",
                "k3s",
                (partial(self._read_k3s, self.k3s), partial(unreadable_k3s, self.k3s)),
            )
        if self.maas is not None:
            read = partial(self._read_maas, self.maas)
            yield "api", "maas", (read, partial(unknown_record, MaasFacts, "maas"))

    def _read_maas(self, maas: IpamProtocol) -> MaasFacts:
        facts = maas.observe()
        racks = derive_fact(facts.racks, partial(with_unit_states, self.inventory, self.runner))
        return facts.model_copy(update={"racks": racks})

    def _deferred_ssh_read(
        self, read: Callable[..., Any], what: object, **more: object
    ) -> Callable[[], Any]:
        """Return a function that calls ``read`` over ssh, using the remaining time as timeout."""
        return lambda: read(self.runner, what, timeout_s=self._seconds_left(), **more)

    def _query_dns_server(self, server: str) -> DnsServerResponses:
        # The rack's servers have no other clients.
        pause_s = 0.0 if self.inventory.rack else PAUSE_S
        return query_declared_names(self.inventory, server, self.names, self.clock, pause_s=pause_s)

    def _read_offers(self, interface: str) -> InterfaceOffers:
        offers, tester = self.offers.scan(interface), self.offer_tester
        servers = derive_fact(offers, lambda replies: tuple(offer.server for offer in replies))
        return servers, tester.test_declared(interface, offers) if tester else {}

    def _read_maas_dhcp(self, guest: str) -> DhcpFacts:
        if guest in self.inventory.guests and self.inventory.ssh_of(guest) is None:
            return _dhcp_fallback(guest)(
                f"the inventory allows no login to {guest}; add `ssh: true` to guests.{guest}"
            )
        return collect_isc_dhcpd(self.runner, guest, timeout_s=self._seconds_left())

    def _certificate_part(self, name: str, certificate: Certificate) -> Part:
        address = str(self.inventory.guests[certificate.guest].address)
        return (
            lambda: self.certificates.look(address, certificate.port, self.authorities[name]),
            partial(unknown_record, CertificateFacts, f"tls {address}:{certificate.port}"),
        )

    def _unreadable_guests(self, error: DriverError) -> dict[str, GuestFacts]:
        return dict.fromkeys(self.inventory.guests, unknown_record(GuestFacts, "api", error))

    def _read_k3s(self, api: K3sClientProtocol) -> K3sFacts:
        return collect_k3s(api, self.certificates, timeout_s=self._seconds_left())

    def _cluster_facts(
        self,
        hosts: Mapping[str, HostFactsWithVotes],
        quorate: Observed[bool],
        online: Observed[tuple[str, ...]],
        standalone: Observed[bool],
    ) -> ProxmoxClusterFacts:
        """Combine the API's membership with the nodes' vote counts; a standalone node has one."""
        if standalone.value:
            votes = quorum = Observed(source=f"{standalone.source}: no cluster", value=1)
        else:
            nodes = self.inventory.nodes
            voting = (it for it in hosts if nodes[it].role == "hypervisor" or nodes[it].api)
            members = [hosts[name] for name in voting]
            votes = _first_known([member.votes for member in members])
            quorum = _first_known([member.quorum for member in members])
        return ProxmoxClusterFacts(quorate=quorate, online=online, votes=votes, quorum=quorum)


def _dhcp_fallback(host: str) -> Callable[[str | DriverError], DhcpFacts]:
    return partial(unknown_record, DhcpFacts, f"ssh {host}")


def _unreadable_offers(error: DriverError) -> InterfaceOffers:
    return unknown_fact("dhcp", error), {}


def _read_membership(cluster: ClusterReaderProtocol) -> tuple[Observed[Any], ...]:
    return cluster.quorate(), cluster.online(), cluster.is_standalone()


def _unreadable_membership(error: DriverError) -> tuple[Observed[Any], ...]:
    return (unknown_fact("api", error),) * 3


def _first_known(counts: list[Observed[int]]) -> Observed[int]:
    """Return the first vote count that is known, or else the first one, with its error."""
    if not counts:
        return unknown_fact("ssh", "the inventory declares no hypervisor")
    return next((count for count in counts if count.known), counts[0])


def _mounted_at(
    mount: NfsMount, all_mounts: Observed[tuple[Mount, ...]] | None
) -> Observed[tuple[Mount, ...]]:
    """Select from a host's mounts those at the path of a declared mount."""
    if all_mounts is None:
        return unknown_fact(f"ssh {mount.host}", "the host's mounts were not read")
    return derive_fact(
        all_mounts, lambda mounts: tuple(it for it in mounts if it.target == mount.path)
    )
