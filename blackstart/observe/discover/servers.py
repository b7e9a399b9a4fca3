"""Find the DNS and DHCP servers of a discovered host, and propose the consent that they need."""

import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import date

from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError
from blackstart.model.faults.service_target import ServerProtocol, ServiceTarget, service_label
from blackstart.model.hosts.service_units import SERVER_UNITS
from blackstart.model.hosts.survey import HostDiscoveryFacts
from blackstart.model.site.consent_hint import SUGGESTED_TERM
from blackstart.observe.services.servers import PORTS, ServerLocator

Servers = Mapping[ServerProtocol, ServiceTarget]


def find_servers(
    runner: CommandRunner, host: str, address: str, survey: HostDiscoveryFacts
) -> Servers:
    """Return the servers that answer at a host's address, as far as they can be identified."""
    ports = survey.daemons.value.udp_ports if survey.daemons.value else ()
    # A pod's port is forwarded without a socket on the host.
    has_pods = not {"k3s-server", "k3s-agent"}.isdisjoint(survey.kinds.value or ())
    locator = ServerLocator(runner, {host: address}, [host])
    servers = {}
    for protocol, port in PORTS.items():
        if port in ports or has_pods:
            with suppress(DriverError):  # a drill reports the reason
                servers[protocol] = locator.find(host, [address], port).service
    return servers


def propose_consent(host: str, servers: Servers, today: date) -> Iterator[str]:
    """Yield comments with the consent for the servers that ``units:`` must name."""
    unlisted = {
        protocol: server
        for protocol, server in servers.items()
        if server.name not in SERVER_UNITS[protocol]
    }
    for protocol, server in unlisted.items():
        yield f"# decide: the {protocol.upper()} server of {host} is {service_label(server.key)}."
    if unlisted:
        names = tuple(server.consent_name for server in unlisted.values())
        options = ["--until", str(today + SUGGESTED_TERM), "--units", ",".join(names)]
        yield "#   To allow its restart drill:"
        yield f"#   blackstart inventory allow {host} service-restart {shlex.join(options)}"
