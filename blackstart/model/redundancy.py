"""Which guests can replace each other, and how many of them must stay up."""

from __future__ import annotations

from collections.abc import Iterable

from blackstart.model.inventory import Inventory
from blackstart.model.k3s_facts import K3sFacts
from blackstart.model.observed import Observed, Record
from blackstart.model.subjects import guest_hosting_subject


class Group(Record):
    """Redundant guests; ``needed`` of them must be up for the service to work."""

    members: tuple[str, ...]
    needed: int = 1


def etcd_members(k3s: K3sFacts | None) -> Observed[tuple[str, ...]] | None:
    """Return the declared k3s servers that run embedded etcd; none with an external database.

    Returns ``None`` if the facts do not have every server's roles.
    """
    if k3s is None:
        return None
    nodes = k3s.nodes
    if nodes.value is None:
        return Observed(source=nodes.source, error=nodes.error, because=nodes.because)
    members = []
    for name, server in k3s.servers.items():
        own = (it for it in nodes.value if it.name == name or server.address in it.addresses)
        roles = {role for node in own for role in node.roles}
        if "etcd" in roles:
            members.append(name)
        elif not roles & {"control-plane", "master"}:
            return None
    return Observed(source=nodes.source, value=tuple(members))


def groups(inventory: Inventory, etcd: Observed[tuple[str, ...]] | None = None) -> dict[str, Group]:
    """Return the site's redundant groups of two or more guests, by name.

    The DNS servers, the DHCP servers and each ``never_down`` entry form a group that needs one
    member. Such a group is left out if a member is not a guest, because losing a hypervisor then
    cannot take the whole group down.

    The k3s servers need a majority of the ``etcd`` members, or of all servers if those are unknown.
    With an external database, any one server is enough.
    """
    servers = inventory.dns.servers.values() if inventory.dns else ()
    alike: dict[str, list[str | None]] = {
        "dns": [server.host for server in servers],
        "dhcp": [server.host for server in inventory.dhcp.values()],
    }
    for name, promise in inventory.never_down.items():
        behind = [guest_hosting_subject(inventory, subject) for subject in promise.any_of]
        alike[f"never-down/{name}"] = behind
    found = {
        name: Group(members=_sorted_guest_names(each))
        for name, each in alike.items()
        if all(host in inventory.guests for host in each)
    }
    found = {name: group for name, group in found.items() if len(group.members) > 1}
    members = _sorted_guest_names(inventory.k3s.servers if inventory.k3s else ())
    if len(members) > 1:
        voters = members if etcd is None or etcd.value is None else _sorted_guest_names(etcd.value)
        found["k3s"] = Group(members=voters or members, needed=len(voters) // 2 + 1)
    return found


def _sorted_guest_names(names: Iterable[str | None]) -> tuple[str, ...]:
    return tuple(sorted({name for name in names if name is not None}))


def critical_guests(inventory: Inventory) -> dict[str, str]:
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
        for subject in promise.any_of:
            guest = guest_hosting_subject(inventory, subject)
            if guest is not None:
                found[guest] = name
    return found
