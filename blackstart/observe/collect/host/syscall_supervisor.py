"""Run a configuration test so that it reaches no server but DNS.

A host runs this file with ``python3 -c``, so it must work on Python 3.9.

    NETWORK PROGRAM ARG...   NETWORK is ``dns`` or ``none``

A seccomp filter hands the program's network calls to this process (seccomp_unotify(2)), so the
program keeps its network namespace, with its addresses and resolvers. A request to any other server
is not sent: the program is stopped, a line on stderr names the server, and the exit status
is ``BLOCKED``. This stops a configuration's own code, but not a hostile program.

A log or PID file on a read-only file system is replaced with a file in memory. A test would
otherwise stop at its first log, and never notice that the directory of a later one is missing.
"""

from __future__ import annotations

import _thread
import ctypes
import errno
import fcntl
import os
import re
import signal
import stat
import struct
import sys
from collections.abc import Iterator
from contextlib import suppress

# Importing pathlib would slow down every test.
# ruff: noqa: PTH115, PTH123

BLOCKED, NOT_STARTED = 123, 127
MIN_KERNEL = (5, 5)
KILL_AFTER_S = 0.5
DNS_PORT, SYSLOG_PORT = 53, 514
ACCOUNT_SOCKETS = re.compile(r".*/(systemd/userdb/[^/]+|sss/pipes/nss|nslcd/socket|winbindd/pipe)")
RESOLVER_SOCKETS = re.compile(r".*/(nscd/socket|systemd/resolve/[^/]+|avahi-daemon/socket)")
OPTIONAL_SOCKETS = re.compile(
    r"/dev/log|.*/(systemd/(journal/[^/]+|notify)|dbus/system_bus_socket|\.setrans-unix)"
)
"""The sockets that libraries try on their own, and can do without."""

AF_UNSPEC, AF_UNIX, AF_INET, AF_INET6, AF_NETLINK = 0, 1, 2, 10, 16
ACT_ALLOW, ACT_NOTIFY, ACT_ERRNO, CMP_MASKED_EQ, ATTRIBUTE_NNP = (
    0x7FFF0000,
    0x7FC00000,
    0x50000,
    7,
    3,
)
NOTIF_RECV, NOTIF_SEND, NOTIF_ADDFD, FLAG_CONTINUE = 0xC0502100, 0xC0182101, 0x40182103, 1
OPENAT2, RESOLVE_IN_ROOT = 437, 0x10
NOTIFICATION = struct.Struct("=QIIiIQ6Q")
MESSAGE_HEADER, MMSGHDR_SIZE = struct.Struct("PI"), struct.calcsize("PIPNPNi0PI0P")
NETWORK_CALLS = ("connect", "bind", "sendto", "sendmsg", "sendmmsg", "write", "writev")
FLAGS_ARGUMENT = {"open": 1, "openat": 2}
"""The calls that open a file, with the position of their flags. The path precedes those."""

MFD_CLOEXEC = 1
libc = ctypes.CDLL(None, use_errno=True)


def read_memory(pid: int, address: int, size: int) -> bytes:
    """Return up to ``size`` bytes of a process's memory."""
    with open(f"/proc/{pid}/mem", "rb", buffering=0) as memory:
        return os.pread(memory.fileno(), size, address)


def read_addresses(pid: int, name: str, arguments: list[int]) -> Iterator[bytes]:
    """Yield each ``struct sockaddr`` that a network call names."""
    places = {"connect": [arguments[1:3]], "bind": [arguments[1:3]], "sendto": [arguments[4:6]]}
    count = {"sendmsg": 1, "sendmmsg": min(arguments[2] & 0xFFFFFFFF, 1024)}.get(name, 0)
    starts = (arguments[1] + index * MMSGHDR_SIZE for index in range(count))
    headers = [MESSAGE_HEADER.unpack(read_memory(pid, at, MESSAGE_HEADER.size)) for at in starts]
    for address, size in (*places.get(name, ()), *headers):
        if address and size:
            yield read_memory(pid, address, min(size, 128))


