"""Run commands on this machine itself, without ssh."""

import math
import os
import socket
import subprocess
import time
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial

from blackstart.drivers.base import CommandResult, CommandRunner
from blackstart.drivers.operating_system import require_linux
from blackstart.drivers.sudo import PASSWORDS, RootAccessMode, SudoSession
from blackstart.drivers.timeouts import TIMEOUT_EXITS, with_remote_timeout
from blackstart.errors import TimedOut
from blackstart.pace import timeout_factor

GRACE_S = 4.0
"""Extra time for timeout(1) to end the command itself, with KILL if necessary."""


@dataclass(frozen=True, slots=True)
class LocalCommandRunner:
    """A ``CommandRunner`` that runs commands locally for the hosts in ``here``. Thread-safe.

    Other hosts are delegated to ``others``. Commands run as the user of this process, or as root
    through ``sudo``.
    """

    here: Collection[str]
    others: CommandRunner
    sudo: SudoSession | None = None

    def __post_init__(self) -> None:
        if self.here:
            require_linux("reading localhost")

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        """Run a command with the same timeout behaviour and errors as over ssh."""
        if host not in self.here:
            return self.others.run(host, command, timeout_s=timeout_s, stdin=stdin)
        timeout_s *= timeout_factor(host)
        if self.sudo is None:
            return self._run_as_user(host, command, timeout_s, stdin)
        return self.sudo.run(partial(self._run_as_user, host), host, command, timeout_s, stdin)

    def without_sudo(self) -> LocalCommandRunner:
        """Return a runner that runs every command as the user who has logged in."""
        return LocalCommandRunner(self.here, without_sudo(self.others))

    def privilege(self, host: str, *, timeout_s: float) -> RootAccessMode:
        """Return how this process becomes root."""
        if self.sudo is None:
            return RootAccessMode.ROOT if os.geteuid() == 0 else RootAccessMode.NONE
        return self.sudo.privilege(partial(self._run_as_user, host), timeout_s)

    @contextmanager
    def stream(self, host: str, command: str, *, timeout_s: float) -> Iterator[socket.socket]:
        """Start a local command, and yield a socket for its input and output.

        The command must end when its standard input is closed. sudo may print before it does.
        """
        privilege = self.privilege(host, timeout_s=timeout_s)
        first_input = ""
        if self.sudo is not None and privilege.uses_sudo:
            command, first_input = self.sudo.wrap(command, privilege)
        connection, child_end = socket.socketpair()
        with child_end:
            process = subprocess.Popen(
                ["sh", "-c", command],
                stdin=child_end.fileno(),
                stdout=child_end.fileno(),
                stderr=subprocess.DEVNULL,
                env=_environment(),
                start_new_session=True,
            )
        try:
            connection.settimeout(timeout_s)
            connection.sendall(first_input.encode())
            yield connection
        finally:
            connection.close()
            with suppress(subprocess.TimeoutExpired):  # it may be blocked on a dead mount
                process.wait(GRACE_S)

    def _run_as_user(
        self, host: str, command: str, timeout_s: float, stdin: str | None
    ) -> CommandResult:
        bound_s = math.ceil(max(timeout_s, 1))
        began = time.monotonic()
        late = f"{host}: the command timed out after {bound_s} s"
        try:
            done = subprocess.run(
                ["sh", "-c", with_remote_timeout(command, bound_s)],
                input=(stdin or "").encode(),
                capture_output=True,
                timeout=bound_s + GRACE_S,
                check=False,
                env=_environment(),
                # With a terminal, sudo would switch it to raw mode for as long as it runs.
                start_new_session=self.sudo is not None,
            )
        except subprocess.TimeoutExpired as error:
            outputs = [(it or b"").decode(errors="replace") for it in (error.stdout, error.stderr)]
            raise TimedOut(late, stdout=outputs[0], stderr=outputs[1]) from None
        stdout, stderr = (it.decode(errors="replace") for it in (done.stdout, done.stderr))
        if done.returncode in TIMEOUT_EXITS and time.monotonic() - began >= bound_s - 0.1:
            raise TimedOut(late, stdout=stdout, stderr=stderr)
        return CommandResult(done.returncode, stdout, stderr)

    def forget(self, host: str) -> None:
        """Drop the connection to a remote host; this machine has none to drop."""
        if host not in self.here:
            self.others.forget(host)


def _environment() -> dict[str, str]:
    """Return the variables of a local command, without the typed sudo passwords."""
    return {name: value for name, value in os.environ.items() if name != PASSWORDS}


def without_sudo(runner: CommandRunner) -> CommandRunner:
    """Return a runner that does not use sudo, on the same connections."""
    create = getattr(runner, "without_sudo", None)
    return create() if create else runner
