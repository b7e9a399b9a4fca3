"""Hide Linux's constants and ``/proc`` from each Python process that has this on its path."""

import errno
import os
import select
import signal
import socket
import sys
import time

LINUX_ONLY = {
    time: ("CLOCK_BOOTTIME", "CLOCK_TAI"),
    socket: (
        *("TCP_USER_TIMEOUT", "TCP_KEEPIDLE", "TCP_QUICKACK", "SO_BINDTODEVICE", "SO_PEERCRED"),
        *("SO_MARK", "SOCK_CLOEXEC", "SOCK_NONBLOCK", "AF_NETLINK", "AF_PACKET"),
    ),
    os: (
        *("O_PATH", "O_DIRECT", "O_NOATIME", "O_TMPFILE", "memfd_create", "pidfd_open", "pipe2"),
        *("sched_getaffinity", "posix_fadvise", "fdatasync", "getxattr", "listxattr", "setxattr"),
    ),
    select: ("epoll",),
    signal: ("SIGPWR", "SIGRTMIN", "sigtimedwait", "pidfd_send_signal"),
}


def _refuse_proc(path):
    if isinstance(path, str | bytes | os.PathLike) and os.fsdecode(path).startswith("/proc"):
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)


def _audit(event, arguments):
    if event in ("open", "os.listdir", "os.scandir"):
        _refuse_proc(arguments[0])


def _without_proc(function):
    def call(path, *arguments, **options):
        _refuse_proc(path)
        return function(path, *arguments, **options)

    return call


for module, names in LINUX_ONLY.items():
    for name in names:
        vars(module).pop(name, None)
    if hasattr(module, "__all__"):
        module.__all__ = [name for name in module.__all__ if name not in names]
for name in ("stat", "lstat", "readlink"):
    setattr(os, name, _without_proc(getattr(os, name)))
sys.addaudithook(_audit)
