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
RESTORE_RULE = FixKind("nm-restore-rule", Proof.CASE)
RESTORE_MTU = FixKind("nm-restore-mtu", Proof.CASE)
SAVE_ADDRESS = FixKind("nm-save-address", Proof.CASE)
AUTOCONNECT = FixKind("nm-autoconnect", Proof.CASE)
WAIT_ONLINE = FixKind("wait-online", Proof.CASE)


def _modify(*arguments: str) -> str:
    return join(["nmcli", "connection", "modify", *arguments])


def _add_unless_present(command: str, selector: str) -> str:
    return f"{{ {command} show {selector} 2>/dev/null | grep -q . || {command} add {selector}; }}"


def _address_setting(address: str) -> tuple[str, str]:
    return f"+ipv{ip_interface(address).version}.addresses", address


def competes_with(address: str, others: Iterable[str]) -> bool:
    """Return whether a static address could take over the traffic of other addresses.

    Pass those of other interfaces, and IPv4 leases, which NetworkManager ranks after static ones.
    """
    network = ip_interface(address).network
    return any(ip_interface(other).ip in network for other in others)


def restore_address(uuid: str, interface: str, address: str) -> Fix:
    """Return the fix that adds ``ADDRESS/PREFIX`` to an interface and to its profile."""
    add = join(["ip", "address", "replace", address, "dev", interface])
    return RESTORE_ADDRESS.fix(add, _modify(uuid, *_address_setting(address)))


def restore_mtu(uuid: str, interface: str, mtu: int) -> Fix:
    """Return the fix that sets the MTU of an Ethernet NIC and of its profile."""
    apply = f"ip link set dev {quote(interface)} mtu {mtu}"
    return RESTORE_MTU.fix(apply, _modify(uuid, "ethernet.mtu", str(mtu)))


def restore_route(uuid: str, route: RoutingEntry) -> Fix:
    """Return the fix that adds a route with its metric. It fails rather than replace another."""
    words = (
        route.network,
        route.gateway,
        str(route.metric),
        route.table and f"table={route.table}",
    )
    return RESTORE_ROUTE.fix(
        _add_unless_present(f"ip -{route.version} route", route.selector),
        _modify(uuid, f"+ipv{route.version}.routes", " ".join(filter(None, words))),
    )


def restore_rule(uuid: str, rule: RoutingEntry) -> Fix:
    """Return the fix that adds a policy rule with its priority."""
    return RESTORE_RULE.fix(
        _add_unless_present(f"ip -{rule.version} rule", rule.selector),
        _modify(uuid, f"+ipv{rule.version}.routing-rules", rule.selector),
    )


def _modify_if_active(kind: FixKind, file: str, interface: str, *settings: str) -> Fix:
    """Change a profile, unless another one has given the interface its working settings."""
    devices = f"nmcli -g GENERAL.DEVICES connection show filename {quote(file)}"
    return kind.fix(
        f"{devices} | grep -xF {quote(interface)}",
        _modify("filename", file, *settings),
        note="this changes only a profile that is active",
    )


def save_address(file: str, interface: str, address: str) -> Fix:
    """Return the fix that adds an interface's present address to its profile."""
    return _modify_if_active(SAVE_ADDRESS, file, interface, *_address_setting(address))


def enable_autoconnect(file: str, interface: str) -> Fix:
    """Return the fix that activates a profile at boot, without waiting for a user's login."""
    settings = ("connection.autoconnect", "yes", "connection.permissions", "")
    return _modify_if_active(AUTOCONNECT, file, interface, *settings)


def enable_wait_online(unit: str, *, is_masked: bool = False) -> Fix:
    """Return the fix that enables the wait-online service of the running network manager."""
    verbs = ("unmask", "enable") if is_masked else ("enable",)
    return WAIT_ONLINE.fix(
        *(f"systemctl {verb} {quote(unit)}" for verb in verbs),
        note="a configured NIC without a link then delays the boot",
    )
