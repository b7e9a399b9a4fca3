"""Setting a clock wrong and right again, with a ``date`` that sets no computer's clock."""

import os
import subprocess
from pathlib import Path

import pytest

from blackstart.drills.faults.clock import (
    BOOTED_AT,
    CLOCK_FILE,
    SNAP_CHRONYD,
    PauseSnapChronydStep,
    RestoreClockStep,
    ResumeSnapChronydStep,
    ShiftClockStep,
    step_clock,
)
from blackstart.model.faults.changes import StopUnitStep
from blackstart.model.faults.undo import StartUnitStep
from tests.support.common.privileges import need_namespaces
from tests.support.hosts.scripted_runner import scripted

DATE = """#!/bin/sh
off=$(cat "$STATE")
now=$(/bin/date +%s.%N)
case $1 in
-s) case $2 in
    @*) awk -v to="${2#@}" -v now="$now" 'BEGIN {printf "%.2f", to - now}' >"$STATE" ;;
    *) awk -v by="${2% seconds}" -v off="$off" 'BEGIN {printf "%.2f", off + by}' >"$STATE" ;;
    esac ;;
*) awk -v now="$now" -v off="$off" 'BEGIN {printf "%.2f", now + off}' ;;
esac
"""


class Clock:
    """A host's clock, ``off`` seconds from the true time; /run is empty at each boot."""

    def __init__(self, root: Path) -> None:
        self.root, self.state = root, root / "off"
        (root / "date").write_text(DATE)
        (root / "date").chmod(0o755)
        (root / "run").mkdir()
        self.state.write_text("0")

    @property
    def off(self) -> float:
        return float(self.state.read_text())

    def sh(self, line: str) -> int:
        script = f"mount --bind {self.root}/run /run && {line}"
        done = subprocess.run(
            ["unshare", "--mount", "--propagation", "private", "/bin/sh", "-c", script],
            env={**os.environ, "PATH": f"{self.root}:{os.environ['PATH']}", "STATE": self.state},
            timeout=60,
            check=False,
        )
        return done.returncode


@pytest.fixture
def clock(tmp_path: Path) -> Clock:
    need_namespaces("mount")
    return Clock(tmp_path)


@pytest.mark.parametrize("by_s", [3600, -600])
def test_clock_shift_moves_the_time_by_the_offset_and_undo_restores_it(
    clock: Clock, by_s: int
) -> None:
    shift, right = ShiftClockStep(by_s=by_s), RestoreClockStep()
    assert clock.sh(right.proof()) == 0
    assert clock.sh(shift.command()) == 0
    assert clock.off == pytest.approx(by_s)
    assert clock.sh(right.proof()) != 0
    assert clock.sh(shift.possible()) != 0, "it would take the wrong time for the true one"
    assert clock.sh(right.command()) == 0
    assert clock.off == pytest.approx(0, abs=1)
    assert clock.sh(right.proof()) == 0


def test_repeating_an_interrupted_clock_shift_undo_leaves_the_correct_time(clock: Clock) -> None:
    """Set right, and ended before the true time was forgotten."""
    clock.sh(ShiftClockStep(by_s=3600).command())
    kept = (clock.root / CLOCK_FILE.removeprefix("/")).read_text()
    clock.sh(RestoreClockStep().command())
    (clock.root / "run/blackstart").mkdir()
    (clock.root / CLOCK_FILE.removeprefix("/")).write_text(kept)
    assert clock.sh(RestoreClockStep().command()) == 0
    assert clock.off == pytest.approx(0, abs=1)


def test_clock_is_not_shifted_when_the_true_time_cannot_be_saved(clock: Clock) -> None:
    (clock.root / "run/blackstart").write_text("no directory")
    assert clock.sh(ShiftClockStep(by_s=3600).command()) != 0
    assert clock.off == 0


def test_clock_fault_stops_time_sync_and_restarts_it_on_undo() -> None:
    site, _ = scripted(
        {SNAP_CHRONYD: "", BOOTED_AT: "5.00", "'chrony.service'": 0, "is-active": 3, "virt": 0}
    )
    plan = step_clock("a1", 60).plan(site)
    changes = [StopUnitStep(unit="chrony.service"), ShiftClockStep(by_s=60)]
    assert plan.parameters["changes"] == [change.model_dump() for change in changes]
    assert plan.undo == (RestoreClockStep(), StartUnitStep(unit="chrony.service"))


@pytest.mark.parametrize("names", [["chronyd"], ["ntpd"], ["chrony", "chronyd"], ["ntpsec", "ntp"]])
def test_clock_fault_stops_a_time_daemon_once_under_any_of_its_names(names: list[str]) -> None:
    site, _ = scripted(
        {f"'{name}.service'": 0 for name in names} | {"is-active": 3, SNAP_CHRONYD: ""}
    )
    assert step_clock("a1", 60).changes(site)[:-1] == (StopUnitStep(unit=f"{names[0]}.service"),)


@pytest.mark.parametrize(("now", "holds"), [("65.40", True), ("5.10", False)])
def test_clock_fault_is_not_confirmed_when_the_clock_did_not_move(now: str, holds: bool) -> None:
    seen = iter(["5.00", now])
    site, _ = scripted({SNAP_CHRONYD: "", BOOTED_AT: lambda: next(seen), "is-active": 3, "virt": 0})
    fault = step_clock("a1", 60)
    assert fault.prove_active(site, fault.plan(site)).holds is holds


def test_clock_step_below_five_seconds_is_rejected() -> None:
    with pytest.raises(ValueError, match="use 5 or more"):
        step_clock("a1", 2)


def test_clock_fault_pauses_the_chronyd_of_a_snap_until_the_clock_is_restored() -> None:
    site, _ = scripted({SNAP_CHRONYD: "812\n", BOOTED_AT: "5.00", "is-active": 3, "virt": 0})
    fault = step_clock("a1", 60)
    assert fault.changes(site) == (PauseSnapChronydStep(), ShiftClockStep(by_s=60))
    assert fault.plan(site).undo == (RestoreClockStep(), ResumeSnapChronydStep())


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("cgroup", "is_found"),
    [
        ("/system.slice/snap.maas.pebble.service", True),
        ("/system.slice/chrony.service", False),
        ("/lxc.payload.maas/system.slice/snap.maas.pebble.service", False),
    ],
)
def test_only_the_chronyd_of_the_hosts_own_snap_is_paused_and_resumed(
    tmp_path: Path, cgroup: str, is_found: bool
) -> None:
    def succeeds(line: str) -> bool:
        script = line.replace("/proc/", f"{tmp_path}/")
        return subprocess.run(["sh", "-c", script], timeout=60, check=False).returncode == 0

    pause, resume = PauseSnapChronydStep(), ResumeSnapChronydStep()
    with subprocess.Popen(["sleep", "60"]) as daemon:
        try:
            process = tmp_path / str(daemon.pid)
            process.mkdir()
            (process / "comm").write_text("chronyd\n")
            (process / "cgroup").write_text(f"0::{cgroup}\n")
            (process / "status").symlink_to(f"/proc/{daemon.pid}/status")
            assert succeeds(pause.possible()) is is_found
            if is_found:
                assert succeeds(pause.command())
                os.waitpid(daemon.pid, os.WUNTRACED)
                assert not succeeds(resume.proof())
                assert not succeeds(pause.possible())
            assert succeeds(resume.command())
            assert succeeds(resume.proof())
        finally:
            daemon.kill()
