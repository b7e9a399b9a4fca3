"""Use a twin as its clients would: connect to its ports, its services and its DNS server."""

from __future__ import annotations

import http.client
import socket
import ssl
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

import dns.exception
import dns.message
import dns.rcode

from blackstart.drivers.https import allow_private_cas
from blackstart.hoststate.model import RANDOM_PORTS
from blackstart.model.families import endpoint_parts
from blackstart.model.inventory import Inventory, Service
from blackstart.pace import paced
from blackstart.twin.causes import clean
from blackstart.twin.link import Link
from blackstart.twin.loss import NO_NETWORK, PORTS, SERVICES, Loss
from blackstart.twin.snapshot import Snapshot

HOST_TIMEOUT_S = paced(3.0)
TWIN_TIMEOUT_S = paced(15.0)
AT_ONCE = 16


class WrongAnswer(Exception):
    """A service answered, but not as declared. ``upstream``: it may depend on other machines."""

    def __init__(self, message: str, *, upstream: bool = False) -> None:
        super().__init__(message)
        self.upstream = upstream


@dataclass(frozen=True, slots=True)
class Probe:
    """One request to a twin. ``port`` is as in the listeners of a snapshot, such as ``53/udp``."""

    check: str
    subject: str
    port: str
    ask: Callable[[Link], None]


def failures(probes: Sequence[Probe], network: Link, before: Snapshot) -> list[Loss]:
    """Run the probes, and return a loss for each that fails."""
    listeners = before.state.ports.value.listeners if before.state.ports.value else {}

    def run(probe: Probe) -> Loss | None:
        try:
            probe.ask(network)
        except (
            OSError,
            http.client.HTTPException,
            dns.exception.DNSException,
            WrongAnswer,
        ) as error:
            if probe.check == PORTS:
                text = (
                    f"port {probe.port} listens, but is not reachable from this computer: {error}"
                )
                return Loss(PORTS, probe.subject, clean(text))
            unit = listeners[probe.port].unit if probe.port in listeners else ""
            loss = Loss(probe.check, probe.subject, clean(f"{probe.subject}: {error}"), unit=unit)
            upstream = isinstance(error, WrongAnswer) and error.upstream and network.unanswered
            return replace(loss, lack=NO_NETWORK) if upstream else loss
        return None

    with ThreadPoolExecutor(AT_ONCE) as pool:
        return [*filter(None, pool.map(run, probes))]


def reachable_ports(address: str, before: Snapshot, ssh_port: int) -> list[Probe]:
    """Return a probe for each TCP port of the live host that accepts a connection from here.

    sshd is left out, because it penalises connections without a login.
    """
    listeners = before.state.ports.value.listeners if before.state.ports.value else {}
    ports = [
        port
        for key, listener in listeners.items()
        if key.endswith("/tcp") and not listener.loopback
        if (port := int(key.removesuffix("/tcp"))) < RANDOM_PORTS and port not in (22, ssh_port)
        if not listener.program.startswith(("sshd", "dropbear", "rpc"))
    ]

    def accepts(port: int) -> bool:
        try:
            socket.create_connection((address, port), HOST_TIMEOUT_S).close()
        except OSError:
            return False
        return True

    with ThreadPoolExecutor(AT_ONCE) as pool:
        open_ports = [port for port, ok in zip(ports, pool.map(accepts, ports), strict=True) if ok]
    return [
        Probe(PORTS, f"{port}/tcp", f"{port}/tcp", partial(_connect, address, port))
        for port in open_ports
    ]


def declared(
    inventory: Inventory, addresses: Collection[str], authorities: Mapping[str, Path]
) -> Iterator[Probe]:
    """Yield a probe for each service and DNS name of the inventory at one of these addresses.

    ``authorities`` has the CA file of each service that declares one.
    """
    names = inventory.dns.names if inventory.dns else {}

    def own(host: str) -> str | None:
        known = [str(it) for it in names[host].addresses] if host in names else _lookup(host)
        return next((address for address in known if address in addresses), None)

    for label, service in inventory.services.items():
        if service.tcp is not None:
            host, port = endpoint_parts(service.tcp)
            if address := own(host):
                ask = partial(_connect, address, port)
                yield Probe(SERVICES, f"service {label}", f"{port}/tcp", ask)
        elif service.http is not None:
            url = urlsplit(service.http)
            port = url.port or (443 if url.scheme == "https" else 80)
            if address := own(url.hostname or ""):
                get = partial(_get, address, port, service, authorities.get(label))
                yield Probe(SERVICES, f"service {label}", f"{port}/tcp", get)
    for label, server in inventory.dns.servers.items() if inventory.dns else ():
        if str(server.address) in addresses:
            for name, entry in names.items():
                resolve = partial(_resolve, str(server.address), name, {*map(str, entry.addresses)})
                yield Probe(SERVICES, f"name {name} on {label}", "53/udp", resolve)


def _lookup(host: str) -> list[str]:
    try:
        return [str(entry[4][0]) for entry in socket.getaddrinfo(host, None)]
    except (OSError, UnicodeError):
        return []


def _connect(address: str, port: int, network: Link) -> None:
    network.connect(address, port, TWIN_TIMEOUT_S).close()


def _get(address: str, port: int, service: Service, ca: Path | None, network: Link) -> None:
    url = urlsplit(service.http or "")
    with closing(http.client.HTTPConnection(url.netloc.rpartition("@")[2])) as connection:
        connection.auto_open = 0  # it must never connect to the real host
        connection.sock = network.connect(address, port, TWIN_TIMEOUT_S)
        connection.sock.settimeout(2 * TWIN_TIMEOUT_S)
        if url.scheme == "https":
            context = allow_private_cas(ssl.create_default_context(cafile=ca))
            connection.sock = context.wrap_socket(connection.sock, server_hostname=url.hostname)
        connection.request("GET", (url.path or "/") + f"?{url.query}" * bool(url.query))
        with connection.getresponse() as response:
            if response.status != service.expect_status:
                message = f"status {response.status} instead of {service.expect_status}"
                raise WrongAnswer(message, upstream=response.status >= 500)


def _resolve(server: str, name: str, expected: set[str], network: Link) -> None:
    for version in sorted({ip_address(address).version for address in expected}):
        query = dns.message.make_query(name, "A" if version == 4 else "AAAA")
        reply = dns.message.from_wire(network.exchange(server, 53, query.to_wire(), TWIN_TIMEOUT_S))
        if reply.rcode() != dns.rcode.NOERROR:
            upstream = reply.rcode() in (dns.rcode.SERVFAIL, dns.rcode.REFUSED)
            raise WrongAnswer(dns.rcode.to_text(reply.rcode()), upstream=upstream)
        records = (it for rrset in reply.answer for it in rrset if hasattr(it, "address"))
        answered = {str(record.to_text()) for record in records}
        wanted = {address for address in expected if ip_address(address).version == version}
        if answered != wanted:
            got = ", ".join(sorted(answered)) or "no address"
            raise WrongAnswer(f"{got} instead of {', '.join(sorted(wanted))}")
