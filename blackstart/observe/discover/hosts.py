"""Turns hosts that were read over ssh into nodes, merging them with those that an API lists."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from itertools import count
from typing import Any

from blackstart.model.hosts.service_units import (
    DHCP_SERVER_UNITS,
    DNS_SERVER_UNITS,
    DOCKER_UNITS,
    MAAS_UNITS,
)
from blackstart.model.hosts.survey import Domains, HostDiscoveryFacts, Kind
from blackstart.model.hypervisors.guest_tools import HYPERVISORS, HypervisorKind
from blackstart.model.hypervisors.libvirt_guests import TRUENAS_URI
from blackstart.model.hypervisors.proxmox_survey import DiscoveredCluster
from blackstart.model.site.inventory import HostService
from blackstart.model.site.ssh_access import SshAccess
from blackstart.model.values.ip_addresses import family
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.local_machine import local_machine_id
from blackstart.observe.discover.naming import MOST, dump_yaml, one_line, to_host_label
from blackstart.observe.discover.servers import Servers

NOT_ASKED = Domains(source="ssh", error="not queried")
DNS_PORT, DHCP_PORT = 53, 67
_CARRIERS: frozenset[Kind] = frozenset({*HYPERVISORS, "k3s-server", "k3s-agent"})


@dataclass(frozen=True, slots=True)
class DiscoveredHost:
    """A host that ``discover`` has read.

    - ``called``: the name or address that the user gave.
    - ``resolves``: the answers of its DNS server by name, or ``None`` if it runs none.
    - ``domains``: its guests, read over ssh.
    - ``here``: it is the local machine, and was read without ssh.
    - ``cluster``: what pvesh reported on it, if pvesh was run.
    - ``servers``: what answers DNS and DHCP requests at its address.
    """

    called: str
    address: str
    access: SshAccess
    seen: HostDiscoveryFacts
    resolves: Mapping[str, tuple[str, ...]] | None = None
    domains: Domains = NOT_ASKED
    here: bool = False
    cluster: Observed[DiscoveredCluster] | None = None
    servers: Servers = field(default_factory=dict)

    @property
    def addresses(self) -> frozenset[str]:
        """All of the host's IP addresses."""
        cards = self.seen.cards.value or ()
        return frozenset({self.address, *(it for card in cards for it in card.addresses)})

    @property
    def name(self) -> str:
        """The host's own name as a valid node name, or else the name that the user gave."""
        own = self.seen.own_name.value
        plain = f"host-{self.called.replace('.', '-')}" if family(self.called) else self.called
        asked = to_host_label(plain, "host")
        found = to_host_label(own.name if own else "", asked)
        return asked if found == "localhost" else found

    def runs_any_of(self, *kinds: Kind) -> bool:
        """Return whether the host runs any of these kinds of system, such as ``proxmox``."""
        return not {*kinds}.isdisjoint(self.seen.kinds.value or ())

    def has_active_unit(self, *units: str) -> bool:
        """Return whether any of these systemd services is active on the host."""
        daemons = self.seen.daemons.value
        return daemons is not None and not {*units}.isdisjoint(daemons.units)

    @property
    def services(self) -> list[HostService]:
        """The services on the host that a drill could restart, as ``runs:`` names them.

        dnsmasq and MAAS can serve DNS, DHCP or both, so the port must be bound too.
        """
        ports = self.seen.daemons.value.udp_ports if self.seen.daemons.value else ()
        found: dict[HostService, bool] = {
            "docker": self.has_active_unit(*DOCKER_UNITS),
            "dns": DNS_PORT in ports and self.has_active_unit(*DNS_SERVER_UNITS, *MAAS_UNITS),
            "dhcp": DHCP_PORT in ports and self.has_active_unit(*DHCP_SERVER_UNITS, *MAAS_UNITS),
            "maas": self.has_active_unit(*MAAS_UNITS),
        }
        return [service for service, runs in found.items() if runs or service in self.servers]

    @property
    def runs_entry(self) -> dict[str, Any]:
        """The ``runs:`` entry of the host; empty if it runs none of these services."""
        return {"runs": self.services} if self.services else {}

    @property
    def machine_id_entry(self) -> dict[str, str]:
        """The node's ``machine_id:`` entry if it is this machine, which then needs no ssh."""
        return {"machine_id": local_machine_id()} if self.here else {}

    def listens_on(self, port: int) -> bool:
        """Return whether the host listens on a port at the address where it was reached."""
        listeners = self.seen.listeners.value or ()
        return any(it.port == port and it.address in ("", self.address) for it in listeners)


@dataclass(frozen=True, slots=True)
class HostInventoryEntry:
    """A discovered host with its name in the inventory.

    ``section`` is ``nodes`` or ``guests`` if an API lists it there, and empty for a node that no
    API lists.
    """

    name: str
    host: DiscoveredHost
    section: str = ""


