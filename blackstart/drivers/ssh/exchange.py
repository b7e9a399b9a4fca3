"""Run one command on one ssh channel, and collect its output and exit status within a timeout."""

import time
from contextlib import suppress

from paramiko import Channel
from paramiko.ssh_exception import SSHException

from blackstart.drivers.base import CommandResult
from blackstart.errors import DriverError, TimedOut, Unreachable

MAX_OUTPUT_BYTES = 8 * 1024 * 1024
POLL_S = 0.1
QUIET_POLL_S = 0.5
"""The longest poll interval for a silent command; hundreds of hosts are polled at once."""
GRACE_S = 1.0
# A daemon started by the command keeps the output open after the command has ended.
LINGER_S = 1.0
CONNECTION_ERRORS = (SSHException, EOFError, OSError)
"""What paramiko raises on a broken connection. Reading and closing a channel write to it too."""
_CHUNK = 65536


class _CommandOutputBuffer:
    """The stdout and stderr that a command has printed so far."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self.stdout = bytearray()
        self.stderr = bytearray()
        self.open = True
        self._wait_s = POLL_S

    def read_available(self, *, sending: bool) -> None:
        """Read any new output from the channel; the wait for it grows while the channel is idle."""
        self._channel.settimeout(POLL_S if sending else self._wait_s)
        try:
            data = self._channel.recv(_CHUNK)
            self.open = bool(data)
            self.stdout += data
            self._wait_s = POLL_S
        except TimeoutError:
            # Nothing on stdout now; stderr may have something.
            self._wait_s = min(2 * self._wait_s, QUIET_POLL_S)
        while self._channel.recv_stderr_ready():
            self.stderr += self._channel.recv_stderr(_CHUNK)
            self._check_size()
        self._check_size()

    def _check_size(self) -> None:
        if len(self.stdout) + len(self.stderr) > MAX_OUTPUT_BYTES:
            raise DriverError(
                f"the command printed more than {MAX_OUTPUT_BYTES // 1024 // 1024} MiB; limit "
                "its output, for example with tail or head"
            )


class _CommandInputBuffer:
    """The standard input that remains to be sent to a command."""

    def __init__(self, channel: Channel, text: str | None) -> None:
        self._channel = channel
        self._pending = memoryview((text or "").encode())
        self.ended = False

    def send_available(self) -> None:
        """Send as much as possible without waiting."""
        try:
            while self._pending and self._channel.send_ready():
                sent = self._channel.send(bytes(self._pending[:_CHUNK]))
                self._pending = self._pending[sent:]
        except OSError:
            # The command ended without reading all of it, which is no error.
            self._pending = memoryview(b"")
        if not self._pending and not self.ended:
            self._channel.shutdown_write()
            self.ended = True


def run_on_channel(
    channel: Channel, command: str, stdin: str | None, deadline: float
) -> CommandResult:
    """Run ``command`` until ``deadline`` (of ``time.monotonic``), plus one second of grace.

    Input and output alternate, so that a command which prints before it has read all its input
    cannot deadlock. Raises ``TimedOut``, ``Unreachable`` if the connection is lost, and
    ``DriverError`` if the command prints too much.
    """
    channel.exec_command(command)
    channel.settimeout(POLL_S)
    output = _CommandOutputBuffer(channel)
    feed = _CommandInputBuffer(channel, stdin)
    ended_at: float | None = None
    while True:
        feed.send_available()
        if not output.open:
            channel.status_event.wait(POLL_S)
        output.read_available(sending=not feed.ended)
        now = time.monotonic()
        if channel.exit_status_ready():
            ended_at = ended_at or now
            if not output.open or now - ended_at > LINGER_S:
                break
        if now > deadline + GRACE_S:
            raise TimedOut(
                "the command timed out",
                stdout=_decode(output.stdout),
                stderr=_decode(output.stderr),
            )
    if channel.exit_status < 0 or (not output.open and _is_truncated(channel)):
        raise Unreachable("the connection was lost while the command was running")
    return CommandResult(
        exit_code=channel.exit_status,
        stdout=_decode(output.stdout),
        stderr=_decode(output.stderr),
    )


def _is_truncated(channel: Channel) -> bool:
    """Return whether the output ended because the connection broke.

    sshd may send the exit status before the last output. Other servers close a channel without
    an EOF message, so its absence alone proves nothing.
    """
    if channel.eof_received:
        return False
    transport = channel.get_transport()
    transport.join(POLL_S)  # it closes its channels before it marks itself as inactive
    return not transport.is_active()


def close_channel(channel: Channel) -> None:
    """Close a channel, even if its connection is broken."""
    with suppress(*CONNECTION_ERRORS):
        channel.close()


def _decode(data: bytearray) -> str:
    return data.decode(errors="replace")
