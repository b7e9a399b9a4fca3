"""Find the directories that a service or container uses, and read them as it sees them.

The files of a directory are not counted if its path has a word such as ``cache``, ``temp``, ``log``
or ``queue`` (see ``walk.SCRATCH``). In a network mount, only the top level is counted, and only if
root can list it.
"""

from __future__ import annotations

import errno
import os
import posixpath
import re
import stat
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.linux.mounts import MountInfoEntry
from blackstart.observe.hoststate.agent.accounts import ProcessCredentials, credentials_of
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.agent.jobs import Json, describe_error, enter_root
from blackstart.observe.hoststate.agent.mounts import is_below, mount_at, mounts_of, resolve
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.agent.settings import configured_paths
from blackstart.observe.hoststate.agent.sqlite import measure_databases
from blackstart.observe.hoststate.agent.walk import SCRATCH, SCRATCH_FILE, count_files

MOST_PER_OWNER = 24
MOST_LINKED = 6
WORKING_DIRECTORY = "working directory"
_SYSTEM = re.compile(
    r"/(root|home|tmp|var|var/(lib|tmp|run)|run|srv|opt|mnt|media|dev/shm)?"
    r"|/(proc|sys|dev(?!/shm/)|etc|boot|s?bin|lib\w*|snap|nix|var/(log|cache|spool|backups)"
    r"|usr(?!/share/nginx/html|/local/apache2/htdocs|/src/)|run/(systemd|udev|user|credentials)"
    r"|(var/lib|(var/)?run)/(systemd|docker|containerd|containers|kubelet|rancher|dpkg|apt|snapd"
    r"|lx[cd]|lxcfs|incus|libvirt|machines|vz|dhcp|nfs|samba|sss|NetworkManager|rrdcached|cni))"
    r"(/.*)?|.*/(systemd-private-.*|site-packages.*|\.local/share/containers.*)"
)
_SYSTEM_VOLUME = re.compile(
    r"/|/(proc|sys|dev(?!/shm/)|var/log|var/lib/kubelet|usr|lib|boot)(/.*)?"
    r"|/(etc|tmp|(var/)?run(/udev|/dbus)?|var/lib/docker(/\w+)?)/?"
)
_NO_DATA = ("autofs", "tmpfs", "overlay", "nsfs", "squashfs", "proc", "sysfs", "devtmpfs")
_SYSTEM_UNITS = re.compile(
    r"(systemd-|user@|blackstart-|(serial-|container-|console-)?getty|dbus|polkit|docker\.|ssh"
    r"|containerd|podman|k3s|kubelet|snapd|lx[cd]|incus|libvirt|qemu|pve-?(container|guests))"
)
_PATH_VARIABLE = re.compile(
    r"(DIR(ECTORY)?|PATH|FOLDER|ROOT|DATA|HOME|DB|DATABASE|STORAGE|LOCATION)$"
)
_THROWAWAY_VARIABLES = ("CACHE_DIRECTORY", "LOGS_DIRECTORY", "TMPDIR")
_NEUTRAL_PREFIX = re.compile(r"/(tmp|var/tmp|run|var/run|dev/shm|mnt/cache)/")
"""Matches a start of a path that says nothing about the worth of the files below it."""
_VOLATILE = re.compile(r"/(tmp|var/tmp|run|var/run|dev/shm)/")
_LOOSE_DATABASE = re.compile(r"/(tmp|dev/shm)/[^/]+")
"""Matches a file in a shared directory, which is never counted as a whole."""
_DATA_ROLE = re.compile(r"(?i)open files|[^/]*(data|db|state|stor)")


def is_owner_with_data(unit: str) -> bool:
    """Return whether a unit is a service whose directories may hold the owner's data."""
    return unit.endswith(".service") and not _SYSTEM_UNITS.match(unit)


