"""Probes that run a command or use a jump host, where ICMP sockets do not reach a host."""

import math
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from blackstart.drivers.base import CommandRunner, Tunnel
from blackstart.drivers.ssh.link import ForwardingRefused
from blackstart.errors import DriverError, ProbeBroken, TimedOut, Unreachable
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.request_thread import RequestThread
from blackstart.pace import paced

MAX_RATE_HZ = 1.0
LOGIN_S = paced(15.0)
"""The time for a new connection, even if the result is late; a booting host is slow."""
ROUND_TRIP_S = paced(3.0)
_NOT_FOUND = 127
_NOT_PERMITTED = re.compile(
    r"socket: .*not permitted|permission denied \(are you root", re.IGNORECASE
)


@dataclass(slots=True)
class BlockingProbe:
    """A probe that runs a blocking request in its own thread, one request at a time."""

    name: str
    subject: str
    kind: str
    request: Callable[[], ProbeResult]
    timeout_s: float
    max_rate_hz: float | None = MAX_RATE_HZ
    _thread: RequestThread = field(init=False)

    def __post_init__(self) -> None:
        self._thread = RequestThread(self.name, self._send)

    async def probe_once(self) -> ProbeResult:
        """Take one sample. Raises ``ProbeBroken`` if the jump host does not forward it."""
        try:
            return await self._thread.sample(self.timeout_s)
        except TimeoutError:
            return ProbeResult(False, f"no answer within {self.timeout_s:g} s")

    def _send(self) -> ProbeResult:
        try:
            return self.request()
        except (DriverError, OSError) as error:
            return failure_from_tunnel(error)

    async def close(self) -> None:
        """Release the thread."""
        self._thread.close()


@dataclass(slots=True)
class FirstWorkingRequest:
    """Tries several ways to reach a host, and keeps to the first one that succeeds."""

    requests: Sequence[Callable[[], ProbeResult]]

    def __call__(self) -> ProbeResult:
        """Send the request. If no way succeeds, the result or error is that of the last."""
        for request in self.requests:
            try:
                result = request()
            except DriverError, ProbeBroken:
                if request is self.requests[-1]:
                    raise
                continue
            if result.ok:
                self.requests = (request,)
                break
        return result


def failure_from_tunnel(error: Exception) -> ProbeResult:
    """Convert an error to a failed result. Raises ``ProbeBroken`` for the jump host's own."""
    is_target = isinstance(error, Unreachable | TimedOut) or not isinstance(error, DriverError)
    if isinstance(error, ForwardingRefused) or not is_target:
        raise ProbeBroken(str(error)) from error
    return ProbeResult(False, str(error) or type(error).__name__)


def run_true(runner: CommandRunner, host: str) -> ProbeResult:
    """Test whether a host runs a command."""
    result = runner.run(host, "true", timeout_s=LOGIN_S)
    return ProbeResult(result.ok, "" if result.ok else result.describe_failure())


def ping_from(runner: CommandRunner, node: str, address: str, timeout_s: float) -> ProbeResult:
    """Ping an address with the ``ping`` program of a host."""
    command = f"ping -n -q -c 1 -W {math.ceil(timeout_s)} {address}"
    result = runner.run(node, command, timeout_s=timeout_s + LOGIN_S)
    if result.exit_code == _NOT_FOUND:
        raise ProbeBroken(
            f"{node} needs ping to probe its guests, but the package iputils-ping is missing"
        )
    if not result.ok and _NOT_PERMITTED.search(result.stderr):
        raise ProbeBroken(f"the user on {node} may not run ping")
    return ProbeResult(result.ok, "" if result.ok else f"no reply to a ping from {node}")


def connect_through_tunnel(tunnel: Tunnel, port: int, timeout_s: float) -> ProbeResult:
    """Test whether a port accepts a connection from the jump host."""
    tunnel(port, timeout_s).close()
    return ProbeResult(True)
