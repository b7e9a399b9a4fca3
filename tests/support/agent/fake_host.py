"""A host made of files, with processes in /proc, on which the unchanged agent runs."""

import json
import os
import socket
import struct
from pathlib import Path

import pytest

from blackstart.observe.hoststate.agent import mounts
from blackstart.observe.hoststate.agent.processes import HostProcess, list_processes
from blackstart.observe.hoststate.agent.services import RunningServices
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from tests.support.agent.fake_network import FakeNetwork
from tests.support.agent.fake_root import FakeRoot

ROOT_MOUNT = "20 1 8:1 / / rw,relatime - ext4 /dev/sda1 rw\n"
AGENT_PID = 9999


def agent_request(**changes):
    """Return the request of a host's first read, as the agent receives it."""
    reader, state = HostStateReader(runner=None, host="host"), HostState()
    request = reader._request(state, None, None, {})
    request["clients"] = reader._request_for_clients(state, None, None)
    return json.loads(json.dumps(request | {"timeout_s": 30} | changes))


class FakeHost(FakeRoot):
    """A host on which only systemd and the agent run at first.

    ``PATH`` has only the installed programs, and only the addresses in ``servers`` can be reached.
    """

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(directory / "root", monkeypatch)
        self.servers = FakeNetwork(monkeypatch).servers
        self._programs = directory / "bin"
        self._programs.mkdir()
        self._inherited_path = os.environ["PATH"]
        monkeypatch.setenv("PATH", str(self._programs))
        monkeypatch.setattr(mounts, "_TABLES", {})
        monkeypatch.setattr(os, "getppid", lambda: AGENT_PID)
        monkeypatch.chdir(directory)
        self.write("/proc/1/mountinfo", ROOT_MOUNT)
        self.start(1, "systemd", unit="init.scope", parent=0)
        self.start(AGENT_PID, "python3", unit="session-1.scope")
        for name in ("self", "thread-self"):
            self.link(f"/proc/{name}", str(AGENT_PID))

    def install(self, name: str, script: str) -> None:
        """Add a program. Its shell script sees the real files and programs of this computer."""
        program = self._programs / name
        program.write_text(f"#!/bin/sh\nPATH='{self._inherited_path}'\n{script}\n")
        program.chmod(0o755)
        self.write(str(program), mode=0o755)  # for shutil.which()

    def start(
        self, pid, command, *, unit="", container="", parent=1, uid=0, cwd="/", environment=None
    ) -> HostProcess:
        """Add a process. One in a ``container``, given by its id, has its own root and network."""
        arguments = command.split() if isinstance(command, str) else command
        name, directory = Path(arguments[0]).name[:15], f"/proc/{pid}"
        group = f"docker-{container}.scope" if container else unit or f"{name}.service"
        variables = (environment or {}).items()
        self.write(f"{directory}/stat", f"{pid} ({name}) S {parent} {'0 ' * 17}{pid} 4096 1\n")
        ids = f"\t{uid}" * 4
        self.write(f"{directory}/status", f"Uid:{ids}\nGid:{ids}\n")
        self.write(f"{directory}/cgroup", f"0::/system.slice/{group}\n")
        self.write(f"{directory}/cmdline", "".join(f"{argument}\0" for argument in arguments))
        self.write(f"{directory}/environ", "".join(f"{key}={value}\0" for key, value in variables))
        root = f"/containers/{container}" if container else "/"
        network = f"/proc/networks/{container or 'host'}"
        for path in (f"{directory}/fd", network, f"{root}{cwd}"):
            self.path(path).mkdir(exist_ok=True)
        number = int(container[:6], 16) if container else 0
        links = {"exe": arguments[0], "root": root, "cwd": cwd, "net": network}
        links |= {f"ns/{kind}": f"{kind}:[{number}]" for kind in ("mnt", "net", "pid", "user")}
        for link, target in links.items():
            self.link(f"{directory}/{link}", target)
        if container:
            self.write(f"{directory}/mountinfo", ROOT_MOUNT)
        elif pid != 1:
            self.link(f"{directory}/mountinfo", "/proc/1/mountinfo")
        return next(process for process in list_processes() if process.pid == pid)

    def open_file(self, pid: int, target: str) -> None:
        """Give a process another file descriptor."""
        count = len([*self.path(f"/proc/{pid}/fd").iterdir()])
        self.link(f"/proc/{pid}/fd/{3 + count}", target)

    def listen(self, pid: int, port: int, transport="tcp", address="0.0.0.0") -> None:
        """Give a process a listening IPv4 socket. It exists only in the socket table."""
        (number,) = struct.unpack("=I", socket.inet_aton(address))
        state = {"tcp": "0A", "udp": "07"}[transport]
        inode = f"{pid}{port}{number}{int(state, 16)}"
        with self.path(f"/proc/{pid}/net/{transport}").open("a") as table:
            table.write(f" 0: {number:08X}:{port:04X} 00000000:0000 {state}{' 0' * 5} {inode}\n")
        self.open_file(pid, f"socket:[{inode}]")

    def services(self, **request) -> RunningServices:
        """Return what the agent finds on the host."""
        return RunningServices(agent_request(**request))
