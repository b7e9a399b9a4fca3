"""Execute a command in new user, network and mount namespaces; exit with 3 if that fails.

Run as a script. The arguments are the parent's process id, the text of resolv.conf, the local
sockets that stay usable (joined by newlines), and the command. It is a process of its own because
a process that has threads cannot enter a user namespace.
"""

import ctypes
import os
import re
import resource
import signal
import sys
from contextlib import suppress
from pathlib import Path

PR_SET_PDEATHSIG = 1
CLONE_NEWNS, CLONE_NEWUSER, CLONE_NEWNET = 0x20000, 0x10000000, 0x40000000
MS_BIND, MS_REC, MS_PRIVATE = 0x1000, 0x4000, 0x40000
SCRATCH = Path("/dev/shm")  # noqa: S108 - a new tmpfs is mounted there
libc = ctypes.CDLL(None, use_errno=True)


def check(result: int, what: str) -> None:
    """Raise ``OSError`` if a system call has failed."""
    if result != 0:
        raise OSError(number := ctypes.get_errno(), f"{what}: {os.strerror(number)}")


def mount(source: str, target: object, kind: bytes | None, flags: int, options: str = "") -> None:
    """Call mount(2)."""
    paths = os.fsencode(source), os.fsencode(str(target))
    data = options.encode() or None
    check(libc.mount(*paths, kind, ctypes.c_ulong(flags), data), f"mount {target}")


def enter_namespaces(more: int = 0, *, as_root: bool = True) -> None:
    """Become root of new namespaces. That root has no privilege outside them, even if we are root.

    Real root keeps every id, so that it can still read other users' files. Only a process that
    stays outside may write such a map.

    Args:
        more: The flags of namespaces besides user, network and mount.
        as_root: If false, the process keeps its ids, and has its capabilities only until exec.
    """
    process, (entered, notify) = Path(f"/proc/{os.getpid()}"), os.pipe()
    maps = {"setgroups": "deny"}
    for name, own in (("uid_map", os.geteuid()), ("gid_map", os.getegid())):
        maps[name] = f"{0 if as_root else own} {own} 1"
    if os.geteuid() == 0:
        for name in ("uid_map", "gid_map"):
            ranges = map(str.split, (process / name).read_text().splitlines())
            maps[name] = "".join(f"{first} {first} {count}\n" for first, _, count in ranges)
    if (helper := os.fork()) == 0:
        status = 1
        try:
            os.close(notify)
            for name, text in maps.items() if os.read(entered, 1) else ():
                (process / name).write_text(text)
            status = 0
        finally:
            os._exit(status)
    check(libc.unshare(CLONE_NEWUSER | CLONE_NEWNET | CLONE_NEWNS | more), "unshare")
    os.write(notify, b"1")
    if os.waitpid(helper, 0)[1] != 0:
        raise OSError("the user and group ids could not be mapped")


def local_sockets() -> set[str]:
    """Return the Unix sockets in the file system, which a network namespace does not hide.

    The kernel lists a socket under the name that it was bound to. ssh renames its control sockets
    afterwards, so the directories are searched.
    """
    listed = os.fsdecode(Path("/proc/net/unix").read_bytes())
    names = re.findall(r"^\S+: (?:\w+ +){5}\d+ (/.*)$", listed, re.MULTILINE)
    usual = (Path("/run"), Path("/run/dbus"), Path("/run/libvirt"), Path.home() / ".ssh")
    found = set(names)
    for directory in {*usual, *(Path(name).parent for name in names)}:
        with suppress(OSError), os.scandir(directory) as entries:
            found |= {it.path for it in entries if not it.is_file() and not it.is_dir()}
    return {os.path.realpath(name) for name in found if _is_socket(name)}


def _is_socket(name: str) -> bool:
    try:
        return Path(name).is_socket()
    except OSError:
        return False


def main(parent: str, resolvers: str, usable: str, *command: str) -> None:
    """Set up the sandbox and execute the command in it."""
    hidden = local_sockets() - {os.path.realpath(name) for name in usable.splitlines()}
    enter_namespaces()
    mount("none", "/", None, MS_REC | MS_PRIVATE)
    for name in hidden:
        try:
            mount(os.devnull, name, None, MS_BIND)
        except OSError:
            if _is_socket(name):  # otherwise it has been removed meanwhile
                raise
    mount("tmpfs", SCRATCH, b"tmpfs", 0)
    (SCRATCH / "resolv.conf").write_text(resolvers)
    if Path("/etc/resolv.conf").exists():
        mount(str(SCRATCH / "resolv.conf"), "/etc/resolv.conf", None, MS_BIND)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # a core dump would hold the hosts' secrets
    check(libc.prctl(PR_SET_PDEATHSIG, int(signal.SIGKILL)), "prctl")
    if os.getppid() == int(parent):
        os.execv(command[0], command)  # noqa: S606


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except OSError as error:
        sys.stderr.write(
            f"no twin was booted, because the drills could not be isolated from the real network "
            f"({error.strerror or error}). Allow unprivileged user namespaces; "
            "see docs/how-to/twin-drills.md\n"
        )
    sys.exit(3)
