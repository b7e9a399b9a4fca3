"""Hosts with ``ssh: none``: what findings say of them, and the grant that would show more."""

from __future__ import annotations

from blackstart.model.cause import Cause
from blackstart.model.inventory import Inventory

GRANT = "declare `ssh:` with a user and a key that can log in to the host"
WITHOUT_SSH = (
    "the inventory has `ssh: none`, so the host's own state cannot be read; to read it, " + GRANT
)
LOGIN = (
    "replace `ssh: none` with `ssh: {user: root, key: file:~/.ssh/id_ed25519}`, using a user and "
    "a key that can log in; for a NAS without a login, set `role: nas`"
)
BY_CLIENTS = "a NAS with `ssh: none` is checked only through its clients' mounts"


def closed(host: str) -> Cause:
    """The cause of all that is not seen on such a host."""
    return Cause(host, f"{host} is not inspected (`ssh: none` in the inventory)", LOGIN)


def is_seen_by_clients(inventory: Inventory, host: str) -> bool:
    """Whether it is a NAS whose owner declares that there is no login."""
    node = inventory.nodes.get(host)
    return node is not None and node.role == "nas" and inventory.ssh_of(host) is None


def names_of(inventory: Inventory, host: str) -> frozenset[str]:
    """What clients may call a node: its name, its address and its names in DNS, in lower case."""
    address = str(inventory.nodes[host].address)
    declared = inventory.dns.names.items() if inventory.dns else ()
    names = {address, host, f"{host}.{inventory.domain}"}
    names |= {name for name, item in declared if address in map(str, item.addresses)}
    return frozenset(name.rstrip(".").lower() for name in names)


def without_login(host: str) -> str:
    """What to declare of a NAS without a login."""
    return (
        f"if {host} has no ssh login, write `ssh: none` below nodes.{host}, so that it is checked "
        "through its clients' mounts"
    )
