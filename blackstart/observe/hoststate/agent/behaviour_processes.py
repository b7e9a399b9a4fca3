"""Read the processes of a service: their age, their accounts, and the files that they hold."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cache, cached_property
from itertools import islice

from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.linux.mounts import MountInfoEntry
from blackstart.observe.hoststate.agent.jobs import Json, read_text
from blackstart.observe.hoststate.agent.mounts import is_below, mount_at, mounts_of
from blackstart.observe.hoststate.agent.processes import HostProcess

MOST_DESCRIPTORS = 2048
MOST_FILES = 200
LOG_FILE = re.compile(r"\.(log|err)$|/logs?/")
SESSION = re.compile(r"(session|tmux-spawn)-.*\.scope")
UNMANAGED = re.compile(rf"{SESSION.pattern}|(cron|crond|ssh|sshd)\.service")
"""Matches the units whose processes a login or cron has started."""
INTERPRETER = re.compile(r"python|node|nodejs|ruby|perl|php|java|dotnet|(ba|da|a)?sh")
_UNIMPORTANT = re.compile(
    r"/(proc|sys|memfd:|dmabuf|run/systemd|\[)|.*\.journal~?$|.* \(deleted\)$|/$"
    r"|/dev/(null|zero|full|u?random|tty|console|kmsg|shm/.*|mqueue/.*)$"
)
_VARIABLE = re.compile(r"[0-9A-Za-z]{20,}|[0-9a-f-]{8,}(?![a-z])|\d+(?![a-z]{3})")
_DYNAMIC_IDS = range(61184, 65520)


class ProcessFileDescriptors:
    """A process with its open descriptors, by number.

    Attributes:
        sockets: The inode of each socket.
        first_listener: The lowest descriptor that accepts connections, if there is one.
    """

    def __init__(self, process: HostProcess) -> None:
        self.process, self.pid = process, process.pid
        self.links = _read_descriptors(process.pid)
        self.sockets = {
            number: int(link[8:-1]) for number, link in self.links.items() if link[:8] == "socket:["
        }
        self.first_listener: int | None = None

    @property
    def shares_host_network(self) -> bool:
        """Return whether the process is in the network namespace of the host's init."""
        return self.process.link("ns/net") == HostProcess(1, 0, "", "", "").link("ns/net")

    @cached_property
    def age_s(self) -> float:
        """Return the seconds since the process started, or 0 if it has ended."""
        fields = read_text(f"/proc/{self.pid}/stat").rpartition(") ")[2].split()
        if len(fields) < 20:
            return 0.0
        return time.clock_gettime(time.CLOCK_BOOTTIME) - int(fields[19]) / os.sysconf("SC_CLK_TCK")

    @cached_property
    def first_inode(self) -> int:
        """Return the inode of the oldest socket or pipe, which usually dates from the start."""
        pipes = (int(link[6:-1]) for link in self.links.values() if link.startswith("pipe:["))
        return min((*self.sockets.values(), *pipes), default=0)

    @cached_property
    def _program(self) -> str:
        name = self.process.program.removesuffix(" (deleted)")
        name = self.process.name if name in ("", "busybox", "coreutils") else name
        return name.rstrip("0123456789.-") or name

    @cached_property
    def script(self) -> str:
        """Return the script that an interpreter runs. Other arguments may be secret."""
        arguments = self.process.arguments[1:] if INTERPRETER.fullmatch(self._program) else []
        for argument in arguments:
            if argument in ("-c", "-e", "-ec", "-r"):
                break
            if not argument.startswith("-"):
                return argument if re.fullmatch(r"[\w/.@-]+", argument) else ""
        return ""

    @cached_property
    def name(self) -> str:
        """Return the name of the program and of its script, without version numbers."""
        return f"{self._program} {generalise(os.path.basename(self.script))}".strip()


def _read_descriptors(pid: int) -> dict[int, str]:
    links = {}
    with suppress(OSError):
        directory = os.open(f"/proc/{pid}/fd", os.O_RDONLY)
        try:
            with os.scandir(directory) as entries:
                for entry in islice(entries, MOST_DESCRIPTORS):
                    try:
                        links[int(entry.name)] = os.readlink(entry.name, dir_fd=directory)
                    except FileNotFoundError:
                        continue
        finally:
            os.close(directory)
    return links


def generalise(path: str) -> str:
    """Replace the numbers and generated names in a path, which change with time, by ``*``."""
    return _VARIABLE.sub("*", path).encode(errors="replace").decode()


