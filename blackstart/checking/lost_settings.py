"""Find the settings that a boot changes, and the running services that depend on them."""

import re
from collections.abc import Iterator, Mapping
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from blackstart.checking import BootFactsByHost, Unproven, boot_facts, expect, value_of
from blackstart.checking.accepted_failures import omit_accepted_unless_all
from blackstart.checking.runtime_changes import state_of, unsaved_changes_of
from blackstart.checking.unsaved import describe_firewall_rule, save_firewall_rules_fixes
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.manual_changes import UnsavedSetting
from blackstart.model.hosts.units import TRUENAS_MIDDLEWARE_UNIT
from blackstart.model.repairs.sysctl import persist_sysctl_fix
from blackstart.model.results.fixes import Fix, join_fixes
from blackstart.observe.hoststate.model import HostState, UnsavedChange

_IPV4 = re.compile(r"\d+\.\d+\.\d+\.\d+")
_SOURCE_NAT = re.compile(r"(?i)(?<!! )(?:-s|saddr) ([\d./]+) .*\b(?:masquerade|snat)\b")
_ROOTLESS_FORWARDERS = ("rootless", "slirp4netns", "pasta")


class _LostSetting(NamedTuple):
    """A setting that a boot changes. ``item`` is its name in a comparison of two states."""

    item: str
    problem: str
    fix: str


def expect_no_lost_settings(
    host: str,
    host_boot_facts: BootFactsByHost,
    host_states: Mapping[str, HostState],
    *,
    certain: bool,
) -> None:
    """Fail the check for the settings whose loss is ``certain``, or else for the doubtful ones."""
    facts = boot_facts(host_boot_facts, host)
    state = state_of(host, facts, host_states)
    lost = [
        _describe_edit(change)
        for change in unsaved_changes_of(host, state)
        if change.kind == "setting" and bool(change.doubt) is not certain
    ]
    edited, gap = {setting.item for setting in lost}, None
    try:
        lost += _lost_host_names(facts, state, in_use=certain)
        needed = _needed_settings(facts, state) if certain else ()
        lost += (setting for setting in needed if setting.item not in edited)
    except Unproven as error:
        gap = Unproven(error.problem, because=error.because, blocks=False)
    lost = omit_accepted_unless_all(lost, lambda setting: setting.item)
    expect(
        not lost,
        "; ".join(setting.problem for setting in lost),
        evidence=f"ssh {host}: the files in /etc, and the running system",
        fix=join_fixes(setting.fix for setting in lost),
        items=(setting.item for setting in lost),
    )
    if gap:
        raise gap


def _describe_edit(change: UnsavedChange) -> _LostSetting:
    problem = (
        f"{change.setting} is {change.now} now, but {change.path} makes it {change.at_boot} at the "
        "next boot"
    )
    if change.doubt:
        problem += f", which is a loss unless {change.doubt}"
    advice = f"undo the edit of {change.path}, or apply it while you are present"
    return _LostSetting(change.owner, problem, Fix.advice(advice))


def _lost_host_names(
    facts: HostBootFacts, state: HostState, *, in_use: bool
) -> Iterator[_LostSetting]:
    """Yield the names that cloud-init removes from /etc/hosts: those of upstreams, or the rest."""
    for line in value_of(facts.hosts_file):
        for name in line.names if line.is_lost_at_boot else ():
            owner = next((owner for owner, peer in _upstreams(state) if peer == name), "")
            if bool(owner) is in_use:
                problem = f"cloud-init removes {name} from /etc/hosts at the next boot"
                problem += f", and {owner} passes requests to it" if owner else ""
                advice = f"add {name} to the hosts template in /etc/cloud/templates"
                yield _LostSetting(owner or name, problem, Fix.advice(advice))