@dataclass(frozen=True)
class DiscoveredHosts:
    """The hosts that ``discover`` has read, and the reasons why others could not be read.

    ``files_only`` are hosts that accept the login but run no commands, like many a NAS. It maps
    their addresses to the names that the user gave. ``guest_resolvers`` has the answers of each
    resolver in a guest without a login, by its address and the name.
    """

    found: tuple[DiscoveredHost, ...] = ()
    left_out: tuple[str, ...] = ()
    files_only: Mapping[str, str] = field(default_factory=dict)
    guest_resolvers: Mapping[str, Mapping[str, tuple[str, ...]]] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return bool(self.found)

    @cached_property
    def most_common_ssh_access(self) -> SshAccess:
        """The most common ssh settings, which become the site's default; host key aliases are
        omitted.
        """
        ways = [it.access.model_copy(update={"host_key_alias": None}) for it in self.found]
        return max(ways, key=ways.count)

    @property
    def cluster(self) -> DiscoveredCluster | None:
        """The Proxmox VE cluster that pvesh reported, unless some host belongs to another one."""
        seen = next((it.cluster.value for it in self.found if it.cluster is not None), None)
        members = {node.name for node in seen.nodes} if seen is not None else set()
        named = {host.name for host in self.found if host.runs_any_of("proxmox")}
        return seen if named <= members else None

    @property
    def most_common_domain(self) -> Observed[str]:
        """The most common DNS domain of the hosts, from their search domains or their own names."""
        found: Counter[str] = Counter()
        for host in self.found:
            own = host.seen.own_name.value
            found[host.seen.domain.value or (own.name.partition(".")[2] if own else "")] += 1
        del found[""]
        if not found:
            return Observed(source="ssh", error="no host has a search domain")
        return Observed(source="ssh", value=found.most_common(1)[0][0])

    def assign_inventory_names(
        self, nodes: Mapping[str, str], guests: Mapping[str, str]
    ) -> HostInventoryEntries:
        """Assign each host its inventory name, dropping hosts that are the same machine.

        ``nodes`` and ``guests`` map the names that an API lists to their addresses. A host with the
        address or name of such a node is that node. If two other hosts share a name, the second
        gets the name that the user gave, or a number.
        """
        placed: list[HostInventoryEntry] = []
        left_out = list(self.left_out)
        taken = {*nodes, *guests}
        for host in self.found:
            twin = next((it for it in placed if _is_same_machine(it.host, host)), None)
            if twin is not None:
                by_port = host.address == twin.host.address and host.name != twin.host.name
                what = "it has the same address as" if by_port else "it is the same machine as"
                if by_port or host.called != twin.host.called:
                    left_out.append(f"{host.called} ({host.name}): {what} {twin.name}")
                continue
            known = _match_node_or_guest(host, nodes, guests)
            if known is not None and known.name in {it.name for it in placed}:
                left_out.append(f"{host.called}: another host is already declared as {known.name}")
                continue
            if known is None:
                name = _unused_host_name(host, taken)
                taken.add(name)
                known = HostInventoryEntry(name, host)
            placed.append(known)
        return HostInventoryEntries(tuple(placed), tuple(left_out), self)


@dataclass(frozen=True, slots=True)
class HostInventoryEntries:
    """The discovered hosts with their names in the inventory, and why others were left out."""

    placed: tuple[HostInventoryEntry, ...] = ()
    left_out: tuple[str, ...] = ()
    hosts: DiscoveredHosts = field(default_factory=DiscoveredHosts)

    def ssh_override_entry(self, name: str) -> dict[str, Any]:
        """Return ``ssh:`` and ``runs:`` for a node or guest that an API lists, where needed."""
        if not self.hosts:
            return {}
        for item in self.placed:
            if item.name == name:
                is_guest = item.section == "guests"
                entries = {"ssh": True} if is_guest else item.host.machine_id_entry
                return entries | _ssh_override(item.host, self.hosts) | item.host.runs_entry
        return {}

    def guest_entry(self, name: str, address: str) -> dict[str, Any]:
        """Return a guest's ``ssh:`` and ``runs:``, where needed. A resolver needs no login."""
        runs = {"runs": ["dns"]} if address in self.hosts.guest_resolvers else {}
        return runs | self.ssh_override_entry(name)

    def ssh_entry_or_disabled(self, name: str) -> dict[str, Any]:
        """Return a node's ``ssh:`` entry, which is ``ssh: none`` if the node was not read."""
        asked = not self.hosts or any(item.name == name for item in self.placed)
        return self.ssh_override_entry(name) if asked else {"ssh": "none"}

    def render_unlisted_nodes(self, reserved: Collection[str] = ()) -> Iterator[str]:
        """Yield the lines below ``nodes:`` for hosts that no API lists, and for omitted ones.

        ``reserved`` are the addresses that MAAS reserves for a MAC address.
        """
        for item in self.placed:
            host = item.host
            if item.section:
                continue
            own = host.seen.own_name.value
            if own is not None and own.name.partition(".")[0].lower() != item.name:
                yield f"  # The host name of {item.name} is {one_line(own.name) or 'empty'}."
            others = sorted(_other_addresses(host))
            if others:
                also = one_line(", ".join(others))
                yield f"  # decide: {item.name} also has {also}; which address is the fixed one?"
            is_leased = any(host.address in nic.leased for nic in host.seen.cards.value or ())
            if is_leased and host.address not in reserved:
                yield leased_address_comment(item.name)
            body: dict[str, Any] = {"address": host.address}
            rows = ssh_hypervisors(host.seen)
            if is_nas(host):
                body["role"] = "nas"
            elif not rows and host.seen.kinds.known and not host.runs_any_of("proxmox"):
                body["role"] = "host"
            if rows:
                body["api"] = rows[0].api
                if rows[0].api == "libvirt" and host.runs_any_of("truenas-libvirt"):
                    body["libvirt_uri"] = TRUENAS_URI
                for row in rows[1:]:
                    yield f"  # decide: {item.name} also runs {row.title}; `api:` takes only one."
            body |= host.machine_id_entry | _ssh_override(host, self.hosts) | host.runs_entry
            yield dump_yaml({item.name: body}, 2)
        for why in self.left_out:
            yield f"  # left out: {one_line(why)}"


