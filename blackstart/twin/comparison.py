"""Compare a twin with its host. The rules for units, ports and containers are those of upgrades."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from blackstart.hoststate.changes import Problem
from blackstart.hoststate.compare import compare
from blackstart.hoststate.model import LOOP, HostState
from blackstart.hoststate.subjects import PARTS as PART_NAMES
from blackstart.twin.emulator import ARM
from blackstart.twin.host import Host
from blackstart.twin.loss import (
    CONTAINERS,
    MODULES,
    MOUNTS,
    NETWORK,
    NO_NAS,
    NO_PEERS,
    PORTS,
    UNITS,
    Lack,
    Loss,
)
from blackstart.twin.snapshot import NETWORK_FILE_SYSTEMS, Interface, Snapshot

_CHECKS: Mapping[str, str] = {
    "units": UNITS,
    "ports": PORTS,
    "containers": CONTAINERS,
    "modules": MODULES,
}
_LOCAL_INTERFACES = ("bridge", "dummy", "wireguard", "vlan", "bond", "macvlan")
_CLUSTER_INTERFACES = re.compile(r"(cni|cali|flannel|cilium|kube|lxc|docker_gwbridge).*")
_CONTAINER_INTERFACES = re.compile(r"(docker0|br-[0-9a-f]{12}|podman\d+|cni-podman\d+)")
_PORT_FORWARDERS = re.compile(r"docker-proxy|conmon|rootlessport|pasta.*|slirp4netns|aardvark-dns")


def losses(host: Host, before: Snapshot, after: Snapshot) -> list[Loss]:
    """Return what the twin (``after``) has lost, without the mere consequences of other losses."""
    found = [
        *_unread(before, after),
        *_of_state(before.state, _within_boot_time(after.state)),
        *_podman(before, after),
        *_mounts(before, after),
        *_network(host, before, after),
    ]
    if host.architecture == ARM:  # the twin's kernel is not the host's
        found = [loss for loss in found if loss.check != MODULES]
    units = after.state.units.value
    if units is not None and units.booting:
        found = [loss if loss.final else replace(loss, pending=True) for loss in found]
    return _fold(list({loss.key: loss for loss in reversed(found)}.values())[::-1], before)


def _within_boot_time(state: HostState) -> HostState:
    """Hide the age of the boot: a twin that is slow to finish it has not failed."""
    if state.units.value is None:
        return state
    units = state.units.value.model_copy(update={"age_s": 0})
    return state.model_copy(update={"units": state.units.model_copy(update={"value": units})})


def has_systemd(snapshot: Snapshot) -> bool:
    """Report whether the system runs systemd, as far as is known."""
    return snapshot.state.runs_systemd


def _unread(before: Snapshot, after: Snapshot) -> Iterator[Loss]:
    for side, snapshot in (("host", before), ("twin", after)):
        unread = {
            (_CHECKS[part], PART_NAMES[part]): f": {reason}"
            for part, reason in snapshot.state.unread.items()
            if part in _CHECKS and (has_systemd(before) or part not in ("units", "containers"))
        }
        parts = {
            (NETWORK, "addresses"): snapshot.addresses,
            (NETWORK, "routes"): snapshot.routes,
            (MOUNTS, "mounts"): snapshot.mounts,
            (CONTAINERS, "Podman containers"): snapshot.podman,
        }
        unread |= {key: "" for key, value in parts.items() if value is None}
        for (check, what), reason in unread.items():
            lack = Lack("host and twin could not be compared", transient=True)
            text = f"the {side}'s {what} could not be read{reason}"
            yield Loss(check, f"{side} {what}", text, pending=side == "twin", lack=lack)
    if (units := before.state.units.value) is not None and units.booting:
        lack = Lack("services that the host has not started yet were not compared")
        yield Loss(UNITS, "host boot", "the host itself has not finished booting", lack=lack)


def _of_state(before: HostState, after: HostState) -> Iterator[Loss]:
    changes = compare(before, after)
    for pending, problems in ((False, changes.lost), (True, changes.pending)):
        for problem in problems:
            if problem.part in _CHECKS and not _is_hardware(problem, after):
                loss = Loss(_CHECKS[problem.part], problem.subject, problem.text, pending=pending)
                yield _refine(loss, problem, before, after)


def _is_hardware(problem: Problem, after: HostState) -> bool:
    """Report whether a module or driver is merely unused, because the twin has other devices."""
    modules = after.modules.value
    available = modules.available or () if modules else ()
    return problem.part == "modules" and (not problem.subject or problem.subject in available)


def _refine(loss: Loss, problem: Problem, before: HostState, after: HostState) -> Loss:
    """Add the unit behind a loss, and whether waiting can help."""
    units = after.units.value
    if problem.part == "units" and problem.subject and units is not None:
        unit = units.units.get(problem.subject)
        repairs = problem.fix.split()[1:2] in (["enable"], ["unmask"])
        failed = unit is not None and unit.active == "failed"
        looping = unit is not None and unit.restarts >= LOOP and not failed and not loss.pending
        final, fix = repairs or failed or looping, problem.fix * repairs
        return replace(loss, unit=problem.subject, final=final, looping=looping, fix=fix)
    if container := (after.containers.value or {}).get(problem.subject):
        looping = container.restarts >= LOOP and not loss.pending
        return replace(loss, final=looping, looping=looping)
    if problem.part == "ports" and before.ports.value is not None:
        owner = before.ports.value.listeners[problem.subject].unit
        if units is not None and units.triggers.get(owner, "").endswith(".timer"):
            loss = replace(loss, lack=Lack(f"a timer starts {owner} later"))
        return replace(loss, unit=owner, fix=problem.fix * problem.fix.startswith("start "))
    return replace(loss, final=problem.part == "modules")


def _podman(before: Snapshot, after: Snapshot) -> Iterator[Loss]:
    for name, unit in (before.podman or {}).items():
        if after.podman is not None and name not in after.podman:
            yield Loss(CONTAINERS, name, f"Podman container {name} no longer runs", unit=unit)


def mount_unit(path: str) -> str:
    """Return the name of a mount point's unit, as systemd-escape(1) does."""
    escaped = re.sub(
        r"^\.|[^A-Za-z0-9:_./]",
        lambda match: "".join(f"\\x{byte:02x}" for byte in match[0].encode()),
        path.strip("/"),
    )
    return f"{escaped.replace('/', '-') or '-'}.mount"


