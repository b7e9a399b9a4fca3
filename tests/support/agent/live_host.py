"""A fake host with a clock, accounts, file metadata, connections and Docker containers."""

import errno
import hashlib
import json
import os
import pwd
import stat
import struct
import time
from contextlib import ExitStack
from functools import cache
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.observe.hoststate.agent import (
    behaviour,
    behaviour_blocked,
    behaviour_evidence,
    behaviour_logs,
    behaviour_processes,
    behaviour_upcoming,
    behaviour_writes,
    unsaved,
)
from blackstart.observe.hoststate.agent.containers import DOCKER_SOCKET
from blackstart.observe.hoststate.behaviour.model import HostServiceBehaviour, ServiceBehaviour
from blackstart.observe.hoststate.behaviour.parse import parse_behaviour
from blackstart.observe.hoststate.model import UnsavedChange
from blackstart.observe.hoststate.subject_base import HostScriptOutput
from blackstart.observe.hoststate.subjects.unsaved_changes import parse_unsaved_changes
from tests.support.agent.fake_host import FakeHost
from tests.support.agent.fake_sock_diag import ESTABLISHED, LISTEN, UNCONNECTED, FakeSockDiag
from tests.support.agent.replay import http_server

NOW = 10_000
"""The seconds since the boot. All times of a ``LiveHost`` are on this clock."""
STARTED = 9_000
BOOTED_AT = 1_800_000_000 - NOW
"""The Unix time of the boot, which makes ``NOW`` 08:00 UTC."""
ADDRESS = "192.0.2.10"
APP_UID, APP_GID, DIALOUT, DOCKER = 1000, 1001, 20, 998
_ACL = "system.posix_acl_access"
_ACL_TAGS = {"user": 0x02, "owning group": 0x04, "group": 0x08}
_CLOCK_USERS = (
    *(behaviour, behaviour_blocked, behaviour_evidence, behaviour_logs, behaviour_processes),
    *(behaviour_upcoming, behaviour_writes, unsaved),
)


class FakeClock:
    """Replaces the ``time`` module. Only ``sleep`` advances it, and then calls ``on_sleep``."""

    CLOCK_BOOTTIME = time.CLOCK_BOOTTIME
    localtime = staticmethod(time.gmtime)

    def __init__(self) -> None:
        self.now, self.on_sleep = NOW, lambda: None

    def monotonic(self) -> float:
        return self.now

    def clock_gettime(self, _clock) -> float:
        return self.now

    def time(self) -> float:
        return BOOTED_AT + self.now

    def sleep(self, seconds: float) -> None:
        self.now = round(self.now + seconds, 6)
        self.on_sleep()


