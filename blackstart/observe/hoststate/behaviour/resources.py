"""Find the processes, accounts, files and devices that a service no longer has."""

import posixpath
import re
from collections.abc import Iterator

from blackstart.observe.hoststate.behaviour.model import OpenFile
from blackstart.observe.hoststate.model import HostState
lazy from blackstart.observe.hoststate.agent.behaviour_processes import LOG_FILE, generalise
lazy from blackstart.observe.hoststate.agent.behaviour_roles import ON_DEMAND, WORKER
lazy from blackstart.observe.hoststate.agent.mounts import is_below
lazy from blackstart.observe.hoststate.agent.walk import SCRATCH
lazy from blackstart.observe.hoststate.behaviour.exposure import uses_interrupted_mount
lazy from blackstart.observe.hoststate.behaviour.signs import (
    LASTING_S,
    RECENT_S,
    START_S,
    EvidenceStrength,
    ServiceBeforeAfter,
    ServiceBehaviourChange,
)

FIRST_DESCRIPTORS = 16
"""Among more descriptors than this, a file that is opened later often fills a gap."""
_HELPERS = re.compile(r"sleep|timeout|cat|(ba|da|a)?sh|sudo|su|flock")
_DATABASE = re.compile(r"\.(db|sqlite|mdb|bolt)\*?$")
_COMPANION = re.compile(r"(-wal|-shm|-journal|\.(lock|lck|pid|tmp|part))$")
_ARCHIVE = re.compile(r"(?i)backup|download|\.(tar|t?gz|xz|zst|zip|iso|img|sql|dump|bak)$")
_TEMPORARY = re.compile(r"/(var/)?tmp/")
_SHARED_DEVICE = re.compile(
    r"/dev/(dri|snd|nvidia|s[drg]|nvme|vd|loop|dm-|zd|fuse|ptmx|pts/ptmx|kvm|vhost|input|bus/usb)"
)
"""Matches devices that are usually open only during a job, such as playing or transcoding."""


def process_signs(pair: ServiceBeforeAfter) -> Iterator[ServiceBehaviourChange]:
    """Yield a sign for each program that ran since the service's start, and runs no more."""
    added = pair.now.processes.keys() - pair.was.processes.keys()
    is_replaced = any(
        not _HELPERS.fullmatch(name) and pair.now.processes[name].role != ON_DEMAND
        for name in added
    )
    services = pair.new.sharing_work_with(pair.owner)
    running = {name for service in services for name in service.processes}
    for name, was in pair.was.processes.items():
        if name in running or was.is_fleeting or _HELPERS.fullmatch(name):
            continue
        # A job that begins with the service, such as a scan, can take a long time to end.
        lasted_s = pair.earlier_age_s - was.delay_s
        is_old, is_worker = lasted_s >= 24 * RECENT_S, was.role == WORKER
        is_late = was.delay_s > min(START_S, 2 + pair.earlier_age_s / 4)
        if is_replaced or was.role == ON_DEMAND or (is_late and not (is_worker and is_old)):
            strength = EvidenceStrength.WEAK
        elif is_old or (pair.restarted and (is_worker or (was.recurs and lasted_s >= LASTING_S))):
            strength = EvidenceStrength.STRONG
        else:
            strength = EvidenceStrength.MODERATE if pair.restarted else EvidenceStrength.WEAK
        text = f"no longer runs {name}"
        if is_worker:
            text += ", which kept a connection in use to write data"
        yield ServiceBehaviourChange(
            "processes", name, strength, text, before="running", holder=name
        )


def blocked_signs(pair: ServiceBeforeAfter) -> Iterator[ServiceBehaviourChange]:
    """Yield a sign for each program that still waits in the kernel after its share has returned."""
    if pair.now.blocked and not pair.was.blocked and uses_interrupted_mount(pair):
        for name in pair.now.blocked:
            text = f"hangs: {name} is stuck in uninterruptible sleep (state D)"
            yield ServiceBehaviourChange(
                "blocked", name, EvidenceStrength.STRONG, text, "running", "blocked", holder=name
            )


