"""Run a program of a container's image with no more privileges than a daemon in that container.

A host runs this file as root with ``python3 -c``, so it must work on Python 3.9.

    list PID...                      print the daemons among these processes, with their arguments
    run PID NETWORK PROGRAM ARG...   run a program; NETWORK is ``none`` for an empty namespace

The image is untrusted. The program gets the daemon's user namespace, ids, cgroup, seccomp profile
and security label, a subset of its capabilities, and a read-only copy of its mounts. Its PID and
IPC namespaces are new, so it cannot reach the daemon's processes, and its children end with it.
If any of that fails, nothing runs, and the exit status is ``NOT_RUN``. The mode ``run``
is started by ``syscall_supervisor.py``, which restricts what the program can reach.
"""

from __future__ import annotations

import ctypes
import json
import os
import re
import shlex
import signal
import stat
import sys
from contextlib import suppress
from typing import Any, NoReturn

# Importing pathlib would slow down every test.
# ruff: noqa: PTH110, PTH115, PTH116, PTH118, PTH119, PTH120, PTH121, PTH123

NOT_RUN = 125
MAX_OUTPUT = 65536
MIN_FREE_MEMORY = 32 << 20
ALIASES = {"redis-check-rdb": "redis-server", "valkey-check-rdb": "valkey-server"}
"""Debian's servers are links to these files."""
KEPT_CAPABILITIES = sum(1 << bit for bit in (0, 1, 3, 6, 7, 10, 18))
"""CHOWN, DAC_OVERRIDE, FOWNER, SETGID, SETUID, NET_BIND_SERVICE and SYS_CHROOT."""
DENIED_CALLS = ("listen", "keyctl", "add_key", "request_key")
"""A test must neither accept the daemon's clients nor use the keyring of the ssh session."""

CLONE_NEWNS, CLONE_NEWIPC, CLONE_NEWPID, CLONE_NEWNET = 0x20000, 1 << 27, 1 << 29, 1 << 30
OPEN_TREE, MOVE_MOUNT, OPENAT2, MOUNT_SETATTR = 428, 429, 437, 442
AT_FDCWD, AT_RECURSIVE, MS_PRIVATE, MNT_DETACH, READ_ONLY_NOSUID = -100, 0x8000, 1 << 18, 2, 3
PR_SET_PDEATHSIG, PR_SET_DUMPABLE, PR_SET_KEEPCAPS, PR_CAPBSET_DROP = 1, 4, 8, 24
PR_CAPBSET_READ, PR_SET_NO_NEW_PRIVS = 23, 38
SECCOMP_ACTIONS = {"ALLOW": 0x7FFF0000, "LOG": 0x7FFF0000, "ERRNO": 0x50000, "TRAP": 0x30000}
SECCOMP_ACTIONS |= {"KILL": 0, "KILL_THREAD": 0, "KILL_PROCESS": 0x80000000}
SECCOMP_OPERATORS = ("", "NE", "LT", "LE", "EQ", "GE", "GT", "MASKED_EQ")

libc = ctypes.CDLL(None, use_errno=True)


class SandboxError(Exception):
    """The daemon's command or confinement cannot be reproduced."""


class NotADaemonError(Exception):
    """The process is not one that a Docker or Podman container starts as its daemon."""


class SeccompCondition(ctypes.Structure):
    """``struct scmp_arg_cmp`` of libseccomp."""

    _fields_ = (
        *((name, ctypes.c_uint) for name in ("index", "operator")),
        *((name, ctypes.c_uint64) for name in ("first", "second")),
    )


def call(name: str, *arguments: object) -> int:
    """Call a function of the C library. Raises ``OSError``."""
    values = (ctypes.c_long(value) if isinstance(value, int) else value for value in arguments)
    result: int = getattr(libc, name)(*values)
    if result < 0:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")
    return result


def read(path: str) -> str:
    """Return the content of a file."""
    with open(path, "rb") as file:
        return os.fsdecode(file.read())


def write(path: str, text: str) -> None:
    """Write to a control file of the kernel."""
    with open(path, "wb", buffering=0) as file:
        file.write(text.encode())


def read_status(process: str) -> dict[str, list[str]]:
    """Parse the status file in a process's directory."""
    rows = (line.partition(":") for line in read(f"{process}/status").split("\n"))
    return {key: value.split() for key, _, value in rows}


def read_words(path: str) -> list[str]:
    """Split a process's command line or environment."""
    return read(path).rstrip("\0").split("\0")


def shares_namespace(kind: str, process: str, other: str = "/proc/self") -> bool:
    """Return whether two processes are in the same namespace."""
    return os.path.samefile(f"{process}/ns/{kind}", f"{other}/ns/{kind}")


