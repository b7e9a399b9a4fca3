"""Read this computer's boot and clock, and refuse the features that need Linux on it."""

import os
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from blackstart.errors import Refusal
from blackstart.pace import paced

_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


def require_linux(feature: str) -> None:
    """Raise ``Refusal`` unless this computer runs Linux, with ``/proc`` mounted."""
    if sys.platform != "linux" or not _BOOT_ID.exists():
        advice = "run blackstart on the server itself, or in a Linux virtual machine"
        raise Refusal([f"{feature} needs Linux and its /proc on this computer; {advice}"])


def read_boot_id() -> str:
    """Return the random ID of this computer's present boot."""
    return _BOOT_ID.read_text().strip()


def read_boot_start_s() -> float:
    """Return when process 1 started, in monotonic time. Only in a container is it far from 0."""
    with suppress(OSError):
        ticks = Path("/proc/1/stat").read_text().rpartition(")")[2].split()[19]
        return int(ticks) / os.sysconf("SC_CLK_TCK")
    return 0.0


def has_time_server() -> bool:
    """Return whether a time server confirms this computer's time of day at present."""
    with suppress(OSError, subprocess.SubprocessError):
        command = ["timedatectl", "show", "--property=NTPSynchronized", "--value"]
        result = subprocess.run(command, capture_output=True, timeout=paced(10.0), check=False)
        return result.stdout.strip() == b"yes"
    return False
