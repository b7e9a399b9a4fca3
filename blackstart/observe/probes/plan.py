"""Build the probes for an inventory."""

import math
import shutil
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from blackstart.drivers.base import CommandRunner, Tunnel
from blackstart.drivers.dhcp.client import DhcpSocketAddresses
from blackstart.drivers.local import LocalCommandRunner, without_sudo
from blackstart.drivers.maas.units import with_unit_states
from blackstart.model.network.maas_facts import MaasRackController
from blackstart.model.network.maas_health import without_probed_services
from blackstart.model.outages.subjects import (
    MAAS_API,
    behind_jump_hosts,
    hosts_with_login,
    mounts_to_probe,
    subject,
)
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.ssh_access import SshAccess
from blackstart.model.snapshots.differences import tolerates
from blackstart.model.values.ip_addresses import endpoint_parts
from blackstart.observe.probes import icmp, jump, maas
from blackstart.observe.probes.base import Probe, ProbeResult
from blackstart.observe.probes.dhcp import MAX_DISCOVERS_HZ, RACK_DISCOVERS_HZ, DhcpProbe
from blackstart.observe.probes.dns import MAX_QUERIES_HZ, DnsProbe
from blackstart.observe.probes.icmp import IcmpEchoSocket, IcmpProbe
from blackstart.observe.probes.jump import BlockingProbe
from blackstart.observe.probes.mount import MAX_QUESTIONS_HZ, RACK_QUESTIONS_HZ, MountProbe
from blackstart.observe.probes.tcp import TcpProbe
from blackstart.pace import timeout_factor
lazy from blackstart.observe.probes.http import HttpProbe, create_tls_context

THIS_COMPUTER = "this computer"
ResolvePath = Callable[[str], Path]
"""A callable that resolves an inventory reference (``file:``, ``rack:``) to a path."""


def probes_for(  # noqa: PLR0913
    inventory: Inventory,
    resolve_path: ResolvePath,
    runner: CommandRunner,
    tunnels: Mapping[str, Tunnel] = frozendict(),
    maas_controllers: Callable[[], Iterable[MaasRackController]] | None = None,
    *,
    unpingable: Collection[str] = (),
) -> list[Probe]:
    """Build the probes for all declared nodes, guests, servers, services and mounts.

    Guests that are declared as off are left out. ``runner`` tests mounts on their hosts. Addresses
    in ``tunnels`` are probed through their jump hosts. Raises ``UsageError`` for a service on an
    ssh port and for an unreadable CA.
    """
    return [
        *host_probes(inventory, runner, tunnels, unpingable),
        *_dns_probes(inventory, tunnels),
        *_dhcp_probes(inventory),
        *([_maas_probe(inventory, runner, maas_controllers)] if maas_controllers else []),
        *_service_probes(inventory, resolve_path, tunnels),
        *_mount_probes(inventory, runner),
    ]


def find_unpingable_hosts(inventory: Inventory) -> frozenset[str]:
    """Return the hosts with a login that answer no ping, as with Proxmox VE's default firewall."""
    machines, jumped = inventory.nodes | inventory.guests, behind_jump_hosts(inventory)
    addresses = {
        host: str(address)
        for host in hosts_with_login(inventory)
        if not ((address := machines[host].address).is_loopback or str(address) in jumped)
    }
    silent = icmp.find_silent(addresses.values(), inventory.probing.timeout)
    return frozenset(host for host, address in addresses.items() if address in silent)


def host_probes(
    inventory: Inventory,
    runner: CommandRunner,
    tunnels: Mapping[str, Tunnel],
    unpingable: Collection[str] = (),
) -> Iterator[Probe]:
    """Yield the probe of each node and running guest: a ping if that works, or else a login."""
    sockets, may_ping = IcmpEchoSocket(), icmp.may_ping()
    timeout_s = inventory.probing.timeout
    hosts = [(subject("node", name), name, it.address) for name, it in inventory.nodes.items()]
    guests = inventory.guests
    hosts += [
        (subject("guest", name), name, it.address) for name, it in guests.items() if it.running
    ]
    user_runner = without_sudo(runner)
    for full_name, name, address in hosts:
        has_login = inventory.ssh_of(name) is not None
        # Behind a forwarded local port, a ping would be answered by this computer.
        is_direct = str(address) not in tunnels and not (address.is_loopback and has_login)
        is_direct = is_direct and name not in unpingable
        ping = partial(jump.ping_from, address=str(address), timeout_s=timeout_s)
        requests: list[Callable[[], ProbeResult]] = []
        if is_direct and not may_ping and shutil.which("ping"):  # that program has the privilege
            local = LocalCommandRunner((THIS_COMPUTER,), runner)
            requests.append(partial(ping, local, THIS_COMPUTER))
        kind = "ssh" if has_login and not requests else "icmp"
        if has_login:
            requests.append(partial(jump.run_true, user_runner, name))
        elif can_probe_over_ssh(inventory, name):
            requests.append(partial(ping, user_runner, guests[name].node))
            if user_runner is not runner:  # only root may ping on some nodes
                requests.append(partial(ping, runner, guests[name].node))
        if (is_direct and may_ping) or not requests:
            yield IcmpProbe(f"icmp {name}", full_name, str(address), timeout_s, sockets)
        else:
            request = jump.FirstWorkingRequest(requests)
            total_s = timeout_s + jump.ROUND_TRIP_S * timeout_factor(name)
            yield BlockingProbe(f"{kind} {name}", full_name, kind, request, total_s)