class Daemon:
    """A process that a Docker or Podman container started, with the container's OCI configuration.

    Raises ``NotADaemonError`` for any other process, including a daemon's workers.
    """

    def __init__(self, pid: str) -> None:
        # The descriptor keeps referring to this process if its id is reused.
        self.process = f"/proc/self/fd/{os.open(f'/proc/{pid}', os.O_RDONLY)}"
        self.status = read_status(self.process)
        directory, name = os.path.split(os.readlink(f"{self.process}/exe"))
        name = name.removesuffix(" (deleted)")
        self.name = ALIASES.get(name, name)
        self.program = os.path.join(directory, self.name)
        if os.path.samefile(f"{self.process}/exe", f"/proc/{self.status['PPid'][0]}/exe"):
            raise NotADaemonError("a worker")
        if self.name == "httpd" and "libapr" not in read(f"{self.process}/maps"):
            raise NotADaemonError("not Apache")
        ancestors = [pid]
        while ancestors[-1] != "1":
            ancestors.append(read_status(f"/proc/{ancestors[-1]}")["PPid"][0])
        # A process in a container can take any name, so the outermost monitor counts.
        names = [read(f"/proc/{ancestor}/comm").strip() for ancestor in ancestors]
        monitors = [at for at, name in enumerate(names) if name in ("conmon", "containerd-shim")]
        if not monitors:
            raise NotADaemonError("in a container of another engine")
        self.monitor = f"/proc/{ancestors[monitors[-1]]}"
        if len(monitors) > 1 or not shares_namespace("pid", self.monitor):
            raise NotADaemonError("in a nested container or a guest")
        if self._read_bundle(is_podman=names[monitors[-1]] == "conmon") not in ancestors:
            raise NotADaemonError("started by exec")

    def _read_bundle(self, *, is_podman: bool) -> str:
        """Read the container's name and configuration, and return the id of its first process."""
        words = read_words(f"{self.monitor}/cmdline")
        options, root = dict(zip(words, words[1:])), f"{self.monitor}/root"
        if is_podman:
            self.spec = json.loads(read(f"{root}{options['-b']}/config.json"))
            if self.spec.get("annotations", {}).get("io.container.manager") != "libpod":
                raise NotADaemonError("a pod of CRI-O")
            self.container = options["-n"]
            return read(root + options["-p"]).strip()
        if not options["-namespace"].startswith("moby"):
            raise NotADaemonError("not Docker's")
        self.spec = json.loads(read(f"{self.monitor}/cwd/config.json"))
        sources = "\n".join(mount.get("source", "") for mount in self.spec["mounts"])
        homes = re.findall(r"(?m)^(.*)/containers/\w{64}/", sources) or ["/var/lib/docker"]
        settings = read(f"{root}{homes[0]}/containers/{options['-id']}/config.v2.json")
        self.container = json.loads(settings)["Name"].lstrip("/")
        return read(f"{self.monitor}/cwd/init.pid").strip()

    def arguments(self) -> list[str]:
        """Return the daemon's arguments, even if it has replaced them with a title."""
        title, *arguments = read_words(f"{self.process}/cmdline")
        if " " not in title:
            return arguments
        if match := re.fullmatch(r"nginx: master process \S+(.*)", title.strip()):
            options = re.split(r" (-[cegp]) ", match[1])
            if not options[0]:
                return options[1:]
        if match := re.fullmatch(r"sshd: \S+(.*) \[listener\].*", title):
            return match[1].split()
        command: list[str] = self.spec["process"]["args"]
        if command[-2:-1] == ["-c"] and not re.search(r"[$`;&|<>*\n]", command[-1]):
            command = shlex.split(command[-1])
        for index, word in enumerate(command):
            if os.path.basename(word) == self.name:
                return command[index + 1 :]
        raise SandboxError(f"the arguments of {self.name} are unknown")

    def environment(self) -> dict[str, str]:
        """Return the daemon's variables, and the container's for those that a title overwrote."""
        entries = (*self.spec["process"].get("env", ()), *read_words(f"{self.process}/environ"))
        # With these variables, HAProxy would act as a reloaded master.
        pattern = re.compile(r"(?s)(?!HAPROXY_(?:MWORKER|PROCESSES|STARTUPLOGS))([\w.-]+)=(.*)")
        return {match[1]: match[2] for match in map(pattern.fullmatch, entries) if match}

    def start_directory(self) -> str:
        """Return the directory in which the daemon started. Most daemons leave it; nginx stays."""
        if self.name == "nginx":
            return os.readlink(f"{self.process}/cwd")
        return self.environment().get("PWD") or str(self.spec["process"].get("cwd", "/"))

    def open_replaced_files(self) -> dict[str, int]:
        """Open the bind-mounted files that an editor has replaced, by their path in the container.

        The container still sees the old file, but its next start mounts the new one.
        """
        trees = {}
        for mount in self.spec["mounts"]:
            source, target = mount.get("source", ""), mount["destination"]
            is_bind = {"bind", "rbind"} & {mount.get("type"), *mount.get("options", ())}
            if not is_bind or re.match(r"/(dev|proc|sys)(/|$)", target):
                continue
            current = os.stat(f"{self.monitor}/root{source}")
            if stat.S_ISSOCK(current.st_mode) or self._has_mounted(current, target):
                continue
            # Root must not open a file for an ordinary user, or follow a container's link.
            is_rootful = read_status(self.monitor)["Uid"][0] == "0"
            if (
                stat.S_ISREG(current.st_mode)
                and is_rootful
                and shares_namespace("user", self.process)
            ):
                file = os.open(source, os.O_PATH)
                if os.readlink(f"/proc/self/fd/{file}") == source:
                    trees[target] = call("syscall", OPEN_TREE, file, b"", 0x1001)  # clone this fd
                    continue
            raise SandboxError(f"{source} was replaced after the container started")
        return trees

    def _has_mounted(self, source: os.stat_result, target: str) -> bool:
        root = os.open(f"{self.process}/root", os.O_PATH)
        # openat2(2) with RESOLVE_IN_ROOT, because links are relative to the container's root.
        how = (ctypes.c_uint64 * 3)(os.O_PATH, 0, 0x10)
        file = call("syscall", OPENAT2, root, os.fsencode(target), how, ctypes.sizeof(how))
        return os.path.samestat(source, os.fstat(file))


