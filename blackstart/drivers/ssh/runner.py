"""Run commands over ssh, with one persistent connection per host and a timeout on every wait.

A command runs as ``timeout -k 2 N sh -c ...``, so that it ends on the host even when the connection
is lost. A process that cannot be killed (in an uninterruptible read from a dead NFS server) is left
behind; the wait on this side has its own timeout.
"""

import math
import shlex
import socket
import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from copy import copy
from dataclasses import replace
from functools import partial

from paramiko import Channel
from paramiko.ssh_exception import SSHException

from blackstart.drivers.base import CommandResult
from blackstart.drivers.connection_groups import connection_group
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.drivers.ssh.connection import SshTarget, to_driver_error, unreachable_cause
from blackstart.drivers.ssh.exchange import run_on_channel
from blackstart.drivers.ssh.link import SharedSshConnection
from blackstart.drivers.sudo import STARTED, RootAccessMode
from blackstart.drivers.timeouts import (
    TIMEOUT_EXITS,
    ThreadCallTimeoutError,
    call_with_timeout,
    with_remote_timeout,
)
from blackstart.errors import DriverError, TimedOut, Unreachable
from blackstart.model.site.without_ssh import WITHOUT_SSH, ssh_none_cause
from blackstart.pace import timeout_factor

LOCAL_GRACE_S = 1.0


