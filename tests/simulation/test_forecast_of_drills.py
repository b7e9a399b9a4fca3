"""A drill's forecast is in its journal before the fault, is scored, and decides nothing."""

import json
import shutil
import threading
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from rich.console import Console

from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants import default_invariants
from blackstart.drivers.time import SystemClock
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.observed import Observed
from blackstart.plugin.drill_forecast import BOOTS, PAST_BOOTS, DrillForecaster, inputs_of_a_drill
from blackstart.practice.simulation.clock import EPOCH
from blackstart.practice.simulation.drivers import simulated_site
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.predict.forecast.collect import calculate_expectation, read_boots
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.forecast.model import ForecastOperation
from blackstart.predict.forecast.past_boots import PastBoots
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.files import write_files
from blackstart.reports.drill.summary import DrillSummary, summarise, write_summary
from blackstart.reports.drill.terminal import brief_result_lines, lines
from blackstart.reports.evidence.pack import pack, verify_pack
from blackstart.reports.history.record import history
from blackstart.reports.history.table import history_as_json, print_history
from tests.support.drills.harness import Harness
from tests.support.reports.page_text import drill_page
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

pytestmark = pytest.mark.extended

SITE = small_site()
NOW = datetime.fromtimestamp(EPOCH, UTC)
REBOOT = ForecastOperation(fault="reboot", target="a1", nodes_down=("a1",))
SLOW = SimulatedFailures(slow={"dns1": 50.0, "box": 50.0})


def harness_at(
    root: Path, lies: SimulatedFailures | None = None, *, simulated: bool = False
) -> Harness:
    world = SimulatedSiteState(SITE, lies)
    site = simulated_site(world) if simulated else site_of(world)
    return Harness(root, world, site, forecaster=DrillForecaster(site))