def _mounts(before: Snapshot, after: Snapshot) -> Iterator[Loss]:
    if before.mounts is None or after.mounts is None:
        return
    automatic = tuple(f"{path}/" for path, mount in after.mounts.items() if mount.type == "autofs")
    for path, was in before.mounts.items():
        now, unit = after.mounts.get(path), mount_unit(path) * has_systemd(before)
        remote = NETWORK_FILE_SYSTEMS.fullmatch(was.type)
        if now is None and not f"{path}/".startswith(automatic):
            text = f"{path} ({was.source}, {was.type}) is not mounted"
            yield Loss(MOUNTS, path, text, unit=unit, lack=NO_NAS if remote else None)
        elif remote and (now is None or now.type == "autofs"):
            yield Loss(MOUNTS, path, f"{path} ({was.source}) is not mounted", lack=NO_NAS)
        elif now is not None and was.writable and not now.writable:
            yield Loss(MOUNTS, path, f"{path} is mounted read-only", unit=unit)


def _network(host: Host, before: Snapshot, after: Snapshot) -> Iterator[Loss]:
    interfaces = {it.name: it for it in (before.addresses or {}).values()}
    wired = {"lo", *(nic.name for nic in host.nics), *(it.interface for it in host.segments)}

    def lost(subject: str, what: str, interface: Interface) -> Loss:
        local = interface.name in wired or interface.kind in _LOCAL_INTERFACES
        lack = None if local and not _CLUSTER_INTERFACES.fullmatch(interface.name) else NO_PEERS
        text = f"{what} {subject} on {interface.name} is missing"
        return Loss(NETWORK, f"{subject} on {interface.name}", text, lack=lack)

    without_address = set()
    for address, interface in (before.addresses or {}).items():
        if after.addresses is not None and address not in after.addresses:
            without_address.add(interface.name)
            yield lost(address, "address", interface)
    leased = {it.interface for it in host.segments if it.lease is not None}
    for route, name in (before.routes or {}).items():
        if after.routes is not None and route not in after.routes and name not in without_address:
            loss = lost(route, "route", interfaces.get(name, Interface(name)))
            if name in leased and not route.startswith("default"):
                loss = replace(loss, lack=Lack("the twin's DHCP server offers no extra routes"))
            yield loss


def _fold(found: Sequence[Loss], before: Snapshot) -> list[Loss]:
    """Attach each loss that follows from another one to it."""
    kept: dict[tuple[str, str], Loss] = {}
    parents = {loss.key: _parent(loss, found, before) for loss in found}
    for loss in found:
        if parents[loss.key] is None:
            kept[loss.key] = loss
    for loss in found:
        parent = parents[loss.key]
        while parent is not None and parents[parent] is not None:
            parent = parents[parent]
        if parent is not None:
            evidence = (*kept[parent].evidence, f"as a result: {loss.text}")
            lack = kept[parent].lack or (loss.lack if loss.lack is NO_NAS else None)
            kept[parent] = replace(kept[parent], evidence=evidence, lack=lack)
    return list(kept.values())


def _parent(loss: Loss, found: Sequence[Loss], before: Snapshot) -> tuple[str, str] | None:
    if loss.check in (UNITS, MODULES):
        return None
    units = [it.subject for it in found if it.check == UNITS]
    container = next((it.key for it in found if it.check == CONTAINERS), None)
    if loss.unit in units and loss.unit:
        return UNITS, loss.unit
    if loss.check == CONTAINERS and "docker.service" in units:
        return UNITS, "docker.service"
    if loss.check == PORTS and before.state.ports.value is not None:
        listener = before.state.ports.value.listeners.get(loss.subject)
        return container if listener and _PORT_FORWARDERS.fullmatch(listener.program) else None
    interface = loss.subject.rpartition(" ")[2] if loss.check == NETWORK else ""
    if _CONTAINER_INTERFACES.fullmatch(interface):
        return (UNITS, "docker.service") if "docker.service" in units else container
    return next(((UNITS, unit) for unit in units if f"@{interface}." in unit), None)
