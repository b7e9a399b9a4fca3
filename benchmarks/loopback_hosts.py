"""Hosts that are addresses of this computer's loopback, with a real sshd behind each connection.

One process listens at all addresses and gives every connection to an ``sshd -i`` (sshd(8)). Hosts
that hang accept connections and never answer. The process ends with all that it started when
the benchmark does, however that ends: it reads a pipe that only the benchmark has open.
"""

import ctypes
import os
import pwd
import resource
import selectors
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

from tests import programs

FIRST = IPv4Address("127.0.1.1")
SSHD = shutil.which("sshd", path=f"{programs.BEYOND}:/usr/bin:{programs.cache() / 'bin'}")
PRIVILEGES = Path("/run/sshd")
ENDED_S = 60.0
"""For the last connections to end after a reading."""
_ADOPT = 36  # PR_SET_CHILD_SUBREAPER: what an ended sshd leaves behind comes to us (prctl(2))
_CONFIG = """\
HostKey {0}/host_key
AuthorizedKeysFile {0}/id.pub
PidFile none
StrictModes no
UsePAM no
PermitRootLogin prohibit-password
PasswordAuthentication no
LogLevel ERROR
SetEnv HOME={0}
"""
"""Logins have a home without files of the shell: some take longer than the rest."""


@dataclass(frozen=True)
class Hosts:
    """Addresses that all listen at ``port``. ``hanging`` accept connections and say nothing."""

    directory: Path
    port: int
    addresses: tuple[str, ...]
    hanging: tuple[str, ...]
    process: int

    @property
    def key(self) -> Path:
        """A private key that may log in."""
        return self.directory / "id"

    @property
    def known_hosts(self) -> Path:
        """A line for each host."""
        return self.directory / "known_hosts"

    @property
    def access(self) -> dict[str, Any]:
        """``ssh:`` of an inventory that logs in there."""
        return {
            "user": pwd.getpwuid(os.getuid()).pw_name,
            "port": self.port,
            "key": f"file:{self.key}",
            "known_hosts": f"file:{self.known_hosts}",
        }

    def processor_s(self) -> float:
        """What the hosts have used so far, once all connections have ended (proc_pid_stat(5))."""
        children = Path(f"/proc/{self.process}/task/{self.process}/children")
        until = time.monotonic() + ENDED_S
        while children.read_text().strip():
            if time.monotonic() > until:
                raise ChildProcessError(f"connections are still open after {ENDED_S:g} s")
            time.sleep(0.02)
        stat = Path(f"/proc/{self.process}/stat").read_text().rpartition(")")[2].split()
        return sum(map(int, stat[13:15])) / os.sysconf("SC_CLK_TCK")


@contextmanager
def listening(count: int, hanging: int = 0) -> Iterator[Hosts]:
    """So many hosts, and others that hang; nothing is left of them afterwards."""
    if SSHD is None:
        raise FileNotFoundError(programs.without("sshd"))
    made = os.getuid() == 0 and not PRIVILEGES.exists()
    if made:
        PRIVILEGES.mkdir(mode=0o755)  # sshd refuses to run without it
    try:
        with tempfile.TemporaryDirectory(prefix="blackstart-hosts-") as temporary:
            directory = Path(temporary)
            for name in ("host_key", "id"):
                words = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", directory / name]
                subprocess.run(words, check=True)
            (directory / "sshd_config").write_text(_CONFIG.format(directory))
            words = [sys.executable, __file__, str(directory), str(count), str(hanging)]
            pipe = subprocess.PIPE
            # Its own session: Ctrl-C ends the benchmark, which ends this.
            with subprocess.Popen(
                words, stdin=pipe, stdout=pipe, text=True, start_new_session=True
            ) as process:
                assert process.stdout is not None
                port = int(process.stdout.readline())
                key = " ".join((directory / "host_key.pub").read_text().split()[:2])
                names = tuple(str(FIRST + number) for number in range(count + hanging))
                lines = (f"[{name}]:{port} {key}\n" for name in names)
                (directory / "known_hosts").write_text("".join(lines))
                yield Hosts(directory, port, names[:count], names[count:], process.pid)
    finally:
        if made:
            PRIVILEGES.rmdir()


def _bind(count: int) -> list[socket.socket]:
    """A listener at each address, all at one port that was free at the first."""
    found: list[socket.socket] = []
    for number in range(count):
        listener = socket.socket()
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((str(FIRST + number), found[0].getsockname()[1] if found else 0))
        listener.listen(64)
        found.append(listener)
    return found


def _answer(connection: socket.socket, config: str) -> None:
    """Start an sshd for one connection; it reports errors where we do."""
    assert SSHD is not None
    given = connection.fileno()
    moves = [(os.POSIX_SPAWN_DUP2, given, 0), (os.POSIX_SPAWN_DUP2, given, 1)]
    words = [SSHD, "-i", "-e", "-f", config]
    os.posix_spawn(SSHD, words, os.environ, file_actions=moves, setsigdef=[signal.SIGPIPE])


def _reap() -> bool:
    """Collect ended children, so that their processor time counts; whether any are left."""
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
        return True
    return False


def _end_children() -> None:
    """End every sshd, then what it leaves behind, which comes to this process."""
    own = os.getpid()
    while _reap():
        for child in Path(f"/proc/{own}/task/{own}/children").read_text().split():
            with suppress(ProcessLookupError):
                os.kill(int(child), signal.SIGKILL)
        time.sleep(0.01)


def serve(directory: str, count: int, hanging: int) -> None:
    """Print the port, then answer until standard input ends."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    ctypes.CDLL(None).prctl(_ADOPT, 1, 0, 0, 0)
    silent: list[socket.socket] = []
    with selectors.DefaultSelector() as selector:
        selector.register(sys.stdin, selectors.EVENT_READ)
        for number, listener in enumerate(_bind(count + hanging)):
            selector.register(listener, selectors.EVENT_READ, number >= count)
            port = listener.getsockname()[1]
        print(port, flush=True)
        try:
            while True:
                for ready, _ in selector.select(0.02):
                    if not isinstance(ready.fileobj, socket.socket):
                        return
                    connection, _ = ready.fileobj.accept()
                    if ready.data:
                        silent.append(connection)
                        continue
                    with connection:
                        _answer(connection, f"{directory}/sshd_config")
                _reap()
        finally:
            _end_children()
            shutil.rmtree(directory, ignore_errors=True)  # the benchmark may have been killed


if __name__ == "__main__":
    serve(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]))