def account_signs(pair: ServiceBeforeAfter) -> Iterator[ServiceBehaviourChange]:
    """Yield a sign for each program that runs as another user, and for each lost group."""
    lost: set[str] = set()
    for name, was in pair.was.processes.items():
        now = pair.now.processes.get(name)
        if now is None or was.delay_s > START_S or not pair.restarted or _HELPERS.fullmatch(name):
            continue
        if was.role == ON_DEMAND:  # it may run as its client's user
            continue
        users = was.accounts.keys() & now.accounts.keys()
        lost |= {group for user in users for group in was.accounts[user]}
        if was.accounts and not users:
            before, after = (", ".join(program.accounts) for program in (was, now))
            text = f"ran {name} as the user {before}, and now as {after}"
            yield ServiceBehaviourChange(
                "users",
                name,
                EvidenceStrength.MODERATE,
                text,
                before,
                after,
                categories=("access",),
            )
    for group in sorted(lost - pair.now.groups.keys()):
        path = pair.now.reserved.get(group)
        use = f", which gave it access to {path}" if path else ""
        yield ServiceBehaviourChange(
            "groups",
            group,
            EvidenceStrength.STRONG if path else EvidenceStrength.MODERATE,
            f"is no longer in the group {group}{use}",
            before="a member",
            names=(generalise(path),) if path else (),
            categories=("access",),
            is_essential=True,
            is_final=True,
        )


def prerequisite_signs(pair: ServiceBeforeAfter) -> Iterator[ServiceBehaviourChange]:
    """Yield a sign for what a service will miss at its next use: a device or a name server."""
    if pair.comparison.rules.isolated:
        return
    for path, was_usable in pair.was.configured_devices.items():
        if was_usable and pair.now.configured_devices.get(path) is False:
            text = f"may no longer use the device {path}, which its settings name"
            yield ServiceBehaviourChange(
                "devices",
                path,
                EvidenceStrength.STRONG,
                text,
                "usable",
                "denied",
                is_essential=True,
            )
    if pair.was.has_name_server and pair.now.has_name_server is False:
        text = "has no name server in /etc/resolv.conf: it may have started before the host had one"
        yield ServiceBehaviourChange(
            "files",
            "/etc/resolv.conf",
            EvidenceStrength.STRONG,
            text,
            "a name server",
            is_essential=True,
        )


def file_signs(pair: ServiceBeforeAfter) -> Iterator[ServiceBehaviourChange]:
    """Yield a sign for each file or device that a service no longer holds."""
    for path, was in pair.was.files.items():
        now = pair.now.files.get(path)
        is_device = was.kind == "device"
        if was.is_fleeting or (now is not None and (now.count >= was.count or not is_device)):
            continue
        if _COMPANION.search(path) or _TEMPORARY.match(path) or _is_replaced(pair, path):
            continue
        if was.kind == "watch":
            text = f"no longer watches files in {path}"
        elif now is not None:
            text = f"held {was.count} devices {path}, and now holds {now.count}"
        else:
            text = f"no longer holds {'the device ' if is_device else ''}{path} open"
        yield ServiceBehaviourChange(
            "devices" if is_device else "files",
            path,
            _device_strength(pair, path, was) if is_device else _file_strength(pair, path, was),
            text,
            before="open",
            holder=was.holder,
            names=(path.rstrip("/"),),
            categories=("access", "missing"),
            needs=(f"path {path}",),
            is_essential=is_device,
        )


def _is_replaced(pair: ServiceBeforeAfter, path: str) -> bool:
    """Return whether the service holds a new file of the same type in the same directory."""

    def family(name: str) -> tuple[str, str]:
        return posixpath.dirname(name), posixpath.splitext(name.removesuffix(".*"))[1]

    return any(family(name) == family(path) for name in pair.now.files.keys() - pair.was.files)


def _device_strength(pair: ServiceBeforeAfter, path: str, was: OpenFile) -> EvidenceStrength:
    is_terminal = "/pts/" in path and any(name.endswith("ptmx") for name in pair.was.files)
    if is_terminal or path.endswith("ptmx") or not pair.is_of_first_process(was):
        return EvidenceStrength.WEAK
    if not _SHARED_DEVICE.match(path):
        return (
            EvidenceStrength.STRONG
            if pair.restarted or pair.is_recent
            else EvidenceStrength.MODERATE
        )
    if not (pair.restarted and was.precedes_clients):
        return EvidenceStrength.WEAK
    is_first = was.first_listener is not None and was.descriptor < FIRST_DESCRIPTORS
    return EvidenceStrength.STRONG if is_first else EvidenceStrength.MODERATE


