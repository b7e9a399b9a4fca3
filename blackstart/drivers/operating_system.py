"""Refuse the features that need Linux on this computer, such as real drills on a Mac."""

from __future__ import annotations

import sys
from pathlib import Path

from blackstart.errors import Refusal

_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


def require_linux(feature: str) -> None:
    """Raise ``Refusal`` unless this computer runs Linux, with ``/proc`` mounted."""
    if sys.platform != "linux" or not _BOOT_ID.exists():
        advice = "run blackstart on the server itself, or in a Linux virtual machine"
        raise Refusal([f"{feature} needs Linux and its /proc on this computer; {advice}"])
