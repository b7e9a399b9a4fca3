"""The downtime of a machine's own reboot counts only if its clock can be trusted."""

from types import SimpleNamespace

import pytest

from blackstart.drills.engine.own_reboot import boot_clock
from blackstart.drills.engine.own_reboot.boot_clock import RTC, RebootGap, measure_gap

BEGAN_AT = 500.0
SHUTDOWN = "1010.0,7000.0"
"""The last service stopped 10 s after the command, at the Unix time 7000."""
FROM_THE_BOOT = RebootGap(10.0, None, BEGAN_AT, BEGAN_AT)


@pytest.fixture
def measure(monkeypatch):
    def measure(record=SHUTDOWN, *, before=(RTC,), after=(RTC,), boot_wall=7030.0):
        clock = SimpleNamespace(monotonic=lambda: 20.0, wall=lambda: boot_wall + 20.0, sleep=None)
        monkeypatch.setattr(boot_clock, "SystemClock", lambda: clock)
        monkeypatch.setattr(boot_clock, "read_boot_start_s", lambda: 0.0)
        monkeypatch.setattr(boot_clock, "read_clock_sources", lambda: after)
        entry = SimpleNamespace(at=BEGAN_AT, uptime_s=1000.0, clock_sources=before)
        return measure_gap(entry, BEGAN_AT, record)

    return measure


def test_hardware_clock_times_the_firmware(measure):
    assert measure() == RebootGap(10.0, 30.0, 540.0, 540.0)


@pytest.mark.parametrize("side", ["before", "after"])
def test_times_count_from_the_boot_without_a_confirmed_clock(measure, side):
    assert measure(**{side: ()}) == FROM_THE_BOOT


def test_clock_that_went_backwards_is_not_trusted(measure):
    assert measure(boot_wall=100.0) == FROM_THE_BOOT


@pytest.mark.parametrize("record", ["", "1010.0,", "9000.0,15000.0"])
def test_missing_truncated_or_much_later_shutdown_is_not_the_drills(measure, record):
    assert measure(record).shutdown_s is None
