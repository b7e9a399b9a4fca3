"""Recognise the losses that follow from a twin's isolation, by the states of host and twin.

``examiner`` adds those that only an observation of the twin shows.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from blackstart.copies.twin.host import HostHardwareProfile
from blackstart.copies.twin.loss import (
    CONTAINERS,
    GUESTS,
    MOUNTS,
    NO_NAS,
    NO_NETWORK,
    NO_PEERS,
    RULES,
    UNITS,
    TwinLimitation,
    TwinRegression,
)
from blackstart.linux.mounts import is_remote
from blackstart.observe.hoststate.agent.mounts import is_below
from blackstart.observe.hoststate.behaviour.blame import question_of
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.losses.grouping import owner_of
from blackstart.observe.hoststate.model import HostState, MountedFilesystemState
from blackstart.observe.hoststate.subjects.answers import BAD_GATEWAY, MISSING_CONTENT, SERVER_ERROR

NO_KVM = TwinLimitation("a twin has no KVM", minor=True)
NO_DHCP_ROUTES = TwinLimitation("the twin's DHCP server offers no extra routes")
UNSAVED_KEYS = TwinLimitation("a twin has only the keys that Redis has saved to the disk so far")
_LOCAL_INTERFACES = ("bridge", "dummy", "wireguard", "vlan", "bond", "macvlan")
_CLUSTER_INTERFACES = re.compile(r"(cni|cali|flannel|cilium|kube|lxc|docker_gwbridge).*")
_NETWORK_DAEMONS = re.compile(
    r"wg-quick|openvpn|tailscale|netbird|zerotier|strongswan|ppp|hostapd|docker|k3s|rke2|kubelet"
    r"|libvirt|incus"
)
"""Matches the units that add rules and change sysctls when they start."""
_UNIX_SOCKET = re.compile(r"unix[:/]/*(?:var/(?=run/)|(?<=/))([^:|]+)")
_LOOPBACK_PORT = re.compile(r"(localhost|127\.[\d.]+|\[::1\])?:\d")


def remote_mounts(state: HostState) -> list[str]:
    """Return the mount points whose file system is on another machine."""
    mounts = (state.mounts.value or {}).items()
    return [path for path, mount in mounts if is_remote(mount.type)]


def lack_of_problem(
    problem: StateRegression, host: HostHardwareProfile, before: HostState, twin: HostState
) -> TwinLimitation | None:
    """Return why a twin has this problem even if its host is healthy."""
    if problem.part == "answers":
        return _lack_of_answer(problem, before)
    if problem.external:
        return NO_NAS if problem.part in ("mounts", "directories") else NO_PEERS
    if problem.part == "databases":
        return _lack_of_database(problem, before, twin)
    if problem.part == "ports" and before.ports.value is not None:
        listener = before.ports.value.listeners.get(problem.subject)
        return NO_KVM if listener and re.match("kvm$|qemu-(system|kvm)", listener.program) else None
    if problem.part in ("addresses", "routes", "firewall", "sysctls"):
        return _lack_of_network(problem, host, before, twin)
    return None


def may_need_backend(problem: StateRegression, before: HostState) -> bool:
    """Return whether a lost answer is an error that a missing backend can cause.

    A proxy's 502 for a port on loopback is not: that port is compared itself.
    """
    if (question := question_of(problem, before)) is None:
        return False
    is_local = bool(question.upstreams) and all(map(_LOOPBACK_PORT.match, question.upstreams))
    return problem.kind == SERVER_ERROR or (problem.kind == BAD_GATEWAY and not is_local)


def servers_behind(problem: StateRegression, before: HostState) -> set[str]:
    """Return the owner of a lost answer, or of each known upstream if that is a proxy."""
    question = question_of(problem, before)
    if question is None or not question.upstreams:
        return {problem.owner}
    listeners = before.ports.value.listeners if before.ports.value else {}
    questions = (it.question for it in (before.answers.value or {}).values())
    servers = {it.owner for it in questions if f"{it.port}/tcp" in problem.needs}
    return servers | {listeners[port].unit for port in problem.needs if port in listeners}


def upstreams_of(problem: StateRegression, before: HostState) -> list[str]:
    """Return the host names and addresses to which a proxy passes the request of a lost answer."""
    question = question_of(problem, before)
    hosts = (re.sub(r":\d+$", "", it) for it in (question.upstreams if question else ()))
    return [it.strip("[]") for it in hosts]


def upstream_sockets(problem: StateRegression, before: HostState) -> list[str]:
    """Return the Unix sockets to which a proxy passes the request of a lost answer."""
    question = question_of(problem, before)
    found = map(_UNIX_SOCKET.match, question.upstreams if question else ())
    return [f"/{it[1]}" for it in found if it]


def server_of(mount: MountedFilesystemState) -> str:
    """Return the host name or address in the source of a network mount, or nothing."""
    match = re.match(r"(?://)?(?:[^/@]*@)?(?:\[([^]]+)\]|([^/:]+))[:/]", mount.source)
    return match[1] or match[2] if match else ""


def _lack_of_answer(problem: StateRegression, before: HostState) -> TwinLimitation | None:
    question, needs_backend = question_of(problem, before), may_need_backend(problem, before)
    if problem.external and needs_backend:
        return NO_NETWORK
    if question is None or not (needs_backend or problem.kind == MISSING_CONTENT):
        return None
    servers = servers_behind(problem, before)
    directories = (before.directories.value or {}).values()
    return NO_NAS if any(it.is_remote and it.owner in servers for it in directories) else None


def _lack_of_database(
    problem: StateRegression, before: HostState, twin: HostState
) -> TwinLimitation | None:
    directories = (before.directories.value or {}).values()
    volumes = [it.path for it in directories if it.is_remote and it.owner == problem.owner]
    for key, was in (before.databases.value or {}).items():
        if not is_below(problem.subject, key):
            continue
        if any(is_below(was.path, path) for path in (*volumes, *remote_mounts(before))):
            return NO_NAS
        now = (twin.databases.value or {}).get(key)
        if was.engine == "Redis" and now and now.path == was.path and not (now.failed or now.cache):
            return UNSAVED_KEYS
    return None


def _lack_of_network(
    problem: StateRegression, host: HostHardwareProfile, before: HostState, twin: HostState
) -> TwinLimitation | None:
    addresses = before.addresses.value or {}
    local = {"lo", *(nic.name for nic in host.nics), *(it.interface for it in host.segments)}
    local |= {it.name for it in addresses.values() if it.kind in _LOCAL_INTERFACES}
    local = {name for name in local if not _CLUSTER_INTERFACES.fullmatch(name)}
    interface = ""
    if problem.part == "addresses":
        interface = problem.subject.partition("/")[0]
    elif problem.part == "routes":
        interface = (before.routes.value or {}).get(problem.before, "")
    if interface and interface not in local:
        return NO_PEERS
    if interface:
        is_leased = any(it.interface == interface and it.lease for it in host.segments)
        is_extra = problem.part == "routes" and not problem.before.startswith("default")
        return NO_DHCP_ROUTES if is_leased and is_extra else None
    # A VPN adds its rules only when it has connected.
    down = {
        it.name for at, it in addresses.items() if at not in (twin.addresses.value or ())
    } - local
    is_policy = problem.part == "routes" or problem.subject.endswith("src_valid_mark")
    names_one = down.intersection(re.findall(r"[\w-]+", problem.subject))
    return NO_PEERS if names_one or (down and is_policy) else None


def inherit_lacks(
    losses: Sequence[TwinRegression],
    requires: Mapping[tuple[str, str], Collection[str]],
    before: HostState,
    observed: Collection[tuple[str, str]] = (),
) -> list[TwinRegression]:
    """Pass the lack of a unit or container on to what needs it.

    ``requires`` has the units and the keys of containers for each ``TwinRegression.key``. A server
    error may also follow from any other of them, unless its backend's packets were ``observed``.
    Then it may only follow from a database, because no packet shows the use of a Unix socket.
    """
    databases = {it.owner for it in (before.databases.value or {}).values()}

    def needs(loss: TwinRegression, other: TwinRegression) -> bool:
        if (other.unit or other.subject) in requires[loss.key]:
            return True
        if loss.problem is None or other.lack is None or other.lack.minor:
            return False
        if loss.check == RULES or loss.subject.startswith("rule "):
            return loss.problem.part != "wireguard" and bool(_NETWORK_DAEMONS.match(other.unit))
        if loss.key in observed and not (other.problem and owner_of(other.problem) in databases):
            return False
        return not other.unit.endswith(".mount") and may_need_backend(loss.problem, before)

    result = list(losses)
    for _ in losses:
        stopped = [it for it in result if it.check in (UNITS, CONTAINERS, GUESTS, MOUNTS)]
        for index, loss in enumerate(result):
            lack = next((it.lack for it in stopped if it.lack and needs(loss, it)), None)
            if loss.lack is None and lack is not None:
                result[index] = replace(loss, lack=replace(lack, minor=False))
    return result
