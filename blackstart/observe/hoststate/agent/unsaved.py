"""Find what running services rely on, and a boot may not provide again.

The checks decide whether a boot script repeats a change; see ``UnsavedChange`` for the fields.
"""

from __future__ import annotations

import glob
import os
import pwd
import re
import stat
import subprocess
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial

from blackstart.linux.systemd import parse_blocks, show_arguments
from blackstart.observe.hoststate.agent.accounts import GROUPS, WRITE, credentials_of
from blackstart.observe.hoststate.agent.behaviour_processes import UNMANAGED
from blackstart.observe.hoststate.agent.jobs import Json, read_text, run_jobs
from blackstart.observe.hoststate.agent.mounts import mount_at, mounts_of, resolve
from blackstart.observe.hoststate.agent.permissions import (
    birth_times,
    find_changed_permissions,
    pending_udev_rule,
    udev_record,
)
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.agent.saved_network import compare_interfaces, compare_wireguard
from blackstart.observe.hoststate.agent.saved_settings import (
    compare_docker,
    compare_mounts,
    compare_sysctls,
)
from blackstart.observe.hoststate.agent.services import RunningServices
from blackstart.observe.hoststate.agent.sockets import account_id, account_name, local_listeners

INVOCATIONS = "/run/systemd/units/invocation:"
PID_FILES = "/run/*/*.pid"
_RUNTIME_DIRECTORY = re.compile(r"(?:/var)?(/run/[^/]+)/")
_NOT_ON_DISK = re.compile(r"/(run|var/run|tmp|proc|sys|dev/shm)(/|$)|.*/plugins/|$")


def read_unsaved_changes(services: RunningServices, behaviour: Json) -> Json:
    """Return the ``changes``. ``behaviour`` is the report of ``read_behaviour``."""
    if os.geteuid():
        return {"unavailable": "reading them requires root"}
    job = partial(_read, services, behaviour.get("services", {}))
    return run_jobs({"unsaved": job}, 4 * services.timeout_s)["unsaved"]


def _read(services: RunningServices, behaviour: Json) -> Json:
    changes = [
        *find_changed_permissions(services, behaviour),
        *_find_runtime_directories(services),
        *_find_dropped_groups(services),
        *_find_unwritable_files(services),
        *_find_missing_sources(services),
        *_find_device_links(services),
        *compare_sysctls(services),
        *compare_mounts(services),
        *compare_docker(services),
        *compare_interfaces(),
        *compare_wireguard(),
    ]
    for change in changes:
        if "changed_at" in change:
            change["changed_s"] = change.pop("changed_at") - time.time() + time.monotonic()
    return {"changes": changes}


def _start_times(services: RunningServices) -> dict[str, float]:
    """Return when systemd began to start each running system service."""
    times = {}
    for owner in services.owners:
        if owner.endswith(".service") and not UNMANAGED.fullmatch(owner):
            with suppress(OSError):
                times[owner] = os.lstat(INVOCATIONS + owner).st_mtime
    return times


def _find_runtime_directories(services: RunningServices) -> Iterator[Json]:
    """Yield each directory in /run that is older than a service with a socket or PID file in it."""
    started = _start_times(services)
    owners = {str(process.pid): owner for owner in started for process in services.owners[owner]}
    files = local_listeners(services)
    for path in glob.glob(PID_FILES):
        if os.path.isfile(path):
            files[path] = owners.get(read_text(path, 32).strip(), "")
    uses = {
        (match[1], owner)
        for path, owner in files.items()
        if owner in started and (match := _RUNTIME_DIRECTORY.match(path))
    }
    created = birth_times(sorted({directory for directory, _ in uses}))
    for directory, owner in sorted(uses):
        if created.get(directory, started[owner]) < started[owner] - 0.02:
            yield {
                "kind": "directory",
                "owner": owner,
                "path": directory,
                "changed_at": created[directory],
            }


def _find_dropped_groups(services: RunningServices) -> Iterator[Json]:
    """Yield each group that a service has, and that its user has left since its start."""
    edited_at = os.stat(GROUPS).st_mtime
    accounts = {
        owner: account
        for owner, started_at in _start_times(services).items()
        if started_at < edited_at
        and (account := credentials_of(services.owners[owner][0].pid))
        and len(account.groups) > 1
    }
    if not accounts:
        return
    command = show_arguments(("Id", "User", "Group", "SupplementaryGroups"), accounts)
    output = subprocess.run(command, capture_output=True, check=True).stdout
    for unit in parse_blocks(output.decode(errors="replace").split("\n")):
        with suppress(KeyError):  # it has no User=, or another check reports the missing user
            owner, user = unit["Id"], pwd.getpwnam(unit["User"])
            names = f"{unit['Group']} {unit['SupplementaryGroups']}".split()
            kept = {*os.getgrouplist(user.pw_name, user.pw_gid)}
            kept |= {account_id("group", name) or 0 for name in names}
            for gid in sorted(accounts[owner].groups - kept):
                device = _open_device_of_group(services, owner, gid)
                yield {
                    "kind": "group",
                    "owner": owner,
                    "path": device,
                    "group": account_name("group", gid),
                    "doubt": "" if device else "it does not need that group",
                }


