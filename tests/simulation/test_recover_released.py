"""``recover`` reverts every fault that a released version may have left open.

``released_plans/VERSION.jsonl`` has the plan that this version wrote to its journal for each of its
fault families, on the site of the cases. Add a file for each release; never edit one.
"""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drills.faults.base import PLAN
from blackstart.drills.faults.registry import changes_of
from blackstart.drills.safety.journal import FILE_NAME
from blackstart.errors import JournalError
from blackstart.loader.inventory import load
from blackstart.model.faults.undo import RedeployComposeProjectStep
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.fault_families import fault_of, site_for
from tests.support.drills.harness import Harness
from tests.support.drills.released_faults import leave_open
from tests.support.drills.world_state import differences_from_initial_state
from tests.support.paths import ROOT

pytestmark = [pytest.mark.extended, pytest.mark.release]

RELEASED = ROOT / "tests/released"
FAMILY_COUNTS = {"5f579ac": 16, "5cc2fd6e": 21, "befa9636": 27}


def released_plans(version):
    path = Path(__file__).with_name("released_plans") / f"{version}.jsonl"
    return [json.loads(line) for line in path.read_text().splitlines()]


def accept_redeploy_without_project_name(world, plan):
    """5f579ac named only the directory. Simulated Docker knows the project by its name."""
    for old in plan.undo:
        if isinstance(old, RedeployComposeProjectStep) and old.project is None:
            assert old.command() in plan.manual_undo_commands[-1], (
                "not the command that this release printed"
            )
            files = (f"{old.directory}/compose.yaml",)
            new = old.model_copy(update={"project": "web", "files": files})
            lines, run = {old.command(): new.command(), old.proof(): new.proof()}, world.run
            world.run = lambda host, line, run=run, lines=lines: run(host, lines.get(line, line))


def test_fixtures_hold_a_stored_fault_plan_for_every_fault_type_of_every_release():
    assert {version: len(released_plans(version)) for version in FAMILY_COUNTS} == FAMILY_COUNTS


@pytest.mark.parametrize(
    ("family", "stored"),
    [
        pytest.param(row["family"], row["plan"], id=f"{version}-{row['family']}")
        for version in FAMILY_COUNTS
        for row in released_plans(version)
    ],
)
def test_recover_reverts_a_fault_from_a_plan_stored_by_an_earlier_release(family, stored, tmp_path):
    # Only recover may undo the fault, and no release held a unit down.
    world = SimulatedSiteState(
        site_for(family), SimulatedFailures(deadman_idle=True, swallowed=frozenset({"hold-unit"}))
    )
    harness, plan = Harness(tmp_path, world), PLAN.validate_python(stored)
    if "changes" in plan.parameters:
        assert len(changes_of(plan)) == len(stored["parameters"]["changes"]) > 0
    leave_open(harness, stored)
    accept_redeploy_without_project_name(world, plan)
    fault = fault_of(family)  # today's code stands in for the release that injected it
    injected = replace(fault.plan(harness.site), deadman=plan.deadman)
    if plan.deadman is not None:
        harness.site.deadmen.arm(plan.deadman, plan.undo)
    fault.inject(harness.site, injected)
    assert fault.prove_active(harness.site, injected).holds

    (result,) = harness.recover()

    assert result.proof.holds, result.proof.detail
    assert harness.open() == ()
    world.clock.sleep(60)  # guests boot
    assert differences_from_initial_state(world) == ()


def test_recover_does_not_mark_a_fault_as_reverted_when_its_undo_step_is_unknown(tmp_path):
    stored = next(row["plan"] for row in released_plans("5f579ac") if row["family"] == "nas-block")
    harness = Harness(tmp_path, SimulatedSiteState(site_for("nas-block")))
    leave_open(harness, {**stored, "undo": [{"kind": "of-a-later-version"}]})
    assert harness.recover() == ()
    with pytest.raises(JournalError, match="plan cannot be read"):
        harness.open()


@pytest.mark.parametrize(("version", "count"), [(".", 4), ("5cc2fd6e", 2), ("befa9636", 2)])
def test_recover_reverts_the_fault_in_an_earlier_releases_journal_that_ends_at_injection(
    version, count, tmp_path
):
    inventory = load(RELEASED / "site.yaml" if version == "." else ROOT / "inventory/rack.yaml")
    closed = 0
    for journal in sorted((RELEASED / version / "reports/drills").glob(f"*/{FILE_NAME}")):
        lines = journal.read_text().splitlines(keepends=True)
        steps = [json.loads(line)["step"] for line in lines]
        if "fault.injecting" not in steps:
            continue
        harness = Harness(tmp_path / journal.parent.name, SimulatedSiteState(inventory))
        (harness.drills / "killed").mkdir(parents=True)
        kept = lines[: steps.index("fault.injecting") + 1]
        (harness.drills / "killed" / FILE_NAME).write_text("".join(kept))
        (fault,) = harness.open()
        if fault.plan.target in harness.world.guests:
            harness.world.stop_guest(fault.plan.target)
        else:
            harness.world.restart(fault.plan.target)

        (result,) = harness.recover()

        assert result.proof.holds, (journal, result.proof.detail)
        assert harness.open() == ()
        harness.world.clock.sleep(60)
        assert differences_from_initial_state(harness.world) == ()
        closed += 1
    assert closed == count
