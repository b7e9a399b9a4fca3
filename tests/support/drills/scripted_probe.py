"""A probe that returns scripted results."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from blackstart.observe.probes.base import ProbeResult


@dataclass
class Scripted:
    """A probe whose every question does what the test says."""

    name: str
    behave: Callable[[], Awaitable[ProbeResult]]
    timeout_s: float = 1.0
    kind: str = "tcp"
    max_rate_hz: float | None = None
    asked: int = 0
    closed: bool = False

    @property
    def subject(self) -> str:
        return f"guest/{self.name}"

    async def probe_once(self) -> ProbeResult:
        self.asked += 1
        return await self.behave()

    async def close(self) -> None:
        self.closed = True