def used_paths(
    processes: Sequence[HostProcess], disks: FilesystemDeviceIndex | None = None
) -> Iterator[tuple[str, str, int]]:
    """Yield the role, path and process of each directory that a service may use.

    The role says how the service names it, so that a directory is still found after it has moved.
    No path is entered here, so it may turn out to be no directory.
    """
    first = processes[0]
    throwaway = [
        path
        for name in _THROWAWAY_VARIABLES
        for path in first.environment.get(name, "").split(":")
        if path not in ("", "/tmp")  # noqa: S108
    ]
    runtime = [*filter(None, first.environment.get("RUNTIME_DIRECTORY", "").split(":"))]
    for role, path, pid in _named_paths(processes, disks or FilesystemDeviceIndex({}, [])):
        # systemd empties a runtime directory at each stop, which a database in it does not expect.
        emptied = throwaway if _DATA_ROLE.match(role) else [*throwaway, *runtime]
        is_emptied = any(is_below(path, it) for it in emptied)
        if not (
            is_emptied or _is_scratch(role.partition(" /")[0], path) or _SYSTEM.fullmatch(path)
        ):
            yield role, path, pid


def _is_scratch(name: str, path: str) -> bool:
    """Return whether the name or the place of a directory marks its files as disposable."""
    return SCRATCH.search(f"{name} {_NEUTRAL_PREFIX.sub('/', path, 1)}") is not None


def _linked_paths(
    directory: str, links: Mapping[str, str], mounts: Sequence[MountInfoEntry]
) -> Json:
    """Return, by role, where a directory continues: at symbolic links, and at mounts inside it."""
    found = {}
    for mount in mounts:
        name = mount.path.removeprefix(f"{directory}/")
        is_data = mount.type == "tmpfs" or mount.type not in _NO_DATA
        if name != mount.path and is_data and not (_is_scratch(name, "") or ".zfs/" in name):
            found[f"mount {mount.path}"] = mount.path
    for name, text in links.items():
        link = posixpath.join(directory, name)
        target = posixpath.normpath(posixpath.join(posixpath.dirname(link), text))
        is_inside = is_below(target, directory)
        if not (is_inside or _SYSTEM.fullmatch(target) or _is_scratch(name, target)):
            found[f"link {link}"] = target
    return dict([*found.items()][:MOST_LINKED])


def _named_paths(
    processes: Sequence[HostProcess], disks: FilesystemDeviceIndex
) -> Iterator[tuple[str, str, int]]:
    distinct = list({(it.name, it.link("cwd")): it for it in reversed(processes)}.values())[::-1]
    for number, process in enumerate(distinct[:8]):
        of = f" of {process.name}" if number else ""
        if not process.unit.startswith("cron"):
            yield WORKING_DIRECTORY + of, process.link("cwd"), process.pid
        for before, word in zip(process.arguments, process.arguments[1:]):
            match = re.fullmatch(r"(?:(--?[\w.-]+)=)?(/[^\s:,]*[^\s:,/])/?", word)
            if match:
                option = match[1] or (before if re.fullmatch(r"--?[\w.-]+", before) else "")
                yield f"option {option or match[2]}{of}", match[2], process.pid
    first = processes[0]
    for name, value in first.environment.items():
        if _PATH_VARIABLE.search(name) and re.fullmatch(r"/[^:\s]+", value) and name != "HOME":
            yield f"variable {name}", value.rstrip("/"), first.pid
    state = f"/var/lib/{re.split('[@.]', first.unit)[0]}"
    for process in distinct[:8]:
        files = [it for it in process.descriptors if it[:1] == "/" and it[-1] != ")"]
        files = [path for path in files if CANARY_PREFIX not in path]
        lasting = [it for it in files if not _VOLATILE.match(it) or it.endswith((".db", ".sqlite"))]
        for path in sorted({posixpath.dirname(it) for it in lasting}, key=len)[:4]:
            yield f"open files in {path}", path, process.pid
        for path in sorted(filter(_LOOSE_DATABASE.fullmatch, lasting))[:4]:
            if not SCRATCH_FILE.search(posixpath.splitext(posixpath.basename(path))[0]):
                yield f"open files in {path}", path, process.pid
    if not first.container:
        yield f"state in {state}", state, first.pid
        for name, path in configured_paths(first, disks).items():
            yield f"setting {name}", path, first.pid


