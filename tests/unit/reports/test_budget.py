"""A drill's pages show one budget, and say why it differs from what the user wrote."""

import re
from html import unescape

import pytest

from blackstart.drills.engine import preflight
from blackstart.drills.safety.options import DrillOptions
from blackstart.loader.inventory import load
from blackstart.model.site.site_kind import SiteKind
from blackstart.reports.drill.budget import TimeBudget, applied_budget
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.drill.terminal import brief_result_lines
from tests.support.paths import ROOT
from tests.support.reports.drill_directory import Story, make, nginx_back
from tests.support.reports.page_text import drill_page

SCALED = {"slowness": 2.0, "scaled_inventory": True}


def read_drill(tmp_path, **begin):
    recorded = read_directory(make(tmp_path, Story(held_s=0.0, services=nginx_back(95, 95))))
    recorded.begin_entry.document().update(begin)
    return recorded, summary_of(recorded)


def test_page_and_headline_have_one_budget_and_explain_its_scaling(tmp_path):
    recorded, summary = read_drill(tmp_path, **SCALED)
    text = unescape(drill_page(recorded, summary))
    assert "within the 4m00s boot_budget of pve1 (2m00s x 2 for slow machines)" in text
    assert {*re.findall(r"\b[348]m00s", text)} == {"4m00s"}
    headline = next(iter(brief_result_lines(summary, recorded.directory)))
    assert "(budget 4m00s: 2m00s x 2 for slow machines)" in headline


@pytest.mark.parametrize(
    ("begin", "sentence"),
    [
        ({"budget_s": 100.0}, ""),
        ({"slowness": 2.0}, "The budget is the boot_budget of pve1."),
        (
            {"slowness": 2.0, "budget_s": 200.0},
            "The budget is the scenario's, 1m40s x 2 for slow machines (BLACKSTART_SLOWNESS).",
        ),
    ],
)
def test_only_a_budget_that_was_scaled_is_called_so(tmp_path, begin, sentence):
    recorded, summary = read_drill(tmp_path, **begin)
    assert applied_budget(summary, recorded.journal, 95.0).explain() == sentence


@pytest.mark.parametrize("downs", [{}, {"dns maas": (1, 9)}, {"icmp docker1": (1, 9)}])
def test_budget_does_not_depend_on_which_probes_saw_an_outage(tmp_path, downs):
    recorded = read_directory(make(tmp_path, Story(downs=downs)))
    budget = applied_budget(summary_of(recorded), recorded.journal, None)
    assert budget == TimeBudget(240.0, "boot_budget of pve1")


def test_budget_of_a_failed_drill_names_its_source_and_scaling():
    budget = TimeBudget(600.0, "boot_budget of pve1", 2.5)
    assert str(budget) == "budget 10m00s: 4m00s x 2.5 for slow machines, the boot_budget of pve1"


@pytest.mark.parametrize("kind", SiteKind)
def test_journal_records_what_was_scaled(tmp_path, monkeypatch, kind):
    monkeypatch.setattr(preflight, "SLOWNESS", 2.0)
    options = DrillOptions("test", 60.0, None, tmp_path, tmp_path, tmp_path, plan_only=True)
    inventory = load(ROOT / "inventory/rack-demo.yaml")
    begin = preflight.begin_entry(inventory, kind, options, "reboot", ["pve1"])
    assert begin.slowness == 2.0
    assert begin.scaled_inventory is (kind is not SiteKind.SIMULATED)
