"""The summary is a pure function of the drill's directory, whole or cut short."""

import json
from pathlib import Path
from typing import Any

import pytest

from blackstart.errors import JournalError
from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.recovery_times import GuestRecovery
from blackstart.reports.drill.summary import FILE_NAME, DrillSummary, summarise, write_summary
from tests.support.reports import drill_directory as told
from tests.support.reports.drill_directory import Story, make

GOLDEN = Path(__file__).parent / "golden"


def told_as(tmp_path: Path, story: Story) -> DrillSummary:
    return summarise(make(tmp_path, story))


def guest(summary: DrillSummary, name: str) -> GuestRecovery:
    return next(item for item in summary.guests if item.guest == name)


@pytest.mark.parametrize(
    ("name", "story"),
    [("passed", told.PASSED), ("failed", told.FAILED)],
    ids=lambda item: item if isinstance(item, str) else "",
)
def test_drill_summary_matches_the_golden_file(tmp_path: Path, name: str, story: Story) -> None:
    directory = make(tmp_path, story)
    write_summary(directory)
    found = json.loads((directory / FILE_NAME).read_text())
    golden = GOLDEN / f"summary-{name}.json"
    assert golden.exists(), f"{golden} is missing: a golden file is written by hand, never here"
    assert found == json.loads(golden.read_text())


def test_drill_summary_is_reproducible_byte_for_byte(tmp_path: Path) -> None:
    directory = make(tmp_path, told.FAILED)
    write_summary(directory)
    first = (directory / FILE_NAME).read_bytes()
    write_summary(directory)
    assert (directory / FILE_NAME).read_bytes() == first
    assert not list(directory.glob("*.part"))


def test_summary_json_of_a_failed_drill_has_its_results_and_classified_differences(
    tmp_path: Path,
) -> None:
    directory = make(tmp_path, told.FAILED)
    write_summary(directory)
    found: dict[str, Any] = json.loads((directory / FILE_NAME).read_text())
    assert found["verdict"] == "fail"
    assert found["targets"] == ["pve1"]
    assert {"name", "target", "verdict", "reason", "evidence"} == set(found["invariants"][0])
    web = next(item for item in found["probes"] if item["probe"] == "http web")
    assert 0 < web["outage"]["lower_s"] <= 82.55 - 2.95 <= web["outage"]["upper_s"]
    classes = {item["path"]: item["class"] for item in found["differences"]}
    assert classes["guests/k3s1/status"] == "identity"
    assert "hosts/pve1/uptime_s" not in classes, "volatile facts are noise"


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(
    ("step", "where"),
    [
        ("drill.begin", "after step drill.begin"),
        ("guard.answer", "in phase guard, after step guard.answer"),
        ("fault.planned", "in phase arm, after step fault.planned"),
        ("fault.injected", "in phase inject, after step fault.injected"),
        ("judgement", "in phase judge, after step judgement"),
    ],
)
def test_interrupted_drill_is_unproven_and_its_summary_names_the_last_step(
    tmp_path: Path, step: str, where: str
) -> None:
    summary = told_as(tmp_path, Story(stops_after=step))
    assert summary.verdict is Verdict.UNPROVEN
    assert not summary.complete
    assert where in summary.reason
    planned = step in {"fault.planned", "fault.injected"}
    assert summary.open_faults == (("reboot on pve1",) if planned else ())
    assert ("may not have been reverted" in summary.reason) is planned


def test_drill_interrupted_after_a_failure_is_unproven_and_reports_the_failure(
    tmp_path: Path,
) -> None:
    summary = told_as(tmp_path, Story(extra=told.FAILED.extra, stops_after="differences"))
    assert summary.verdict is Verdict.UNPROVEN
    assert summary.reason.endswith("an invariant had already failed")


def test_summary_reports_a_truncated_last_journal_line_and_keeps_the_other_entries(
    tmp_path: Path,
) -> None:
    summary = told_as(tmp_path, told.CRASHED)
    assert "in an incomplete line" in summary.reason
    assert [span.phase for span in summary.phases] == ["guard", "baseline", "arm", "inject"]
    assert summary.phases[-1].ended_at is None
    assert guest(summary, "maas").note == "not probed"


def test_summary_of_a_refused_drill_shows_that_nothing_was_changed(tmp_path: Path) -> None:
    summary = told_as(tmp_path, told.REFUSED)
    assert summary.verdict is Verdict.UNPROVEN
    assert summary.refused == ("consent: pve1 has not opted in to reboot",)
    assert summary.marks.injected_at is None
    assert summary.guests == ()


def test_summary_is_unproven_when_the_fault_had_no_effect(tmp_path: Path) -> None:
    summary = told_as(tmp_path, told.DID_NOT_BITE)
    assert summary.verdict is Verdict.UNPROVEN
    assert summary.proof == "pve1 runs on, boot id 3f2a0c1e"
    assert summary.marks.active_at is None


def test_damaged_journal_raises_instead_of_giving_a_summary(tmp_path: Path) -> None:
    directory = make(tmp_path, told.PASSED)
    journal = directory / "journal.jsonl"
    lines = journal.read_text().splitlines(keepends=True)
    journal.write_text("".join([*lines[:3], *lines[4:]]))
    with pytest.raises(JournalError, match="the hash chain breaks here"):
        summarise(directory)


def test_unreadable_probe_samples_leave_recovery_unproven(tmp_path: Path) -> None:
    directory = make(tmp_path, told.PASSED)
    (directory / "samples.json").write_text('[{"probe": "icmp maas"')
    summary = summarise(directory)
    assert summary.probes == ()
    assert guest(summary, "maas").within is None


@pytest.mark.extended
def test_broken_probe_leaves_its_guest_unproven(tmp_path: Path) -> None:
    summary = told_as(tmp_path, Story(broken={"icmp app1": "no permission for ICMP"}))
    app1 = guest(summary, "app1")
    assert app1.within is None
    assert app1.note == "probe icmp app1 could not run: no permission for ICMP"


def test_long_sampling_gap_leaves_the_recovery_of_guests_unproven(tmp_path: Path) -> None:
    summary = told_as(tmp_path, Story(silent=(20.0, 90.0)))
    app1 = next(item for item in summary.probes if item.probe == "icmp app1")
    assert app1.coverage < 0.5
    assert [round(gap.ended_at - gap.began_at) for gap in app1.gaps] == [70]
    assert guest(summary, "app1").within is None


@pytest.mark.extended
@pytest.mark.parametrize(
    ("down", "within", "note"),
    [
        ((3.0, 60.0), True, "recovered in time"),
        ((3.0, 1e6), None, "had not recovered when the probes stopped"),
        ((2000.0, 3000.0), True, "stayed up"),
    ],
)
def test_summary_says_whether_a_guest_recovered_within_its_budget(
    tmp_path: Path, down: tuple[float, float], within: bool | None, note: str
) -> None:
    found = guest(told_as(tmp_path, Story(downs={"icmp maas": down})), "maas")
    assert (found.within, found.note) == (within, note)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("back", "within", "note"),
    [
        (49.9, True, "recovered in time"),
        (50.05, None, "the recovery time is too close to the budget for a verdict"),
        (51.0, False, "over budget"),
        (1e6, False, "did not recover"),
    ],
)
def test_summary_classifies_recovery_times_near_the_limit_as_within_late_or_uncertain(
    tmp_path: Path, back: float, within: bool | None, note: str
) -> None:
    story = Story(downs={"icmp maas": (3.0, back)}, guest_budget_s=50.0)
    found = guest(told_as(tmp_path, story), "maas")
    assert (found.within, found.note) == (within, note)
