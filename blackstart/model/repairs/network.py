"""Commands for NetworkManager, and the fix that makes a boot wait for the network.

No command reactivates a profile, which would interrupt the login and apply other pending changes.
A lost setting is applied before it is saved, so that one which the kernel rejects is not saved.

``nmcli connection modify`` also saves any temporary changes that the profile already has.
"""

from collections.abc import Iterable
from ipaddress import ip_interface
from shlex import join, quote

from blackstart.model.network.routes import RoutingEntry
from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix, FixEffect

RESTORE_ADDRESS = FixKind(
    "nm-restore-address",
    Proof.CASE,
    FixEffect.ADVICE,
    assumes="The address belongs to this host for good, and no other machine has taken it.",
    undo="Repeat the commands with `del` in place of `replace`, and `-ipv4.addresses`.",
)
RESTORE_ROUTE = FixKind(
    "nm-restore-route",
    Proof.CASE,
    FixEffect.ADVICE,
    assumes="The route is still needed, and its gateway works.",
    undo="Delete the route with `ip route del`, and repeat the nmcli command with `-` for `+`.",
)
RESTORE_MTU = FixKind(
    "nm-restore-mtu",
    Proof.CASE,
    FixEffect.ADVICE,
    assumes="The switch and the other hosts on the link still use the earlier MTU.",
    undo="Repeat the commands with the MTU that the NIC has now.",
)
WAIT_ONLINE = FixKind(
    "wait-online",
    Proof.CASE,
    assumes="Every configured NIC has a link at boot; otherwise services start minutes late.",
    undo="Disable the wait-online service.",
)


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
    """Return the commands that add an IPv4 ``ADDRESS/PREFIX`` to an interface and its profile."""
    add = join(["ip", "address", "replace", address, "dev", interface])
    return RESTORE_ADDRESS.fix(add, _modify(uuid, "+ipv4.addresses", address))


def restore_mtu(uuid: str, interface: str, mtu: int) -> Fix:
    """Return the commands that set the MTU of an Ethernet NIC and of its profile."""
    apply = f"ip link set dev {quote(interface)} mtu {mtu}"
    return RESTORE_MTU.fix(apply, _modify(uuid, "ethernet.mtu", str(mtu)))


def restore_route(uuid: str, route: RoutingEntry) -> Fix:
    """Return the commands that add a route to the main table, without replacing another."""
    words = (route.network, route.gateway, str(route.metric))
    return RESTORE_ROUTE.fix(
        _add_unless_present(f"ip -{route.version} route", route.selector),
        _modify(uuid, f"+ipv{route.version}.routes", " ".join(filter(None, words))),
    )


def enable_wait_online(unit: str) -> Fix:
    """Return the fix that enables the wait-online service of the running network manager."""
    return WAIT_ONLINE.fix(f"systemctl enable {quote(unit)}")