def volume_paths(
    volumes: Mapping[str, str], mounts: Sequence[MountInfoEntry], earlier: Mapping[str, str]
) -> list[Json]:
    """Return a container's volumes and the mounts inside them, without those of the host's system.

    ``volumes`` maps targets to sources. ``earlier`` has the baseline's paths by role, so that the
    place of a mount that is gone is still read.
    """
    shares = [it.path for it in mounts if it.is_remote]
    # What is mounted inside a share appears at its first use, and a snapshot likewise.
    inner = [
        it.path
        for it in mounts
        if it.type not in _NO_DATA and "/.zfs/" not in it.path
        if not any(is_below(posixpath.dirname(it.path), share) for share in shares)
    ]
    known = [path for role, path in earlier.items() if role.startswith("volume ")]
    found = []
    for path in dict.fromkeys([*volumes, *known, *inner]):
        target = max((it for it in volumes if is_below(path, it)), key=len, default="")
        if target and not _SYSTEM_VOLUME.fullmatch(volumes[target]):
            source = volumes[target] and volumes[target] + path.removeprefix(target)
            is_scratch = _is_scratch(path, "" if "/volumes/" in source else source)
            scratch = {"uncounted": "scratch"} if is_scratch else {}
            found.append({"role": f"volume {path}", "path": path, "source": source, **scratch})
    return found[: len(volumes) + MOST_PER_OWNER]


