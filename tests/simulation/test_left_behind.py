"""A drill fails if something of its fault outlasts the undo."""

from dataclasses import replace

import pytest

from blackstart import cut_off_internet
from blackstart.drills.faults.planned_undo import find_leftovers
from blackstart.drivers.base import CommandResult
from blackstart.model.faults.undo import DeleteNftTableStep, StartUnitStep
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summary_of
from tests.support.drills.fault_families import shared_site
from tests.support.drills.harness import Harness

CUT = cut_off_internet("box")
SAVED_RULES = "/etc/nftables.conf"


def harness_with_saved_rules(directory, monkeypatch, files):
    """Return a harness on whose hosts the search for the fault's table finds these files."""
    harness = Harness(directory, SimulatedSiteState(shared_site()))
    run = type(harness.site.runner).run

    def run_or_search(runner, host, command, **options):
        if command.startswith("grep -rls"):
            return CommandResult(0 if files else 1, "\n".join(files), "")
        return run(runner, host, command, **options)

    monkeypatch.setattr(type(harness.site.runner), "run", run_or_search)
    return harness


@pytest.mark.parametrize("files", [[], [SAVED_RULES]])
def test_drill_fails_only_if_its_firewall_rules_were_saved(tmp_path, monkeypatch, files):
    harness = harness_with_saved_rules(tmp_path, monkeypatch, files)

    assert harness.run(CUT) == ("fail" if files else "pass")

    judgements = summary_of(read_directory(harness.drills / "one")).invariants
    leftovers = [judgement for judgement in judgements if judgement.name == "left-behind"]
    assert [(item.target, SAVED_RULES in item.reason) for item in leftovers] == [
        ("box", True) for _ in files
    ]


def test_leftovers_are_searched_after_an_undo_step_that_has_none(tmp_path, monkeypatch):
    site = harness_with_saved_rules(tmp_path, monkeypatch, [SAVED_RULES]).site
    steps = (StartUnitStep(unit="app.service"), DeleteNftTableStep(table="blackstart_test"))
    plan = replace(CUT.plan(site), undo=steps)

    assert [leftover.target for leftover in find_leftovers(site, plan)] == ["box"]
