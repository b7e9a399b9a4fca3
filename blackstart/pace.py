"""Scales timeouts for the rack's emulated machines on a slow computer.

``blackstart rack up`` measures a slowness factor and passes it in the environment to every command
in the rack's network, so that module-level timeouts can use it at import. Everywhere else the
factor is 1, so a user's site keeps the normal timeouts.
"""

from __future__ import annotations

import math
import os

VARIABLE = "BLACKSTART_SLOWNESS"
MOST = 20.0


def parse_slowness(text: str | None) -> float:
    """Parse a slowness factor and clamp it to 1..20; return 1 if it is missing or invalid."""
    try:
        factor = float(text or "1")
    except ValueError:
        return 1.0
    return min(max(factor, 1.0), MOST) if math.isfinite(factor) else 1.0


SLOWNESS = parse_slowness(os.environ.get(VARIABLE))


def paced(seconds: float) -> float:
    """Scale a timeout in seconds by this computer's slowness factor."""
    return seconds * SLOWNESS


def paced_seconds(seconds: float) -> int:
    """Scale a timeout like ``paced``, rounded up to whole seconds for timeout(1) and systemd."""
    return math.ceil(paced(seconds))
