"""A timer's job may fail during a drill's fault, but must work again afterwards."""

import pytest

from blackstart.observe.hoststate.changes_builder import StateComparisonOptions
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.fault_window import FaultWindow
from tests.support.states.behaviour_states import outcome
from tests.support.states.host_states import state
from tests.support.states.subject_cases import unit, units

TIMER = {"backup.timer": unit(sub="waiting", triggers=("backup.service",))}


@pytest.mark.parametrize(
    ("started_at", "local", "expected"),
    [(900, True, "loss"), (800, True, "warning"), (900, False, "quiet")],
    ids=["after the fault", "during the fault", "a package's job"],
)
def test_failed_timer_job_is_a_loss_if_it_ran_after_the_fault(started_at, local, expected):
    job = unit("failed", "failed", "static", attempt_s=1000 - started_at, local=local)
    after = state(**units(TIMER | {"backup.service": job})).model_copy(update={"taken_at": 1000})
    result = assess(
        "home", state(**units(TIMER)), after, StateComparisonOptions(fault=FaultWindow(700, 820))
    )
    assert outcome(result) == expected
