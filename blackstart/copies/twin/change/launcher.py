"""Build the sandbox, run a command in it, and exit with that command's status.

Run as a module by ``sandbox``, with the descriptors of the request (JSON) and of a socket. Each
listener is sent through that socket, followed by ``READY`` or by the text of an error.
"""

import ctypes
import fcntl
import json
import os
import platform
import resource
import signal
import socket
import struct
import sys
from contextlib import suppress
from ipaddress import ip_address
from typing import Any

from blackstart.copies.twin.change import mirror, seccomp
from blackstart.copies.twin.site.sandbox_launcher import (
    PR_SET_PDEATHSIG,
    check,
    enter_namespaces,
    libc,
)

READY = b"ready"
_CLONE_NEWIPC, _CLONE_NEWPID = 0x8000000, 0x20000000
_PR_CAPBSET_DROP, _CAP_NET_ADMIN, _CAP_SYS_ADMIN = 24, 12, 21
_SIOCSIFFLAGS, _IFF_UP = 0x8914, 1
_RTM_NEWADDR, _REQUEST_ACK_CREATE, _IFA_LOCAL, _IFA_F_NODAD = 20, 0x405, 2, 2


def main(request: dict[str, Any], parent: socket.socket) -> int:
    """Enter the namespaces, and wait for their first process. Its end kills all the others."""
    if platform.machine() not in seccomp.SYS_SOCKET:
        raise OSError(f"the architecture {platform.machine()} is not supported")
    enter_namespaces(_CLONE_NEWPID | _CLONE_NEWIPC, as_root=False)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    check(libc.prctl(PR_SET_PDEATHSIG, int(signal.SIGKILL)), "prctl")
    if first := os.fork():
        parent.close()
        return _wait_for(first)
    check(libc.prctl(PR_SET_PDEATHSIG, int(signal.SIGKILL)), "prctl")
    mirror.enter()
    for number, (path, text) in enumerate(request["files"].items()):
        file = mirror.PRIVATE / f"file-{number}"
        file.write_text(text, errors="surrogateescape")
        file.chmod(0o644)
        with suppress(OSError):  # ssh or the resolver reports what is then missing
            mirror.cover(path, file)
    _listen_on_ports(request["ports"], parent)
    _listen_for_agents(request["agents"], parent)
    for capability in (_CAP_NET_ADMIN, _CAP_SYS_ADMIN):  # root keeps the others across exec
        check(libc.prctl(_PR_CAPBSET_DROP, ctypes.c_ulong(capability)), "prctl")
    seccomp.restrict_socket_families()
    parent.send(READY)  # fails if blackstart has died before the signals above were requested
    parent.close()
    defaults = (signal.SIGPIPE, signal.SIGXFSZ)  # Python ignores them
    command = ["sh", "-c", request["command"]]
    return _wait_for(os.posix_spawn("/bin/sh", command, os.environ, setsigdef=defaults))


def _wait_for(child: int) -> int:
    """Reap processes until ``child`` ends, and return its status as a shell would."""
    while (ended := os.wait())[0] != child:
        pass
    code = os.waitstatus_to_exitcode(ended[1])
    return code if code >= 0 else 128 - code


def _listen_on_ports(ports: list[tuple[str, int]], parent: socket.socket) -> None:
    """Give the loopback interface each address. There is no other interface and no route."""
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))
    for number, (address, port) in enumerate(ports):
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        try:
            _add_address(family, address)
            listener = socket.create_server((address, port), family=family)
        except OSError:
            if family == socket.AF_INET:
                raise
            continue  # this computer has no IPv6
        with listener:
            socket.send_fds(parent, [f"port {number}".encode()], [listener.fileno()])


def _add_address(family: int, address: str) -> None:
    """Add an address to the loopback interface, as ip(8) would; binding to it shows any error."""
    packed = ip_address(address).packed
    body = struct.pack("BBBBI", family, 8 * len(packed), _IFA_F_NODAD, 0, 1)
    body += struct.pack("HH", 4 + len(packed), _IFA_LOCAL) + packed
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW) as kernel:
        header = struct.pack("IHHII", 16 + len(body), _RTM_NEWADDR, _REQUEST_ACK_CREATE, 0, 0)
        kernel.send(header + body)
        kernel.recv(4096)


def _listen_for_agents(paths: list[str], parent: socket.socket) -> None:
    for number, path in enumerate(paths):
        own = mirror.PRIVATE / f"agent-{number}"
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(str(own))
            listener.listen()
            with suppress(OSError):
                mirror.cover(path, own)
            if path == os.environ.get("SSH_AUTH_SOCK"):
                os.environ["SSH_AUTH_SOCK"] = str(own)
            socket.send_fds(parent, [f"agent {number}".encode()], [listener.fileno()])


if __name__ == "__main__":
    with open(int(sys.argv[1]), "rb") as stream:  # noqa: PTH123
        given = json.load(stream)
    connection = socket.socket(fileno=int(sys.argv[2]))
    try:
        sys.exit(main(given, connection))
    except OSError as error:
        where = f"{error.filename}: " if error.filename else ""
        connection.send(f"{where}{error.strerror or error}".encode(errors="replace"))
        sys.exit(1)
