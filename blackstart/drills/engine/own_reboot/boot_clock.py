"""Continue a drill's clock across the reboot of the machine that it runs on.

The shutdown and the boot are each timed by their own kernel. The gap between them, with the
firmware and the boot loader, is known only from the time of day. That is trusted if a hardware
clock or a time server confirms it on both sides. Otherwise, all times count from the boot.
"""

import time
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from blackstart.drills.safety.journal_steps import DrillRebooting
from blackstart.drivers.operating_system import has_time_server, read_boot_start_s
from blackstart.drivers.time import SystemClock, wait_for

RTC, NTP = "rtc", "ntp"
RTC_TIME = Path("/sys/class/rtc/rtc0/since_epoch")
TOLERANCE_S = 2.0
"""A hardware clock counts in whole seconds."""
NTP_WAIT_S = 15.0
MAX_SHUTDOWN_S = 3600.0
"""A shutdown that ends later than this after the drill's command had another cause."""


@dataclass
class ShiftedClock(SystemClock):
    """The system's clock, whose monotonic time continues that of the previous boot."""

    offset_s: float

    def monotonic(self) -> float:
        """Return the seconds on the drill's clock."""
        return super().monotonic() + self.offset_s


@dataclass(frozen=True, slots=True)
class RebootGap:
    """The time in which no process of the drill ran.

    Attributes:
        shutdown_s: From the command until the last service had stopped; ``None`` if the machine did
            not shut down in an orderly way.
        firmware_s: From then until the next boot began; ``None`` if the clock is not trusted.
        boot_began_at: When that boot began, on the drill's clock.
        offset_s: What to add to this boot's monotonic time.
    """

    shutdown_s: float | None
    firmware_s: float | None
    boot_began_at: float
    offset_s: float


def read_uptime_s() -> float:
    """Return the uptime as a shell on this machine reads it."""
    return float(Path("/proc/uptime").read_text().split()[0])


def read_clock_sources() -> list[str]:
    """Return what confirms this machine's time of day at present."""
    sources = []
    with suppress(OSError, ValueError):
        if abs(int(RTC_TIME.read_text()) - time.time()) <= TOLERANCE_S:
            sources.append(RTC)
    return sources + [NTP] * has_time_server()


def measure_gap(rebooting: DrillRebooting, began_at: float, shutdown_record: str) -> RebootGap:
    """Time the reboot that began with a journal entry, given what its shutdown has recorded."""
    clock, boot_start_s = SystemClock(), read_boot_start_s()
    shutdown_s = firmware_s = None
    boot_began_at = began_at
    with suppress(ValueError):  # the record is missing, or truncated by a power loss
        uptime_s, stopped_wall = map(float, shutdown_record.split(","))
        if uptime_s - rebooting.uptime_s <= MAX_SHUTDOWN_S:
            shutdown_s = round(uptime_s - rebooting.uptime_s, 2)
    if shutdown_s is not None:
        has_same_kernel = boot_start_s > rebooting.at
        if has_same_kernel or _is_clock_confirmed(rebooting.clock_sources):
            gap_s = clock.wall() - (clock.monotonic() - boot_start_s) - stopped_wall
            if gap_s >= -TOLERANCE_S:
                firmware_s = round(max(gap_s, 0.0), 2)
                boot_began_at = rebooting.at + shutdown_s + firmware_s
    return RebootGap(shutdown_s, firmware_s, boot_began_at, boot_began_at - boot_start_s)


def _is_clock_confirmed(earlier_sources: Collection[str]) -> bool:
    def poll() -> bool | None:
        return any(source in earlier_sources for source in read_clock_sources()) or None

    timeout_s = NTP_WAIT_S if NTP in earlier_sources else 0.0
    return bool(wait_for(SystemClock(), poll, bound_s=timeout_s))
