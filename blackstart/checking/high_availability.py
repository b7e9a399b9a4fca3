"""Helpers for the checks of a Proxmox VE cluster's quorum and of the guests that HA moves."""

import re
from collections.abc import Iterator, Mapping, Sequence

import pytest

from blackstart.checking import BootFactsByHost, value_of
from blackstart.checking.guests import (
    guest_current_config,
    guest_next_start_config,
    node_facts,
    storage_definitions,
    volumes_needed_to_start,
)
from blackstart.errors import Unproven
from blackstart.model.hypervisors.guest_network import nic_bridges
from blackstart.model.hypervisors.guest_volumes import (
    mapped_devices,
    parse_property_string,
    volumes_opened_at_start,
)
from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts, ProxmoxGuest
from blackstart.model.snapshots.cluster import Cluster
from blackstart.model.snapshots.facts import ProxmoxClusterFacts, SiteFacts
from blackstart.model.values.observed import Observed
from blackstart.observe.clusters.kinds.proxmox import cluster_from_api, proxmox_cluster_of_node
from blackstart.observe.clusters.rules import MemberLossVerdict, can_lose


def _status_from_api(proxmox: ProxmoxFacts, facts: SiteFacts) -> ProxmoxClusterFacts:
    """Return the API's list of online nodes, with corosync's totals where they were read."""
    unread: Observed[int] = Observed(source="corosync-quorumtool -s", error="not read")
    online = tuple(node for node, is_up in value_of(proxmox.online).items() if is_up)
    counted = facts.proxmox_cluster
    has_totals = counted is not None and counted.votes.known and counted.quorum.known
    return ProxmoxClusterFacts(
        quorate=Observed(source=proxmox.online.source, error="not read"),
        online=Observed(source=proxmox.online.source, value=online),
        votes=counted.votes if counted and has_totals else unread,
        quorum=counted.quorum if counted and has_totals else unread,
    )


def judge_quorum_without_node(
    node: str,
    proxmox: ProxmoxFacts,
    facts: SiteFacts,
    clusters: Sequence[Cluster],
) -> MemberLossVerdict:
    """Decide whether the cluster keeps quorum without a node; skip the check if there is none."""
    votes = value_of(proxmox.votes)
    if len(votes.nodes) < 2:
        pytest.skip(f"{node} is not part of a cluster ({proxmox.votes.source})")
    if node not in votes.nodes:
        raise Unproven(f"{proxmox.votes.source}: no quorum votes are listed for {node}")
    cluster = proxmox_cluster_of_node(clusters, node) or cluster_from_api(
        _status_from_api(proxmox, facts), votes
    )
    # quorum_device_is_no_guest reports a QDevice that would go down with the node.
    lost = [it for it in cluster.members if node in (it.host, it.name) and not it.instance]
    return can_lose(cluster, lost)


def quorum_votes_without_node(
    hypervisor: str, proxmox: ProxmoxFacts, facts: SiteFacts
) -> tuple[int, int, tuple[str, ...]]:
    """Return the votes left without this node, the votes needed for quorum, and the sources."""
    status = _status_from_api(proxmox, facts)
    cluster = cluster_from_api(status, value_of(proxmox.votes))
    left = sum(it.votes for it in cluster.members if it.name != hypervisor and not it.is_impaired)
    counted = status.votes if status.votes.known else status.online
    return left, cluster.needed, (proxmox.votes.source, counted.source)


def failover_targets(proxmox: ProxmoxFacts, node: str) -> list[str]:
    """Return the other nodes to which high availability can move a guest now."""
    unavailable = {node, *value_of(proxmox.high_availability).maintenance}
    online = value_of(proxmox.online)
    return sorted(other for other in online if online[other] and other not in unavailable)


