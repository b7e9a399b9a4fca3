"""Messages and helpers for hosts that are declared with ``ssh: none``."""

from __future__ import annotations

from blackstart.model.results.cause import FindingRootCause
from blackstart.model.site.inventory import Inventory

GRANT = "declare `ssh:` with a user and a key that can log in to the host"
WITHOUT_SSH = (
    "the inventory has `ssh: none`, so the host's own state cannot be read; to read it, " + GRANT
)
LOGIN = (
    "replace `ssh: none` with `ssh: {user: root, key: file:~/.ssh/id_ed25519}`, using a user and "
    "a key that can log in; for a NAS without a login, set `role: nas`"
)
BY_CLIENTS = "a NAS with `ssh: none` is checked only through its clients' mounts"


def ssh_none_cause(host: str) -> FindingRootCause:
    """Return the cause for facts that were not read because the host has ``ssh: none``."""
    return FindingRootCause(host, f"{host} is not inspected (`ssh: none` in the inventory)", LOGIN)


def is_nas_without_login(inventory: Inventory, host: str) -> bool:
    """Return whether a host is a NAS without an ssh login, checked only through its clients."""
    node = inventory.nodes.get(host)
    return node is not None and node.role == "nas" and inventory.ssh_of(host) is None


def node_names_and_address(inventory: Inventory, host: str) -> frozenset[str]:
    """Return a node's name, address and DNS names, in lower case, as its clients may use them."""
    address = str(inventory.nodes[host].address)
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