def compile_seccomp(library: ctypes.CDLL, profile: dict[str, Any]) -> ctypes.c_void_p:
    """Translate an OCI seccomp profile as runc does, for the native architecture only."""

    def action_of(name: str, errno: int | None) -> int:
        action = SECCOMP_ACTIONS.get(name.removeprefix("SCMP_ACT_"))
        if action is None:
            raise SandboxError(f"its seccomp profile uses {name}")
        return action | (1 if errno is None else errno) if name == "SCMP_ACT_ERRNO" else action

    default = action_of(profile["defaultAction"], profile.get("defaultErrnoRet"))
    library.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(library.seccomp_init(default))
    for rule in profile.get("syscalls") or ():
        action = action_of(rule["action"], rule.get("errnoRet"))
        conditions = [
            SeccompCondition(
                argument["index"],
                SECCOMP_OPERATORS.index(argument["op"].removeprefix("SCMP_CMP_")),
                argument.get("value", 0),
                argument.get("valueTwo", 0),
            )
            for argument in rule.get("args") or ()
        ]
        # Several conditions on one argument are alternatives.
        is_single = len({condition.index for condition in conditions}) == len(conditions)
        groups = [conditions] if is_single else [[condition] for condition in conditions]
        for name in rule["names"] if action != default else ():
            number = library.seccomp_syscall_resolve_name(name.encode())
            for group in groups if number != -1 else ():
                array = (SeccompCondition * len(group))(*group)
                error = library.seccomp_rule_add_array(context, action, number, len(group), array)
                if error and action != SECCOMP_ACTIONS["ALLOW"]:
                    raise SandboxError(f"libseccomp rejects its rule for {name}")
    return context


def find_cgroup(daemon: Daemon) -> str:
    """Return the directory of the daemon's cgroup, unless a test would be frozen in it."""
    cgroup = re.search(r"(?m)^0::(/.*)", read(f"{daemon.process}/cgroup"))
    if cgroup is None or not os.path.exists("/sys/fs/cgroup/cgroup.controllers"):
        raise SandboxError("needs cgroup v2")
    path = f"/sys/fs/cgroup{cgroup[1]}"
    with suppress(FileNotFoundError):
        if "frozen 1" in read(f"{path}/cgroup.events"):
            raise SandboxError("it is paused")
    return path


def join_cgroup(daemon: Daemon) -> None:
    """Adopt the daemon's resource limits and device rules, unless that could exhaust its memory."""
    directory = path = find_cgroup(daemon)
    needed = max(MIN_FREE_MEMORY, int(daemon.status["RssAnon"][0]) << 10)
    while directory.startswith("/sys/fs/cgroup/"):
        with suppress(FileNotFoundError):
            if (limit := read(f"{directory}/memory.max").strip()) != "max":
                used = re.findall(r"(?m)^(?:anon|shmem) (\d+)", read(f"{directory}/memory.stat"))
                if int(limit) - sum(map(int, used)) < needed:
                    raise SandboxError("too close to its memory limit")
        directory = os.path.dirname(directory)
    write("/proc/self/oom_score_adj", "1000")
    write(f"{path}/cgroup.procs", "0")