def _open_device_of_group(services: RunningServices, owner: str, gid: int) -> str:
    """Return a device that a service has open, and that only a group gives it access to."""
    for process in services.owners[owner][:64]:
        for path in (path for path in process.descriptors if path.startswith("/dev/")):
            with suppress(OSError):
                status = os.stat(path)
                is_reserved = status.st_gid == gid and not status.st_mode & 0o006
                if is_reserved and status.st_uid != process.owner_ids[0]:
                    return path
    return ""


def _find_unwritable_files(services: RunningServices) -> Iterator[Json]:
    """Yield a file that each service holds for writing, and that its user could not open again.

    A service that starts as root may open its files, or correct their owner, before it drops that.
    """
    units = _start_times(services)
    for owner, processes in services.owners.items():
        container = services.container_of(owner)
        if (container["starts_as_root"] or container["user"]) if container else owner not in units:
            continue
        paths = (path for process in processes[:64] for path in _unwritable_files(process))
        path = next(paths, "") if credentials_of(processes[0].pid) else ""
        if path and (container or _starts_unprivileged(owner, path)):
            yield {"kind": "file", "owner": owner, "path": path}


def _unwritable_files(process: HostProcess) -> Iterator[str]:
    account, mounts = credentials_of(process.pid), None
    for link in glob.glob(f"/proc/{process.pid}/fd/*")[:256] if account else ():
        with suppress(OSError):
            # The mode of the link shows how it was opened. systemd opens the first three.
            is_written = os.lstat(link).st_mode & stat.S_IWUSR and int(os.path.basename(link)) > 2
            path = os.readlink(link) if is_written else ""
            if _NOT_ON_DISK.match(path) or not path.startswith("/") or path.startswith("/dev/"):
                continue
            mounts = mounts or mounts_of(process.pid)
            mount = mount_at(path, mounts)
            if mount is None or mount.is_remote or mount.type.startswith("fuse"):
                continue  # its server decides, and may hang
            status = os.stat(link)
            is_foreign = account and status.st_uid != account.user
            is_file = stat.S_ISREG(status.st_mode) and status.st_nlink
            if account and is_foreign and is_file and not account.allow(WRITE, link, status):
                yield path


def _starts_unprivileged(unit: str, path: str) -> bool:
    """Return whether neither systemd nor a command as root can prepare a unit's file."""
    names = ("User", "ExecStartPre", "StateDirectory", "LogsDirectory", "CacheDirectory")
    command = show_arguments(names, [unit])
    output = subprocess.run(command, capture_output=True, check=True, text=True).stdout
    settings = dict(line.partition("=")[::2] for line in output.splitlines())
    managed = (name for key in names[2:] for name in settings.get(key, "").split())
    is_prepared = settings.get("ExecStartPre") or any(f"/{name}/" in path for name in managed)
    return settings.get("User", "") not in ("", "root", "0") and not is_prepared


def _is_missing(path: str) -> bool:
    try:
        os.stat(path)
    except OSError as error:
        return isinstance(error, (FileNotFoundError, NotADirectoryError))
    return False


def _find_missing_sources(services: RunningServices) -> Iterator[Json]:
    """Yield each bind mount or device of a container whose path no longer exists on the host."""
    mounts = mounts_of("self")
    for key, container in services.containers.items():
        if container["one_off"] or container["engine"] not in ("docker", "podman"):
            continue
        change = {"kind": "source", "owner": f"container {key}"}
        for path in filter(_is_missing, container["devices"]):
            yield {**change, "path": path}
        for target, path in container["volumes"].items():
            if _NOT_ON_DISK.match(path):
                continue
            mount = mount_at(resolve(path, mounts), mounts)
            if mount is None or mount.is_remote or services.disks.reason_to_spare(mount):
                continue
            if not _is_missing(path):
                continue
            # A volume plugin's source may exist only in the engine's own mount namespace.
            inner = mount_at(target, mounts_of(container["pid"]))
            if inner and not inner.is_remote and any(inner.device == m.device for m in mounts):
                seen = f"/proc/{container['pid']}/root{target}"
                is_empty = os.path.isdir(seen) and not glob.glob(f"{glob.escape(seen)}/*")
                yield {**change, "path": path, "doubt": "an empty directory will do" * is_empty}


def _find_device_links(services: RunningServices) -> Iterator[Json]:
    """Yield each link in /dev that a service or container names, and that udev has not made."""
    for owner, processes in services.owners.items():
        if container := services.container_of(owner):
            words = [*container["devices"], *container["volumes"].values()]
        elif owner.endswith(".service") and not UNMANAGED.fullmatch(owner):
            words = [*processes[0].arguments, *processes[0].environment.values()]
        else:
            continue
        for path in sorted({*re.findall(r"(?<![\w/])/dev/[\w.:+/-]+", " ".join(words))}):
            with suppress(OSError):
                target, link = os.path.realpath(path), os.lstat(path)
                is_device = re.match("/dev/(?!pts/|null|shm/|fd/)", target)
                if not (stat.S_ISLNK(link.st_mode) and is_device) or path.startswith("/dev/std"):
                    continue
                record = udev_record(os.stat(target))
                if f"S:{path[5:]}" in read_text(record).splitlines():
                    continue
                doubt = "a program creates it"
                if os.path.exists(record):
                    rule = pending_udev_rule("SYMLINK", os.stat(record).st_mtime)
                    doubt = f"{rule} creates it" if rule else ""
                yield {
                    "kind": "link",
                    "owner": owner,
                    "path": path,
                    "changed_at": link.st_mtime,
                    "doubt": doubt,
                }
