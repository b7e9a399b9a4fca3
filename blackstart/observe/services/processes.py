"""Parse the list of a host's processes and connections."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field

_SSH_SERVER = re.compile(r'"(sshd|sshd-session|dropbear)"')
_BRACKETS = str.maketrans("", "", "[]")


@dataclass(slots=True)
class ServiceProcess:
    """A process, with the evidence of what it is for.

    Attributes:
        files: The devices that it has open, and the files that it has open to write.
        attached_to: For a Docker or Podman client, the container that it runs in the foreground.
        parent: The PID of such a client's parent.
    """

    pid: str
    cgroup: str = ""
    program: str = ""
    files: set[str] = field(default_factory=set)
    attached_to: str = ""
    parent: str = ""


def parse_processes(lines: Sequence[str]) -> dict[str, ServiceProcess]:
    """Return the processes by PID, from lines such as ``812/comm:nginx``."""
    processes: dict[str, ServiceProcess] = {}
    for match in filter(None, (re.match(r"(\d+)/(\w+):(.*)", line) for line in lines)):
        pid, name, value = match.groups()
        process = processes.setdefault(pid, ServiceProcess(pid))
        if name == "cgroup":  # a hybrid hierarchy has two, of which one may be the root
            process.cgroup = max(process.cgroup, value.split(":", 2)[-1], key=len)
        elif name == "comm":
            process.program = value
        elif name == "file":
            process.files.add(value.removesuffix(" (deleted)"))
        elif name == "client":
            process.parent, _, process.attached_to = value.partition(" ")
    return processes


def login_relays(lines: Sequence[str]) -> set[str]:
    """Return the PIDs at the other end of the ssh server's connections."""
    rows = [row for line in lines if len(row := line.replace("::ffff:", "").split(None, 5)) == 6]
    ends = {(row[3].translate(_BRACKETS), row[4].translate(_BRACKETS)): row[5] for row in rows}
    logins = [pair for pair, processes in ends.items() if _SSH_SERVER.search(processes)]
    return {pid for pair in logins for pid in re.findall(r"pid=(\d+)", ends.get(pair[::-1], ""))}