def adopt_security_label(daemon: Daemon) -> None:
    """Make the next program run with the daemon's AppArmor profile or SELinux context."""
    if daemon.spec["process"].get("apparmorProfile", "unconfined") != "unconfined":
        profile = read(f"{daemon.process}/attr/apparmor/current").rpartition(" (")[0]
        write("/proc/self/attr/apparmor/exec", f"exec {profile}")
        return
    try:
        label = read(f"{daemon.process}/attr/current")
    except OSError:
        if daemon.spec["process"].get("selinuxLabel"):
            raise
        return  # the kernel has no security module
    if label != read("/proc/self/attr/current"):
        write("/proc/self/attr/exec", label)


def set_mount_attributes(attributes: int, propagation: int) -> None:
    """Change every mount of the present namespace."""
    values = (ctypes.c_uint64 * 4)(attributes, 0, propagation, 0)
    call("syscall", MOUNT_SETATTR, AT_FDCWD, b"/", AT_RECURSIVE, values, ctypes.sizeof(values))


def copy_mounts(namespace: int, root: os.stat_result, replaced_files: dict[str, int]) -> None:
    """Enter a private, read-only copy of a container's mounts."""
    call("setns", namespace, CLONE_NEWNS)
    if not os.path.samestat(root, os.stat("/")):
        raise SandboxError("the daemon has changed its root directory")
    call("unshare", CLONE_NEWNS)
    set_mount_attributes(0, MS_PRIVATE)
    for target, tree in replaced_files.items():
        call("umount2", os.fsencode(target), MNT_DETACH)
        call("syscall", MOVE_MOUNT, tree, b"", AT_FDCWD, os.fsencode(target), 0x14)  # from this fd
    # This has none of the kernel's files, which container engines mask.
    call("mount", b"proc", b"/proc", b"proc", 0, b"subset=pid")
    set_mount_attributes(READ_ONLY_NOSUID, MS_PRIVATE)


def set_capabilities(mask: int) -> None:
    """Set the effective and permitted capabilities, and clear the inheritable ones."""
    call("capset", (ctypes.c_uint32 * 2)(0x20080522, 0), (ctypes.c_uint32 * 6)(mask, mask))