def _needed_settings(facts: HostBootFacts, state: HostState) -> Iterator[_LostSetting]:
    """Yield the settings that were made by hand, and that something running is seen to use."""
    units = {unit.name for unit in value_of(facts.units) if unit.active == "active"}
    if value_of(facts.container_type) or TRUENAS_MIDDLEWARE_UNIT in units:
        return
    for setting in value_of(facts.unsaved_settings):
        if setting.kind == "route" and not setting.is_policy:
            yield from _needed_route(setting, state)
        elif setting.kind == "sysctl":
            name, _, value = setting.text.partition("=")
            if user := next(_users_of_sysctl(name, state), ""):
                fix = persist_sysctl_fix(name, value)
                yield _set_by_hand(name.replace("/", "."), setting.text, user, fix)
    for rule in value_of(facts.unsaved_firewall_rules):
        source = _SOURCE_NAT.search(rule.text)
        if source and not rule.scripts and (tunnel := _tunnel_on(source[1], state)):
            description = describe_firewall_rule(rule)
            advice = save_firewall_rules_fixes([rule], facts)[0]
            yield _set_by_hand(rule.chain, description, tunnel, advice)
    if value_of(facts.ip_forwarding) == "by hand" and (tunnel := _tunnel_on("0.0.0.0/0", state)):
        fix = persist_sysctl_fix("net.ipv4.ip_forward", "1", loses_filter=True)
        yield _set_by_hand("net.ipv4.ip_forward", "IP forwarding", tunnel, fix)


def _set_by_hand(item: str, description: str, user: str, fix: str) -> _LostSetting:
    return _LostSetting(item, f"{user} needs {description}, which no file restores at boot", fix)


def _needed_route(setting: UnsavedSetting, state: HostState) -> Iterator[_LostSetting]:
    """Yield a route to a network if a service or mount has a peer there.

    VPN clients add routes to single hosts themselves, and DHCP clients the default route.
    """
    network = setting.text.partition(" ")[0]
    if "/" not in network:
        return
    for user, peer in _peers(state):
        if _IPV4.fullmatch(peer) and ip_address(peer) in ip_network(network):
            item = f"{value_of(state.routes).get(setting.text, '')}/{setting.text}"
            advice = (
                f"add the route {setting.text}, with its metric, to the configuration of its NIC"
            )
            yield _set_by_hand(
                item, f"the route {setting.text}", user, Fix.advice(advice, "ip route")
            )
            return


def _upstreams(state: HostState) -> Iterator[tuple[str, str]]:
    """Yield each proxy with the name or address of each of its upstreams."""
    for exchange in value_of(state.answers).values():
        for upstream in exchange.question.upstreams:
            yield exchange.question.owner, upstream.partition(":")[0]


def _peers(state: HostState) -> Iterator[tuple[str, str]]:
    """Yield each mount and service with each other machine that it uses."""
    for path, mount in value_of(state.mounts).items():
        yield f"the mount {path}", mount.server
    yield from _upstreams(state)
    for owner, service in value_of(state.behaviour).services.items():
        yield from ((owner, connection.address) for connection in service.connections.values())


def _users_of_sysctl(name: str, state: HostState) -> Iterator[str]:
    """Yield the programs and containers that would not start with a sysctl's default."""
    key = re.split("[./]", name)[-1]
    if key == "max_map_count":
        for container in value_of(state.engines).values():
            if re.search("elasticsearch|opensearch|sonarqube", container.image):
                yield f"container {container.name}"
    elif key == "ip_unprivileged_port_start":
        for port, listener in value_of(state.ports).listeners.items():
            if int(port.partition("/")[0]) < 1024 and listener.program.startswith(
                _ROOTLESS_FORWARDERS
            ):
                yield f"the rootless container on port {port}"
    elif key == "ip_nonlocal_bind":
        present = {address.partition("/")[0] for address in value_of(state.addresses)}
        for port, listener in value_of(state.ports).listeners.items():
            bound = map(ip_address, filter(_IPV4.fullmatch, {*listener.addresses} - present))
            if any(
                not (ip.is_unspecified or ip.is_loopback or ip.is_multicast or ip.packed[3] == 255)
                for ip in bound
            ):
                yield f"{listener.unit or listener.program} on port {port}"


def _tunnel_on(network: str, state: HostState) -> str:
    """Return the WireGuard interface that has an address in a network, if any."""
    for address, interface in value_of(state.addresses).items():
        is_inside = ip_address(address.partition("/")[0]) in ip_network(network, strict=False)
        if is_inside and f"{interface.name}/key" in value_of(state.wireguard):
            return f"the VPN {interface.name}"
    return ""
