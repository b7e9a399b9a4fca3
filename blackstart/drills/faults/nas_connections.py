"""Find the clients of a NAS in its table of connections, and confirm a fault there.

This covers the clients that have no declared mount, such as Kubernetes nodes without a login.

The table has only the established TCP connections in the server's own network namespace. It
therefore misses NFSv3 clients that have been idle for five minutes, UDP clients, and the clients of
a server in a container with its own network.
"""

import re
from collections.abc import Collection, Iterable

from blackstart.drills.faults.base import FaultConfirmation
from blackstart.drills.faults.on_host import LOOK_TIMEOUT_S
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Rejected
from blackstart.model.faults.steps import Answers, SimulatedHostProtocol
from blackstart.model.hosts.mount_probe import PORTS
from blackstart.model.network.address_map import address_map
from blackstart.model.outages.share_clients import assumed_mounts, shares_of
from blackstart.model.outages.subjects import mounts_to_probe
from blackstart.model.values.ip_addresses import bracket_ipv6
lazy from blackstart.observe.collect.writes.addresses import address_of_endpoint

CONNECTIONS = "ss -tn state established '( sport = :2049 or sport = :445 or sport = :139 )'"
_CONNECTION = re.compile(r"^\d+ +\d+ +\S+:(\d+) +(\S+:\d+)", re.MULTILINE)
_SIMULATED_UNITS = {"nfs": "nfs-server.service", "smb": "smbd.service"}


def _read_client_addresses(site: SiteDrivers, server: str, protocols: Collection[str]) -> list[str]:
    result = site.runner.run(server, CONNECTIONS, timeout_s=LOOK_TIMEOUT_S)
    if not result.ok:
        raise Rejected(f"the clients of {server} could not be listed: {result.describe_failure()}")
    addresses = {
        address_of_endpoint(peer)
        for port, peer in _CONNECTION.findall(result.stdout)
        if ("nfs" if int(port) == PORTS["nfs"] else "smb") in protocols
    }
    return sorted(addresses)


def connected_hosts(site: SiteDrivers, server: str, protocols: Collection[str]) -> list[str]:
    """Return the declared hosts that are connected to a file server. Raises ``DriverError``."""
    addresses = _read_client_addresses(site, server, protocols)
    machines = address_map(site.inventory)
    if not all(map(machines.machine_at, addresses)):  # a host may use a storage network
        machines = address_map(site.inventory, site.facts())
    return sorted({*filter(None, map(machines.machine_at, addresses))})


def other_shares(site: SiteDrivers, server: str, protocols: Collection[str]) -> list[str]:
    """Return a blast radius entry for each connected host that has no declared mount.

    The list is empty if the server cannot be read; those hosts then get no allowance.
    """
    mounts = mounts_to_probe(site.inventory).values()
    declared = {mount.host for mount in mounts if mount.server == server}
    try:
        hosts = connected_hosts(site, server, protocols)
    except DriverError:
        return []
    return [shares_of(host) for host in hosts if host not in declared]


def require_connected_hosts(site: SiteDrivers, server: str, protocols: Iterable[str]) -> list[str]:
    """Return a file server's ``connected_hosts``. Raises ``Rejected`` if a protocol has none."""
    hosts = set()
    for protocol in protocols:
        clients = connected_hosts(site, server, (protocol,))
        if not clients:
            addresses = ", ".join(_read_client_addresses(site, server, (protocol,)))
            remedy = f"declare the machine at {addresses}" if addresses else "start a client"
            raise Rejected(
                f"the drill would prove nothing, because no client that the inventory declares is "
                f"connected to {server} over {protocol.upper()}; {remedy}, or add an entry to "
                f"`mounts:` with server: {server}"
            )
        hosts.update(clients)
    return sorted(hosts)


def confirm_disconnected(
    site: SiteDrivers, server: str, protocols: Collection[str]
) -> FaultConfirmation:
    """Confirm that a stopped file server has no client left. Raises ``DriverError``."""
    if addresses := _read_client_addresses(site, server, protocols):
        return FaultConfirmation(False, f"{server} still serves {', '.join(addresses)}")
    return FaultConfirmation(True, f"{server} has closed the connections of all its clients")


def _simulated_connections(host: SimulatedHostProtocol) -> str:
    machines = host.inventory.nodes | host.inventory.guests
    return "".join(
        f"0 0 *:{PORTS[protocol]} {bracket_ipv6(str(machines[client].address))}:800\n"
        for client, protocol in assumed_mounts(host.inventory, host.name)
        if host.active(_SIMULATED_UNITS[protocol])
    )


ANSWERS: Answers = {CONNECTIONS: _simulated_connections}
