"""The state of a simulated MAAS boot image import, which uses more memory as it runs."""

from dataclasses import dataclass

TAKES_S, KILLED_AFTER_S = 40.0, 12.0
PEAK_MIB, IDLE_MIB = 900, 300


@dataclass
class SimulatedImageImport:
    """A simulated image import on the MAAS guest.

    ``began_at`` is its start time while it runs, ``whole`` is false while the images are
    incomplete, and ``begun`` counts the imports started.
    """

    guest: str | None
    began_at: float | None = None
    whole: bool = True
    begun: int = 0

    def memory_mib(self, now: float) -> int:
        """Return the memory use of the MAAS guest at the time ``now``."""
        grown = 0.0 if self.began_at is None else (now - self.began_at) / TAKES_S
        return IDLE_MIB + round(min(grown, 1.0) * PEAK_MIB)
