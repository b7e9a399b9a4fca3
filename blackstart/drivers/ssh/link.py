"""The persistent ssh connection to one host, on which sessions and TCP forwardings are opened."""

import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress

from fabric import Connection
from paramiko import Channel, ChannelException
from paramiko.common import OPEN_FAILED_ADMINISTRATIVELY_PROHIBITED
from paramiko.ssh_exception import SSHException
from tenacity import Retrying, retry_if_exception_type, stop_after_delay, wait_fixed

from blackstart.drivers.ssh.connection import SshTarget, close_connection, connect_verified
from blackstart.drivers.ssh.exchange import CONNECTION_ERRORS, close_channel
from blackstart.drivers.ssh.refusals import KeyRefused, LoginRefused, pause_after_refusals_s
from blackstart.errors import DriverError, TimedOut, Unreachable
from blackstart.pace import paced, timeout_factor

SESSIONS_PER_HOST = 8  # sshd's default for MaxSessions is 10
# This applies to an established connection. A new one may use the whole timeout: while a machine
# boots, pam_systemd delays the first session until logind answers (measured: over 5 s).
OPEN_CHANNEL_S = paced(5.0)
FREED_WITHIN_S = paced(5.0)
"""How long to retry a refused session; a busy sshd is slow to free the previous ones."""
FORWARD_GIVEN_UP_S = 140.0
"""The timeout of a forwarding; longer than Linux retries a TCP connection (tcp_syn_retries)."""
_CHUNK = 65536


class ForwardingRefused(LoginRefused):
    """A jump host's sshd does not allow the TCP forwarding."""


