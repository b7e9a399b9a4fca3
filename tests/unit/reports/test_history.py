"""Past drills together: what is slower, flaky, failed, unreadable or was never drilled."""

import json
from datetime import UTC, date, datetime
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.loader.inventory import load
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.reports.drill.summary import write_summary
from blackstart.reports.history.picture import draw
from blackstart.reports.history.record import DrillHistory, history, is_flaky, slower_than_usual
from blackstart.runtime.shipped import resolve_shipped
from tests.support.reports.drill_directory import REBOOT_OF_PVE1, Story, make

TODAY = date(2026, 1, 2)
PASS, FAIL, UNPROVEN = Verdict.PASS, Verdict.FAIL, Verdict.UNPROVEN
LATE = Judgement(name="guests_boot", target="pve1", verdict=FAIL, reason="k3s1 is off")


@pytest.fixture(scope="module")
def rack() -> Inventory:
    return load(resolve_shipped("inventory/rack.yaml"))


def later(seconds: float) -> dict[str, tuple[float, float]]:
    """The usual outages, but docker1 is back later."""
    fell, back = REBOOT_OF_PVE1["icmp docker1"]
    return {**REBOOT_OF_PVE1, "icmp docker1": (fell, back + seconds)}


def drills(folder: Path, *stories: Story) -> Path:
    for number, story in enumerate(stories):
        write_summary(make(folder, story, number))
    return folder


def usual(seconds: float = 0.0, **more: object) -> Story:
    return Story(downs=later(seconds), held_s=0.0, **more)  # type: ignore[arg-type]


def read(rack: Inventory, folder: Path) -> DrillHistory:
    return history(rack, folder, TODAY)


@pytest.mark.extended
def test_history_flags_a_recovery_that_is_slower_than_the_usual_range(
    rack: Inventory, tmp_path: Path
) -> None:
    found = read(rack, drills(tmp_path, usual(0), usual(2), usual(1), usual(20)))
    (line,) = found.lines
    (late,) = line.slower
    assert late.subject == "guest/docker1"
    assert late.took_s - late.usual_s == pytest.approx(19, abs=0.5)
    assert (line.newest_drill.verdict, line.verdict, found.verdict) == (PASS, FAIL, FAIL)


@pytest.mark.extended
def test_history_does_not_flag_a_recovery_within_the_usual_range(
    rack: Inventory, tmp_path: Path
) -> None:
    found = read(rack, drills(tmp_path, usual(0), usual(4), usual(2), usual(6)))
    assert found.lines[0].slower == ()
    assert found.verdict is PASS


def test_history_needs_more_than_two_drills_to_flag_a_slow_recovery() -> None:
    assert slower_than_usual([{"a": 60.0}, {"a": 61.0}, {"a": 200.0}]) == ()
    assert slower_than_usual([{"a": 60.0}, {"a": 61.0}, {"a": 60.0}, {"a": 200.0}])
    assert slower_than_usual([]) == ()


@pytest.mark.parametrize("number", range(1, 7))
def test_slow_recoveries_are_flagged_until_five_in_a_row_become_the_new_baseline(
    number: int,
) -> None:
    before = [{"a": seconds} for seconds in (240.0, 244.0, 239.0)]
    found = slower_than_usual([*before, *({"a": 330.0 + more} for more in range(number))])
    assert [item.usual_s for item in found] == ([240.0] if number <= 5 else [])


def test_baseline_recovery_time_is_computed_from_only_the_last_twenty_recoveries() -> None:
    """A site that became faster is compared with its last twenty recoveries."""
    times = [*[240.0] * 40, *[100.0] * 20, 180.0]
    (found,) = slower_than_usual([{"a": seconds} for seconds in times])
    assert found.usual_s == 100


def test_slow_recoveries_do_not_become_the_baseline_when_interleaved_with_normal_ones() -> None:
    times = [240.0, 244.0, 239.0, *[330.0, 330.0, 330.0, 330.0, 241.0] * 4, 330.0]
    (found,) = slower_than_usual([{"a": seconds} for seconds in times])
    assert found.usual_s < 245


