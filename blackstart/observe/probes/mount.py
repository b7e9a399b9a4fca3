"""Probe whether a network mount responds, from the host that mounts it.

The probe uses the existing connection to the host. A hung mount must not accumulate processes, so
each mount has at most one pending request, and all mounts of a host share a rate limit.
"""

import math
import shlex
from dataclasses import dataclass, field
from time import monotonic

from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError, ProbeBroken, TimedOut, Unreachable
from blackstart.model.hosts.mount_probe import (
    AUTOMOUNT_FAILED,
    AUTOMOUNT_RETRY_S,
    MountState,
    mount_probe_command,
    parse_mount_probe,
)
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.request_thread import RequestThread
from blackstart.pace import paced

MAX_QUESTIONS_HZ = 1.0
"""The maximum rate for all mounts of a host together; each request starts five processes."""
RACK_QUESTIONS_HZ = 0.2
"""The lower rate on the rack, whose emulated processors cannot sustain 1 Hz."""
ROUND_TRIP_S = paced(5.0)
LOGIN_S = paced(15.0)
"""The time allowed for a new connection, although the result is too late by then.

Giving up earlier would keep other clients from logging in to a host that is booting.
"""


@dataclass(slots=True)
class MountProbe:
    """A probe of whether the mount at ``path`` on ``host`` responds within ``bound_s`` seconds.

    It prefers ``user_runner``, which runs no sudo, if that user may enter the mount point.
    """

    name: str
    subject: str
    runner: CommandRunner
    host: str
    path: str
    bound_s: int
    max_rate_hz: float | None = MAX_QUESTIONS_HZ
    kind: str = "mount"
    user_runner: CommandRunner | None = None
    slowness: float = 1.0
    _thread: RequestThread = field(init=False)
    _paused_until: float = field(default=-math.inf, init=False)

    def __post_init__(self) -> None:
        self._thread = RequestThread(self.name, self._test_mount)

    @property
    def timeout_s(self) -> float:
        """Return the timeout of the command on the host, plus one round trip."""
        return self.bound_s + ROUND_TRIP_S * self.slowness

    async def probe_once(self) -> ProbeResult:
        """Test the mount once. Raises ``ProbeBroken`` if the host lacks a required program."""
        try:
            return await self._thread.sample(self.timeout_s)
        except TimeoutError:
            return ProbeResult(False, f"{self.host}: no answer within {self.timeout_s:g} s")

    def _test_mount(self) -> ProbeResult:
        if monotonic() < self._paused_until:
            return ProbeResult(False, AUTOMOUNT_FAILED)
        line = mount_probe_command(self.path, self.bound_s)
        try:
            self._choose_runner()
            result = self.runner.run(self.host, line, timeout_s=self.bound_s + LOGIN_S)
        except (Unreachable, TimedOut) as error:
            return ProbeResult(False, str(error))
        except DriverError as error:
            raise ProbeBroken(str(error)) from error
        seen = parse_mount_probe(
            self.path, self.bound_s, result.exit_code, result.stdout, result.stderr
        )
        if seen is None:
            message = result.stderr.strip() or f"exit {result.exit_code}"
            raise ProbeBroken(f"the mount probe cannot run on {self.host}: {message}")
        if seen.detail == AUTOMOUNT_FAILED:
            self._paused_until = monotonic() + AUTOMOUNT_RETRY_S
        return ProbeResult(seen.state is MountState.ANSWERS, seen.detail)

    def _choose_runner(self) -> None:
        if self.user_runner is not None and self.user_runner is not self.runner:
            command = f"timeout -k 1 {self.bound_s} test -x {shlex.quote(self.path)}"
            if self.user_runner.run(self.host, command, timeout_s=self.bound_s + LOGIN_S).ok:
                self.runner = self.user_runner
            self.user_runner = None

    async def close(self) -> None:
        """Release the thread."""
        self._thread.close()
