"""The engine never confuses a site with its twins: journals, locks, guards and advice."""

import json
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest
from pydantic import ValidationError

from blackstart.drills.engine import Drill
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.faults.service_stop import stop_service
from blackstart.drills.safety.guard import GUARDS, guard_names, run_guards
from blackstart.drills.safety.halt import halt
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.errors import Refusal
from blackstart.model.site.inventory import Inventory
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.key_points import key_points_of
from blackstart.reports.drill.summary import summarise
from blackstart.reports.drill.terminal import lines
from tests.support.drills.fault_families import mark, shared_site
from tests.support.drills.harness import Harness
from tests.support.guards.refusal_cases import REFUSED
from tests.support.sites.simulated import site_of, twins_of

SITE = shared_site()
STOP = stop_service("box", "docker.service")
NO_UNDO = SimulatedFailures(undo_swallowed=frozenset({"start-unit"}), deadman_idle=True)
KEPT_GUARDS = {
    *("guest-identity", "healthy", "quorum", "redundancy", "survivor-memory"),
    *("guest-locks", "leftovers", "dead-man", "drift", "never-down"),
}


def on_twins(root: Path, lies: SimulatedFailures | None = None) -> Harness:
    world = SimulatedSiteState(SITE, lies)
    return Harness(root, world, twins_of(world))


def everything_shown(harness: Harness) -> str:
    """Return the progress messages, the result and the advice of the drill ``one``."""
    directory = harness.drills / "one"
    summary = summarise(directory)
    result = (line.text for line in lines(summary, directory))
    points = key_points_of(read_directory(directory), summary)
    advice = map(" ".join, (*points.to_do, *points.repairs))
    return "\n".join((*harness.watcher.notes, *result, *advice, summary.model_dump_json()))


def test_twin_drill_journal_uses_a_site_name_that_is_invalid_in_an_inventory(
    tmp_path: Path,
) -> None:
    """Every released ``recover`` selects journals by comparing ``site`` with the inventory's."""
    twins = on_twins(tmp_path)
    assert twins.run(reboot("a1")) == "pass"
    begin = twins.journal().entries[0].data
    assert (begin["site"], begin["twin_of"], begin["simulated"]) == ("lab (twin)", "lab", True)
    assert "chain" not in begin
    with pytest.raises(ValidationError) as refused:
        Inventory.model_validate({"site": begin["site"]})
    assert ("site",) in [error["loc"] for error in refused.value.errors()]


def test_open_fault_on_twins_blocks_neither_real_drills_nor_drills_on_new_twins(
    tmp_path: Path,
) -> None:
    assert on_twins(tmp_path, NO_UNDO).run(STOP) == "fail"
    assert summarise(tmp_path / "drills/one").open_faults
    real = Harness(tmp_path, SimulatedSiteState(SITE))
    assert not list(real.leases.glob("*.open"))
    assert real.recover() == ()
    assert real.run(STOP, name="real") == "pass"
    assert real.journal("real").entries[0].data["chain"]["number"] == 1
    assert on_twins(tmp_path).run(STOP, name="again") == "pass"


def test_drill_is_refused_on_twins_that_still_have_an_open_fault(tmp_path: Path) -> None:
    twins = on_twins(tmp_path, NO_UNDO)
    twins.run(STOP)
    with pytest.raises(Refusal, match=r"leftovers: .* on new twins") as refused:
        twins.run(mark("box"), name="two")
    assert "blackstart recover" not in str(refused.value)


def test_twin_drill_ignores_the_real_sites_halt_and_lock_and_keeps_its_open_faults(
    tmp_path: Path,
) -> None:
    real = Harness(tmp_path, SimulatedSiteState(SITE, NO_UNDO))
    real.run(STOP, name="real")
    halt(real.leases, "lab", "guests are coming")
    registered = list(real.leases.glob("*.open"))
    world = SimulatedSiteState(SITE)
    newer_than_every_drill = replace(twins_of(world), made_at=4e9)
    with hold_site_lock("lab", "a real drill", real.site.clock, real.leases):
        assert Harness(tmp_path, world, newer_than_every_drill).run(STOP) == "pass"
    assert list(real.leases.glob("*.open")) == registered != []


@pytest.mark.parametrize("twin", [False, True])
def test_failed_undo_prints_recovery_commands_for_a_real_drill_but_not_for_a_twin_drill(
    twin: bool, tmp_path: Path
) -> None:
    world = SimulatedSiteState(SITE, NO_UNDO)
    harness = Harness(tmp_path, world, (twins_of if twin else site_of)(world))
    harness.run(STOP)
    shown = everything_shown(harness)
    for advice in ("blackstart recover", "rescue: ", "manual recovery"):
        assert (advice in shown) is not twin, advice
    assert (harness.drills / "one/rescue").exists() is not twin
    assert bool(harness.journal().of("fault.planned")[0].data["plan"]["rescue"]) is not twin


def test_twin_drill_whose_samples_cannot_be_saved_is_unproven_and_does_not_suggest_recover(
    tmp_path: Path,
) -> None:
    twins = on_twins(tmp_path)

    def block_the_samples_file(_: Drill) -> None:
        (twins.drills / "one/samples.json").mkdir()

    assert twins.run(STOP, body=block_the_samples_file) == "unproven"
    text = json.dumps([entry.data for entry in twins.journal().of("judgement")])
    assert "could not be saved" in text
    assert "blackstart recover" not in text


def test_twin_drill_makes_no_forecast_and_writes_no_configuration_backup(tmp_path: Path) -> None:
    world = SimulatedSiteState(SITE.model_copy(update={"backups": type(SITE.backups)()}))
    forecaster = Mock()
    twins = Harness(tmp_path, world, twins_of(world), forecaster=forecaster)
    assert twins.run(reboot("a1")) == "pass"
    assert not forecaster.mock_calls
    assert not list(tmp_path.rglob("etc-pve-*"))
    assert {it.data["guard"] for it in twins.journal().of("guard.answer")} == KEPT_GUARDS


@pytest.mark.parametrize("guard", guard_names())
def test_only_safety_checks_that_apply_to_twins_can_refuse_a_twin_drill(
    guard: str, tmp_path: Path
) -> None:
    request = REFUSED[guard](tmp_path)
    request = replace(request, site=replace(request.site, twin=True))
    answers = run_guards(request, [it for it in GUARDS if it.name == guard])
    assert [it.blocks_drill for it in answers] == ([True] if guard in KEPT_GUARDS else [])
    assert all("found on the twins" in str(it.refusal) for it in answers)
