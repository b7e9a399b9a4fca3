"""Record the listeners that get no request, each under its unit or container."""

from __future__ import annotations

import re

from blackstart.linux.databases import queryable_engine
from blackstart.observe.hoststate.agent.dialogues import DIALOGUES
from blackstart.observe.hoststate.agent.greetings import read_configuration
from blackstart.observe.hoststate.agent.pods import is_of_kubernetes
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.agent.services import (
    EPHEMERAL_PORTS,
    RunningServices,
    ServiceEndpoint,
)

ON_DEMAND = "it starts on demand"
ACTIVATORS = re.compile(r"systemd|x?inetd|inetutils-inetd")
"""Matches the programs that hold a port in order to start its service."""
_COMPARED_OTHERWISE = ("sshd", "sshd-session", "containerd", "dockerd")
_GENERATED_UNIT = re.compile(r"(session|tmux-spawn|run)-.*\.scope|run-[rup][\da-fi-]+\.service")
_DHCP_CLIENT_PORTS = (68, 546)


def record_unasked_ports(services: RunningServices) -> None:
    """Add a gap for each listener without a question, unless something else shows that it works."""
    with_tcp = {endpoint.owner for endpoint in services.endpoints if "tcp" in endpoint.inner}
    asked = {
        (endpoint.owner, endpoint.inner.partition("/")[0])
        for endpoint in services.endpoints
        if services.configured[endpoint.owner].get("questions", {}).get(endpoint.key)
    }
    for endpoint in (*services.endpoints, *services.unreachable):
        server = endpoint.activated or endpoint
        number, _, transport = endpoint.inner.partition("/")
        name = server.process.name
        if (
            (endpoint.owner, number) in asked
            or name in _COMPARED_OTHERWISE
            or queryable_engine(name)
        ):
            continue
        if "pods" in services.request and is_of_kubernetes(server.process):
            continue
        if transport == "udp" and (server.owner in with_tcp or not _serves_udp(endpoint)):
            continue
        if not endpoint.addresses:
            reason = "the host has no route to the container"
        elif ACTIVATORS.fullmatch(server.process.name):
            reason = ON_DEMAND
        elif endpoint.activated:
            reason = "a socket-activated port gets no request"
        else:
            reason = "no harmless request is known"
        services.gaps[f"{_name_of(server)}: the answer of port {endpoint.inner}"] = reason


def _name_of(server: ServiceEndpoint) -> str:
    """Return a listener's owner, or its program if the owner has only a generated name."""
    if server.process.name == "aardvark-dns":
        return "Podman's DNS server"
    is_named = server.owner and not _GENERATED_UNIT.fullmatch(server.owner)
    return server.owner if is_named else server.process.name


def risks_ban(services: RunningServices, endpoint: ServiceEndpoint, protocol: str) -> bool:
    """Return whether fail2ban could ban the host for a greeting.

    Its stricter modes count a mail session without a login or a mail. It exempts 127.0.0.1 unless
    ``ignoreself`` is off, but a container sees the host at the address of its gateway.
    """
    if protocol not in DIALOGUES or not DIALOGUES[protocol].is_counted:
        return False
    is_loopback = endpoint.address.startswith("127.") and not endpoint.key.startswith("container ")
    return any(
        not is_loopback or _bans_own_host(process)
        for processes in services.owners.values()
        for process in processes
        if process.name.startswith("fail2ban")
    )


def _bans_own_host(fail2ban: HostProcess) -> bool:
    directory = f"/proc/{fail2ban.pid}/root/{fail2ban.option('-c') or 'etc/fail2ban'}"
    jails = read_configuration(*(f"{directory}/jail.{name}" for name in ("conf", "local", "d/*")))
    return re.search(r"(?mi)^ignoreself\s*[=:]\s*(?!\s|true|yes|on|1)", jails) is not None


def _serves_udp(endpoint: ServiceEndpoint) -> bool:
    """Return whether a UDP socket serves other machines, rather than a client or the host."""
    is_client = endpoint.port in EPHEMERAL_PORTS or endpoint.port in _DHCP_CLIENT_PORTS
    is_local = [address.startswith("127.") or address == "::1" for address in endpoint.addresses]
    return not (is_client or (is_local and all(is_local)))
