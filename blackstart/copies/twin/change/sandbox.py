"""Run a command on this computer so that it can reach nothing but a twin."""

import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from blackstart.copies.twin.change import launcher, relay
from blackstart.drivers.sudo import PASSWORDS
from blackstart.errors import Refusal, Unproven
from blackstart.linux.memory_files import open_memory_file
from blackstart.linux.virtualisation import DOCKER_MARKER, PODMAN_MARKER
from blackstart.pace import paced

START_S = paced(60.0)
Endpoint = tuple[str, int]


@dataclass(frozen=True, slots=True)
class SandboxPermissions:
    """What a command gets in its sandbox.

    Attributes:
        ports: For each address and port, a function that connects to the twin.
        agents: The sockets of ssh agents.
        files: The files that have other content.
        environment: Additional environment variables.
    """

    ports: Mapping[Endpoint, Callable[[], socket.socket]] = field(default_factory=dict)
    agents: Sequence[str] = ()
    files: Mapping[str, str] = field(default_factory=dict)
    environment: Mapping[str, str] = field(default_factory=dict)


def require_support() -> None:
    """Raise ``Refusal`` with the remedy if this computer cannot isolate a command."""
    try:
        with running("true", SandboxPermissions()) as process:
            output = process.communicate(timeout=START_S)[0].decode(errors="replace").strip()
    except Unproven as error:
        raise Refusal([str(error)]) from None
    if process.returncode:
        raise Refusal([str(_not_isolated(output or f"exit {process.returncode}"))])


@contextmanager
def running(command: str, access: SandboxPermissions) -> Iterator[subprocess.Popen[bytes]]:
    """Start a shell command, with its output and errors in one pipe. Raises ``Unproven``.

    All of its processes are killed when the block or the calling thread ends.
    """
    ports = list(access.ports)
    request = {"command": command, "ports": ports, "agents": access.agents, "files": access.files}
    with ExitStack() as stack:
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        stack.enter_context(ours).settimeout(START_S)
        with theirs, open_memory_file("change", "w+") as file:
            json.dump(request, file)
            file.seek(0)
            descriptors = file.fileno(), theirs.fileno()
            process = subprocess.Popen(
                [sys.executable, "-P", "-m", launcher.__name__, *map(str, descriptors)],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                env=_environment() | dict(access.environment),
                pass_fds=descriptors,
                start_new_session=True,  # without a terminal, it cannot type into the user's shell
            )
        stack.enter_context(process)
        stack.callback(_kill, process)
        for kind, number, listener in _listeners(ours):
            stack.enter_context(listener)
            stack.callback(listener.shutdown, socket.SHUT_RDWR)
            if kind == "port":
                relay.serve(listener, partial(relay.to_twin, access.ports[ports[number]]))
            else:
                relay.serve(listener, partial(relay.to_agent, access.agents[number]))
        yield process


def _environment() -> dict[str, str]:
    """Return this process's environment without proxies, which are on the real network."""
    return {
        key: value
        for key, value in os.environ.items()
        if not key.lower().endswith("_proxy") and key != PASSWORDS
    }


def _listeners(connection: socket.socket) -> Iterator[tuple[str, int, socket.socket]]:
    while True:
        try:
            message, descriptors, _, _ = socket.recv_fds(connection, 4096, 1)
        except TimeoutError:
            raise Unproven(
                f"the sandbox did not start within {START_S:.0f} s",
                fix="check that no network file system on this computer hangs",
            ) from None
        if message == launcher.READY:
            return
        if not descriptors:
            raise _not_isolated(message.decode(errors="replace") or "the launcher has crashed")
        kind, number = message.decode().split()
        yield kind, int(number), socket.socket(fileno=descriptors[0])


def _kill(process: subprocess.Popen[bytes]) -> None:
    if process.returncode is None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)


def _not_isolated(error: str) -> Unproven:
    problem = f"the command was not run, because it cannot be isolated from real machines ({error})"
    return Unproven(problem, fix=f"{_remedy()}, or use --change-script")


def _remedy() -> str:
    markers = (Path(DOCKER_MARKER), Path(PODMAN_MARKER))
    if "container" in os.environ or any(it.exists() for it in markers):
        options = []
        if "Seccomp:\t2" in _read("/proc/self/status"):
            options.append("--security-opt seccomp=unconfined")
        if "(enforce)" in _read("/proc/self/attr/current"):
            options.append("--security-opt apparmor=unconfined")
        if ":container_t:" in _read("/proc/self/attr/current"):
            options.append("--security-opt label=disable")
        if options:
            return f"add `{' '.join(options)}` to `docker run`"
    for name, allowed, forbidden in (
        ("kernel.apparmor_restrict_unprivileged_userns", "0", "1"),
        ("kernel.unprivileged_userns_clone", "1", "0"),
        ("user.max_user_namespaces", "1000", "0"),
    ):
        if _read(f"/proc/sys/{name.replace('.', '/')}").strip() == forbidden:
            return f"allow user namespaces with the kernel parameter {name}={allowed}"
    return "run it on Linux 5.12 or later with user namespaces and overlayfs"


def _read(path: str) -> str:
    try:
        return Path(path).read_text()
    except OSError:
        return ""