def drilled(harness: Harness, name: str) -> DrillSummary:
    """A reboot, with its evidence under this name."""
    drill = harness.drill(name)
    drill.options = replace(drill.options, scenario="test_reboot[a1]")
    with drill.fault(reboot("a1")):
        drill.recovers(*default_invariants(SITE))
    return write_files(harness.drills / name, pictures=False)


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Two reboots alike, and then a slow one."""
    root = tmp_path_factory.mktemp("made")
    harness = harness_at(root)
    drilled(harness, "1")
    drilled(harness, "2")
    harness.world.lies = SLOW
    drilled(harness, "3")
    return harness.drills


def shown(directory: Path) -> str:
    return next(it.text for it in lines(summarise(directory), directory) if it.label == "forecast")


def test_downtime_forecast_is_logged_before_the_fault_and_scored_before_the_drill_ends(
    made: Path,
) -> None:
    steps = [entry.step for entry in read_directory(made / "2").journal.entries]
    assert steps.index("forecast") < steps.index("fault.planned")
    assert steps[-2:] == ["forecast.scored", "drill.end"]


def test_first_drill_on_a_site_prints_no_forecast(made: Path) -> None:
    assert "forecast" not in {line.label for line in lines(summarise(made / "1"), made / "1")}


def test_second_drill_reports_how_many_recovery_times_were_within_the_forecast(made: Path) -> None:
    directory, result = made / "2", "5 of 5 recovery times were within the forecast range"
    summary = summarise(directory)
    assert ("forecast", result) in {(line.label, line.text) for line in lines(summary, directory)}
    assert result not in "".join(brief_result_lines(summary, directory))
    assert result in drill_page(read_directory(directory), summary)
    assert DrillSummary.model_validate_json((directory / "summary.json").read_bytes()) == summary


def test_summary_in_the_exported_evidence_archive_omits_the_downtime_forecast(made: Path) -> None:
    files = pack(made / "2", made_at=NOW.isoformat(), made_by="a test")
    assert verify_pack(files).format == 8
    assert {"forecast", "score"}.isdisjoint(json.loads(files["drill/summary.json"]))


def test_recovery_time_outside_the_forecast_is_reported_without_failing_the_drill(
    made: Path,
) -> None:
    assert shown(made / "3").startswith(
        "1 of 5 recovery times were within the forecast range: guest/"
    )
    assert summarise(made / "3").verdict is Verdict.PASS


def test_forecast_accuracy_can_be_recomputed_from_the_drill_journal_alone(
    made: Path, tmp_path: Path
) -> None:
    shutil.copy(made / "3/journal.jsonl", tmp_path)
    assert summarise(tmp_path).score == summarise(made / "3").score


def test_plan_only_drill_shows_the_full_forecast_and_injects_nothing(
    made: Path, tmp_path: Path
) -> None:
    shutil.copytree(made / "1", tmp_path / "drills/1")
    harness = harness_at(tmp_path)
    drill = harness.drill("plan", plan_only=True)
    with drill.fault(reboot("a1")):
        drill.recovers(*default_invariants(SITE))
    notes = "\n".join(harness.watcher.notes)
    assert "\nforecast: all 5 affected hosts and services " in notes
    assert "\n  service/web: " in notes
    assert "\nlongest: " in notes
    assert shown(harness.drills / "plan").startswith("all 5 affected hosts and services ")
    assert "fault.planned" not in harness.steps("plan")


def test_simulated_drill_forecast_ignores_real_drills(made: Path, tmp_path: Path) -> None:
    shutil.copytree(made, tmp_path / "beside/drills")
    alone, beside = (
        drilled(harness_at(tmp_path / it, simulated=True), "4") for it in ("alone", "beside")
    )
    assert alone.forecast is not None
    assert (alone.forecast, alone.score) == (beside.forecast, beside.score)


def test_recovery_time_forecast_is_unknown_for_the_first_service_restart_on_a_node() -> None:
    inventory = small_site(services={"ui": {"http": "http://10.0.0.11/"}})
    given = inputs_of_a_drill(inventory, site_of(SimulatedSiteState(inventory)).facts())
    expected = calculate_expectation(
        given, ForecastOperation(fault="service-restart", target="a1"), tuple, {}
    )
    assert expected.forecast is not None
    assert [(it.subject, it.back) for it in expected.forecast.returns] == [("service/ui", None)]


def defect(*_: object, **__: object) -> Any:
    raise ZeroDivisionError("a defect")


@dataclass
class Broken:
    begin: Callable[..., Callable[[], ExplainedForecast]]
    score = DrillForecaster.score


@pytest.mark.parametrize("begin", [defect, lambda *_: defect], ids=["at first", "at last"])
def test_crash_in_the_forecast_does_not_stop_the_drill(tmp_path: Path, begin: Any) -> None:
    harness = replace(harness_at(tmp_path), forecaster=Broken(begin))
    summary = drilled(harness, "one")
    assert (summary.verdict, summary.forecast, summary.score) == (Verdict.PASS, None, None)
    assert harness.journal().of("forecast.not-made")[0].data == {
        "reason": "ZeroDivisionError: a defect"
    }
    assert not {"forecast", "score"} & json.loads(summary.model_dump_json()).keys()


def test_crash_in_forecast_scoring_does_not_change_the_verdict(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("blackstart.reports.drill.scoring.score", defect)
    summary = drilled(harness_at(tmp_path), "one")
    assert (summary.verdict, summary.score) == (Verdict.PASS, None)


@pytest.mark.parametrize("hangs", [True, False])
def test_forecast_saves_past_boot_times_read_in_time_and_does_not_wait_for_a_hung_host(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, hangs: bool
) -> None:
    over = threading.Event()

    def past_boots(_: object, hosts: list[str]) -> dict[str, Observed[PastBoots]]:
        if hangs:
            over.wait(600)
        return dict.fromkeys(hosts, Observed(source="ssh", value=PastBoots()))

    monkeypatch.setattr("blackstart.predict.forecast.collect.past_boots", past_boots)
    monkeypatch.setattr("blackstart.plugin.drill_forecast.JOURNALS_S", 0 if hangs else 600)
    monkeypatch.setattr("blackstart.plugin.drill_forecast.CALCULATION_S", 600)
    harness = harness_at(tmp_path)
    terms = replace(harness.drill().options, directory=tmp_path)
    forecaster = DrillForecaster(replace(harness.site, clock=SystemClock()))
    try:
        assert forecaster.begin(terms, REBOOT, harness.site.facts())().forecast is not None
    finally:
        over.set()
    file = tmp_path / PAST_BOOTS
    kept = BOOTS.validate_json(file.read_bytes()) if file.exists() else {}
    assert [*kept] == ([] if hangs else ["a1", "box"])


def test_forecast_does_not_query_an_unreachable_host_for_its_past_boot_times(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("blackstart.predict.forecast.collect.past_boots", defect)
    site = site_of(SimulatedSiteState(SITE))
    facts = site.facts()
    silent = facts.hosts["a1"].model_copy(update={"boot_id": Observed(source="ssh", error="away")})
    facts = facts.model_copy(update={"hosts": {**facts.hosts, "a1": silent}})
    errors = {host: it.error for host, it in read_boots(site, facts, REBOOT).items()}
    assert errors == {"box": "ZeroDivisionError: a defect"}


# --- History.


def history_of(made: Path, into: Path, order: str) -> tuple[str, Any]:
    """Of copies of the drills with these names: the terminal, and the JSON."""
    for number, name in enumerate(order):
        summary = summarise(made / name).model_copy(update={"id": f"{number:02}"})
        summary = summary.model_copy(update={"started": f"2026-01-{number + 1:02}T00:00:00+00:00"})
        (into / summary.id).mkdir()
        shutil.copy(made / name / "journal.jsonl", into / summary.id)
        write_summary(into / summary.id, summary)
    found, console = history(SITE, into, NOW.date()), Console(record=True, width=200)
    print_history(console, found, NOW, everything=False)
    return console.export_text(), history_as_json(found)


def test_history_command_prints_forecast_hit_rate_per_period_and_the_median_range_width(
    made: Path, tmp_path: Path
) -> None:
    text, plain = history_of(made, tmp_path, "13222222222")
    assert "2026-01-02 to 2026-01-06, 5 drills: 21 of 25 recovery times as forecast (84%)" in text
    assert "2026-01-07 to 2026-01-11, 5 drills: 25 of 25 recovery times as forecast (100%)" in text
    assert (
        "forecast: all 10 drills: 46 of 50 recovery times as forecast (92%), median width " in text
    )
    assert "warning" not in text
    assert (plain["forecasts"]["coverage"], len(plain["forecasts"]["each"])) == (0.92, 10)


def test_history_command_warns_of_frequent_forecast_misses_but_still_passes(
    made: Path, tmp_path: Path
) -> None:
    text, plain = history_of(made, tmp_path, "33332")
    assert "warning: " in text
    assert "a finding against blackstart, not the site" in text
    assert (plain["verdict"], plain["forecasts"]["too_narrow"]) == ("pass", True)


def test_history_omits_the_forecast_section_without_forecasts(made: Path, tmp_path: Path) -> None:
    text, plain = history_of(made, tmp_path, "1")
    assert ("forecast" in text, "forecasts" in plain) == (False, False)


def test_forecast_of_a_plan_reuses_the_snapshots_of_the_gate(tmp_path, monkeypatch):
    monkeypatch.setattr("blackstart.plugin.drill_forecast.require_snapshots", defect)
    harness = harness_at(tmp_path)
    terms = replace(harness.drill().options, directory=tmp_path, plan_only=True)
    site = replace(harness.site, clock=SystemClock())
    forecaster = DrillForecaster(site, lambda: {"hosts": {}})
    assert forecaster.begin(terms, REBOOT, harness.site.facts())().forecast is not None