class SharedSshConnection:
    """The connection to one host, shared by all threads that run commands there."""

    def __init__(self, host: str, target: SshTarget) -> None:
        self.host = host
        self.target = target
        self._lock = threading.Lock()
        self._sessions = threading.BoundedSemaphore(SESSIONS_PER_HOST)
        self._connection: Connection | None = None
        self._refused: LoginRefused | None = None
        self._refused_until = 0.0

    @contextmanager
    def open_session_channel(self, deadline: float) -> Iterator[Channel]:
        """Open a session channel on the existing connection, or on a new one.

        A dead connection is replaced once, which is safe because nothing has been sent yet.
        """
        if not self._sessions.acquire(timeout=self.seconds_left(deadline)):
            raise TimedOut(
                f"{self.host}: timed out waiting for a free ssh session; {SESSIONS_PER_HOST} "
                "commands are running there already"
            )
        try:
            connection, fresh = self._ensure_connected(deadline)
            left = self.seconds_left(deadline)
            try:
                channel = self._open_session(
                    connection,
                    left if fresh else min(left, OPEN_CHANNEL_S * timeout_factor(self.host)),
                )
            except Unreachable, TimedOut:
                self.close_in_background(connection)
                if fresh:
                    raise
                channel = self._open_session(
                    self._ensure_connected(deadline)[0], self.seconds_left(deadline)
                )
            try:
                yield channel
            finally:
                close_channel(channel)
        finally:
            self._sessions.release()

    def forward(self, address: str, port: int, timeout_s: float) -> socket.socket:
        """Have this host open a TCP connection, as ``ssh -W`` does.

        Raises ``OSError`` if the destination is at fault, and ``DriverError`` if this host is.
        """
        deadline = time.monotonic() + timeout_s
        transport = self._ensure_connected(deadline)[0].transport
        opened: Future[Channel] = Future()

        def open_channel() -> None:
            try:
                opened.set_result(
                    transport.open_channel(
                        "direct-tcpip",
                        (address, port),
                        ("127.0.0.1", 0),
                        timeout=FORWARD_GIVEN_UP_S,
                    )
                )
            except (SSHException, EOFError, OSError) as error:
                opened.set_exception(error)

        threading.Thread(target=open_channel, daemon=True).start()
        try:
            return as_socket(opened.result(max(deadline - time.monotonic(), 0)), timeout_s)
        except TimeoutError:
            # A late connection must not stay open: sshd penalises one that never logs in.
            opened.add_done_callback(_close_late_channel)
            raise
        except (SSHException, EOFError) as error:
            if getattr(error, "code", None) == OPEN_FAILED_ADMINISTRATIVELY_PROHIBITED:
                raise ForwardingRefused(
                    f"{self.host} does not forward connections to {address} port {port}; "
                    "allow that with AllowTcpForwarding and PermitOpen in its sshd_config"
                ) from error
            raise ConnectionError(f"{self.host} cannot connect to {address} port {port}") from error

    def _open_session(self, connection: Connection, timeout_s: float) -> Channel:
        again = Retrying(
            retry=retry_if_exception_type(ChannelException),  # refused, so nothing has run
            stop=stop_after_delay(min(timeout_s, FREED_WITHIN_S * timeout_factor(self.host))),
            wait=wait_fixed(0.1),
            reraise=True,
        )
        try:
            channel: Channel = again(connection.transport.open_session, timeout=timeout_s)
        except ChannelException as error:
            raise DriverError(
                f"{self.host}: sshd refuses another session on the connection ({error.text}); "
                "see MaxSessions in its sshd_config"
            ) from error
        except (SSHException, EOFError, OSError) as error:
            if "Timeout opening channel" in str(error):
                raise TimedOut(
                    f"{self.host}: the login succeeded, but opening an ssh session timed out"
                ) from error
            reason = str(error) or "the host closed it"
            raise Unreachable(f"{self.host}: the ssh connection was lost: {reason}") from error
        return channel

    def _ensure_connected(self, deadline: float) -> tuple[Connection, bool]:
        if not self._lock.acquire(timeout=self.seconds_left(deadline)):
            raise TimedOut(
                f"{self.host}: timed out waiting for the ssh connection that another command is "
                "opening"
            )
        try:
            if self._connection is not None and self._connection.is_connected:
                return self._connection, False
            if self._refused is not None and time.monotonic() < self._refused_until:
                raise self._refused
            previous = self._refused
            self._refused = None
            try:
                self._connection = connect_verified(
                    self.host, self.target, timeout_s=self.seconds_left(deadline)
                )
            except LoginRefused as error:
                attempts = 1
                if isinstance(error, KeyRefused) and isinstance(previous, KeyRefused):
                    attempts += previous.attempts
                    error.attempts = attempts
                self._refused = error
                self._refused_until = time.monotonic() + pause_after_refusals_s(attempts)
                raise
            return self._connection, True
        finally:
            self._lock.release()

    def seconds_left(self, deadline: float) -> float:
        """Return the seconds until the deadline, or raise ``TimedOut`` if it has passed."""
        left = deadline - time.monotonic()
        if left <= 0:
            raise TimedOut(f"{self.host}: no answer within the timeout")
        return left

    def close_in_background(self, connection: Connection | None = None) -> None:
        """Close the current connection in the background.

        If ``connection`` is given, do nothing unless it is still the current one.
        """
        current = self._connection
        if current is None or (connection is not None and connection is not current):
            return
        self._connection = None
        # Closing joins paramiko's thread, which may be stuck in a dead socket.
        threading.Thread(target=close_connection, args=(current,), daemon=True).start()


def _close_late_channel(opened: Future[Channel]) -> None:
    if opened.exception() is None:
        close_channel(opened.result())


def as_socket(channel: Channel, timeout_s: float) -> socket.socket:
    """Return a socket that is relayed to ``channel``. Closing it closes the channel."""
    ours, theirs = socket.socketpair()

    def relay_from_channel() -> None:
        with suppress(*CONNECTION_ERRORS):
            while data := channel.recv(_CHUNK):
                ours.sendall(data)
        with suppress(OSError):
            ours.shutdown(socket.SHUT_WR)

    def relay_to_channel() -> None:
        with ours, suppress(*CONNECTION_ERRORS), channel:
            while data := ours.recv(_CHUNK):
                channel.sendall(data)

    for relay in (relay_from_channel, relay_to_channel):
        threading.Thread(target=relay, name="ssh tunnel", daemon=True).start()
    theirs.settimeout(timeout_s)
    return theirs