def drop_privileges(status: dict[str, list[str]], user_namespace: int | None) -> None:
    """Adopt a process's ids and user namespace, and those of its capabilities that a test needs."""
    call("prctl", PR_SET_KEEPCAPS, 1, 0, 0, 0)
    os.setgroups([int(group) for group in status["Groups"]])
    os.setresgid(*[int(status["Gid"][1])] * 3)
    os.setresuid(*[int(status["Uid"][1])] * 3)
    call("prctl", PR_SET_DUMPABLE, 0, 0, 0, 0)
    kept = int(status["CapEff"][0], 16) & KEPT_CAPABILITIES
    set_capabilities(kept | 1 << 8 | 1 << 21)  # SETPCAP and SYS_ADMIN, for the next two steps
    if user_namespace is not None:
        call("setns", user_namespace, 0)
    for bit in range(64):
        if not kept >> bit & 1 and libc.prctl(PR_CAPBSET_READ, bit, 0, 0, 0) > 0:
            call("prctl", PR_CAPBSET_DROP, bit, 0, 0, 0)
    set_capabilities(kept)
    call("prctl", PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    call("prctl", PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)


def execute(daemon: Daemon, command: list[str], *, has_network: bool, is_quiet: bool) -> NoReturn:
    """Confine this process, the first of a new PID namespace, and replace it with the command."""
    profile = daemon.spec["linux"].get("seccomp")
    inherited = int(read_status("/proc/self")["Seccomp_filters"][0]) - 1  # without the supervisor's
    if int(daemon.status["Seccomp_filters"][0]) > inherited + bool(profile):
        raise SandboxError("the daemon has a seccomp filter of its own")
    library = ctypes.CDLL("libseccomp.so.2")
    denials = [{"names": DENIED_CALLS, "action": "SCMP_ACT_ERRNO"}]
    profiles = ({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": denials}, profile)
    filters = [compile_seccomp(library, each) for each in profiles if each]
    environment, directory = daemon.environment(), daemon.start_directory()
    root, python = os.stat(f"{daemon.process}/root"), os.stat("/proc/self/exe")
    namespaces = {
        kind: os.open(f"{daemon.process}/ns/{kind}", os.O_RDONLY)
        for kind in ("mnt", "net", "uts", "user")
        if kind == "mnt" or not shares_namespace(kind, daemon.process)
    }
    replaced_files = daemon.open_replaced_files()
    adopt_security_label(daemon)
    join_cgroup(daemon)
    for kind in {"uts", "net"} & namespaces.keys():
        call("setns", namespaces[kind], 0)
    call("unshare", CLONE_NEWIPC | (0 if has_network else CLONE_NEWNET))
    sys.meta_path.clear()  # from here on, an import would run the image's code
    copy_mounts(namespaces["mnt"], root, replaced_files)
    drop_privileges(daemon.status, namespaces.get("user"))
    os.closerange(3, os.sysconf("SC_OPEN_MAX"))
    # With a descriptor of the host's /dev/null, the program could change that file's mode.
    for number in (0, 1) if is_quiet else (0,):
        os.dup2(os.open(os.devnull, os.O_RDWR), number)
    os.chdir(directory)
    search = (os.path.dirname(daemon.program), *environment.get("PATH", os.defpath).split(":"))
    paths = (os.path.join(place, command[0]) for place in search)
    path = next(filter(os.path.isfile, paths), None)
    if path is None:
        raise SandboxError(f"the image has no {command[0]}")
    # A link or a script could start the host's Python through /proc/self/exe (CVE-2019-5736).
    program = os.open(path, os.O_RDONLY)
    if os.read(program, 4) != b"\x7fELF" or os.path.samestat(os.fstat(program), python):
        raise SandboxError(f"{path} is not a binary")
    if any(library.seccomp_load(context) for context in filters):
        raise SandboxError("its seccomp profile could not be loaded")
    os.execve(program, command, environment)  # noqa: S606


def describe(error: Exception) -> str:
    """Return why a test cannot run, in one line."""
    if isinstance(error, SandboxError):
        return " ".join(str(error).split())
    return " ".join(f"no sandbox could be created ({type(error).__name__}: {error})".split())


def run(pid: str, network: str, *command: str) -> int:
    """Run a command in the sandbox, relay the start of its output, and return its exit status."""
    daemon = Daemon(pid)
    is_quiet = stat.S_ISCHR(os.fstat(1).st_mode)  # the caller discards standard output
    # The program gets a pipe of its own, which it may reopen as /dev/stdout and /dev/stderr.
    reader, writer = os.pipe()
    os.fchown(writer, int(daemon.status["Uid"][1]), -1)
    call("unshare", CLONE_NEWPID)
    child = os.fork()
    if not child:
        try:
            os.setsid()
            os.dup2(writer, 1)
            os.dup2(writer, 2)
            execute(daemon, list(command), has_network=network != "none", is_quiet=is_quiet)
        except Exception as error:
            os.write(2, os.fsencode(describe(error)))
        finally:
            os._exit(NOT_RUN)
    signal.signal(signal.SIGTERM, lambda *_: os.kill(child, signal.SIGKILL))
    os.close(writer)
    with open(reader, "rb") as output:
        text = output.read(MAX_OUTPUT) + output.readline(MAX_OUTPUT)  # finish the last line
        os.write(2, re.sub(rb"[^\n\t -~]", b"?", text))
        while output.read(MAX_OUTPUT):
            pass
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if status < 0:
        raise SandboxError(f"the configuration test ended with signal {-status}")
    return status


def list_daemons(*pids: str) -> int:
    """Print a record for each daemon, in the format of ``each_container`` in the shell script."""
    for pid in pids:
        try:
            daemon = Daemon(pid)
        except (NotADaemonError, ProcessLookupError):
            continue
        except (OSError, LookupError, ValueError) as error:
            if os.path.exists(f"/proc/{pid}/exe"):
                print("container *", f"gap {describe(error)}", sep="\n")
            continue
        if not re.fullmatch(r"[\w.-]+", daemon.container):
            continue
        print("container", daemon.container)
        try:
            words = [daemon.program, *daemon.arguments()]
            if "\n" in "".join(words):
                raise SandboxError(f"an argument of {daemon.name} has several lines")
        except (SandboxError, OSError, ValueError) as error:
            print("gap", describe(error))
        else:
            print(*(f"word {word}" for word in words), f"test {pid}", sep="\n")
    return 0


def main(mode: str, *arguments: str) -> int:
    """Run one of the two modes, and return the exit status."""
    if mode == "list":
        return list_daemons(*arguments)
    try:
        return run(*arguments)
    except Exception as error:
        print(f"\n{describe(error)}", file=sys.stderr)
        return NOT_RUN


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