def parse_address(address: bytes) -> tuple[int, str, int]:
    """Split a ``struct sockaddr`` into its family, its host or path, and its port."""
    family = int.from_bytes(address[:2], sys.byteorder)
    if family == AF_UNIX:
        path = address[2:].partition(b"\0")[0] if address[2:3] != b"\0" else b"@" + address[3:]
        return family, re.sub(rb"[^!-~]", b"", path).decode(), 0
    if family not in (AF_INET, AF_INET6):
        return family, f"an address of family {family}", 0
    text = ctypes.create_string_buffer(46)
    host = address[4:8] if family == AF_INET else address[8:24]
    libc.inet_ntop(family, host.ljust(16, b"\0"), text, len(text))
    return family, text.value.decode(), int.from_bytes(address[2:4], "big")


def is_udp(descriptor: str) -> bool:
    """Return whether an entry of /proc/PID/fd is a UDP socket."""
    return os.getxattr(descriptor, "system.sockprotoname").startswith(b"UDP")


def is_read_only_log(pid: int, path: bytes, flags: int) -> bool:
    """Return whether a path is a log or PID file in an existing, read-only directory."""
    directory, name = os.path.split(path)
    is_log = flags & os.O_APPEND or name.endswith(b".pid")
    if not is_log or flags & os.O_TRUNC or not path.startswith(b"/"):
        return False
    root = os.open(f"/proc/{pid}/root", os.O_PATH)
    how = (ctypes.c_uint64 * 3)(os.O_PATH | os.O_DIRECTORY, 0, RESOLVE_IN_ROOT)
    parent = libc.syscall(OPENAT2, root, directory, how, ctypes.c_size_t(ctypes.sizeof(how)))
    os.close(root)
    if parent < 0:
        return False
    try:
        with suppress(FileNotFoundError):
            if not stat.S_ISREG(os.lstat(name, dir_fd=parent).st_mode):
                return False
        return bool(os.fstatvfs(parent).f_flag & os.ST_RDONLY)
    finally:
        os.close(parent)


