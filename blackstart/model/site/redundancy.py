"""The redundancy that an inventory declares: what backs up what, and how much must stay up."""

from collections.abc import Iterable

from blackstart.model.outages.subjects import guest_hosting_subject, subject
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import Cluster, ClusterMember, ClusterMemberHealth
from blackstart.model.values.observed import Observed

GROUP = "group"
"""The ``kind`` of the cluster of a declared group."""
NEVER_DOWN = "never-down/"
"""The prefix of the name of a ``never_down`` group."""


def declared_groups(inventory: Inventory) -> dict[str, tuple[str, ...]]:
    """Return the subjects of each declared group that needs one member, by the group's name.

    The groups are the DNS servers, the DHCP servers of each network, and each ``never_down`` entry.
    """
    groups = {}
    if inventory.dns and len(inventory.dns.servers) > 1:
        groups["dns"] = tuple(subject("dns", name) for name in inventory.dns.servers)
    by_interface: dict[str, list[str]] = {}
    for name, server in inventory.dhcp.items():
        by_interface.setdefault(server.interface, []).append(subject("dhcp", name))
    for interface, servers in by_interface.items():
        if len(servers) > 1:
            groups[f"dhcp/{interface}" if "dhcp" in groups else "dhcp"] = tuple(servers)
    return groups | {
        NEVER_DOWN + name: group.any_of for name, group in inventory.never_down.items()
    }


def declared_guest_clusters(
    inventory: Inventory, etcd: Observed[tuple[str, ...]] | None = None
) -> dict[str, Cluster]:
    """Return the declared clusters of two or more guests, by name, without their health.

    A group is left out if a member is not a guest, because the boot graph cannot place that one.

    The k3s servers need a majority of the ``etcd`` members, or of all servers if those are unknown.
    With an external database, any one server is enough.
    """
    clusters = {}
    for name, subjects in declared_groups(inventory).items():
        guests = {guest_hosting_subject(inventory, member) for member in subjects}
        if None not in guests and len(guests) > 1:
            clusters[name] = _cluster_of_guests(name, _sorted_guest_names(guests))
    members = _sorted_guest_names(inventory.k3s.servers if inventory.k3s else ())
    if len(members) > 1:
        voters = members if etcd is None or etcd.value is None else _sorted_guest_names(etcd.value)
        clusters["k3s"] = _cluster_of_guests("k3s", voters or members, len(voters) // 2 + 1)
    return clusters


def _cluster_of_guests(name: str, guests: Iterable[str], needed: int = 1) -> Cluster:
    return Cluster(
        kind=GROUP,
        name=name,
        title=f"group {name}",
        noun="guest",
        members=tuple(
            ClusterMember(host=guest, health=ClusterMemberHealth.UNKNOWN) for guest in guests
        ),
        needed=needed,
    )


def _sorted_guest_names(names: Iterable[str | None]) -> tuple[str, ...]:
    return tuple(sorted({name for name in names if name is not None}))


def service_by_critical_guest(inventory: Inventory) -> dict[str, str]:
    """Map each guest that others depend on to the service that it provides."""
    found: dict[str, str] = {}
    servers = inventory.dns.servers.values() if inventory.dns else ()
    for service, entries in (
        ("MAAS", [inventory.maas] if inventory.maas is not None else []),
        ("DNS", servers),
        ("DHCP", inventory.dhcp.values()),
    ):
        found |= {it.host: service for it in entries if it.host and it.host in inventory.guests}
    for name, promise in inventory.never_down.items():
        for member in promise.any_of:
            guest = guest_hosting_subject(inventory, member)
            if guest is not None:
                found[guest] = name
    return found
