"""Every view of a drill, and ``summary.json``, shows the same faults, budget and recovery time."""

import csv
import json
from contextlib import closing

import pytest

from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.journal_steps import UndoRestarted
from blackstart.model.results.questions import VerdictCategory
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.snapshots.differences import FactDifference
from blackstart.predict.forecast.model import (
    ForecastOutcome,
    ForecastScore,
    ScoredRecoveryForecast,
)
from blackstart.reports.drill import allure_steps, terminal
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.facts import facts_of
from blackstart.reports.drill.files import write_files
from blackstart.reports.drill.key_points import key_points_of
from blackstart.reports.drill.questions import rows_of_drill
from blackstart.reports.drill.summary import stored_summary, summarise
from blackstart.reports.history.record import read_stored_drill
from tests.support.reports.drill_directory import ScriptedClock, Story, good, make, nginx_back
from tests.support.reports.page_text import drill_page

FAILURE = Judgement(name="works-offline", target="pve1", verdict=Verdict.FAIL, reason="it loops")


def views(directory):
    summary = write_files(directory, pictures=False)
    return (
        "\n".join(line.text for line in terminal.lines(summary, directory)),
        drill_page(read_directory(directory), summary),
        allure_steps.html_description(summary, directory),
    )


def headline(directory):
    write_files(directory, pictures=False)
    return json.loads((directory / "summary.json").read_text())["headline"]


def restarted_by_undo(tmp_path, *extra):
    directory = make(tmp_path, Story(held_s=0.0, services=nginx_back(95, 95), extra=extra))
    with closing(DrillJournal(directory, ScriptedClock())) as journal:
        UndoRestarted(services=["nginx.service"]).write_to(journal)
    return directory


def test_summary_has_the_figures_of_the_headline_and_of_the_history(tmp_path):
    directory = make(tmp_path, Story(held_s=0.0, services=nginx_back(95, 95)))
    assert headline(directory) == {
        "faults": [{"fault": "reboot", "target": "pve1"}],
        "recovery_s": 95.0,
        "budget_s": 240.0,
        "restarted_by_undo": [],
    }
    attempt = read_stored_drill(directory).attempt
    assert (attempt.recovery_s, attempt.applied_budget_s) == (95.0, 240.0)
    assert stored_summary(directory) == summarise(directory)


def test_each_fault_has_its_own_target(tmp_path):
    directory = make(tmp_path, Story(renewals={"docker1": 100.0}))
    facts = facts_of(summarise(directory), directory)
    assert facts.faults == (("reboot", "pve1"), ("lease-renewal", "docker1"))
    assert all(facts.describe_faults() in view for view in views(directory)[:2])


def test_refused_drill_does_not_claim_its_first_fault_for_other_targets(tmp_path):
    directory = make(tmp_path, Story(refused=("no consent",)))
    summary = summarise(directory).model_copy(update={"targets": ("pve1", "docker1")})
    assert facts_of(summary, directory).faults == (("reboot", "pve1"), ("", "docker1"))


def test_failed_drill_has_no_time_for_what_the_undo_restarted(tmp_path):
    directory = restarted_by_undo(tmp_path, FAILURE, good("services-answer", "web", "up"))
    recorded, summary = read_directory(directory), summarise(directory)
    assert headline(directory)["recovery_s"] is None
    assert headline(directory)["restarted_by_undo"] == ["nginx.service"]
    assert read_stored_drill(directory).attempt.recovery_s is None
    assert key_points_of(recorded, summary).share is None
    assert "recovery time" not in allure_steps.measured_parameters(recorded, summary)
    rows = {row.question: row for row in rows_of_drill(recorded, summary)}
    assert "nginx.service" in rows[VerdictCategory.OTHER].details
    assert "last:" not in rows[VerdictCategory.OTHER].details


def test_passed_drill_keeps_its_time_and_every_view_names_the_restart(tmp_path):
    directory = restarted_by_undo(tmp_path)
    assert headline(directory)["recovery_s"] == 95.0
    assert all("nginx.service" in view for view in views(directory))


@pytest.mark.parametrize("back_s", [95.0, None])
def test_forecast_is_scored_only_beside_a_recovery_time(tmp_path, back_s):
    directory = make(tmp_path, Story(held_s=0.0, services=nginx_back(95, back_s)))
    scored = ScoredRecoveryForecast(subject="node/pve1", outcome=ForecastOutcome.WITHIN)
    summary = summarise(directory).model_copy(update={"score": ForecastScore(returns=(scored,))})
    assert (facts_of(summary, directory).score is None) is (back_s is None)
    labels = {line.label for line in terminal.lines(summary, directory)}
    assert ("forecast" in labels) is (back_s is not None)


def test_attached_differences_call_a_lost_service_unexpected(tmp_path):
    lost = FactDifference(path="units/a", klass="converging", before="running", after="absent")
    summary = summarise(make(tmp_path, Story(differences=(lost,))))
    (row,) = csv.DictReader(allure_steps.differences_as_csv(summary).splitlines())
    assert row["result"] == "unexpected"
