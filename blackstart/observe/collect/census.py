"""Find what a site's hosts run that the inventory omits (the "census"). Read-only."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from blackstart.drivers.hypervisor import DriverDependencies
from blackstart.drivers.hypervisors import OVER_SSH
from blackstart.drivers.timeouts import gather_with_fallbacks
from blackstart.errors import DriverError
from blackstart.model.hosts.survey import Domains
from blackstart.model.hypervisors.guest_address import (
    GuestInfoProtocol,
    KnownGuestAddress,
    address_of,
)
from blackstart.model.hypervisors.guest_ids import hypervisor_of, proxmox_cluster_members
from blackstart.model.hypervisors.guest_tools import HypervisorKind, hypervisor
from blackstart.model.hypervisors.libvirt_guests import (
    CONNECTIONS,
    TRUENAS_LXC_URI,
    TRUENAS_URI,
    connection_for,
)
from blackstart.model.network.address_map import guest_nics
from blackstart.model.outages.subjects import AT_ONCE, host_batch_count, hosts_with_login
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.fixes import join_fixes, with_shell_comment
from blackstart.model.site.census import (
    ActiveUndeclaredGuest,
    UndeclaredHostWorkloads,
    UndeclaredSiteWorkloads,
    with_hypervisors,
)
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.placement import with_placement
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.observe.collect.host.census import HostWorkloads, read_contents
from blackstart.pace import paced
from blackstart.runtime.invocation import blackstart_command
lazy from blackstart.drivers.proxmox.census import find_undeclared
lazy from blackstart.drivers.proxmox.driver import create_client

HOST_S = paced(40.0)
GUESTS_S = paced(90.0)


def take_census(wires: DriverDependencies, *, containers: bool) -> UndeclaredSiteWorkloads:
    """List what the inventory omits. A failed listing is recorded as a gap, not raised."""
    inventory = wires.inventory
    parts = {
        host: (partial(_take_host_census, wires, host, containers), partial(_failed_census, host))
        for host in hosts_with_login(inventory)
    }
    timeout_s = (HOST_S + GUESTS_S) * host_batch_count(inventory)
    hosts = gather_with_fallbacks(parts, workers=AT_ONCE, timeout_s=timeout_s)
    census = UndeclaredSiteWorkloads(hosts=hosts)
    wires = replace(wires, inventory=with_hypervisors(inventory, census))
    census = _with_proxmox_guests(wires, census)
    guests = with_placement(inventory, census.moved).guests
    nodes_of = {name: guest.node for name, guest in guests.items() if name in hosts}
    return census.model_copy(update={"nodes_of": nodes_of})


def _take_host_census(
    wires: DriverDependencies, host: str, containers: bool
) -> UndeclaredHostWorkloads:
    inventory = wires.inventory
    seen = read_contents(wires.runner, inventory, host, containers=containers, timeout_s=HOST_S)
    is_node = host in inventory.nodes
    found = _detect_hypervisor(wires, host, seen) if is_node else UndeclaredHostWorkloads()
    parts: dict[str, Observed[Any] | None] = {
        "hypervisors": seen.kinds if is_node else None,
        "mounts": seen.mounts,
        "containers": seen.containers,
    }
    gaps = (
        _listing_failure_cause(what, host, it)
        for what, it in parts.items()
        if it is not None and not it.known
    )
    return found.model_copy(
        update={
            "mounts": seen.mounts.value or (),
            "has_containers": seen.containers is not None and bool(seen.containers.value),
            "network": seen.network,
            "gaps": (*gaps, *found.gaps),
        }
    )


def _failed_census(host: str, error: DriverError) -> UndeclaredHostWorkloads:
    gap = _listing_failure_cause("guests and mounts", host, unknown_fact("ssh", error))
    return UndeclaredHostWorkloads(gaps=(gap,))


def _detect_hypervisor(
    wires: DriverDependencies, node: str, seen: HostWorkloads
) -> UndeclaredHostWorkloads:
    """Detect a node's hypervisor, and list the guests on it that the inventory omits.

    Proxmox VE guests are not listed here. A node can declare only one ``api:``, so guests of a
    second hypervisor are reported as not covered (``gaps``).
    """
    inventory, kinds = wires.inventory, seen.kinds.value or ()
    declared = inventory.nodes[node]
    workloads = UndeclaredHostWorkloads(api=declared.api, libvirt_uri=declared.libvirt_uri)
    if workloads.api is None and "proxmox" in kinds:
        workloads = UndeclaredHostWorkloads(api="proxmox")
    elif (workloads.api, workloads.libvirt_uri) == ("libvirt", None):
        uri = next(filter(kinds.__contains__, (TRUENAS_URI, TRUENAS_LXC_URI)), None)
        workloads = UndeclaredHostWorkloads(api="libvirt", libvirt_uri=uri)
    gaps: list[FindingRootCause] = []
    for row, candidate in dict(_candidate_hypervisors(workloads, kinds)).items():
        is_own = workloads.api is not None and row == hypervisor(
            workloads.api, workloads.libvirt_uri
        )
        listed = _undeclared_domains(wires, node, candidate, is_own=is_own)
        guests = tuple(
            _to_found_guest(it.id, it.name, it)
            for it in listed.value or ()
            if _is_expected_to_run(it)
        )
        if not listed.known:
            gaps.append(_listing_failure_cause(f"{row.title} guests", node, listed))
        elif is_own or (guests and workloads.api is None and not inventory.guests_of(node)):
            workloads = candidate.model_copy(update={"guests": guests})
        elif guests:
            gaps.append(_second_hypervisor_cause(node, row, guests))
    return workloads.model_copy(update={"gaps": tuple(gaps)})


def _candidate_hypervisors(
    own: UndeclaredHostWorkloads, kinds: tuple[str, ...]
) -> Iterator[tuple[HypervisorKind, UndeclaredHostWorkloads]]:
    """Yield the hypervisors to query over ssh, the declared one first."""
    if own.api in OVER_SSH:
        yield hypervisor(own.api, own.libvirt_uri), own
    declared = connection_for(own.libvirt_uri)
    for uri in filter(kinds.__contains__, (*CONNECTIONS, TRUENAS_URI, TRUENAS_LXC_URI)):
        if declared.socket and connection_for(uri).driver == declared.driver:
            continue  # these are the files of the domains behind that socket
        yield hypervisor("libvirt", uri), UndeclaredHostWorkloads(api="libvirt", libvirt_uri=uri)
    for api in OVER_SSH:
        if api in kinds and api != "libvirt":
            yield hypervisor(api), UndeclaredHostWorkloads(api=api)


def _undeclared_domains(
    wires: DriverDependencies, node: str, tried: UndeclaredHostWorkloads, *, is_own: bool
) -> Domains:
    inventory: Inventory = wires.inventory
    changes = {"api": tried.api, "libvirt_uri": tried.libvirt_uri}
    nodes = {node: inventory.nodes[node].model_copy(update=changes)}
    guests = inventory.guests_of(node) if is_own else {}
    inventory = inventory.model_copy(update={"nodes": nodes, "guests": guests})
    return OVER_SSH[hypervisor_of(inventory, node).api].read_undeclared_guests(
        wires.runner, inventory, node
    )


def _with_proxmox_guests(
    wires: DriverDependencies, census: UndeclaredSiteWorkloads
) -> UndeclaredSiteWorkloads:
    inventory = wires.inventory
    members = proxmox_cluster_members(inventory)
    if inventory.proxmox is None or not members:
        return census
    hosts = {**dict.fromkeys(members, UndeclaredHostWorkloads()), **census.hosts}
    try:
        cluster = find_undeclared(create_client(wires, inventory.proxmox), inventory)
    except DriverError as error:
        gap = _listing_failure_cause("guests", ", ".join(members), unknown_fact("api", error))
        return UndeclaredSiteWorkloads(hosts=_with_gap(hosts, members, gap))
    if cluster.members:
        problem = f"the cluster also has {', '.join(cluster.members)}, which the inventory omits"
        fix = "declare every node below `nodes:`, with its `address:` and `api: proxmox`"
        hosts = _with_gap(
            hosts, members, FindingRootCause("other nodes of the cluster", problem, fix)
        )
    if cluster.hidden:
        problem = (
            f"the API token has no access to {', '.join(cluster.hidden)}, so guests may be missing"
        )
        fix = with_shell_comment(
            join_fixes(cluster.hidden.values()), "or remove `proxmox:` to use pvesh over ssh"
        )
        hosts = _with_gap(
            hosts, members, FindingRootCause("guests hidden from the token", problem, fix)
        )
    meant = [
        it for it in cluster.guests if _is_expected_to_run(it) or str(it.vmid) in cluster.managed
    ]
    guests = {
        node: tuple(_to_found_guest(it.vmid, it.name, it) for it in meant if it.node == node)
        for node in members
    }
    moved = {
        name: node for name, node in cluster.nodes.items() if node != inventory.guests[name].node
    }
    return UndeclaredSiteWorkloads(hosts=_with_field_values(hosts, "guests", guests), moved=moved)


def _with_gap(
    hosts: Mapping[str, UndeclaredHostWorkloads], nodes: tuple[str, ...], gap: FindingRootCause
) -> dict[str, UndeclaredHostWorkloads]:
    return _with_field_values(hosts, "gaps", {node: (*hosts[node].gaps, gap) for node in nodes})


def _with_field_values(
    hosts: Mapping[str, UndeclaredHostWorkloads], field: str, values: Mapping[str, object]
) -> dict[str, UndeclaredHostWorkloads]:
    return {**hosts, **{it: hosts[it].model_copy(update={field: values[it]}) for it in values}}


def _is_expected_to_run(guest: GuestInfoProtocol) -> bool:
    """Return whether a guest should be running: true unless it is stopped and has no autostart."""
    return guest.facts.status.value != "stopped" or guest.facts.onboot.value is not False


def _to_found_guest(
    own_id: int | str, name: str, guest: GuestInfoProtocol
) -> ActiveUndeclaredGuest:
    known, nics = address_of(guest, {}), guest_nics(guest.kind, guest.facts)
    address, mac = None, next(iter(nics.macs), None)
    if isinstance(known, KnownGuestAddress):
        address, mac = known.address, known.mac
    return ActiveUndeclaredGuest(
        id=own_id, name=name, kind=guest.kind, address=address, mac=mac, nics=nics
    )


def _listing_failure_cause(what: str, host: str, seen: Observed[Any]) -> FindingRootCause:
    problem = f"the {what} of {host} could not be listed: {seen.error}"
    return seen.because or FindingRootCause(
        f"{what} of {host}", problem, blackstart_command("doctor")
    )


def _second_hypervisor_cause(
    node: str, row: HypervisorKind, guests: tuple[ActiveUndeclaredGuest, ...]
) -> FindingRootCause:
    names = ", ".join(guest.name for guest in guests)
    return FindingRootCause(
        f"{row.title} on {node}",
        f"{node} also has {row.title} guests ({names}), but blackstart checks only one "
        "hypervisor per node",
        f"verify those guests with a second inventory that has `api: {row.api}` for {node}; then "
        "list machine_shows_itself under not_applicable in both inventories",
    )
