"""Run a change in the background: a script in the twin, or a command on this computer."""

import os
import shlex
import socket
import subprocess
import threading
from collections import deque
from collections.abc import Callable, Collection, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import IO

from blackstart.copies.twin.boot import TwinBootExpectations
from blackstart.copies.twin.change import client_files, sandbox
from blackstart.copies.twin.change.model import VARIABLE
from blackstart.copies.twin.link import TwinNetworkLink
from blackstart.copies.twin.upgrade.session import TwinSshSession
from blackstart.drivers.sections import ShellScriptFile
from blackstart.pace import paced
from blackstart.predict.upgrades.file_transfer import FileTransferArchive
from blackstart.predict.upgrades.jobs import SHELL
from blackstart.runtime.redaction import mask

SH = ShellScriptFile(__file__)
DIRECTORY = "/var/cache/blackstart-change"
CONNECT_S = paced(10.0)
MOST_LINES, LONGEST_LINE = 5000, 16 << 10


@dataclass
class TwinChangeProcess:
    """A change that has been started.

    Attributes:
        output: Its last lines, unfiltered.
        exit_code: ``None`` while it runs, and if its end was not observed.
        has_reached_twin: Whether anything was done to the twin.
    """

    output: deque[str] = field(default_factory=partial(deque, maxlen=MOST_LINES))
    exit_code: int | None = None
    has_reached_twin: bool = False

    def has_ended(self) -> bool:
        """Update the attributes. Raises ``DriverError`` if the twin is unreachable."""
        raise NotImplementedError


class _ChangeScriptProcess(TwinChangeProcess):
    def __init__(self, session: TwinSshSession) -> None:
        super().__init__(has_reached_twin=True)
        self._session, self._last = session, ""

    def has_ended(self) -> bool:
        answer = self._session.run_once(SHELL("poll"), "change").strip()
        state, _, value = answer.partition(" ")
        if answer != self._last and (text := self._session.run_once(SH("output"))):
            self.output.clear()
            for line in text.splitlines():
                self.output.append(mask(line)[:LONGEST_LINE] if len(line) > LONGEST_LINE else line)
        self._last = answer
        self.exit_code = int(value) if state == "ended" else None
        return state in ("ended", "lost")


@contextmanager
def script(
    file: Path, session: TwinSshSession, echo: Callable[[str], None]
) -> Iterator[TwinChangeProcess]:
    """Start a script as root in the twin. It does not depend on the ssh connection."""
    with closing(FileTransferArchive()) as parcel, file.open("rb") as content:
        parcel.add("script", content)
        parcel.add_job_and_digests(SHELL("prologue") + SH("job", NAME=shlex.quote(session.name)))
        session.transfer(parcel, DIRECTORY, "the script")
    session.run(SHELL("start"), "change", DIRECTORY)
    run = _ChangeScriptProcess(session)
    try:
        yield run
    finally:
        for line in run.output:
            echo(line)


class _ChangeCommandProcess(TwinChangeProcess):
    process: subprocess.Popen[bytes]

    def has_ended(self) -> bool:
        self.exit_code = self.process.poll()
        return self.exit_code is not None


@contextmanager
def command(
    text: str,
    network: TwinNetworkLink,
    twin: TwinBootExpectations,
    ports: Collection[int],
    echo: Callable[[str], None],
) -> Iterator[TwinChangeProcess]:
    """Start a command in the sandbox, where the host's addresses lead to these ports of its twin.

    The run's output is complete once the block has ended.
    """
    run, target = _ChangeCommandProcess(), twin.target

    def connect(address: str, port: int) -> socket.socket:
        connection = network.connect(address, port, CONNECT_S)
        run.has_reached_twin = True
        return connection

    def read(stream: IO[bytes]) -> None:
        with stream, suppress(OSError):
            while line := stream.readline(LONGEST_LINE):
                run.output.append(line.decode(errors="replace").rstrip())
                echo(run.output[-1])

    segments = twin.baseline.host.segments
    addresses = [str(own.ip) for segment in segments for own in segment.addresses]
    # The login may use another address and port than the host itself has, through NAT or a VPN.
    routes = {(it, port): (it, port) for it in addresses for port in {*ports, twin.port}}
    routes |= {(target.address, port): (twin.address, port) for port in ports}
    routes[target.address, target.port] = twin.address, twin.port
    agents = (os.environ.get("SSH_AUTH_SOCK"), target.agent)
    access = sandbox.SandboxPermissions(
        ports={outside: partial(connect, *inside) for outside, inside in routes.items()},
        agents=[*dict.fromkeys(str(it) for it in agents if it)],
        files=client_files.files_for(client_files.names_of(twin.name, target), target),
        environment={VARIABLE: twin.name},
    )
    with sandbox.running(text, access) as run.process:
        assert run.process.stdout is not None
        own = open(os.dup(run.process.stdout.fileno()), "rb")  # noqa: PTH123, SIM115 - ``read`` closes it
        reader = threading.Thread(target=read, args=(own,), name="change-output", daemon=True)
        reader.start()
        yield run
    reader.join(CONNECT_S)
