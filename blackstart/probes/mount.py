"""Probes a network mount on the host that mounts it: does its server answer?

It uses the existing connection to the host. A hung mount must not accumulate processes: each mount
has at most one open question, and all mounts of a host share a rate.
"""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError, ProbeBroken, TimedOut, Unreachable
from blackstart.model.mount_answer import MountState, question, understand
from blackstart.pace import paced
from blackstart.probes.base import Answer

MAX_QUESTIONS_HZ = 1.0
"""For all mounts of a host together: every question starts five processes there."""
RACK_QUESTIONS_HZ = 0.2
"""On emulated processors these five take most of a second: at 1 Hz they caused an outage."""
ROUND_TRIP_S = paced(5.0)
LOGIN_S = paced(15.0)
"""Time for a new connection, although the answer is too late by then: to give up earlier would keep
other clients from logging in to a host that is booting."""


@dataclass(slots=True)
class MountProbe:
    """Whether the mount at ``path`` on ``host`` answers within ``bound_s`` seconds."""

    name: str
    subject: str
    runner: CommandRunner
    host: str
    path: str
    bound_s: int
    max_rate_hz: float | None = MAX_QUESTIONS_HZ
    kind: str = "mount"
    # With one thread: a question that is due waits for the open one.
    _thread: ThreadPoolExecutor = field(init=False)

    def __post_init__(self) -> None:
        self._thread = ThreadPoolExecutor(1, thread_name_prefix=self.name)

    @property
    def timeout_s(self) -> float:
        """Seconds: those of the question, and a round trip to the host."""
        return self.bound_s + ROUND_TRIP_S

    async def ask(self) -> Answer:
        """Ask once. Raises ``ProbeBroken`` when the host lacks a program for it."""
        try:
            async with asyncio.timeout(self.timeout_s):
                return await asyncio.get_running_loop().run_in_executor(self._thread, self._look)
        except TimeoutError:
            return Answer(False, f"{self.host}: no answer within {self.timeout_s:g} s")

    def _look(self) -> Answer:
        line = question(self.path, self.bound_s)
        try:
            result = self.runner.run(self.host, line, timeout_s=self.bound_s + LOGIN_S)
        except (Unreachable, TimedOut) as error:
            return Answer(False, str(error))
        except DriverError as error:
            raise ProbeBroken(str(error)) from error
        seen = understand(self.path, self.bound_s, result.exit_code, result.stdout, result.stderr)
        if seen is None:
            said = result.stderr.strip() or f"exit {result.exit_code}"
            raise ProbeBroken(f"the mount probe cannot run on {self.host}: {said}")
        return Answer(seen.state is MountState.ANSWERS, seen.detail)

    async def close(self) -> None:
        """An open question is bounded and ends by itself."""
        self._thread.shutdown(wait=False, cancel_futures=True)