@dataclass(frozen=True)
class ProcessPathReader:
    """Reads the paths of one process in a child process. ``excluded`` paths are the host's."""

    pid: int
    disks: FilesystemDeviceIndex
    excluded: Sequence[str]

    def read(self, paths: Mapping[str, Json], *, remote: bool) -> Json:
        """Return what is at each ``path``, by role. ``source`` is a volume's path on the host.

        ``worker`` is the process that opens the files, if that is another one.
        Unless ``remote`` is set, a path on a network mount is only marked as such, so that each can
        be read by a job of its own.
        """
        with _opened("/proc/self/fdinfo") as descriptors:
            return self._read_paths(paths, descriptors, remote=remote)

    def _read_paths(self, paths: Mapping[str, Json], descriptors: int, *, remote: bool) -> Json:
        mounts, on_host = mounts_of(self.pid), mounts_of("self")
        sources = {
            role: _stat_source(it.get("source", ""), on_host, remote=remote)
            for role, it in paths.items()
        }
        readers = {role: credentials_of(it.get("worker", self.pid)) for role, it in paths.items()}
        if any(role.startswith(WORKING_DIRECTORY) for role in paths):
            os.chdir(f"/proc/{self.pid}/cwd")
        enter_root(self.pid)
        found: Json = {}
        for role, wanted in paths.items():
            # Resolving a path reads its directories, so a disk that holds it is asked first.
            is_spared = self.disks.reason_to_spare(mount_at(wanted["path"], mounts))
            path = wanted["path"] if is_spared else resolve(wanted["path"], mounts)
            mount = mount_at(path, mounts)
            if any(is_below(wanted.get("source") or path, it) for it in self.excluded):
                found[role] = {"skipped": "compare.exclude_paths"}
            elif mount and mount.type == "autofs" and mount.private and "source" in wanted:
                # The host's automounter cannot reach into this container.
                found[role] = {"kind": "directory", "file_system": mount.type}
            elif reason := self.disks.reason_to_spare(mount):
                found[role] = {"skipped": reason}
            elif mount is not None and mount.is_remote and not remote:
                found[role] = {"remote": True}
            else:
                # A process that entered a directory before a late mount still sees what is beneath.
                start = "." if role.startswith(WORKING_DIRECTORY) else path
                source = wanted.get("source") or path
                is_counted = "uncounted" not in wanted
                place = _ProcessPathLocation(
                    start, path, source, sources[role], is_counted, readers[role]
                )
                found[role] = self._read_place(place, mounts, descriptors)
        return found

    def _read_place(
        self, place: _ProcessPathLocation, mounts: Sequence[MountInfoEntry], descriptors: int
    ) -> Json:
        try:
            with _opened(place.start) as opened:
                status = os.fstat(opened)
                with open(os.open(str(opened), os.O_RDONLY, dir_fd=descriptors)) as info:
                    number = re.findall(r"mnt_id:\s*(\d+)", info.read())
            mount = next((it for it in mounts if [it.id] == number), None)
            found: Json = {
                "kind": _kind(status.st_mode),
                "file_system": self.disks.identity(mount) if mount else "",
                "is_remote": bool(mount and mount.is_remote),
                "writable": mount.writable if mount else True,
                "detached": place.inode not in (None, (status.st_dev, status.st_ino)),
            }
            if found["is_remote"]:
                os.statvfs(place.start)  # unlike a listing, this always queries the server
                # A share that the host has mounted anew can still work through the old mount.
                found["detached"] = False
            return found | (self._count(place, found, mounts) if place.is_counted else {})
        except OSError as error:
            if isinstance(error, PermissionError) and os.geteuid():
                return {"skipped": "reading it requires root"}
            missing = error.errno in (errno.ENOENT, errno.ENOTDIR)
            found = {"kind": "missing"} if missing else {"error": describe_error(error).lower()}
            return found | {"detached": place.inode is not None}

    def _count(
        self, place: _ProcessPathLocation, found: Json, mounts: Sequence[MountInfoEntry]
    ) -> Json:
        """Count the files at a place. Raises ``OSError``."""
        if found["kind"] == "file" and not found["is_remote"]:
            database = measure_databases({"": place.start})
            counts: Json = {"files": 1, "empty": int(not os.stat(place.start).st_size)}
            return counts | database if any(database["sqlite"].values()) else counts
        if found["kind"] != "directory":
            return {}
        skipped = _names_below(place.path, (it.path for it in mounts))
        skipped |= _names_below(place.on_host, self.excluded)
        try:
            counts = count_files(
                place.start, skipped.__contains__, shallow=found["is_remote"], reader=place.reader
            )
        except PermissionError:  # as on a share with root_squash
            return {"uncounted": "denied"}
        inner = () if found["is_remote"] else mounts
        return counts | {"links": _linked_paths(place.path, counts["links"], inner)}


@dataclass(frozen=True)
class _ProcessPathLocation:
    start: str
    path: str
    on_host: str
    inode: tuple[int, int] | None
    is_counted: bool
    reader: ProcessCredentials | None


def _names_below(directory: str, paths: Iterable[str]) -> set[str]:
    prefix = directory.rstrip("/") + "/"
    return {it.removeprefix(prefix) for it in paths if it.startswith(prefix)}


@contextmanager
def _opened(path: str) -> Iterator[int]:
    descriptor = os.open(path, os.O_PATH)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _stat_source(
    source: str, mounts: Sequence[MountInfoEntry], *, remote: bool
) -> tuple[int, int] | None:
    """Return the host's device and inode at a volume's source, if that is safe to read."""
    path = resolve(source, mounts) if source else ""
    mount = mount_at(path, mounts)
    if mount is None or mount.type == "autofs" or (mount.is_remote and not remote):
        return None
    with suppress(OSError):
        if mount.is_remote:
            os.statvfs(path)
        status = os.stat(path)
        return status.st_dev, status.st_ino
    return None


def _kind(mode: int) -> str:
    kinds = {stat.S_IFDIR: "directory", stat.S_IFREG: "file", stat.S_IFSOCK: "socket"}
    return kinds.get(stat.S_IFMT(mode), "device")
