"""Turns the members of a Proxmox VE cluster into nodes, with their addresses and certificates."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from blackstart.model.hypervisors.proxmox_survey import DiscoveredNode
from blackstart.model.site.sections import format_fingerprint
from blackstart.model.values.ip_addresses import family
from blackstart.observe.discover.endpoints import ApiEndpoint
from blackstart.observe.discover.hosts import NO_HOSTS, HostInventoryEntries
from blackstart.observe.discover.naming import dump_yaml, is_hostname, one_line

DECIDE_BMC = "# decide: add `out_of_band:` to each node with a BMC, to reach it when it is down."


@dataclass(frozen=True, slots=True)
class ProxmoxApiSettings:
    """How ``discover`` reached the Proxmox VE API; these settings go into the inventory.

    ``fingerprint`` is the certificate that was pinned for the connection. If there is no ``token``,
    pvesh was run over ssh instead, and ``reached`` has the ssh address of each node.
    """

    entrance: ApiEndpoint
    token: str | None
    ca: str | None = None
    fingerprint: str | None = None
    reached: Mapping[str, str] = field(default_factory=dict)

    @property
    def needs_pinned_certificates(self) -> bool:
        """Whether the inventory must pin each node's certificate by its fingerprint.

        It must if the user pinned one, or if the certificate was verified by host name: the
        inventory uses IP addresses, which such a certificate usually does not list.
        """
        by_name = self.ca is None and self.entrance.ip is None
        return self.fingerprint is not None or by_name


@dataclass(frozen=True, slots=True)
class ClusterNodeAddresses:
    """The addresses of the cluster nodes that can be declared, and why the others cannot."""

    addresses: Mapping[str, str]
    left_out: tuple[str, ...]


def choose_node_addresses(
    nodes: Iterable[DiscoveredNode], access: ProxmoxApiSettings
) -> ClusterNodeAddresses:
    """Choose the inventory address of each cluster node.

    In order of preference: the IPv4 address at which it answered, the address that the cluster
    lists for it, and the IPv6 address at which it answered.
    """
    addresses: dict[str, str] = {}
    left_out: list[str] = []
    for node in nodes:
        reached = access.entrance.stable_ip if node.local else None
        own = ApiEndpoint(node.address or "", 0).stable_ip
        address = reached if family(reached) == 4 else own or reached
        address = access.reached.get(node.name, address)
        why = ""
        if not is_hostname(node.name):
            why = "an inventory accepts only lower-case host names"
        elif address is None:
            why = f"it has no usable IP address (the cluster lists {node.address or 'none'})"
        elif address in addresses.values():
            why = f"another node has the same address, {address}"
        if why or address is None:
            left_out.append(one_line(f"{node.name}: {why}"))
        else:
            addresses[node.name] = address
    return ClusterNodeAddresses(addresses, tuple(left_out))


def render_nodes_section(
    nodes: Iterable[DiscoveredNode],
    found: ClusterNodeAddresses,
    access: ProxmoxApiSettings,
    hosts: HostInventoryEntries = NO_HOSTS,
) -> Iterator[str]:
    """Yield the inventory's ``nodes:`` section for the cluster's members."""
    yield DECIDE_BMC
    yield "nodes:"
    for node in nodes:
        if node.name in found.addresses:
            yield from _render_node(node, found.addresses[node.name], access, hosts)
    for why in found.left_out:
        yield f"  # left out: node {why}"


def _render_node(
    node: DiscoveredNode, address: str, access: ProxmoxApiSettings, hosts: HostInventoryEntries
) -> Iterator[str]:
    if not node.online:
        yield "  # decide: this node was offline during discovery."
    if node.address not in (None, address):
        other = one_line(str(node.address))
        yield f"  # decide: this node was reached at {address}, but the cluster uses {other}."
    body: dict[str, Any] = {"address": address, "api": "proxmox"}
    if access.needs_pinned_certificates:
        presented = (access.fingerprint if node.local else None) or node.fingerprint
        if presented is None:
            yield "  # decide: the API lists no certificate for this node; add `fingerprint:`."
        else:
            body["fingerprint"] = format_fingerprint(presented)
    yield dump_yaml({node.name: {**body, **hosts.ssh_entry_or_disabled(node.name)}}, 2)
