"""Subjects: the things that are probed, named like ``node/pve1`` or ``dns/dns2``."""

from typing import Literal
from urllib.parse import urlsplit

from pydantic import BaseModel, ConfigDict

from blackstart.model.site.inventory import Inventory, NfsMount

SubjectKind = Literal["node", "guest", "dns", "dhcp", "maas", "service", "mount"]
MAAS_API = "maas/api"
"""The subject for the API of MAAS and the services of its controllers."""
MAAS_START_S = 120.0
"""Seconds that MAAS may need on a booted host; it reports its services' states once a minute."""
EXTERNAL_MAAS_BUDGET_S = 600.0


def subject(kind: SubjectKind, name: str) -> str:
    """Return a subject's full name, as probes, samples, invariants and reports use it."""
    return f"{kind}/{name}"


def host_of_subject(inventory: Inventory, full_name: str) -> str | None:
    """Return the node or guest that a subject is or runs on; ``None`` for an external subject."""
    kind, _, name = full_name.partition("/")
    if kind in ("node", "guest"):
        return name
    if kind == "dns" and inventory.dns is not None:
        return inventory.dns.servers[name].host
    if kind == "dhcp":
        return inventory.dhcp[name].host
    if kind == "maas" and inventory.maas is not None:
        return inventory.maas.host
    if kind == "service":
        return inventory.services[name].host
    return inventory.mounts[name].host if kind == "mount" else None


def guest_hosting_subject(inventory: Inventory, full_name: str) -> str | None:
    """Return the guest that a subject runs on; ``None`` if it is on a node, or external."""
    host = host_of_subject(inventory, full_name)
    return host if host in inventory.guests else None


def hosts_with_ssh_login(inventory: Inventory) -> tuple[str, ...]:
    """Return the hosts to read over ssh: every node, and running guests with ``ssh: true``."""
    guests = (name for name, guest in inventory.guests.items() if guest.ssh and guest.running)
    return (*inventory.nodes, *guests)


def hosts_with_login(inventory: Inventory) -> tuple[str, ...]:
    """Return the hosts to read over ssh, except those that are declared with ``ssh: none``."""
    return tuple(
        host for host in hosts_with_ssh_login(inventory) if inventory.ssh_of(host) is not None
    )


AT_ONCE = 32
"""The number of hosts that are read in parallel."""


def host_batch_count(inventory: Inventory) -> int:
    """Return the number of parallel batches needed to read all hosts, to scale timeouts by."""
    return max(1, -(-len(hosts_with_ssh_login(inventory)) // AT_ONCE))


def mounts_to_probe(inventory: Inventory) -> dict[str, NfsMount]:
    """Return the declared mounts by name, except those on guests that are meant to be off."""
    off = {name for name, guest in inventory.guests.items() if not guest.running}
    return {name: mount for name, mount in inventory.mounts.items() if mount.host not in off}


class ProbeTargetTreeNode(BaseModel):
    """A probed subject in the tree of what runs on what.

    ``under`` is the full name of its parent, and ``budget_s`` its recovery time objective in
    seconds.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    name: str
    under: str | None
    budget_s: float


def maas_budget_s(inventory: Inventory) -> float:
    """Return the recovery time objective of MAAS, which by default follows that of its host."""
    maas = inventory.maas
    if maas is not None and maas.budget is not None:
        return maas.budget
    if maas is None or maas.host is None:
        return EXTERNAL_MAAS_BUDGET_S
    guest = inventory.guests.get(maas.host)
    return (guest.budget if guest else inventory.nodes[maas.host].boot_budget) + MAAS_START_S


def subjects_of(inventory: Inventory) -> tuple[ProbeTargetTreeNode, ...]:
    """Return every subject to probe, nodes first, except guests that are meant to be off."""

    def parent_of(full_name: str) -> str | None:
        host = host_of_subject(inventory, full_name)
        if host is None:
            return None
        return subject("node" if host in inventory.nodes else "guest", host)

    found = [
        ProbeTargetTreeNode(name=subject("node", name), under=None, budget_s=node.boot_budget)
        for name, node in inventory.nodes.items()
    ]
    found += [
        ProbeTargetTreeNode(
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
    served += [("maas", "api", maas_budget_s(inventory))] if inventory.maas is not None else []
    served += [("service", name, service.budget) for name, service in inventory.services.items()]
    served += [("mount", name, mount.budget) for name, mount in mounts_to_probe(inventory).items()]
    found += [
        ProbeTargetTreeNode(
            name=subject(kind, name),
            under=parent_of(subject(kind, name)),
            budget_s=budget_s,
        )
        for kind, name, budget_s in served
    ]
    return tuple(found)


def subjects_on(inventory: Inventory, host: str) -> tuple[str, ...]:
    """Return the declared DNS and DHCP servers, MAAS and services that run on a host."""
    names = (it.name for it in subjects_of(inventory))
    served = (
        name for name in names if name.partition("/")[0] in ("dns", "dhcp", "maas", "service")
    )
    return tuple(name for name in served if host_of_subject(inventory, name) == host)


def subjects_at(inventory: Inventory, host: str) -> tuple[str, ...]:
    """Return the DNS and DHCP servers and the services that name a host, or have its address."""
    address = str((inventory.nodes | inventory.guests)[host].address)
    dns_servers = inventory.dns.servers if inventory.dns else {}
    addresses = {subject("dns", name): str(server.address) for name, server in dns_servers.items()}
    for name, server in inventory.dhcp.items():
        addresses[subject("dhcp", name)] = str(server.address)
    for name, service in inventory.services.items():
        url = service.http or f"tcp://{service.tcp}"
        addresses[subject("service", name)] = urlsplit(url).hostname or ""
    return tuple(
        name
        for name in addresses
        if host_of_subject(inventory, name) == host or addresses[name] == address
    )


def behind_jump_hosts(inventory: Inventory) -> dict[str, str]:
    """Map each address that is reached through a jump host to the host whose ssh settings apply.

    For a guest without a login, those of its node are used.
    """
    found = {}
    for name, declared in (inventory.guests | inventory.nodes).items():
        guest = inventory.guests.get(name)
        host = guest.node if guest is not None and not guest.ssh else name
        if (access := inventory.ssh_of(host)) is not None and access.jump:
            found[str(declared.address)] = host
    return found
