"""Messages and helpers for nodes with ``ssh: none``, which are watched but not read."""

from blackstart.model.results.cause import FindingRootCause
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.ip_addresses import endpoint_parts
lazy from blackstart.model.outages.operation import PlannedOperation

GRANT = "declare `ssh:` with a user and a key that can log in to the host"
WITHOUT_SSH = (
    "the inventory has `ssh: none`, so the host's own state cannot be read; to read it, " + GRANT
)
LOGIN = (
    "replace `ssh: none` with a login, like `ssh: {user: root, key: file:~/.ssh/id_ed25519}`; "
    "a NAS without one needs `role: nas`"
)
WATCHED_ONLY = "its internal state: it has no login, so it is judged only by its probes and clients"
"""The gap that a drill reports for each node without a login."""
BY_CLIENTS = "a NAS with `ssh: none` is checked only through its clients' mounts"


def ssh_none_cause(host: str) -> FindingRootCause:
    """Return the cause for facts that were not read because the host has ``ssh: none``."""
    return FindingRootCause(host, f"{host} is not inspected (`ssh: none` in the inventory)", LOGIN)


def nodes_without_login(inventory: Inventory) -> tuple[str, ...]:
    """Return the nodes that have ``ssh: none``, in inventory order."""
    return tuple(name for name in inventory.nodes if inventory.ssh_of(name) is None)


def serves_storage(inventory: Inventory, node: str) -> bool:
    """Return whether a node is declared as a NAS, or as the server of a mount."""
    servers = {mount.server for mount in inventory.mounts.values()}
    return inventory.nodes[node].role == "nas" or node in servers


def hosts_guests(inventory: Inventory, node: str) -> bool:
    """Return whether a node has guests, or is declared as a hypervisor.

    ``hypervisor`` is also the default role, which says nothing about the node.
    """
    declared = inventory.nodes[node]
    has_role = declared.role == "hypervisor" and "role" in declared.model_fields_set
    return has_role or declared.api is not None or bool(inventory.guests_of(node))


def is_kubernetes_server(inventory: Inventory, node: str) -> bool:
    """Return whether ``k3s.servers`` has a node's name or address."""
    servers = inventory.k3s.servers if inventory.k3s else ()
    hosts = {endpoint_parts(server)[0] if ":" in server else server for server in servers}
    return not hosts.isdisjoint({node, str(inventory.nodes[node].address)})


def appliances(inventory: Inventory) -> tuple[str, ...]:
    """Return the nodes without a login that have no declared storage, guests or control plane."""
    roles = (serves_storage, hosts_guests, is_kubernetes_server)
    return tuple(
        node
        for node in nodes_without_login(inventory)
        if not any(has_role(inventory, node) for has_role in roles)
    )


def cold_start_nodes(inventory: Inventory) -> tuple[str, ...]:
    """Return the nodes that a cold start cuts: all but the appliances, if there are others."""
    spared = appliances(inventory)
    return tuple(node for node in inventory.nodes if node not in spared) or spared


def optional_nodes(inventory: Inventory, operation: PlannedOperation | None) -> tuple[str, ...]:
    """Return the nodes without a login that ``verify`` need not read to approve an operation.

    There are none if no host of the site can be read.
    """
    nodes = nodes_without_login(inventory)
    if len(nodes) == len(inventory.nodes):
        return ()
    if operation is None:
        return tuple(node for node in nodes if not hosts_guests(inventory, node))
    if operation.node is None:
        return appliances(inventory)
    others = (node for node in nodes if node != operation.node)
    return tuple(node for node in others if not hosts_guests(inventory, node))


def is_nas_without_login(inventory: Inventory, host: str) -> bool:
    """Return whether a host is a NAS without an ssh login, checked only through its clients."""
    node = inventory.nodes.get(host)
    return node is not None and node.role == "nas" and inventory.ssh_of(host) is None


def node_names_and_address(inventory: Inventory, host: str) -> frozenset[str]:
    """Return a host's name, address and DNS names, in lower case, as its clients may use them."""
    address = str((inventory.nodes.get(host) or inventory.guests[host]).address)
    declared = inventory.dns.names.items() if inventory.dns else ()
    names = {address, host, f"{host}.{inventory.domain}"}
    names |= {name for name, item in declared if address in map(str, item.addresses)}
    return frozenset(name.rstrip(".").lower() for name in names)


def ssh_none_hint(host: str) -> str:
    """Return the hint to declare ``ssh: none`` for a NAS that has no login."""
    return (
        f"if {host} has no ssh login, write `ssh: none` below nodes.{host}, so that it is checked "
        "through its clients' mounts"
    )