@pytest.mark.parametrize(
    ("verdicts", "flaky"),
    [
        ([PASS, FAIL, PASS], False),  # failed once, and was mended
        ([FAIL, FAIL, PASS], False),
        ([FAIL, PASS, FAIL], True),
        ([FAIL, UNPROVEN, PASS, PASS, FAIL], True),
        ([FAIL, PASS, FAIL, *[PASS] * 10], False),  # long ago
        ([], False),
    ],
)
def test_drill_is_flaky_if_it_failed_passed_and_failed_again(
    verdicts: list[Verdict], flaky: bool
) -> None:
    assert is_flaky(verdicts) is flaky


def test_history_shows_a_killed_drill_as_unproven_and_names_a_damaged_one(
    rack: Inventory, tmp_path: Path
) -> None:
    drills(tmp_path, usual())
    make(tmp_path, usual(stops_after="fault.injected"), 1)  # killed: it has no summary
    (make(tmp_path, usual(), 2) / "journal.jsonl").write_text("damaged\nmore\n")
    found = read(rack, tmp_path)
    (line,) = found.lines
    assert [item.verdict for item in line.attempts] == [PASS, UNPROVEN]
    assert "the drill did not finish" in line.newest_drill.reason
    assert line.last_passed_at == datetime(2026, 1, 1, tzinfo=UTC)
    assert "20260101-020000" in found.unreadable[0]
    assert found.verdict is UNPROVEN


def test_history_ignores_dry_runs_and_drills_of_other_sites(
    rack: Inventory, tmp_path: Path
) -> None:
    drills(tmp_path, usual(), usual(plan_only=True))
    assert len(read(rack, tmp_path).lines[0].attempts) == 1
    assert read(rack.model_copy(update={"site": "home"}), tmp_path).lines == ()


def test_history_lists_allowed_faults_that_were_never_drilled(
    rack: Inventory, tmp_path: Path
) -> None:
    none = {(item.target, item.fault) for item in read(rack, tmp_path).undrilled}
    assert {("pve1", "reboot"), ("pve2", "reboot")} <= none
    some = read(rack, drills(tmp_path, usual(), usual(refused=("window: closed",), node="pve2")))
    assert none - {(item.target, item.fault) for item in some.undrilled} == {("pve1", "reboot")}


@pytest.mark.extended
def test_history_command_reports_drills_that_need_attention_and_writes_json_and_svg(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    asked = ["history", "--json", "history.json", "--svg", "history.svg"]
    empty = CliRunner().invoke(blackstart, asked)
    assert empty.exit_code == 3, empty.output
    assert "there are none yet" in empty.output
    assert not Path("history.svg").exists()
    drills(
        Path("reports/drills"),
        usual(),
        usual(),
        usual(),
        usual(20),
        usual(40),
        usual(extra=(LATE,)),
    )
    done = CliRunner().invoke(blackstart, asked)
    assert done.exit_code == 1, done.output
    assert done.output.startswith("FAIL  past drills of rack: 1 of 1 scenario needs attention\n")
    assert "failed: test_node_reboot[pve1]: guests_boot [pve1]: k3s1 is off" in done.output
    assert "never drilled: pve2: reboot, power-cut" in done.output
    told = json.loads(Path("history.json").read_text())
    (line,) = told["drills"]
    assert (told["site"], line["verdict"], line["proven"][:10]) == ("rack", "fail", "2026-01-01")
    assert [item["recovery_s"] and round(item["recovery_s"]) for item in line["attempts"]] == [
        83,
        83,
        83,
        87,
        None,
        83,
    ]
    assert Path("history.svg").read_text().startswith("<?xml")


@pytest.mark.extended
def test_history_chart_is_not_drawn_without_a_recovery_time(
    rack: Inventory, tmp_path: Path
) -> None:
    refused = read(rack, drills(tmp_path / "drills", usual(refused=("window: closed",))))
    assert not draw(refused, tmp_path / "history.svg")
