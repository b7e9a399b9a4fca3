"""Read a host's addresses, neighbours, gateways and resolvers, for the site's address map."""

from contextlib import suppress
from functools import partial
from itertools import pairwise

from blackstart.drivers.sections import ShellScriptFile, parse_yes_no, shell_section
from blackstart.linux import resolvers
from blackstart.model.network.site_network import HostNetwork
from blackstart.observe.collect.host.subject import FactParser, Lines

_SH = ShellScriptFile(__file__)
_TABLES = _SH("tables") + resolvers.SCRIPT
_REFRESH = _SH("refresh", RESOLVERS=resolvers.LIST_SERVERS)
_SOURCE = "ip neigh, bridge fdb"
NEIGHBOURS = shell_section("neighbours", 10, _REFRESH + _TABLES, source=_SOURCE)
CACHED_NEIGHBOURS = shell_section("neighbours", 10, _TABLES, source=_SOURCE)
"""The same section without any packet, for ``compare.requests: false``."""


def with_saved_address(network: HostNetwork, reader: FactParser) -> HostNetwork:
    """Add the result of ``saved_address_section`` to a node's network."""
    is_saved = reader.fact("saved", partial(parse_yes_no, yes="yes", no="no"))
    return network.model_copy(update={"is_address_saved": is_saved})


def parse_host_network(lines: Lines) -> HostNetwork:
    """Parse the output of ``NEIGHBOURS``. A table that could not be read is empty."""
    addresses, neighbours, ports, macs = {}, {}, {}, {}
    gateways: list[str] = []
    leased: list[str] = []
    for words in map(str.split, lines):
        match words:
            case ["address", _, interface, "inet" | "inet6" as kind, address, *flags]:
                addresses[address.partition("/")[0]] = interface
                if kind == "inet" and "dynamic" in flags:
                    leased.append(address.partition("/")[0])
            case ["link", _, label, *_] if mac := dict(pairwise(words)).get("link/ether"):
                macs[label.removesuffix(":").partition("@")[0]] = mac.lower()
            case ["route", *_] if gateway := dict(pairwise(words)).get("via"):
                gateways.append(gateway)
            case ["neighbour", address, "dev", _, "lladdr", mac, *_]:
                neighbours[address] = mac
            case ["port", mac, port]:
                ports[mac] = port
    servers: tuple[str, ...] = ()
    with suppress(OSError):
        servers = resolvers.upstream_servers(partial(resolvers.file_in_output, lines))
    return HostNetwork(
        addresses=addresses,
        neighbours=neighbours,
        bridge_ports=ports,
        resolvers=servers,
        gateways=tuple(dict.fromkeys(gateways)),
        macs={interface: macs[interface] for interface in addresses.values() if interface in macs},
        leased=tuple(leased),
    )