def describe_processes(holders: Sequence[ProcessFileDescriptors]) -> Json:
    """Describe the oldest process of each program, with the accounts of all that run it."""
    programs: Json = {}
    for holder in holders:
        status = read_text(f"/proc/{holder.pid}/status")
        ids = re.search(r"(?s)\nUid:\s\d+\s(\d+).*\nGid:\s\d+\s(\d+).*\nGroups:([\d \t]*)", status)
        if ids is None:
            continue
        delay_s = round(holders[0].age_s - holder.age_s)
        program = programs.setdefault(
            holder.name, {"id": holder.pid, "delay_s": delay_s, "accounts": {}}
        )
        groups = program["accounts"].setdefault(_account_name(holder, "passwd", int(ids[1])), {})
        for group in map(int, (ids[2], *ids[3].split())) if ids[1] != "0" else ():
            groups[_account_name(holder, "group", group)] = group
    return programs


def _account_name(holder: ProcessFileDescriptors, table: str, number: int) -> str:
    if number in _DYNAMIC_IDS:
        return "dynamic"
    names = {"0": "root"} if holder.process.container else _account_names(table)
    return names.get(str(number), str(number))


@cache
def _account_names(table: str) -> dict[str, str]:
    """Map ids to names from a local file, because a directory service may be down."""
    rows = re.findall(r"(?m)^([^:\n]+):[^:\n]*:(\d+):", read_text(f"/etc/{table}"))
    return {number: name for name, number in reversed(rows)}


def describe_files(holders: Sequence[ProcessFileDescriptors], excluded: Sequence[str]) -> Json:
    """Describe the open files, devices and watched file systems. None of them is accessed."""
    files: Json = {}
    seen = set()
    for holder in holders:
        for number, path in holder.links.items():
            if path == "anon_inode:inotify":
                for mount in _watched_mounts(holder, number):
                    watch = {"kind": "watch", "holder": holder.name, "is_remote": mount.is_remote}
                    files.setdefault(f"{generalise(mount.path)}/", watch)
            if path[0] != "/" or path in seen or _UNIMPORTANT.match(path) or CANARY_PREFIX in path:
                continue
            is_terminal = number < 3 and path.startswith("/dev/pts/")
            if is_terminal or any(is_below(path, directory) for directory in excluded):
                continue
            seen.add(path)
            name = generalise(path)
            if name in files:
                files[name]["count"] += 1
            elif len(files) < MOST_FILES and (file := _describe_file(holder, number)):
                files[name] = file
    return files


def _describe_file(holder: ProcessFileDescriptors, number: int) -> Json:
    info = read_text(f"/proc/{holder.pid}/fdinfo/{number}", 4096)
    fields = re.search(r"flags:\s+(\d+)\nmnt_id:\s+(\d+)", info)
    if fields is None:
        return {}
    path, flags, mounts = holder.links[number], int(fields[1], 8), mounts_of(holder.pid)
    actual = next((mount for mount in mounts if mount.id == fields[2]), None)
    visible = mount_at(path, [mount for mount in mounts if path.startswith(mount.path)])
    mode = "append" if flags & os.O_APPEND else "write" if flags & os.O_ACCMODE else "read"
    return {
        "kind": "device" if path.startswith("/dev/") else "file",
        "holder": holder.name,
        "count": 1,
        "descriptor": number,
        "first_listener": holder.first_listener,
        "mode": mode,
        "is_locked": "\nlock:" in info,
        "is_remote": bool(actual and actual.is_remote),
        "beneath": visible.path if actual and visible and _covers(visible, actual) else "",
    }


def _covers(upper: MountInfoEntry, lower: MountInfoEntry) -> bool:
    """Return whether a mount shows other files than those that ``lower`` has at its place."""
    if upper is lower or upper.type == "autofs" or not is_below(upper.path, lower.path):
        return False
    hidden = os.path.normpath(os.path.join(lower.root, os.path.relpath(upper.path, lower.path)))
    return (upper.device, upper.root) != (lower.device, hidden)


def _watched_mounts(holder: ProcessFileDescriptors, number: int) -> Iterator[MountInfoEntry]:
    info = read_text(f"/proc/{holder.pid}/fdinfo/{number}", 1 << 15)
    for device in {int(text, 16) for text in re.findall(r"sdev:(\w+) ", info)}:
        name = f"{device >> 20}:{device & 0xFFFFF}"
        mounts = [mount for mount in mounts_of(holder.pid) if mount.device == name]
        if mounts and not any(_UNIMPORTANT.match(mount.path) for mount in mounts):
            yield from mounts[-4:]
