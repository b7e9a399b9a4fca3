"""Start the drill process without access to the real network, and verify that from inside."""

import os
import pickle
import shutil
import socket
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from blackstart.drills.safety.state_directory import VARIABLE as STATE
from blackstart.errors import Refusal, Unproven
from blackstart.linux.memory_files import open_memory_file
from blackstart.runtime.signals import run_forwarding_signals

VARIABLE = "BLACKSTART_TWINS"
"""The environment variable with the descriptor from which the drill process reads its handover."""
SCRATCH = Path("/dev/shm/blackstart")  # noqa: S108 - the launcher mounts a private tmpfs there
"""The drill process's state directory, which ends with it."""
TUN = Path("/dev/net/tun")
_LAUNCHER = Path(__file__).with_name("sandbox_launcher.py")


@dataclass(frozen=True, slots=True)
class TwinSandboxInputs:
    """What the reader process gives to the drill process.

    Attributes:
        content: Any object that can be pickled.
        descriptors: Inherited sockets by name.
        outside: The identity of the reader's network namespace.
    """

    content: object
    descriptors: Mapping[str, int]
    outside: int


def ip_program() -> str:
    """Return the path of ip(8). Raises ``Unproven`` without it."""
    found = shutil.which("ip", path=f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin")
    if found is None:
        raise Unproven("drills on twins need the program ip; install the package iproute2")
    return found


def require_support() -> None:
    """Raise ``Unproven`` if this computer lacks something that the sandbox needs."""
    ip_program()
    if not os.access(TUN, os.R_OK | os.W_OK):
        raise Unproven(
            f"drills on twins need access to {TUN}; load the module tun, or start the container "
            f"with --device {TUN}"
        )


def run_isolated(
    command: Sequence[str],
    content: object,
    sockets: Mapping[str, socket.socket],
    *,
    resolvers: str = "",
    agents: Sequence[str] = (),
) -> int:
    """Run a command in the sandbox and return its exit code. It is killed if this thread ends.

    Args:
        content: What ``take_handover`` returns to it.
        resolvers: The text of its /etc/resolv.conf.
        agents: The sockets of ssh agents. No other local socket can be reached.
    """
    descriptors = {name: it.fileno() for name, it in sockets.items()}
    with open_memory_file("twins", "w+b") as file:
        pickle.dump(TwinSandboxInputs(content, descriptors, _network_namespace()), file)
        file.seek(0)
        inherited = {
            key: value
            for key, value in os.environ.items()
            if not key.lower().endswith("_proxy")  # a proxy is on the real network
        }
        inherited |= {VARIABLE: str(file.fileno()), STATE: str(SCRATCH)}
        launcher = [sys.executable, "-I", "-S", str(_LAUNCHER)]
        words = [*launcher, str(os.getpid()), resolvers, "\n".join(agents), *command]
        return run_forwarding_signals(words, inherited, [file.fileno(), *descriptors.values()])


def take_handover() -> TwinSandboxInputs | None:
    """Return the handover in the drill process, and ``None`` in any other.

    Raises ``Refusal`` if this process has a handover, but could reach a network.
    """
    if VARIABLE not in os.environ:
        return None
    routes = Path("/proc/net/route").read_text().splitlines()[1:]
    refusal = Refusal([f"this process is not isolated from the real network; unset {VARIABLE}"])
    if routes or not os.environ[VARIABLE].isdecimal():
        raise refusal
    with open(int(os.environ.pop(VARIABLE)), "rb") as file:  # noqa: PTH123
        handover: TwinSandboxInputs = pickle.load(file)  # noqa: S301 - our parent wrote it
    if handover.outside == _network_namespace():
        raise refusal
    for descriptor in handover.descriptors.values():
        os.set_inheritable(descriptor, False)
    return handover


def _network_namespace() -> int:
    return Path("/proc/self/ns/net").stat().st_ino
