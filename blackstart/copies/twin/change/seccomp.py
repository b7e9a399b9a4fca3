"""Forbid the socket families that a network namespace does not confine, such as vsock."""

import ctypes
import errno
import platform
import socket
import struct
from collections.abc import Sequence

from blackstart.copies.twin.site.sandbox_launcher import check, libc

SYS_SOCKET = {"x86_64": 41, "aarch64": 198}
LOAD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
ALLOW, FAIL = 0x7FFF0000, 0x50000
_NUMBER, _FIRST_ARGUMENT = 0, 16
_FAMILIES = (socket.AF_UNIX, socket.AF_INET, socket.AF_INET6, socket.AF_NETLINK)
_PR_SET_SECCOMP, _PR_SET_NO_NEW_PRIVS, _MODE_FILTER = 22, 38, 2


def restrict_socket_families() -> None:
    """Make socket(2) fail for other families, in this process and its children."""
    count = len(_FAMILIES)
    install(
        [
            (LOAD, 0, 0, _NUMBER),
            (JUMP_IF_EQUAL, 0, count + 2, SYS_SOCKET[platform.machine()]),
            (LOAD, 0, 0, _FIRST_ARGUMENT),
            *((JUMP_IF_EQUAL, count - at, 0, it) for at, it in enumerate(_FAMILIES)),
            (RETURN, 0, 0, FAIL | errno.EACCES),
            (RETURN, 0, 0, ALLOW),
        ]
    )


def install(program: Sequence[tuple[int, int, int, int]]) -> None:
    """Install a classic BPF program as a filter (seccomp(2)). Raises ``OSError``."""
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *it) for it in program))
    header = struct.pack("HP", len(program), ctypes.addressof(code))
    check(libc.prctl(_PR_SET_NO_NEW_PRIVS, *map(ctypes.c_ulong, (1, 0, 0, 0))), "prctl")
    check(libc.prctl(_PR_SET_SECCOMP, ctypes.c_ulong(_MODE_FILTER), header), "seccomp")