def guest_resources_missing_on_node(
    proxmox: ProxmoxFacts, host_boot_facts: BootFactsByHost, row: ProxmoxGuest, node: str
) -> list[str]:
    """Return the bridges and storage of a guest that another node is known to lack."""
    config = guest_next_start_config(proxmox, row)
    nics = host_boot_facts[node].nics.value if node in host_boot_facts else None
    states = node_facts(proxmox, node).storages.value
    missing: list[str] = []
    if nics is not None:
        bridges = {bridge for bridge, _ in nic_bridges(config).values()}
        missing += (f"bridge {name}" for name in sorted(bridges - {nic.name for nic in nics}))
    if states is not None:
        usable = {state.name for state in states if state.enabled and state.active is not False}
        used = {str(volume.store) for volume in volumes_needed_to_start(proxmox, row)}
        missing += (f"storage {name}" for name in sorted(used - usable))
    return missing


def unshared_mount_points(config: Mapping[str, str]) -> Iterator[str]:
    """Yield a container's bind and device mount points that are not marked as shared."""
    for key, text in sorted(config.items()):
        options = (
            parse_property_string(text, "volume") if re.fullmatch(r"rootfs|mp\d+", key) else {}
        )
        if options.get("volume", "").startswith("/") and options.get("shared", "0") == "0":
            yield f"the local mount point {key} ({options['volume']})"


def node_bound_devices(proxmox: ProxmoxFacts, row: ProxmoxGuest) -> list[str]:
    """Return the configuration keys of passed-through devices that only the guest's node has.

    A ``spice`` USB port is not tied to a node.
    """
    return _node_bound_devices(proxmox, row, guest_next_start_config(proxmox, row))


def _node_bound_devices(
    proxmox: ProxmoxFacts, row: ProxmoxGuest, config: Mapping[str, str]
) -> list[str]:
    mapped = {key: (kind, name) for key, kind, name in mapped_devices(config)}
    found = [
        key
        for key, text in sorted(config.items())
        if key.rstrip("0123456789") in ("hostpci", "usb")
        and key not in mapped
        and parse_property_string(text, "host").get("host") != "spice"
    ]
    mappings = value_of(node_facts(proxmox, row.node).mapped_devices) if mapped else {}
    elsewhere = {
        (kind, item.id)
        for kind, items in mappings.items()
        for item in items
        if {*item.nodes} - {row.node}
    }
    return [*found, *(key for key, device in mapped.items() if device not in elsewhere)]


def migration_obstacles(
    proxmox: ProxmoxFacts, host_boot_facts: BootFactsByHost, row: ProxmoxGuest
) -> list[str]:
    """Return why high availability cannot migrate a running guest to any other node.

    Local disks are no obstacle, because a migration copies them. A pending change removes none.
    """
    config = guest_current_config(proxmox, row)
    devices = {*_node_bound_devices(proxmox, row, config)}
    # A mapped PCI device may support live migration; other mapped devices never do.
    devices |= {key for key, kind, _ in mapped_devices(config) if kind != "pci"}
    devices |= {
        key
        for key, text in config.items()
        if re.fullmatch(r"(serial|parallel)\d+|ivshmem", key) and text != "socket"
    }
    discs = [it for it in volumes_opened_at_start(config) if it.cdrom and it.content == "iso"]
    stores = storage_definitions(proxmox, (disc.store for disc in discs))
    shared = {name for name, store in stores.items() if store.shared}
    obstacles = [
        *(f"it has {mount}" for mount in unshared_mount_points(config)),
        *(f"it uses the local device {key}" for key in sorted(devices)),
        *(f"it has the local image {it.volid}" for it in discs if it.store not in shared),
    ]
    targets = failover_targets(proxmox, row.node)
    lacking = {
        node: guest_resources_missing_on_node(proxmox, host_boot_facts, row, node)
        for node in targets
    }
    if not targets:
        obstacles.append("every other node is offline or in maintenance mode")
    elif all(lacking.values()):
        obstacles += (f"{node} lacks {', '.join(names)}" for node, names in lacking.items())
    return obstacles


def would_migrate_guests_at_shutdown(proxmox: ProxmoxFacts, node: str) -> bool:
    """Return whether a node's shutdown waits until its HA guests have been migrated."""
    ha = value_of(proxmox.high_availability)
    if ha.disarmed or len(value_of(proxmox.online)) < 2:
        return False
    return node in ha.maintenance or value_of(proxmox.ha_shutdown_policy) == "migrate"
