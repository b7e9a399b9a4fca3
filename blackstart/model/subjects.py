"""Names of what is probed: ``node/pve1``, ``guest/maas``, ``dns/dns2``, ``mount/media``."""

from __future__ import annotations

from typing import Literal

from pydantic import BaseModel, ConfigDict

from blackstart.model.inventory import Inventory, NfsMount

SubjectKind = Literal["node", "guest", "dns", "dhcp", "service", "mount"]


def subject(kind: SubjectKind, name: str) -> str:
    """The subject's full name, the same in probes, samples, invariants and reports."""
    return f"{kind}/{name}"


def guest_behind(inventory: Inventory, full_name: str) -> str | None:
    """The guest on which a subject depends; ``None`` for hosts and outsiders."""
    kind, _, name = full_name.partition("/")
    if kind == "guest":
        return name
    if kind == "dns" and inventory.dns is not None:
        return inventory.dns.servers[name].guest
    if kind == "dhcp":
        return inventory.dhcp[name].guest
    if kind == "service":
        return inventory.services[name].guest
    if kind == "mount" and inventory.mounts[name].host in inventory.guests:
        return inventory.mounts[name].host
    return None


def hosts_asked(inventory: Inventory) -> tuple[str, ...]:
    """Hosts that are read by ssh: every node, and the running guests with ``ssh: true``."""
    guests = (name for name, guest in inventory.guests.items() if guest.ssh and guest.running)
    return (*inventory.nodes, *guests)


def hosts_with_login(inventory: Inventory) -> tuple[str, ...]:
    """The hosts that are asked, without those that are declared with ``ssh: none``."""
    return tuple(host for host in hosts_asked(inventory) if inventory.ssh_of(host) is not None)


AT_ONCE = 32
"""Hosts that are read at the same time."""


def times_as_long(inventory: Inventory) -> int:
    """How many times as long a site may take as the hosts that are read at once."""
    return max(1, -(-len(hosts_asked(inventory)) // AT_ONCE))


def mounts_asked(inventory: Inventory) -> dict[str, NfsMount]:
    """The declared mounts, by name, without those on guests that are meant to be off."""
    off = {name for name, guest in inventory.guests.items() if not guest.running}
    return {name: mount for name, mount in inventory.mounts.items() if mount.host not in off}


class Subject(BaseModel):
    """A subject, by its full name, in the tree of what runs on what.

    ``under`` is the full name of its parent; ``budget_s`` its recovery time objective, in seconds
    from injection.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    name: str
    under: str | None
    budget_s: float


def subjects_of(inventory: Inventory) -> tuple[Subject, ...]:
    """Everything that is probed, hosts first, without guests that are meant to be off."""

    def behind(full_name: str) -> str | None:
        guest = guest_behind(inventory, full_name)
        return None if guest is None else subject("guest", guest)

    found = [
        Subject(name=subject("node", name), under=None, budget_s=node.boot_budget)
        for name, node in inventory.nodes.items()
    ]
    found += [
        Subject(
            name=subject("guest", name), under=subject("node", guest.node), budget_s=guest.budget
        )
        for name, guest in inventory.guests.items()
        if guest.running
    ]
    served: list[tuple[SubjectKind, str, float]] = [
        ("dns", name, server.budget)
        for name, server in (inventory.dns.servers if inventory.dns else {}).items()
    ]
    served += [("dhcp", name, server.budget) for name, server in inventory.dhcp.items()]
    served += [("service", name, service.budget) for name, service in inventory.services.items()]
    found += [
        Subject(name=subject(kind, name), under=behind(subject(kind, name)), budget_s=budget_s)
        for kind, name, budget_s in served
    ]
    found += [
        Subject(
            name=subject("mount", name),
            under=behind(subject("mount", name)) or subject("node", mount.host),
            budget_s=mount.budget,
        )
        for name, mount in mounts_asked(inventory).items()
    ]
    return tuple(found)


def behind_jump_hosts(inventory: Inventory) -> dict[str, str]:
    """Map each address behind a jump host to the host whose login uses that jump host.

    A guest without a login is taken to be on the same side as its node.
    """
    found = {}
    for name, declared in (inventory.guests | inventory.nodes).items():
        guest = inventory.guests.get(name)
        host = guest.node if guest is not None and not guest.ssh else name
        if (access := inventory.ssh_of(host)) is not None and access.jump:
            found[str(declared.address)] = host
    return found
