"""Add mounts, disks, volumes, accounts and I/O errors to the fake host."""

import ctypes
import errno
import os
import pwd
import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.linux.mounts import parse_mountinfo
from blackstart.observe.hoststate.agent import mounts, settings
from blackstart.observe.hoststate.agent.jobs import TIMED_OUT
from tests.support.agent.fake_host import AGENT_PID, FakeHost

HANG = RuntimeError(TIMED_OUT)
"""Ends a job with the result of a timeout, without the wait."""
STALE = OSError(errno.ESTALE, "Stale file handle")
DENIED = PermissionError(errno.EACCES, "Permission denied")
ASLEEP = "its disk may be asleep"
_SYS_OPEN_TREE, _AT_FDCWD, _OPEN_TREE_CLONE = 428, -100, 1


class StorageHost(FakeHost):
    """A host on which the agent runs as root, and can inspect and clone mounts.

    A mount is only a line of the mount table. The files below its mount point therefore serve both
    as its content and as the files that it hides.
    """

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self._monkeypatch, self._errors, self._pods, self._users = monkeypatch, {}, {}, {}
        self._fdinfo, self._real_root = directory / "fdinfo", str(directory / "root")
        # These lie beneath the fake root's redirection, so they receive real paths.
        monkeypatch.setattr(os, "open", self._with_descriptor_files(os.open))
        for name in ("open", "stat", "statvfs", "chdir", "scandir"):
            monkeypatch.setattr(os, name, self._with_errors(name, getattr(os, name)))
        super().__init__(directory, monkeypatch)
        libc = SimpleNamespace(syscall=self._open_tree)
        monkeypatch.setattr(ctypes, "CDLL", lambda *_, **__: libc)
        monkeypatch.setattr(settings, "_list_directory", settings._list_directory.__wrapped__)
        monkeypatch.setattr(pwd, "getpwnam", self._users.__getitem__)
        self.log_in_as(0)
        self.add_user("root", 0, home="/root")

    def log_in_as(self, uid: int) -> None:
        """Set the effective user of the agent."""
        self._monkeypatch.setattr(os, "geteuid", lambda: uid)

    def add_user(self, name: str, uid: int, gid: int = 0, home: str = "") -> None:
        home = home or f"/home/{name}"
        self._users[name] = pwd.struct_passwd((name, "x", uid, gid, "", home, "/bin/sh"))
        self.mkdir(home)

    def mkdir(self, path: str) -> None:
        self.path(path).mkdir(exist_ok=True)

    def mount(self, path, kind, source="none", *, device="0:50", options="rw", pid=1) -> None:
        """Add a mount to the table of a process. ``options`` may end with optional fields."""
        table = self.path(f"/proc/{pid}/mountinfo")
        lines = table.read_text().splitlines()
        line = f"{20 + len(lines)} 20 {device} / {path} {options} - {kind} {source} rw"
        table.write_text("\n".join([*lines, line, ""]))
        self.mkdir(f"/proc/{pid}/root{path}")
        mounts._TABLES.clear()

    def mount_sleeping_disk(self, path: str) -> None:
        self.write("/sys/block/sdb/dev", "8:16\n")
        self.write("/sys/block/sdb/queue/rotational", "1\n")
        self.write("/sys/block/sdb/device/power/runtime_status", "suspended\n")
        self.mount(path, "ext4", "/dev/sdb", device="8:16")

    def fail(self, call: str, path: str, error: Exception) -> None:
        """Make a function of ``os``, or ``open_tree``, raise an error for a path."""
        self._errors[call, str(self.path(path))] = error

    def start_pod(self, pid, command, *, name="app", volumes=(), disposable=(), addresses=()):
        """Add a pod's container, whose owner is ``container NAME``."""
        container = f"{pid:06x}".ljust(64, "0")
        self.start(pid, command, container=container)
        self.write(f"/proc/{pid}/cgroup", f"0::/kubepods.slice/cri-{container}.scope\n")
        self._pods[name] = {
            **{"engine": "kubernetes", "id": container, "name": name, "image": name, "logs": ""},
            "addresses": dict.fromkeys(addresses, ""),
            "volumes": dict(volumes),
            "disposable": [*disposable],
        }

    def bind(self, source: str, pid: int, target: str) -> None:
        """Make a path of the host and a path of a container the same directory."""
        inside = f"/proc/{pid}/root{target}"
        self.mkdir(inside)
        self.link(source, str(self.path(inside)).removeprefix(self._real_root))

    def services(self, **request):
        return super().services(**{"pods": self._pods} | request)

    def _with_errors(self, name, function):
        def call(path, *arguments, **options):
            if error := self._errors.get((name, str(path).rstrip("/"))):
                raise error
            return function(path, *arguments, **options)

        return call

    def _with_descriptor_files(self, open_path):
        """Serve /proc/self/fd and /proc/self/fdinfo, which differ between the agent's forks."""
        process = f"{self._real_root}/proc/{AGENT_PID}"

        def call(path, flags, *arguments, **options):
            fdinfo = self._fdinfo / str(os.getpid())
            if path == f"{process}/fdinfo":
                fdinfo.mkdir(parents=True, exist_ok=True)
                return open_path(fdinfo, flags)
            if str(path).startswith(f"{process}/fd/"):
                path = path.replace(process, "/proc/self")
            descriptor = open_path(path, flags, *arguments, **options)
            if flags == os.O_PATH and fdinfo.exists():
                mount = self._mount_holding(Path(f"/proc/self/fd/{descriptor}").readlink())
                (fdinfo / str(descriptor)).write_text(f"pos:\t0\nmnt_id:\t{mount.id}\n")
            return descriptor

        return call

    def _mount_holding(self, real_path: Path):
        path, pid = str(real_path).removeprefix(self._real_root), 1
        if match := re.fullmatch(r"/containers/(\w{6})\w+(.*)", path):
            path, pid = match[2], int(match[1], 16)
        table = Path(f"{self._real_root}/proc/{pid}/mountinfo").read_text()
        return mounts.mount_at(path or "/", parse_mountinfo(table.splitlines()))

    def _open_tree(self, number: int, start: int, directory: bytes, flags: int) -> int:
        path = str(self.path(os.fsdecode(directory)))
        is_valid = (number, start) == (_SYS_OPEN_TREE, _AT_FDCWD) and flags & _OPEN_TREE_CLONE
        if not is_valid or ("open_tree", path) in self._errors:
            return -1
        return os.open(path, os.O_RDONLY)