NO_HOSTS = HostInventoryEntries()


def leased_address_comment(name: str) -> str:
    """Return the comment above a machine whose address comes from DHCP."""
    return f"  # decide: {name}'s address is a DHCP lease; make sure that DHCP reserves it."


def is_nas(host: DiscoveredHost) -> bool:
    """Return whether a host is mainly a NAS: it exports shares and runs no guests or containers."""
    docker = host.seen.docker.value
    carries = host.runs_any_of(*_CARRIERS) or (docker is not None and bool(docker.containers))
    return host.runs_any_of("nas") or (bool(host.seen.exports.value) and not carries)


def ssh_hypervisors(seen: HostDiscoveryFacts) -> list[HypervisorKind]:
    """Return the hypervisors on a host that are controlled over ssh, such as libvirt and Incus.

    The result is empty if the host also runs Proxmox VE. Only the first one goes into the
    inventory, because a node has a single ``api:``.
    """
    rows = [row for api, row in HYPERVISORS.items() if api in (seen.kinds.value or ())]
    return rows if all(row.over_ssh for row in rows) else []


def ssh_section(access: SshAccess) -> dict[str, Any]:
    """Return ssh settings as the inventory's ``ssh:`` section, omitting defaults."""
    section = {"user": access.user, **access.model_dump(mode="json", exclude_defaults=True)}
    if access.jump:
        section["jump"] = [{"address": hop["address"], **hop} for hop in section["jump"]]
    return section


def _ssh_override(host: DiscoveredHost, hosts: DiscoveredHosts) -> dict[str, Any]:
    return {} if host.access == hosts.most_common_ssh_access else {"ssh": ssh_section(host.access)}


def _is_same_machine(one: DiscoveredHost, other: DiscoveredHost) -> bool:
    """Return whether two discovered hosts are the same machine, judging by their addresses."""
    return one.address in other.addresses or other.address in one.addresses


def _match_node_or_guest(
    host: DiscoveredHost, nodes: Mapping[str, str], guests: Mapping[str, str]
) -> HostInventoryEntry | None:
    """Return the node or guest of an API that a host matches, by address or by node name."""
    for section, known in (("nodes", nodes), ("guests", guests)):
        for name, address in known.items():
            if address in host.addresses:
                return HostInventoryEntry(name, host, section)
    return HostInventoryEntry(host.name, host, "nodes") if host.name in nodes else None


def _unused_host_name(host: DiscoveredHost, taken: Collection[str]) -> str:
    """Return an unused inventory name for a host."""
    asked = "" if family(host.called) else to_host_label(host.called, "")
    offered: Iterable[str] = (name for name in (host.name, asked) if name)
    for name in offered:
        if name not in taken:
            return name
    numbered = (f"{host.name[: MOST - 5].rstrip('-')}-{number}" for number in count(2))
    return next(name for name in numbered if name not in taken)


def _other_addresses(host: DiscoveredHost) -> Iterator[str]:
    """Yield a host's other addresses of the same IP version, on NICs, bonds and VLANs."""
    for card in host.seen.cards.value or ():
        if card.kind in ("", "vlan", "bond") and card.up:
            yield from (
                it
                for it in card.addresses
                if family(it) == family(host.address) and it != host.address
                if not it.startswith("fe80:")
            )
