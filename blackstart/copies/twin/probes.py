"""Send a twin the requests for the inventory's services and DNS names."""

import asyncio
import socket
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import partial
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

import dns.exception
import dns.message
import dns.rcode

from blackstart.copies.twin.blame.examiner import clean
from blackstart.copies.twin.link import TwinNetworkLink
from blackstart.copies.twin.loss import NO_NETWORK, SERVICES, TwinRegression
from blackstart.model.site.inventory import Inventory, Service
from blackstart.model.values.ip_addresses import endpoint_parts
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.http import HttpProbe, create_tls_context
from blackstart.pace import paced

TWIN_TIMEOUT_S = paced(15.0)
AT_ONCE = 16


class UnexpectedProbeResponseError(Exception):
    """A service answered, but not as declared. ``upstream``: it may depend on other machines."""

    def __init__(self, message: str, *, upstream: bool = False) -> None:
        super().__init__(message)
        self.upstream = upstream


@dataclass(frozen=True, slots=True)
class TwinProbe:
    """One request to a twin. ``port`` is as in the listeners of a state, such as ``53/udp``."""

    subject: str
    port: str
    ask: Callable[[TwinNetworkLink], None]


def failures(
    probes: Sequence[TwinProbe], network: TwinNetworkLink, before: HostState
) -> list[tuple[str, TwinRegression]]:
    """Run the probes, and return the port and the loss of each that fails."""
    listeners = before.ports.value.listeners if before.ports.value else {}

    def run(probe: TwinProbe) -> tuple[str, TwinRegression] | None:
        try:
            probe.ask(network)
        except (OSError, dns.exception.DNSException, UnexpectedProbeResponseError) as error:
            unit = listeners[probe.port].unit if probe.port in listeners else ""
            upstream = (
                isinstance(error, UnexpectedProbeResponseError)
                and error.upstream
                and network.unanswered
            )
            text, lack = clean(f"{probe.subject}: {error}"), NO_NETWORK if upstream else None
            return probe.port, TwinRegression(SERVICES, probe.subject, text, unit=unit, lack=lack)
        return None

    with ThreadPoolExecutor(AT_ONCE) as pool:
        return [*filter(None, pool.map(run, probes))]


def merge(
    losses: Sequence[TwinRegression], failed: Sequence[tuple[str, TwinRegression]]
) -> list[TwinRegression]:
    """Add each failed probe to the loss that explains its port, or else as a loss of its own."""

    def explains(loss: TwinRegression, port: str) -> bool:
        # What the twin lacks for one virtual host says nothing about another one.
        if loss.problem is None or (loss.check == SERVICES and loss.lack is not None):
            return False
        return any(it.port == port for it in (loss.problem, *loss.consequences))

    merged = list(losses)
    for port, failure in failed:
        index = next((index for index, it in enumerate(losses) if explains(it, port)), None)
        if index is None:
            merged.append(failure)
            continue
        cause, result = merged[index], StateRegression(part="answers", text=failure.text)
        evidence = (f"as a result: {failure.text}", *cause.evidence)
        merged[index] = replace(
            cause, consequences=(result, *cause.consequences), evidence=evidence
        )
    return merged


def declared(
    inventory: Inventory, addresses: Collection[str], authorities: Mapping[str, Path]
) -> Iterator[TwinProbe]:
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
                yield TwinProbe(f"service {label}", f"{port}/tcp", ask)
        elif service.http is not None:
            url = urlsplit(service.http)
            port = url.port or (443 if url.scheme == "https" else 80)
            if address := own(url.hostname or ""):
                get = partial(_get, address, service, authorities.get(label))
                yield TwinProbe(f"service {label}", f"{port}/tcp", get)
    for label, server in inventory.dns.servers.items() if inventory.dns else ():
        if str(server.address) in addresses:
            for name, entry in names.items():
                resolve = partial(_resolve, str(server.address), name, {*map(str, entry.addresses)})
                yield TwinProbe(f"name {name} on {label}", "53/udp", resolve)


def _lookup(host: str) -> list[str]:
    try:
        return [str(entry[4][0]) for entry in socket.getaddrinfo(host, None)]
    except OSError, UnicodeError:
        return []


def _connect(address: str, port: int, network: TwinNetworkLink) -> None:
    network.connect(address, port, TWIN_TIMEOUT_S).close()


def _get(address: str, service: Service, ca: Path | None, network: TwinNetworkLink) -> None:
    url, tls = service.http or "", create_tls_context(ca)
    tunnel = partial(network.connect, address)
    probe = HttpProbe(
        "twin", address, url, service.expect_status, 2 * TWIN_TIMEOUT_S, tls, tunnel=tunnel
    )

    async def probe_once() -> ProbeResult:
        try:
            return await probe.probe_once()
        finally:
            await probe.close()

    if not (answer := asyncio.run(probe_once())).ok:
        raise UnexpectedProbeResponseError(
            answer.detail, upstream=500 <= (answer.status or 0) < 600
        )


def _resolve(server: str, name: str, expected: set[str], network: TwinNetworkLink) -> None:
    for version in sorted({ip_address(address).version for address in expected}):
        query = dns.message.make_query(name, "A" if version == 4 else "AAAA")
        reply = dns.message.from_wire(network.exchange(server, 53, query.to_wire(), TWIN_TIMEOUT_S))
        if reply.rcode() != dns.rcode.NOERROR:
            upstream = reply.rcode() in (dns.rcode.SERVFAIL, dns.rcode.REFUSED)
            raise UnexpectedProbeResponseError(dns.rcode.to_text(reply.rcode()), upstream=upstream)
        records = (it for rrset in reply.answer for it in rrset if hasattr(it, "address"))
        answered = {str(record.to_text()) for record in records}
        wanted = {address for address in expected if ip_address(address).version == version}
        if answered != wanted:
            got = ", ".join(sorted(answered)) or "no address"
            raise UnexpectedProbeResponseError(f"{got} instead of {', '.join(sorted(wanted))}")
