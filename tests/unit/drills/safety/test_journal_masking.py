"""The journal masks its messages before it hashes them, and never what ``recover`` acts on."""

from contextlib import closing
from dataclasses import replace

import pytest

from blackstart.drills.faults.base import PLAN
from blackstart.drills.faults.planned_undo import run_undo_actions
from blackstart.drills.safety.journal import DrillJournal, read
from blackstart.drills.safety.open_canaries import CanaryLocation, open_canaries_in
from blackstart.model.faults.undo import RunCustomUndoStep
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.runtime.redaction import register_secret
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.open_faults import broken
from tests.support.hosts.local_runner import LocalRunner

SETTING = "url=http://shop.test/?auth=zqtoken password=zqpassword"


@pytest.fixture
def harness(tmp_path):
    return Harness(tmp_path, SimulatedSiteState(shared_site()))


@pytest.fixture
def journal(harness):
    with closing(DrillJournal(harness.drills / "one", harness.world.clock)) as journal:
        journal.write("drill.begin", site="lab")
        yield journal


def test_undo_with_a_secret_is_executed_exactly(harness, journal, tmp_path):
    undo = RunCustomUndoStep(line=f"printf %s '{SETTING}' >{tmp_path}/conf", proven_by="true")
    plan = fault_of("nas-block").plan(harness.site)
    plan = replace(plan, undo=(undo,), state_before={"token": "zqtoken", "conf": SETTING})
    journal.write("fault.planned", plan=PLAN.dump_python(plan, mode="json"))
    (fault,) = harness.open()
    assert fault.plan.state_before == plan.state_before
    run_undo_actions(replace(harness.site, runner=LocalRunner()), fault.plan, fault.plan.undo)
    assert (tmp_path / "conf").read_text() == SETTING


def test_fault_is_closed_if_a_password_is_the_name_of_its_target(harness):
    register_secret("nas1")
    broken(harness, "nas-block", "1")
    (result,) = harness.recover()
    assert result.proof.holds
    assert not harness.open()


def test_location_of_a_canary_is_stored_exactly(journal):
    location = CanaryLocation(name="data", host="a1", path="/srv/token=abc", directory=".canary")
    journal.write("canary.planned", **location.model_dump())
    assert open_canaries_in(read(journal.path)) == [location]


def test_objects_and_a_users_own_plan_field_are_masked(journal):
    journal.write("scenario.note", error=OSError(SETTING), body=SETTING.encode(), plan=SETTING)
    masked = "url=http://shop.test/?auth=<secret> password=<secret>"
    assert read(journal.path).entries[-1].data == {
        "error": masked,
        "body": f"b'{masked}'",
        "plan": masked,
    }