class Supervisor:
    """Decides on the calls of the thread that has loaded the filter, and of its children.

    Attributes:
        blocked: The first server that the program tried to reach.
    """

    def __init__(self, *, allows_dns: bool) -> None:
        self.blocked = ""
        self._allows_dns = allows_dns
        self._names: dict[int, str] = {}
        self._udp_peers: dict[str, bytes] = {}
        self._listener = -1

    def start(self) -> None:
        """Load the filter into this thread, and serve it from another. Raises ``OSError``."""
        if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < MIN_KERNEL:
            raise OSError("the kernel is too old")
        loaded = _thread.allocate_lock()
        loaded.acquire()
        _thread.start_new_thread(self._serve, (loaded,))
        library = ctypes.CDLL("libseccomp.so.2")
        library.seccomp_init.restype = ctypes.c_void_p
        context = ctypes.c_void_p(library.seccomp_init(ACT_ALLOW))
        # Root's program may need to change its AppArmor profile or SELinux context.
        errors = [library.seccomp_attr_set(context, ATTRIBUTE_NNP, int(os.geteuid() != 0))]
        for name in (*NETWORK_CALLS, *FLAGS_ARGUMENT, "io_uring_setup"):
            number = library.seccomp_syscall_resolve_name(name.encode())
            self._names[number] = name
            action = ACT_ERRNO | errno.ENOSYS if name == "io_uring_setup" else ACT_NOTIFY
            position = FLAGS_ARGUMENT.get(name, 0)
            creates = struct.pack("=IIQQ", position, CMP_MASKED_EQ, os.O_CREAT, os.O_CREAT)
            count = int(name in FLAGS_ARGUMENT)
            errors.append(library.seccomp_rule_add_array(context, action, number, count, creates))
        if any(errors) or library.seccomp_load(context):
            raise OSError("the seccomp filter could not be loaded")
        self._listener = library.seccomp_notify_fd(context)
        loaded.release()

    def _serve(self, loaded: _thread.LockType) -> None:
        loaded.acquire()
        while True:
            # Both requests fail if a signal has interrupted the call.
            with suppress(OSError):
                notification = bytearray(NOTIFICATION.size)
                fcntl.ioctl(self._listener, NOTIF_RECV, notification)
                key, pid, _, number, _, _, *arguments = NOTIFICATION.unpack(notification)
                name = self._names.get(number, "")
                if name in FLAGS_ARGUMENT:
                    result = self._replace_log(key, pid, *arguments[FLAGS_ARGUMENT[name] - 1 :][:2])
                else:
                    result = self._filter_network_call(pid, name, arguments)
                fields = (0, 0, FLAG_CONTINUE) if result is None else (result, min(result, 0), 0)
                fcntl.ioctl(self._listener, NOTIF_SEND, struct.pack("=QqiI", key, *fields))

    def _replace_log(self, key: int, pid: int, address: int, flags: int) -> int | None:
        """Return the descriptor that replaces a log, or ``None`` to let the call proceed."""
        with suppress(OSError, OverflowError, ValueError):
            if is_read_only_log(pid, read_memory(pid, address, 4096).partition(b"\0")[0], flags):
                # Portable Pythons lack os.memfd_create. If this returns -1, open raises ValueError.
                with open(libc.memfd_create(b"log", MFD_CLOEXEC), "wb") as log:
                    request = struct.pack("=QIIII", key, 0, log.fileno(), 0, flags & os.O_CLOEXEC)
                    return int(fcntl.ioctl(self._listener, NOTIF_ADDFD, bytearray(request)))
        return None

    def _filter_network_call(self, pid: int, name: str, arguments: list[int]) -> int | None:
        """Return the negative error of a call that is denied, or ``None`` to let it proceed."""
        descriptor = f"/proc/{pid}/fd/{arguments[0] & 0xFFFFFFFF}"
        try:
            if not name:
                return self._block("an unknown address")
            addresses = list(read_addresses(pid, name, arguments))
            if name in ("bind", "connect") and is_udp(descriptor):
                if name == "bind":  # on the daemon's port, it would receive the clients' datagrams
                    return -errno.EADDRINUSE if parse_address(b"".join(addresses))[2] else None
                # This sends nothing, and getaddrinfo(3) does it to sort its results.
                self._udp_peers[os.readlink(descriptor)] = b"".join(addresses)
                return None
            if not addresses and self._udp_peers:
                addresses = [self._udp_peers.get(os.readlink(descriptor), b"")]
        except FileNotFoundError:
            return -errno.EBADF
        except (OSError, OverflowError, struct.error):
            return self._block("an unknown address")
        errors = () if name == "bind" else map(self._filter_address, addresses)
        return next(filter(None, errors), None)

    def _filter_address(self, address: bytes) -> int | None:
        family, host, port = parse_address(address)
        if family in (AF_UNSPEC, AF_NETLINK) or ACCOUNT_SOCKETS.fullmatch(host):
            return None
        if port == DNS_PORT or RESOLVER_SOCKETS.fullmatch(host):
            return None if self._allows_dns else -errno.ENETUNREACH
        if port == SYSLOG_PORT or OPTIONAL_SOCKETS.fullmatch(host):
            return -errno.ENOENT
        return self._block(f"{host} port {port}" if port else host)

    def _block(self, server: str) -> int:
        if not self.blocked:
            self.blocked = server
            os.kill(os.getpid(), signal.SIGTERM)
        return -errno.EPERM


def main(network: str, *command: str) -> int:
    """Run the command and return its exit status. None of its process group outlives it."""
    signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGTERM, signal.SIGALRM))
    supervisor = Supervisor(allows_dns=network == "dns")
    try:
        supervisor.start()
        defaults = (signal.SIGPIPE, signal.SIGXFSZ)
        child = os.posix_spawnp(
            command[0], command, os.environ, setpgroup=0, setsigmask=(), setsigdef=defaults
        )
    except OSError as error:
        print(error, file=sys.stderr)
        return NOT_STARTED

    def stop(number: int, _: object = None) -> None:
        with suppress(OSError):
            os.killpg(child, signal.SIGTERM if number == signal.SIGTERM else signal.SIGKILL)
        if number == signal.SIGTERM:
            signal.setitimer(signal.ITIMER_REAL, KILL_AFTER_S)

    for number in (signal.SIGTERM, signal.SIGALRM):
        signal.signal(number, stop)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT)  # the zombie keeps the group's id in use
    signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGTERM, signal.SIGALRM))
    stop(signal.SIGKILL)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if supervisor.blocked:
        # A single write keeps late output of the killed processes out of this line.
        os.write(2, f"\nit sends a request to {supervisor.blocked}\n".encode())
        return BLOCKED
    return status if status >= 0 else 128 - status


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