class LiveHost(FakeHost, ExitStack):
    """A host on which the agent is root. Use it as a context manager.

    Its files belong to root and date from the boot, unless ``set_status`` says otherwise.

    Attributes:
        docker_responses: Docker's response body for each request path; others give an error.
    """

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        ExitStack.__init__(self)
        self.clock, self.docker_responses = FakeClock(), {}
        self._statuses, self._acls, self._births, self._containers = {}, {}, {}, {}
        self.directory = directory / "root"
        # FakeRoot wraps these functions, so they receive real paths.
        for name in ("stat", "lstat"):
            monkeypatch.setattr(os, name, self._with_fake_status(getattr(os, name)))
        monkeypatch.setattr(os, "getxattr", self._getxattr)
        monkeypatch.setattr(os, "listxattr", lambda path: [_ACL] * (path in self._acls))
        super().__init__(directory, monkeypatch)
        self.sock_diag = FakeSockDiag(monkeypatch, self.network_of)
        for module in _CLOCK_USERS:
            monkeypatch.setattr(module, "time", self.clock)
        for module, name in (
            (behaviour_processes, "_account_names"),
            (behaviour_evidence, "_has_devices"),
        ):
            monkeypatch.setattr(module, name, cache(getattr(module, name).__wrapped__))
        monkeypatch.setattr(os, "geteuid", lambda: 0)
        monkeypatch.setattr(os, "defpath", os.environ["PATH"])
        self._add_accounts(monkeypatch)
        self.write("/dev/null")
        self.install("stat", "")

    def _add_accounts(self, monkeypatch: pytest.MonkeyPatch) -> None:
        users = {"app": SimpleNamespace(pw_name="app", pw_gid=APP_GID)}
        monkeypatch.setattr(pwd, "getpwnam", users.__getitem__)
        monkeypatch.setattr(os, "getgrouplist", lambda _, group: [group])
        self.write("/etc/passwd", f"root:x:0:0:::\napp:x:{APP_UID}:{APP_GID}:::\n")
        groups = {"root": 0, "app": APP_GID, "dialout": DIALOUT, "docker": DOCKER}
        self.write("/etc/group", "".join(f"{name}:x:{gid}:\n" for name, gid in groups.items()))

    def start(self, pid, command, *, started=STARTED, groups=(), capabilities=None, **options):
        """Add a process. Unless it is root's, it has the group ``app`` and no capabilities."""
        process = super().start(pid, command, **options)
        uid, ticks = options.get("uid", 0), round(started * os.sysconf("SC_CLK_TCK"))
        fields = f"S {process.parent} {'0 ' * 17}{ticks} 4096 1"
        self.write(f"/proc/{pid}/stat", f"{pid} ({process.name}) {fields}\n")
        default_capabilities = 0 if uid else (1 << 40) - 1
        status = {
            "Name": process.name,
            "Uid": "\t".join([str(uid)] * 4),
            "Gid": "\t".join([str(uid and APP_GID)] * 4),
            "Groups": " ".join(map(str, groups)),
            "CapEff": f"{default_capabilities if capabilities is None else capabilities:016x}",
        }
        self.write(f"/proc/{pid}/status", "".join(f"{key}:\t{status[key]}\n" for key in status))
        return process

    def start_container(
        self, pid, name, *, volumes=None, devices=(), address="", ports=None, **options
    ) -> str:
        """Add a Docker container with one process, and return its id."""
        container = hashlib.sha256(name.encode()).hexdigest()
        host_config = {"AutoRemove": options.pop("auto_remove", False)}
        host_config["Devices"] = [{"PathOnHost": path} for path in devices]
        document = {
            "Id": container,
            "Name": f"/{name}",
            "State": {"Running": True, "Pid": pid},
            "Config": {"Image": name, "User": options.pop("user", "app")},
            "HostConfig": host_config,
            "Mounts": [
                {"Type": "bind", "Destination": target, "Source": source}
                for target, source in (volumes or {}).items()
            ],
            "NetworkSettings": {
                "Networks": {"bridge": {"IPAddress": address}},
                "Ports": {key: [{"HostPort": str(port)}] for key, port in (ports or {}).items()},
            },
        }
        self.start(pid, options.pop("command", name), container=container, **options)
        self.serve_docker(f"/containers/{name}/json", json.dumps(document))
        self._containers[name] = name
        return container

    def serve_docker(self, path: str, body: str) -> None:
        if not self.docker_responses:
            self.servers[DOCKER_SOCKET] = self.enter_context(http_server(self._docker_response))
        self.docker_responses[path] = body

    def _docker_response(self, path: str) -> tuple[int, bytes]:
        status = 200 if path in self.docker_responses else 501
        return status, self.docker_responses.get(path, "{}").encode()

    def network_of(self, pid: int) -> str:
        return str(self.path(f"/proc/{pid}/ns/net").readlink())

    def mount(self, path, kind="ext4", *, pid=1, number=30, device="8:2", root="/") -> None:
        with self.path(f"/proc/{pid}/mountinfo").open("a") as table:
            table.write(f"{number} 20 {device} {root} {path} rw - {kind} source rw\n")

    def set_status(
        self, path, mode=None, *, uid=0, gid=0, modified=0, changed=None, device=0, acl=()
    ) -> None:
        """Set a file's metadata; create the file if necessary. ``mode`` may include its type."""
        file = self.path(path)
        if not (file.is_symlink() or file.exists()):
            file.touch()
        fields = {"st_uid": uid, "st_gid": gid, "st_rdev": device, "st_mtime": BOOTED_AT + modified}
        fields["st_ctime"] = BOOTED_AT + (modified if changed is None else changed)
        if mode is not None:
            fields["st_mode"] = mode | (stat.S_IFMT(mode) or stat.S_IFMT(file.lstat().st_mode))
        self._statuses[str(file)] = fields
        if acl:
            entries = (struct.pack("<HHI", _ACL_TAGS[tag], bits, who) for tag, who, bits in acl)
            self._acls[str(file)] = struct.pack("<I", 2) + b"".join(entries)

    def set_birth_time(self, path: str, born: float) -> None:
        self._births[path] = f"'{path}') echo '{BOOTED_AT + born:.3f} {path}';;"
        self.install(
            "stat", f"for path; do case $path in {' '.join(self._births.values())} esac; done"
        )

    def _with_fake_status(self, function):
        def call(path, **options):
            status = function(path, **options)
            if not (isinstance(path, str) and path.startswith(f"{self.directory}/")):
                return status
            fields = {name: getattr(status, name) for name in dir(status) if name[:3] == "st_"}
            fields |= {"st_uid": 0, "st_gid": 0, "st_mtime": BOOTED_AT, "st_ctime": BOOTED_AT}
            return SimpleNamespace(**fields | self._statuses.get(path, {}))

        return call

    def _getxattr(self, path: str, name: str) -> bytes:
        if name != _ACL or path not in self._acls:
            raise OSError(errno.ENODATA, os.strerror(errno.ENODATA))
        return self._acls[path]

    def open_file(self, pid, target, flags=os.O_RDONLY, *, number=None, mount=20, info="") -> None:
        """Give a process a file descriptor; by default the lowest free one from 3."""
        used = {int(link.name) for link in self.path(f"/proc/{pid}/fd").iterdir()}
        number = min({*range(3, len(used) + 4)} - used) if number is None else number
        self.link(f"/proc/{pid}/fd/{number}", target)
        self.write(f"/proc/{pid}/fdinfo/{number}", f"flags:\t0{flags:o}\nmnt_id:\t{mount}\n{info}")

    def open_socket(self, pid, inode=None, number=None) -> int:
        inode = inode or next(self.sock_diag.inodes)
        self.open_file(pid, f"socket:[{inode}]", number=number)
        return inode

    def bind(self, pid, port, address="0.0.0.0", transport="tcp", **descriptor) -> int:
        """Give a process a listener that sock_diag reports, and return its inode."""
        inode = self.open_socket(pid, **descriptor)
        state = LISTEN if transport == "tcp" else UNCONNECTED
        self.sock_diag.add_inet(pid, inode, state, (address, port), transport=transport)
        return inode

    def connect(self, pid, remote, *, local=ADDRESS, server=0, traffic=None, **descriptor) -> int:
        """Give a process a TCP connection, which the process ``server`` has accepted."""
        inode = self.open_socket(pid, **descriptor)
        source = local, 40000 + inode % 1000
        self.sock_diag.add_inet(pid, inode, ESTABLISHED, source, remote=remote, traffic=traffic)
        if server:
            self.accept(server, remote, source)
        return inode

    def accept(self, pid, local, client=("198.51.100.7", 50000), **descriptor) -> int:
        inode = self.open_socket(pid, **descriptor)
        self.sock_diag.add_inet(pid, inode, ESTABLISHED, local, remote=client)
        return inode

    def bind_unix(self, pid, path, mode=0o660, **status) -> int:
        """Give a process a listening Unix socket, and return its inode."""
        inode = self.open_socket(pid)
        self.sock_diag.add_unix(pid, inode, LISTEN, path)
        if path.startswith("/"):
            self.set_status(path, stat.S_IFSOCK | mode, **status)
            with self.path("/proc/net/unix").open("a") as table:
                table.write(f"0000: 00000002 00000000 00010000 0001 01 {inode} {path}\n")
        return inode

    def connect_unix(self, pid, path, server) -> None:
        """Connect two processes through a listener, or without a ``path`` by a socket pair."""
        client_end, server_end = self.open_socket(pid), self.open_socket(server)
        self.sock_diag.add_unix(pid, client_end, ESTABLISHED, peer=server_end)
        self.sock_diag.add_unix(server, server_end, ESTABLISHED, path, peer=client_end)

    def set_writes(self, pid: int, calls: int, size: int = 0) -> None:
        self.write(f"/proc/{pid}/io", f"wchar: {size or 100 * calls}\nsyscr: 7\nsyscw: {calls}\n")

    def services(self, **request):
        return super().services(
            **{"containers": self._containers, "addresses": [ADDRESS]} | request
        )

    def behaviour(self, **request) -> HostServiceBehaviour:
        """Return what the services do, without their output, as the controller parses it."""
        report = behaviour.describe_services(self.services(**request))
        return parsed_behaviour(report | {"now": NOW, "taken_at": 0, "requests": (0, 0)})

    def service(self, owner="app.service", **request) -> ServiceBehaviour:
        return self.behaviour(**request).services[owner]

    def unsaved_changes(self, **request) -> list[UnsavedChange]:
        """Return the unsaved changes, as the controller parses them."""
        services = self.services(**request)
        report = unsaved.read_unsaved_changes(services, behaviour.describe_services(services))
        changes = parse_unsaved_changes({"unsaved": report})
        assert changes.known, report
        return [*changes.value]


def parsed_behaviour(report) -> HostServiceBehaviour:
    return parse_behaviour(HostScriptOutput({}, {"behaviour": json.loads(json.dumps(report))}))
