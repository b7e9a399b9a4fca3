"""Waiting for a rack: progress, a standstill, a panic; the doors and ssh are made up."""

import time
from pathlib import Path

import pytest

from blackstart.practice.rack import enter, readiness, record
from blackstart.practice.rack.directories import RackDirectory
from blackstart.practice.rack.errors import RackMachineError
from tests.rack_support.unit.programs import program
from tests.support.rack.fake_rack import NAMES, Rack, home, rack
from tests.support.rack.small_topology import SMALL

__all__ = ["home", "rack"]  # fixtures


WORDS = "printf '%s %s %s\\n%s\\n'"
"""For a made-up ssh: how a machine says what keeps a guest from answering."""


def test_rack_startup_logs_in_to_machines_only_after_all_hosts_respond(
    programs: Path, home: RackDirectory, rack: Rack, tmp_path: Path
) -> None:
    program(programs, "ssh", f"echo >>{tmp_path}/asked")
    rack.opens = iter([[], ["two"], ["one"], ["inner"]])
    said: list[str] = []
    readiness.wait_until_ready(home, SMALL, 1.0, said.append)
    assert rack.asked == [NAMES, NAMES, ["one", "inner"], ["inner"]]
    assert (tmp_path / "asked").read_text() == "\n\n", "each machine once"
    assert said[0].startswith("0 of 3 hosts answer, waiting for one, two, inner, about ")
    assert said[1].startswith("1 of 3 hosts answer, waiting for one, inner, about ")


def test_rack_startup_keeps_waiting_for_a_busy_machine(
    programs: Path, home: RackDirectory, rack: Rack
) -> None:
    program(programs, "ssh", "exit 0")
    rack.wants = 1.0
    rack.opens = iter([*([[]] * 100), NAMES])  # 1 s, thrice as long as a standstill needs
    readiness.wait_until_ready(home, SMALL, 1.0, lambda _: None)


def test_stalled_rack_startup_aborts_with_the_diagnostics_of_the_machine(
    programs: Path, home: RackDirectory, rack: Rack
) -> None:
    program(programs, "ssh", f"{WORDS} = 100 off 'No such device'")
    rack.opens = iter([["one", "two"]])
    with pytest.raises(RackMachineError) as stuck:
        readiness.wait_until_ready(home, SMALL, 1.0, lambda _: None)
    assert stuck.value.problem == "inner did not answer\n  inner on one is off: No such device"
    assert stuck.value.remedy.endswith("rack ssh one -- journalctl -b -t guest-100 -t pve-guests")


def test_rack_startup_shows_why_a_guest_is_off_and_aborts_if_it_stays_off(
    programs: Path, home: RackDirectory, rack: Rack, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(readiness, "WHY_S", 0.1)
    program(programs, "ssh", f"{WORDS} = 100 off 'No such device'")
    rack.wants = 1.0  # the others are at work, and go on with it
    rack.opens = iter([["one", "two"]])
    said: list[str] = []
    with pytest.raises(RackMachineError, match="inner on one is off: No such device"):
        readiness.wait_until_ready(home, SMALL, 1.0, said.append)
    assert "inner on one" not in said[0]
    assert said[-1].endswith("; inner on one is off: No such device")


def test_rack_startup_does_not_abort_on_a_stopped_guest_while_another_machine_is_still_down(
    programs: Path, home: RackDirectory, rack: Rack, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its disk may be on the NAS, which comes later."""
    monkeypatch.setattr(readiness, "WHY_S", 0.01)
    program(programs, "ssh", f"{WORDS} = 100 off 'no disk'")
    rack.wants = 1.0
    rack.opens = iter([["one"], *([[]] * 20), ["two", "inner"]])
    said: list[str] = []
    readiness.wait_until_ready(home, SMALL, 1.0, said.append)
    assert any("inner on one is off" in line for line in said)


def test_repeatedly_failing_service_does_not_count_as_startup_progress(
    programs: Path, home: RackDirectory, rack: Rack, monkeypatch: pytest.MonkeyPatch
) -> None:
    program(programs, "ssh", "echo 'web: failed'; exit 1")
    monkeypatch.setattr(readiness, "NOTHING_NEW_S", 0.5)
    rack.wants = 1.0
    with pytest.raises(RackMachineError, match="web: failed"):
        readiness.wait_until_ready(home, SMALL, 1.0, lambda _: None)


def test_slow_computer_gets_a_longer_stall_timeout(
    programs: Path, home: RackDirectory, rack: Rack
) -> None:
    program(programs, "ssh", "exit 1")
    spans = []
    for slowness in (1.0, 5.0):
        rack.opens = iter([])
        begun = time.monotonic()
        with pytest.raises(RackMachineError):
            readiness.wait_until_ready(home, SMALL, slowness, lambda _: None)
        spans.append(time.monotonic() - begun)
    assert spans[0] >= 0.3
    assert spans[1] >= 5 * 0.3


def test_rack_startup_aborts_on_a_kernel_panic(
    programs: Path, home: RackDirectory, rack: Rack
) -> None:
    program(programs, "ssh", "exit 255")
    home.machine_files("two").serial_log.write_text("Kernel panic - not syncing")
    rack.wants, rack.opens = 1.0, iter([])
    with pytest.raises(RackMachineError, match="two: its kernel panicked"):
        readiness.wait_until_ready(home, SMALL, 1.0, lambda _: None)


def test_cpu_demand_of_a_machine_includes_time_spent_waiting_for_a_cpu(
    home: RackDirectory, monkeypatch: pytest.MonkeyPatch
) -> None:
    wanted = iter([10.0, 12.0])
    process = record.ProcessIdentity(1, 1)
    monkeypatch.setattr(record, "recorded_machine_processes", lambda: [process])
    monkeypatch.setattr(readiness, "_demanded_cpu_seconds", lambda _: next(wanted))
    moments = iter([100.0, 104.0])
    monkeypatch.setattr(time, "monotonic", lambda: next(moments))
    watch = readiness._RackStartupTracker(home, SMALL, 1.0, began=0.0)
    assert watch.peak_cpu_demand() == 1.0, "not known yet, so it may be at work"
    assert watch.peak_cpu_demand() == 0.5


def test_clocks_of_rack_machines_are_set_and_verified(
    programs: Path, home: RackDirectory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(enter, "nsenter_prefix", list)
    program(programs, "ssh", "cat >/dev/null; date +%s.%N")
    readiness.set_clocks(home, SMALL, 1.0)
    program(programs, "ssh", "cat >/dev/null; echo 1000000000.5")
    monkeypatch.setattr(readiness, "CLOCK_LIMIT_S", 0.5)
    with pytest.raises(RackMachineError, match="clock is still wrong"):
        readiness.set_clocks(home, SMALL, 1.0)
