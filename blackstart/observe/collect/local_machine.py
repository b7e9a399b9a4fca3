"""Describe the machine that the harness runs on, from /proc and without network traffic."""

import hmac
import re
import socket
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from pathlib import Path

from blackstart.model.site.inventory import Inventory
lazy from blackstart.linux.resolvers import upstream_servers
lazy from blackstart.model.snapshots.facts import Observed
lazy from blackstart.model.snapshots.precondition_facts import (
    LocalMachineFacts,
    LocalMount,
    LocalRoute,
)
lazy from blackstart.observe.collect.host.mounts import read_mounted

SOURCE = "/proc/net, /proc/self/mounts, /etc/resolv.conf of this machine"
ROOT = Path("/")
_UP, _GATEWAY, _REJECT = 0x1, 0x2, 0x200  # route(8), linux/route.h
_LEAF = re.compile(r"^\s*\|-- (\S+)$")
_ADDRESS = re.compile(r"(?:^|,)addr=([^,]+)")
_SERVER = re.compile(r"^(?://([^/]+)/|([^/:]+|\[[^]]+\]):/)")


def describe_local_machine(root: Path = ROOT) -> Observed[LocalMachineFacts]:
    """Read this machine's boot id, addresses, routes, resolvers and mounts."""
    try:
        return Observed(
            source=SOURCE,
            value=LocalMachineFacts(
                boot_id=(root / "proc/sys/kernel/random/boot_id").read_text().strip(),
                addresses=(
                    *_local_ipv4_addresses(root / "proc/net/fib_trie"),
                    *_local_ipv6_addresses(root / "proc/net/if_inet6"),
                ),
                routes=(
                    *_read_ipv4_routes(root / "proc/net/route"),
                    *_read_ipv6_routes(root / "proc/net/ipv6_route"),
                ),
                resolvers=_read_resolvers(root),
                mounts=tuple(_read_mounts(root / "proc/self/mounts")),
            ),
        )
    except (OSError, ValueError, IndexError) as error:
        return Observed(source=SOURCE, error=f"{type(error).__name__}: {error}")


def local_machine_id(root: Path = ROOT) -> str:
    """Return a hash of this machine's ID, which machine-id(5) asks programs not to expose."""
    machine_id = ""
    with suppress(OSError):
        machine_id = (root / "etc/machine-id").read_text().strip()
    key = (machine_id or socket.gethostname()).encode()
    return hmac.new(key, b"blackstart", "sha256").hexdigest()[:16]


def local_addresses() -> frozenset[str]:
    """Return this machine's addresses, without those of the loopback interface."""
    machine = describe_local_machine().value
    return frozenset(map(str, machine.addresses if machine else ()))


def local_nodes(inventory: Inventory) -> tuple[str, ...]:
    """Return the nodes whose ``machine_id`` shows that they are this machine.

    The address must match too, because clones of one image may share an ID.
    """
    return tuple(
        name
        for name, node in inventory.nodes.items()
        if node.machine_id and node.machine_id == local_machine_id()
        if node.address.is_loopback or str(node.address) in local_addresses()
    )


def local_interface_to(address: str, root: Path = ROOT) -> str | None:
    """Return the interface on whose own network an IPv4 address is, or ``None``."""
    try:
        rows = [line.split() for line in (root / "proc/net/route").read_text().splitlines()[1:]]
    except OSError:
        return None
    for name, network, _, flags, _, _, _, mask, *_ in rows:
        own = IPv4Network(f"{_parse_hex_ipv4(network)}/{_parse_hex_ipv4(mask)}")
        is_direct = int(flags, 16) & (_UP | _GATEWAY | _REJECT) == _UP
        if is_direct and own.prefixlen and IPv4Address(address) in own:
            return name
    return None


def _local_ipv4_addresses(path: Path) -> Iterator[IPv4Address]:
    """Yield this machine's IPv4 addresses, which are the local host routes in ``fib_trie``."""
    leaf = ""
    seen: set[str] = set()
    for line in path.read_text().splitlines():
        match = _LEAF.match(line)
        if match:
            leaf = match[1]
        elif "/32 host LOCAL" in line and leaf not in seen and not leaf.startswith("127."):
            seen.add(leaf)
            yield IPv4Address(leaf)


def _read_ipv4_routes(path: Path) -> Iterator[LocalRoute]:
    """Parse ``/proc/net/route``, whose hexadecimal fields are assumed to be little-endian."""
    for line in path.read_text().splitlines()[1:]:
        fields = line.split()
        flags = int(fields[3], 16)
        if not flags & _UP or flags & _REJECT:
            continue
        gateway = _parse_hex_ipv4(fields[2]) if flags & _GATEWAY else None
        network = IPv4Network(f"{_parse_hex_ipv4(fields[1])}/{_parse_hex_ipv4(fields[7])}")
        yield LocalRoute(network=network, gateway=gateway, metric=int(fields[6]))


def _local_ipv6_addresses(path: Path) -> Iterator[IPv6Address]:
    """Yield this machine's IPv6 addresses from ``if_inet6``, which is absent without IPv6."""
    for line in path.read_text().splitlines() if path.exists() else []:
        address = IPv6Address(bytes.fromhex(line.split()[0]))
        if not address.is_loopback and not address.is_link_local:
            yield address


def _read_ipv6_routes(path: Path) -> Iterator[LocalRoute]:
    """Parse ``/proc/net/ipv6_route``.

    Its hexadecimal fields are ``NETWORK PREFIX SOURCE PREFIX GATEWAY METRIC REFS USE FLAGS NAME``.
    """
    for line in path.read_text().splitlines() if path.exists() else []:
        fields = line.split()
        flags = int(fields[8], 16)
        if not flags & _UP or flags & _REJECT:
            continue
        network = IPv6Network((bytes.fromhex(fields[0]), int(fields[1], 16)))
        gateway = IPv6Address(bytes.fromhex(fields[4])) if flags & _GATEWAY else None
        yield LocalRoute(network=network, gateway=gateway, metric=int(fields[5], 16))


def _parse_hex_ipv4(text: str) -> IPv4Address:
    return IPv4Address(bytes.fromhex(text)[::-1])


def _read_resolvers(root: Path) -> tuple[str, ...]:
    def read(path: str) -> list[str]:
        file = root / path.lstrip("/")
        return file.read_text().splitlines() if file.exists() else []

    return upstream_servers(read)


def _read_mounts(path: Path) -> Iterator[LocalMount]:
    """Yield the mounts, each with its server from ``addr=`` or from the mount source."""
    for mount in read_mounted(path.read_text().splitlines()):
        address, named = _ADDRESS.search(",".join(mount.options)), _SERVER.match(mount.source)
        server = address[1] if address else (named[1] or named[2]) if named else None
        yield LocalMount(path=mount.target, server=server)
