"""Read a host's addresses, its port forwarding, and the UDP sockets of a network namespace."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface
from typing import NamedTuple

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.errors import Rejected
from blackstart.linux.cgroups import locate
from blackstart.model.firewall.iptables import read_nat_table
from blackstart.model.firewall.nft import read_nft
from blackstart.model.firewall.rules import Address, Ruleset
from blackstart.observe.services.processes import parse_processes
from blackstart.pace import paced

HOST_NAMESPACE = "1"
READ_S = paced(120.0)
_SHELL = sections.ShellScriptFile(__file__)
_SOCKET = re.compile(r"UNCONN +\d+ +\d+ +\[?([^%\]\s]+)\]?(?:%([^:\]\s]+))?\]?:(\d+) (.*)")
_PROXY = re.compile(r"(\d+)/proxy:.*-container-ip (\S+) -container-port (\d+)")


class InterfaceAddress(NamedTuple):
    """An address of an interface. ``namespace`` is the ID of a process in its network namespace."""

    namespace: str
    device: str
    address: IPv4Interface | IPv6Interface


class HostNetwork(NamedTuple):
    """The addresses of a host and of its containers, and its own firewall rules."""

    addresses: tuple[InterfaceAddress, ...]
    rules: Ruleset


@dataclass(frozen=True, slots=True)
class UdpListener:
    """A process that holds an unconnected UDP socket.

    Attributes:
        address: The socket's address; ``None`` if it accepts both IP versions on every address.
        device: The interface to which the socket is bound, if any.
        manager: What manages the process, as in ``CgroupOwner``.
        proxies_to: For Docker's proxy, the address and port of the container.
    """

    address: Address | None
    device: str
    port: int
    pid: str
    program: str
    cgroup: str
    manager: str
    proxies_to: tuple[Address, int] | None


def read_network(runner: CommandRunner, host: str) -> HostNetwork:
    """Read a host's addresses and NAT rules. Raises ``DriverError``."""
    script = (
        sections.shell_section("addresses", 60, _SHELL("addresses")),
        sections.shell_section("nft", 20, _SHELL("nft")),
        sections.shell_section(
            "ip", 15, _SHELL("iptables", PROGRAM="iptables", TABLES="ip_tables")
        ),
        sections.shell_section(
            "ip6", 15, _SHELL("iptables", PROGRAM="ip6tables", TABLES="ip6_tables")
        ),
    )
    outputs = sections.run(runner, host, script, timeout_s=READ_S)
    try:
        return parse_network(sections.require_outputs(outputs))
    except (Rejected, ValueError, KeyError) as error:
        raise Rejected(f"the network of {host} could not be read: {error}") from None


def parse_network(output: Mapping[str, Sequence[str]]) -> HostNetwork:
    """Parse the lines of each section. Raises ``ValueError`` or ``KeyError``."""
    addresses = tuple(
        InterfaceAddress(namespace, device, ip_interface(address))
        for namespace, device, address in map(str.split, output["addresses"])
    )
    if not addresses:
        raise ValueError("`ip address` lists nothing")
    nft = "".join(output["nft"])
    has_iptables = any("*nat" in output[family] for family in ("ip", "ip6"))
    rules = dict(read_nft(nft, skip_iptables=has_iptables)) if nft else {}
    for family in ("ip", "ip6"):
        for number, table in enumerate("\n".join(output[family]).split("COMMIT")):
            rules[family, f"iptables {number}"] = read_nat_table(table.splitlines())
    return HostNetwork(addresses, rules)


def read_listeners(runner: CommandRunner, host: str, namespace: str) -> list[UdpListener]:
    """Read the UDP listeners in one network namespace of a host. Raises ``DriverError``."""
    section = sections.shell_section("sockets", 40, _SHELL("sockets", PID=namespace))
    try:
        return list(parse_listeners(sections.run_section(runner, host, section, timeout_s=READ_S)))
    except (Rejected, ValueError) as error:
        raise Rejected(f"the sockets of {host} could not be read: {error}") from None


def parse_listeners(lines: Sequence[str]) -> Iterator[UdpListener]:
    """Yield a listener for each process of each socket. Raises ``ValueError``."""
    processes = parse_processes(lines)
    root = processes["1"].cgroup.removesuffix("/init.scope") if "1" in processes else ""
    proxies = {
        match[1]: (ip_address(match[2]), int(match[3]))
        for match in filter(None, map(_PROXY.match, lines))
    }
    for match in filter(None, map(_SOCKET.match, lines)):
        address, device, port, users = match.groups("")
        for pid in sorted(processes.keys() & re.findall(r"pid=(\d+)", users)):
            process = processes[pid]
            yield UdpListener(
                address=None if address == "*" else ip_address(address.removeprefix("::ffff:")),
                device=device,
                port=int(port),
                pid=pid,
                program=process.program,
                cgroup=process.cgroup,
                manager=locate(process.cgroup, root).manager,
                proxies_to=proxies.get(pid),
            )


def receivers(
    listeners: Sequence[UdpListener], address: Address, port: int, device: str
) -> list[UdpListener]:
    """Return the listeners to which the kernel may deliver a packet: those that match it best."""

    def accepts(listener: UdpListener) -> bool:
        bound = listener.address
        is_wildcard = bound is None or (bound.is_unspecified and bound.version == address.version)
        is_reached = listener.port == port and listener.device in ("", device)
        return is_reached and (is_wildcard or bound == address)

    def rank(listener: UdpListener) -> tuple[bool, bool, bool]:
        return listener.address == address, bool(listener.device), listener.address is not None

    matching = list(filter(accepts, listeners))
    return [listener for listener in matching if rank(listener) == max(map(rank, matching))]
