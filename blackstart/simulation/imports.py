"""An import of boot images by a simulated MAAS: it takes memory for a while, or too much."""

from __future__ import annotations

from dataclasses import dataclass

TAKES_S, KILLED_AFTER_S = 40.0, 12.0
PEAK_MIB, IDLE_MIB = 900, 300


@dataclass
class Import:
    """``began_at`` in the world's seconds while it runs; ``whole`` unless it was cut short."""

    guest: str | None
    began_at: float | None = None
    whole: bool = True
    begun: int = 0

    def memory_mib(self, now: float) -> int:
        """What MAAS' guest uses."""
        grown = 0.0 if self.began_at is None else (now - self.began_at) / TAKES_S
        return IDLE_MIB + round(min(grown, 1.0) * PEAK_MIB)
