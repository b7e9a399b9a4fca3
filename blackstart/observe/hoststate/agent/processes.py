"""List the processes of services and containers, and their listening sockets."""

from __future__ import annotations

import os
import re
import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from itertools import islice

from blackstart.observe.hoststate.agent.jobs import read_text

MOST_DESCRIPTORS = 512
_CONTAINER = re.compile(r"/(?:docker[-/]|libpod-(?:payload-)?)([0-9a-f]{64})")
_GUEST = re.compile(r"/(lxc[./]|machine\.slice/(?!libpod)|qemu\.slice|incus\.)|\w{64}.*kubepods")
_POD = re.compile(r"kubepods.*?([0-9a-f]{64})")
_LISTENING = {"tcp": "0A", "udp": "07"}


@dataclass
class HostProcess:
    """A process. ``unit`` is its systemd unit, and ``container`` the id of its container."""

    pid: int
    parent: int
    name: str
    unit: str
    container: str
    in_pod: bool = False

    @cached_property
    def arguments(self) -> list[str]:
        """Return the command line."""
        return read_text(f"/proc/{self.pid}/cmdline", 8192).rstrip("\0").split("\0")

    @cached_property
    def program(self) -> str:
        """Return the file name of the executable."""
        return os.path.basename(self.link("exe"))

    @cached_property
    def environment(self) -> dict[str, str]:
        """Return the environment. It holds secrets, so no value but a path may leave the host."""
        entries = read_text(f"/proc/{self.pid}/environ", 1 << 16).split("\0")
        return {key: value for key, _, value in (it.partition("=") for it in entries)}

    @cached_property
    def descriptors(self) -> list[str]:
        """Return the targets of the open file descriptors: paths, and ``socket:[INODE]``."""
        with suppress(OSError), os.scandir(f"/proc/{self.pid}/fd") as entries:
            return [self.link(f"fd/{it.name}") for it in islice(entries, MOST_DESCRIPTORS)]
        return []

    @cached_property
    def owner_ids(self) -> tuple[int, int]:
        """Return the effective user and group ids."""
        status = read_text(f"/proc/{self.pid}/status")
        user, group = re.findall(r"(?m)^[UG]id:\s+\d+\s+(\d+)", status)
        return int(user), int(group)

    def link(self, name: str) -> str:
        """Return the target of a link in the process's directory of /proc, or nothing."""
        try:
            return os.readlink(f"/proc/{self.pid}/{name}")
        except OSError:
            return ""

    def option(self, *names: str) -> str:
        """Return the value of a command-line option, or nothing."""
        for word, following in zip(self.arguments, [*self.arguments[1:], ""]):
            key, equals, value = word.partition("=")
            if key in names:
                return value if equals else following
        return ""


@dataclass(frozen=True)
class ListeningSocket:
    """A listening socket; ``transport`` is ``tcp`` or ``udp``.

    ``device`` is the index of the interface to which it is bound, if that is known.
    """

    transport: str
    address: str
    port: int
    inode: str
    device: int = 0


def list_processes() -> list[HostProcess]:
    """Return the processes in order of their start, without kernel threads and those of guests."""
    found = []
    for pid in (int(name) for name in os.listdir("/proc") if name.isdigit()):
        head, _, tail = read_text(f"/proc/{pid}/stat").rpartition(") ")
        fields = tail.split()
        if len(fields) < 21 or fields[20] == "0":  # it has ended, or has no memory of its own
            continue
        groups = re.findall(r"(?m)^(?:0:|\d+:name=systemd):(.*)", read_text(f"/proc/{pid}/cgroup"))
        group = max(groups, key=len, default="")
        pod = _POD.search(group)
        container = pod or _CONTAINER.search(group)
        if _GUEST.search(group):
            continue
        units = [it for it in group.split("/") if it.endswith((".service", ".scope"))]
        process = HostProcess(
            pid=pid,
            parent=int(fields[1]),
            name=head.partition("(")[2],
            unit=units[-1] if units else "",
            container=container[1] if container else "",
            in_pod=pod is not None,
        )
        found.append((int(fields[19]), pid, process))
    return [process for _, _, process in sorted(found)]


def _read_socket_table(pid: int | str, table: str) -> str:
    """Return at least the listeners of a table. The kernel lists them before TCP connections."""
    path = f"/proc/{pid}/net/{table}"
    start = read_text(path, 1 << 16)
    has_connection = table.startswith("tcp") and re.search(r":\w{4} 0[1-9] ", start)
    return start if has_connection or len(start) < 1 << 16 else read_text(path, 8 << 20)


def listening_sockets(pid: int | str) -> Iterator[ListeningSocket]:
    """Yield the listening sockets in the network namespace of a process."""
    for table in ("tcp", "tcp6", "udp", "udp6"):
        pattern = rf"(?m)^ *\d+: (\w+):(\w+) 0+:0000 {_LISTENING[table[:3]]}(?: +\S+){{5}} (\d+)"
        for at, port, inode in re.findall(pattern, _read_socket_table(pid, table)):
            words = (int(at[start : start + 8], 16) for start in range(0, len(at), 8))
            packed = b"".join(struct.pack("=I", word) for word in words)
            family = socket.AF_INET if len(packed) == 4 else socket.AF_INET6
            address = socket.inet_ntop(family, packed).removeprefix("::ffff:")
            yield ListeningSocket(table[:3], address, int(port, 16), f"socket:[{inode}]")