def can_probe_over_ssh(inventory: Inventory, host: str) -> bool:
    """Return whether a host has a login, or is the guest of a node that has one."""
    guest = inventory.guests.get(host)
    return bool(inventory.ssh_of(host) or (guest and inventory.ssh_of(guest.node)))


def _dns_probes(inventory: Inventory, tunnels: Mapping[str, Tunnel]) -> Iterator[Probe]:
    if inventory.dns is None or not inventory.dns.names:
        return
    names = {
        name: frozenset(str(address) for address in declared.addresses)
        for name, declared in inventory.dns.names.items()
    }
    # Two entries may be one machine, and then share its limit.
    shared_by = Counter(server.address for server in inventory.dns.servers.values())
    for name, server in inventory.dns.servers.items():
        yield DnsProbe(
            f"dns {name}",
            subject("dns", name),
            str(server.address),
            names,
            inventory.probing.timeout,
            max_rate_hz=MAX_QUERIES_HZ / shared_by[server.address],
            tunnel=tunnels.get(str(server.address)),
        )


def _dhcp_probes(inventory: Inventory) -> Iterator[Probe]:
    rate_hz = RACK_DISCOVERS_HZ if inventory.rack else MAX_DISCOVERS_HZ
    shared_by = Counter(server.interface for server in inventory.dhcp.values())
    for name, server in inventory.dhcp.items():
        yield DhcpProbe(
            f"dhcp {name}",
            subject("dhcp", name),
            DhcpSocketAddresses(server.interface),
            server.address,
            inventory.probing.timeout,
            max_rate_hz=rate_hz / shared_by[server.interface],
        )


def _maas_probe(
    inventory: Inventory, runner: CommandRunner, read: Callable[[], Iterable[MaasRackController]]
) -> Probe:
    runner = without_sudo(runner)
    request = maas.MaasHealthRequest(
        lambda: with_unit_states(inventory, runner, without_probed_services(inventory, read())),
        partial(tolerates, inventory, time.time()),
    )
    timeout_s = max(maas.TIMEOUT_S * timeout_factor(), inventory.probing.timeout)
    return BlockingProbe("maas api", MAAS_API, "maas", request, timeout_s, maas.MAX_REQUESTS_HZ)


def _service_probes(
    inventory: Inventory, resolve_path: ResolvePath, tunnels: Mapping[str, Tunnel]
) -> Iterator[Probe]:
    timeout_s = inventory.probing.timeout
    ssh_ports = _ssh_ports(inventory)
    for name, service in inventory.services.items():
        full_name = subject("service", name)
        if service.tcp is not None:
            host, port = endpoint_parts(service.tcp)
            # Always construct it, because the constructor rejects ssh ports.
            probe: Probe = TcpProbe(f"tcp {name}", full_name, host, port, timeout_s, ssh_ports)
            if host in tunnels:
                request = partial(jump.connect_through_tunnel, tunnels[host], port, timeout_s)
                jump_timeout_s = timeout_s + jump.ROUND_TRIP_S
                probe = BlockingProbe(probe.name, full_name, probe.kind, request, jump_timeout_s)
            yield probe
        if service.http is not None:
            url, status = service.http, service.expect_status
            tls = create_tls_context(resolve_path(service.ca) if service.ca is not None else None)
            http = HttpProbe(f"http {name}", full_name, url, status, timeout_s, tls)
            if tunnel := tunnels.get(urlsplit(url).hostname or ""):
                http.tunnel, http.max_rate_hz = tunnel, jump.MAX_RATE_HZ
                http.timeout_s += jump.ROUND_TRIP_S
            yield http


def _mount_probes(inventory: Inventory, runner: CommandRunner) -> Iterator[Probe]:
    mounts = mounts_to_probe(inventory)
    rate_hz = RACK_QUESTIONS_HZ if inventory.rack else MAX_QUESTIONS_HZ
    shared_by = Counter(mount.host for mount in mounts.values())
    for name, mount in mounts.items():
        yield MountProbe(
            f"mount {name}",
            subject("mount", name),
            runner,
            mount.host,
            mount.path,
            bound_s=math.ceil(inventory.probing.timeout),
            max_rate_hz=rate_hz / shared_by[mount.host],
            user_runner=without_sudo(runner),
            slowness=timeout_factor(mount.host),
        )


def _ssh_ports(inventory: Inventory) -> frozenset[int]:
    declared = (
        inventory.ssh,
        *(host.ssh for host in (inventory.nodes | inventory.guests).values()),
    )
    return frozenset(access.port for access in declared if isinstance(access, SshAccess))
