"""When everything came back in earlier drills, from their summaries and journals."""

import json
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.safety.journal import FILE_NAME, DrillJournal
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.predict.forecast.model import Forecast, ForecastOperation
from blackstart.reports.drill.previous_times import boot_recovery_history, past_drills
from blackstart.reports.drill.summary import write_summary
from tests.support.reports.drill_directory import ScriptedClock, Story, make


def drill(drills: Path, number: int, fault: str = "reboot", **held: Any) -> Path:
    """A drill of pve1 with its summary, and a journal that says for how long it was held."""
    directory = make(drills, Story(), number)
    write_summary(directory)
    summary = directory / "summary.json"
    summary.write_text(json.dumps(json.loads(summary.read_text()) | {"fault": fault}))
    (directory / FILE_NAME).unlink()
    journal = DrillJournal(directory, ScriptedClock())
    journal.write("drill.begin", scenario="x")
    journal.write("fault.planned", plan={"later_s": held.get("later_s", {})})
    if "withheld_s" in held:
        journal.write("fault.held", withheld_s=held["withheld_s"])
    for step, data in held.get("steps", {}).items():
        journal.write(step, **data)
    journal.close()
    return directory


def test_past_recovery_times_are_measured_from_the_return_of_power(tmp_path: Path) -> None:
    drill(tmp_path, 1, "cold-start", withheld_s=30.0, later_s={"guest/docker1": 20.0})
    (found,) = boot_recovery_history("rack", tmp_path)
    assert found.drill == "20260101-010000-test_node_reboot-pve1"
    # 58.13 s after the injection it was down for the last time; asked 10 times a second.
    assert 58.1 <= found.back_s["guest/maas"] + 30.0 <= 58.3
    assert 66.8 <= found.back_s["guest/docker1"] + 50.0 <= 67.0
    assert "guest/dns2" not in found.back_s, "what stayed up came back from nowhere"


def test_recovery_history_lists_cold_starts_first_and_then_newest_first(tmp_path: Path) -> None:
    for number, fault in enumerate(["cold-start", "reboot", "power-cut", "cold-start"]):
        drill(tmp_path, number, fault, withheld_s=0.0)
    order = [item.drill.split("-")[1] for item in boot_recovery_history("rack", tmp_path)]
    assert order == ["030000", "000000", "020000", "010000"]


@pytest.mark.extended
def test_recovery_history_ignores_unreadable_drills_and_other_sites(tmp_path: Path) -> None:
    assert boot_recovery_history("rack", tmp_path / "nowhere") == ()
    drill(tmp_path, 1)  # nobody knows for how long it was held
    drill(tmp_path, 2, "guest-stop", withheld_s=0.0)
    (drill(tmp_path, 3, withheld_s=0.0) / FILE_NAME).write_text("damaged\nmore\n")
    (drill(tmp_path, 4, withheld_s=0.0) / "summary.json").write_text("{}")
    assert boot_recovery_history("rack", tmp_path) == ()
    drill(tmp_path, 5, withheld_s=0.0)
    assert boot_recovery_history("elsewhere", tmp_path) == ()
    assert len(boot_recovery_history("rack", tmp_path)) == 1


def change(directory: Path, **fields: Any) -> None:
    summary = directory / "summary.json"
    summary.write_text(json.dumps(json.loads(summary.read_text()) | fields))


def test_past_drill_is_loaded_with_measurements_guest_configuration_and_forecast(
    tmp_path: Path,
) -> None:
    made = Forecast(occasion=ForecastOperation(fault="reboot"), counted_from="start", returns=())
    steps = {
        "forecast": made.model_dump(mode="json"),
        "recover.end": {"missing": ["guest/docker1"]},
    }
    directory = drill(tmp_path, 1, withheld_s=30.0, steps=steps)
    config = {"startup": "order=1,up=5", "cipassword": "secret"}
    guests = {"maas": {"node": {"value": "pve1"}, "config": {"value": config}}}
    (directory / "facts-before.json").write_text(json.dumps({"guests": guests}))
    (past,) = past_drills("rack", tmp_path)
    maas = past.measured.seen["guest/maas"]
    assert 0 <= maas.gone_s < 58.0 <= maas.lower_s < maas.upper_s <= 58.3
    assert past.measured.seen["guest/docker1"].upper_s is None, "it had not held"
    assert "guest/dns2" in past.measured.stayed_up
    assert (past.measured.held_s, past.forecast) == (30.0, made)
    assert (past.placed, past.settings) == ({"maas": "pve1"}, {"maas": {"startup": "order=1,up=5"}})


@pytest.mark.extended
def test_past_drills_list_excludes_simulated_incomplete_and_corrupt_drills(tmp_path: Path) -> None:
    first = drill(tmp_path, 1, withheld_s=0.0, steps={"forecast": {"of": "another version"}})
    (first / "facts-before.json").write_text("[")
    change(drill(tmp_path, 2, withheld_s=0.0), simulated=True)
    change(drill(tmp_path, 3, withheld_s=0.0), complete=False)
    (drill(tmp_path, 4, withheld_s=0.0) / FILE_NAME).write_text("damaged\nmore\n")
    last = drill(tmp_path, 5, withheld_s=0.0)
    assert [it.id for it in past_drills("rack", tmp_path)] == [first.name, last.name]
    assert [it.id for it in past_drills("rack", tmp_path, before=last.name)] == [first.name]
    assert past_drills("elsewhere", tmp_path) == ()


def test_boot_time_of_a_restored_guest_is_read_from_its_journal_step(tmp_path: Path) -> None:
    measured = {"name": "copies-well", "target": "maas", "seconds": 125.5}
    drill(tmp_path, 1, withheld_s=0.0, steps={"judgement.measured": measured})
    (past,) = past_drills("rack", tmp_path)
    assert past.measured.seen["copy/maas"].recovery_midpoint_s == 125.5


@pytest.mark.extended
def test_boot_time_of_a_restored_guest_is_read_from_the_text_of_a_release(tmp_path: Path) -> None:
    took = "restored, booted and serving after at most 2m05s"
    judged = Judgement(
        name="copies-well", target="maas", verdict=Verdict.PASS, reason="well", evidence=(took,)
    )
    change(drill(tmp_path, 1, withheld_s=0.0), invariants=[judged.model_dump(mode="json")])
    (past,) = past_drills("rack", tmp_path)
    assert (past.occasion.copies, past.measured.seen["copy/maas"].recovery_midpoint_s) == (
        ("maas",),
        125,
    )
