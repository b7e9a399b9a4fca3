"""Fixes through NetworkManager, and the fix that makes a boot wait for the network.

No fix reactivates a profile, which would interrupt the login and apply other pending changes.
A lost setting is applied before it is saved, so that one which the kernel rejects is not saved.
"""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import ip_interface
from shlex import join, quote

from blackstart.model.network.routes import RoutingEntry
from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix

RESTORE_ADDRESS = FixKind("nm-restore-address", Proof.CASE)
RESTORE_ROUTE = FixKind("nm-restore-route", Proof.CASE)
RESTORE_MTU = FixKind("nm-restore-mtu", Proof.CASE)
WAIT_ONLINE = FixKind("wait-online", Proof.CASE)


def _modify(*arguments: str) -> str:
    return join(["nmcli", "connection", "modify", *arguments])


def _add_unless_present(command: str, selector: str) -> str:
    return f"{{ {command} show {selector} 2>/dev/null | grep -q . || {command} add {selector}; }}"


def competes_with(address: str, others: Iterable[str]) -> bool:
    """Return whether a static address could take over the traffic of other addresses.

    Pass those of other interfaces, and IPv4 leases, which NetworkManager ranks after static ones.
    """
    network = ip_interface(address).network
    return any(ip_interface(other).ip in network for other in others)


def restore_address(uuid: str, interface: str, address: str) -> Fix:
    """Return the fix that adds an IPv4 ``ADDRESS/PREFIX`` to an interface and to its profile."""
    add = join(["ip", "address", "replace", address, "dev", interface])
    return RESTORE_ADDRESS.fix(add, _modify(uuid, "+ipv4.addresses", address))


def restore_mtu(uuid: str, interface: str, mtu: int) -> Fix:
    """Return the fix that sets the MTU of an Ethernet NIC and of its profile."""
    apply = f"ip link set dev {quote(interface)} mtu {mtu}"
    return RESTORE_MTU.fix(apply, _modify(uuid, "ethernet.mtu", str(mtu)))


def restore_route(uuid: str, route: RoutingEntry) -> Fix:
    """Return the fix that adds a route to the main table. It fails rather than replace another."""
    words = (route.network, route.gateway, str(route.metric))
    return RESTORE_ROUTE.fix(
        _add_unless_present(f"ip -{route.version} route", route.selector),
        _modify(uuid, f"+ipv{route.version}.routes", " ".join(filter(None, words))),
    )


def enable_wait_online(unit: str) -> Fix:
    """Return the fix that enables the wait-online service of the running network manager."""
    return WAIT_ONLINE.fix(
        f"systemctl enable {quote(unit)}",
        note="a configured NIC without a link then delays the boot",
    )
