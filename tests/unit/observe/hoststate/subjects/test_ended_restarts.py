"""Restarts that have ended, or that a drill has caused, are no loop."""

import pytest

from blackstart.observe.hoststate.comparing.compare import StateComparisonOptions, compare
from blackstart.observe.hoststate.fault_window import FaultWindow
from blackstart.observe.hoststate.subjects.units import UNITS
from tests.support.states.host_states import state
from tests.support.states.subject_cases import parse, unit, units

LINE = "Restarted=[ {:.6f}] box systemd[1]: app.service: Scheduled restart job."


def losses(*drills, fault=None, **fields):
    """Compare a service that was restarted five times in 20 minutes, the last two minutes ago."""
    before = state(**units({"app.service": unit()}, age_s=100))
    after = state(**units({"app.service": unit(restarts=5, age_s=120, **fields)}, age_s=1300))
    after = after.model_copy(update={"taken_at": 1300})
    changes = compare(before, after, StateComparisonOptions(recent_drills=drills, fault=fault))
    return [problem.text for problem in (*changes.lost, *changes.pending)]


@pytest.mark.parametrize(("gap_s", "is_loop"), [(None, True), (216, True), (5, False)])
def test_burst_of_restarts_is_no_slow_loop(gap_s, is_loop):
    assert losses(restart_gap_s=gap_s) == (
        ["app.service restarts in a loop (5 times)"] if is_loop else []
    )


@pytest.mark.parametrize(("drill", "is_loop"), [((150, 60), False), ((300, 200), True)])
def test_service_that_has_run_since_a_drill_is_in_no_loop(drill, is_loop):
    assert bool(losses(drill)) == is_loop


@pytest.mark.parametrize(("ended_at", "is_loop"), [(1175, False), (900, True)])
def test_service_that_has_run_since_the_end_of_a_held_fault_is_in_no_loop(ended_at, is_loop):
    assert bool(losses(fault=FaultWindow(100, ended_at))) == is_loop


@pytest.mark.parametrize(
    ("times", "gap_s"),
    [((10, 15), None), ((10, 400, 405, 410, 415), 5), ((10, 15, 20, 320, 620), 300)],
)
def test_gap_between_restarts_is_read_from_the_journal(times, gap_s):
    shown = ("Id=app.service", "LoadState=loaded", "ActiveState=active", "SubState=running")
    parsed = parse(UNITS, "Now=700", "SystemState=running", "", *shown, *map(LINE.format, times))
    assert parsed.units["app.service"].restart_gap_s == gap_s