def _file_strength(pair: ServiceBeforeAfter, path: str, was: OpenFile) -> EvidenceStrength:
    if (
        was.kind == "watch"
        and was.is_remote
        and not pair.restarted
        and uses_interrupted_mount(pair)
    ):
        # The kernel drops the watches of a share that is unmounted, and a new mount has none.
        return EvidenceStrength.STRONG if pair.is_of_first_process(was) else EvidenceStrength.WEAK
    is_disposable = SCRATCH.search(path) or LOG_FILE.search(path) or _ARCHIVE.search(path)
    is_transferring = any(
        connection.is_bulk and connection.holder == was.holder and not _DATABASE.search(path)
        for connection in pair.was.connections.values()
    )
    if is_disposable or is_transferring or not (pair.restarted and pair.is_of_first_process(was)):
        return EvidenceStrength.WEAK
    if was.kind == "watch":
        # The kernel names only the file system, which may be mounted in unrelated places too.
        used = _directories(pair.comparison.before, pair.owner)
        return (
            EvidenceStrength.MODERATE
            if any(f"{name}/".startswith(path) for name in used)
            else EvidenceStrength.WEAK
        )
    is_database = was.mode != "read" and _DATABASE.search(path) is not None
    if not (was.precedes_clients and was.descriptor < FIRST_DESCRIPTORS):
        # A program with several databases opens some of them on demand.
        is_last = is_database and not any(map(_DATABASE.search, pair.now.files))
        return EvidenceStrength.MODERATE if is_last and was.is_locked else EvidenceStrength.WEAK
    name = posixpath.basename(path)
    has_moved = any(posixpath.basename(other) == name for other in pair.now.files)
    if (is_database or was.mode == "append") and not has_moved:
        return EvidenceStrength.STRONG
    # In a process that does not listen, a job's files have the first numbers too.
    return EvidenceStrength.WEAK if was.first_listener is None else EvidenceStrength.MODERATE


def mount_signs(pair: ServiceBeforeAfter) -> Iterator[ServiceBehaviourChange]:
    """Yield a sign for each file system that was mounted only after the service had started."""
    hidden = {file.beneath: path for path, file in pair.now.files.items() if file.beneath}
    hidden |= {
        file.beneath: path
        for path, file in pair.now.files.items()
        if file.beneath and not (LOG_FILE.search(path) or _COMPANION.search(path))
    }
    before, after = pair.comparison.before, pair.comparison.after
    late = _late_mounts(after, pair.age_s) - _late_mounts(before, pair.earlier_age_s)
    if pair.owner.startswith("container "):  # its volumes are compared as it sees them
        late = set()
    used = [*pair.was.files, *_directories(before, pair.owner)]
    for point in sorted({*hidden, *late} - {file.beneath for file in pair.was.files.values()}):
        text, path = f"started before {point} was mounted", hidden.get(point)
        if path is not None:
            is_disposable = path.startswith("/var/log/") or _TEMPORARY.match(path)
            strength = EvidenceStrength.MODERATE if is_disposable else EvidenceStrength.STRONG
            text = f"holds {path} beneath the later mount of {point}"
        elif pair.restarted and point in (before.mounts.value or {}):
            is_used = any(is_below(name, generalise(point)) for name in used)
            strength = EvidenceStrength.MODERATE if is_used else EvidenceStrength.WEAK
        else:
            continue
        yield ServiceBehaviourChange(
            "mounts",
            point,
            strength,
            text,
            before="mounted first",
            after="mounted later",
            names=(generalise(point),),
            categories=("missing", "access"),
            is_essential=True,
            is_final=path is not None,
        )


def _directories(state: HostState, owner: str) -> list[str]:
    directories = (state.directories.value or {}).values()
    return [generalise(entry.path) for entry in directories if entry.owner == owner]


def _late_mounts(state: HostState, service_age_s: float) -> set[str]:
    """Return the mount points that are younger than a service, without automounts."""
    units, behaviour = state.units.value, state.behaviour.value
    if units is None or behaviour is None:
        return set()
    # The units were read first.
    service_age_s -= max(behaviour.taken_at - state.taken_at, 0)
    return {
        _mount_point(name)
        for name, unit in units.units.items()
        if name.endswith(".mount") and unit.is_up and unit.age_s is not None
        if unit.age_s + 1 < service_age_s and f"{name[:-6]}.automount" not in units.units
    }


def _mount_point(unit: str) -> str:
    path = "/" + unit.removesuffix(".mount").strip("-").replace("-", "/")
    raw = re.sub(rb"\\x([0-9a-f]{2})", lambda match: bytes([int(match[1], 16)]), path.encode())
    return raw.decode(errors="replace")