class SshRunner:
    """A thread-safe ``CommandRunner`` over ssh, for the hosts in ``targets``."""

    def __init__(
        self,
        targets: Mapping[str, SshTarget],
        closed: Collection[str] = frozenset(),
        reachability: UnreachableEndpoints | None = None,
    ) -> None:
        """Create a runner; ``closed`` names the hosts with ``ssh: none``.

        No connection is attempted to a host that ``reachability`` marks as down.
        """
        self._targets = targets
        self._jumps: dict[SshTarget, SharedSshConnection] = {}
        self._links = {host: self._new_link(host, target) for host, target in targets.items()}
        self._closed = frozenset(closed)
        self._reachability = reachability or UnreachableEndpoints()
        self._groups: dict[str, SshRunner] = {}
        self._may_use_sudo = True

    def clone(self) -> SshRunner:
        """Return a runner for the same hosts that shares no connection with this one."""
        return SshRunner(self._targets, self._closed)

    def without_sudo(self) -> SshRunner:
        """Return a runner on the same connections, whose ``run`` stays the login's user."""
        if all(target.sudo is None for target in self._targets.values()):
            return self
        runner = copy(self)
        runner._may_use_sudo = False
        return runner

    def _new_link(self, host: str, target: SshTarget) -> SharedSshConnection:
        """Create a link. Hosts behind the same jump host share one connection to it."""
        jump = target.jump
        if jump is None or target.connect is not None:
            return SharedSshConnection(host, target)
        if jump not in self._jumps:
            self._jumps[jump] = self._new_link(f"jump host {jump.alias or jump.address}", jump)
        forward = partial(self._jumps[jump].forward, target.address, target.port)
        return SharedSshConnection(host, replace(target, connect=forward))

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        """Run ``command`` with a POSIX shell, within ``timeout_s`` seconds including connecting.

        The command runs as root if the target has ``sudo`` and the host allows it. A non-zero exit
        status is not an error.

        Raises ``Unreachable`` if there is no connection (``LoginRefused`` if the host key or the
        login is refused), ``TimedOut``, and ``DriverError`` if the command prints more than 8 MiB.
        If the host itself is at fault, the error's ``because`` names it as the cause.
        """
        link = self._link_for(host)
        timeout_s *= timeout_factor(host)
        if link.target.sudo is None or not self._may_use_sudo:
            return self._run_as_user(link, command, timeout_s, stdin)
        return link.target.sudo.run(
            partial(self._run_as_user, link), host, command, timeout_s, stdin
        )

    def target(self, host: str) -> SshTarget:
        """Return how a host is reached. Raises ``Unreachable`` for one without a login."""
        return self._link_for(host).target

    def privilege(self, host: str, *, timeout_s: float) -> RootAccessMode:
        """Return how the login on a host becomes root. Raises as ``run`` does."""
        link = self._link_for(host)
        if link.target.sudo is None:
            return RootAccessMode.ROOT if link.target.user == "root" else RootAccessMode.NONE
        return link.target.sudo.privilege(partial(self._run_as_user, link), timeout_s)

    @contextmanager
    def stream(self, host: str, command: str, *, timeout_s: float) -> Iterator[Channel]:
        """Start a command as ``run`` does, and yield its channel for binary input and output.

        ``timeout_s`` limits the start, and each later read and write on the channel. The command
        itself has no time limit, so it must end when its standard input is closed.
        """
        link, privilege = self._link_for(host), self.privilege(host, timeout_s=timeout_s)
        sudo = link.target.sudo if privilege.uses_sudo else None
        line, first = sudo.wrap(command, privilege) if sudo else (command, "")
        with link.open_session_channel(time.monotonic() + timeout_s) as channel:
            try:
                channel.settimeout(timeout_s)
                channel.exec_command(f"sh -c {shlex.quote(line)}")
                channel.sendall(first.encode())
                if sudo and not _skip_to_start(channel):
                    raise sudo.refusal_error(
                        host, channel.recv_stderr(4096).decode(errors="replace")
                    )
            except (SSHException, EOFError, OSError) as error:
                raise to_driver_error(host, link.target, error) from error
            yield channel

    def tunnel(self, host: str, address: str, port: int, timeout_s: float) -> socket.socket:
        """Open a TCP connection from the jump host of ``host``.

        Raises as ``SharedSshConnection.forward`` does.
        """
        jump = self._links[host].target.jump
        assert jump is not None
        return self._jumps[jump].forward(address, port, timeout_s)

    def _links_of_thread(self) -> Mapping[str, SharedSshConnection]:
        if not (group := connection_group()):
            return self._links
        return (self._groups.get(group) or self._groups.setdefault(group, self.clone()))._links

    def _link_for(self, host: str) -> SharedSshConnection:
        link = self._links_of_thread().get(host)
        if host in self._closed:
            refused = Unreachable(f"{host}: {WITHOUT_SSH}")
            refused.because = ssh_none_cause(host)
            raise refused
        if link is None:
            raise Unreachable(f"{host}: the inventory declares no ssh access to this host")
        self._reachability.raise_if_down(host)
        return link

    def _run_as_user(
        self, link: SharedSshConnection, command: str, timeout_s: float, stdin: str | None
    ) -> CommandResult:
        deadline = time.monotonic() + timeout_s
        try:
            return call_with_timeout(
                lambda: self._run_on_link(link, command, stdin, deadline),
                timeout_s=timeout_s + 2 * LOCAL_GRACE_S,
                what=f"ssh {link.host}",
            )
        except TimedOut as error:
            error.host = link.host
            if isinstance(error, ThreadCallTimeoutError):
                link.close_in_background()
            raise

    def _run_on_link(
        self, link: SharedSshConnection, command: str, stdin: str | None, deadline: float
    ) -> CommandResult:
        reached = False
        try:
            with link.open_session_channel(deadline) as channel:
                reached = True
                return _run_with_timeout(link, channel, command, stdin, deadline)
        except (Unreachable, TimedOut) as error:
            # A command that hangs says nothing about its host.
            if error.because is None and not (reached and isinstance(error, TimedOut)):
                error.because = unreachable_cause(
                    link.host, str(error).removeprefix(f"{link.host}: ")
                )
            raise

    def forget(self, host: str) -> None:
        """Drop the connection to a host; commands still running on it end as ``Unreachable``."""
        if link := self._links_of_thread().get(host):
            link.close_in_background()

    def close(self) -> None:
        """Drop all connections."""
        for link in (*self._links.values(), *self._jumps.values()):
            link.close_in_background()
        for runner in [*self._groups.values()]:
            runner.close()


def _skip_to_start(channel: Channel) -> bool:
    """Discard what sudo prints before the command starts. Return whether it has started."""
    for receive in (channel.recv, channel.recv_stderr):
        seen = b""
        while not seen.endswith(STARTED.encode()):
            if not (byte := receive(1)):
                return False
            seen += byte
    return True


def _run_with_timeout(
    link: SharedSshConnection, channel: Channel, command: str, stdin: str | None, deadline: float
) -> CommandResult:
    bound_s = math.ceil(max(link.seconds_left(deadline), 1))
    began = time.monotonic()
    try:
        result = run_on_channel(channel, with_remote_timeout(command, bound_s), stdin, deadline)
    except DriverError as error:
        error.args = (f"{link.host}: {error}",)
        raise
    except (SSHException, EOFError, OSError) as error:
        raise to_driver_error(link.host, link.target, error) from error
    if result.exit_code in TIMEOUT_EXITS and time.monotonic() - began >= bound_s - 0.1:
        raise TimedOut(
            f"{link.host}: the command timed out after {bound_s} s",
            stdout=result.stdout,
            stderr=result.stderr,
        )
    return result
