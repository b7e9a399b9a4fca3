"""Recognise the firewall rules that a container engine keeps only for its running containers."""

import re

from blackstart.observe.hoststate.model import FirewallState, HostState
from blackstart.observe.hoststate.subjects.firewall_rules import NAT

_DIRECT_ACCESS = re.compile(
    r"-d (\S+)/(?:32|128) ! -i (\S+)(?: -p \w+ -m \w+ --dport (\d+))? -j DROP"
)
"""Matches the rule with which Docker protects a container's address, or a port on the loopback."""


def is_docker_rule(state: HostState, chain: str, rule: str) -> bool:
    """Return whether Docker has a container or a network in this state that needs a rule."""
    bridges = _docker_bridges(state.firewall.value or FirewallState())
    match = _DIRECT_ACCESS.fullmatch(rule) if chain.endswith(" raw PREROUTING") else None
    if match is None:
        is_used = chain.endswith((" nat POSTROUTING", " filter FORWARD"))
        interfaces = {*re.findall(r"(?<!\S)-[io] (\S+)", rule)}
        return is_used and len(interfaces) == 1 and interfaces <= bridges
    address, interface, port = match.groups()
    if not state.engines.known or (":" in address and interface != "lo"):
        # The addresses of containers are not known, so only the rule itself shows the need.
        listed = state.firewall.value.chains.get(chain, ()) if state.firewall.value else ()
        return bool(state.containers.value) and interface in ("lo", *bridges) and rule in listed
    return any(
        address in (f"<{key}>", *container.addresses)
        or any((address, int(port or 0)) in bindings for bindings in container.published.values())
        for key, container in (state.engines.value or {}).items()
        if container.engine == "docker"
    )


def _docker_bridges(firewall: FirewallState) -> set[str]:
    rules = "\n".join(firewall.iptables.get(4, ()))
    return {*re.findall(r"(?m)-o (\S+) -j DOCKER$", rules)}


def needs_podman_network(state: HostState) -> bool:
    """Return whether root may run a Podman container on a bridge.

    Podman sets up NAT and forwarding for the first one, and leaves them behind after the last.
    """
    described = [
        container
        for container in (state.engines.value or {}).values()
        if container.engine == "podman"
    ]
    if not described:
        return not state.podman.known or bool(state.podman.value)
    return any(container.addresses and not container.user for container in described)


def forwarded_only_for_podman(before: HostState, after: HostState) -> bool:
    """Return whether only Podman's former containers explain that the host forwarded packets."""
    firewall = before.firewall.value or FirewallState()
    has_own_nat = any(NAT.search(rule) for rules in firewall.chains.values() for rule in rules)
    interfaces = {interface.name for interface in (before.addresses.value or {}).values()}
    may_route = has_own_nat or before.wireguard.value or len(interfaces - {"lo"}) > 1
    return firewall.nat_of == ("Podman",) and not (may_route or needs_podman_network(after))
