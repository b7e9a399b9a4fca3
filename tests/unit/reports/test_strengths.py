"""A weaker pass hides no stronger failure: in the findings, the history, metrics and reports."""

import shutil
from datetime import UTC, datetime
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.predict.forecast.estimates import operation_key
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.drill.previous_times import past_drills
from blackstart.reports.findings.store import (
    closed_by_owner,
    findings_file,
    load_current_findings,
    update_under_lock,
)
from blackstart.reports.findings.tracked_finding import TrackedFinding
from blackstart.reports.findings.update import save_findings
from blackstart.reports.history.record import DrillHistory, history
from blackstart.verify.automation.publish import read_status, render_page, write_metrics
from blackstart.verify.verification.open_failures import with_open_failures
from tests.support.reports.stored_site import INVENTORY, TEXT, TODAY, StoredSite, failing, lasting

NOW = datetime(2026, 6, 1, tzinfo=UTC)


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> StoredSite:
    monkeypatch.chdir(tmp_path)
    return StoredSite(tmp_path / "reports/drills")


def still_open(site: StoredSite) -> tuple[TrackedFinding, ...]:
    assert save_findings(INVENTORY, site.drills) == ((), "")
    return load_current_findings(site.drills, "home").open_findings


def past(site: StoredSite) -> DrillHistory:
    return history(INVENTORY, site.drills, TODAY)


def test_finding_is_closed_only_by_a_pass_that_is_as_strong(site: StoredSite) -> None:
    site.nas_outage(300, change=failing("ledger"))
    site.nas_outage(20)
    (blocker,) = with_open_failures((), still_open(site), INVENTORY, NOW)
    assert blocker.services == ("ledger.service",)
    assert blocker.notes[0].endswith("-k 'test_nas_stops[nas]' --set duration=5m")
    site.nas_outage(300)
    assert still_open(site) == ()


def test_weaker_failure_keeps_the_strength_and_the_losses_of_a_stronger_one(
    site: StoredSite,
) -> None:
    site.nas_outage(300, change=failing("ledger"))
    site.nas_outage(20, change=failing("ledger", "shop"))
    site.nas_outage(20, change=failing("music", "shop"))
    assert {own.details.services: own.details.options for own in still_open(site)} == {
        ("ledger.service",): ("--set", "duration=5m"),
        ("shop.service",): (),
        ("music.service",): (),
    }
    site.nas_outage(60)
    (finding,) = still_open(site)
    assert (finding.details.options, "ledger" in finding.problem) == (
        ("--set", "duration=5m"),
        True,
    )


def test_weaker_failure_keeps_the_text_of_a_stronger_one(site: StoredSite) -> None:
    for seconds, reason in ((300, "corrupt"), (20, "slow"), (20, "late")):
        failure = Judgement(name="own", target="app", verdict=Verdict.FAIL, reason=reason)
        site.nas_outage(seconds, extra=(failure,))
    assert [own.problem for own in still_open(site)] == ["late; in a stronger drill: corrupt"]


def test_failures_of_different_kinds_of_strength_need_a_pass_with_both(site: StoredSite) -> None:
    both = {"protocols": ("nfs", "smb")}
    site.nas_outage(300, change=failing("ledger"))
    site.nas_outage(20, values=lasting(20, **both), change=failing("ledger"))
    site.nas_outage(20, values=lasting(20, **both))
    (finding,) = still_open(site)
    assert finding.details.options == ("--set", "duration=5m", "--set", "protocols=nfs,smb")
    site.nas_outage(300, values=lasting(300, **both))
    assert still_open(site) == ()


def test_failure_without_a_recorded_strength_needs_the_default(site: StoredSite) -> None:
    site.nas_outage(20, values=None, change=failing("ledger"))
    site.nas_outage(5, change=failing("ledger"))
    site.nas_outage(5)
    assert len(still_open(site)) == 1
    site.nas_outage(20)
    assert still_open(site) == ()


def test_shortening_the_scenario_itself_closes_no_finding(site: StoredSite) -> None:
    own = FaultStrength(values={"duration": 300.0}, defaults={"duration": 300.0})
    site.nas_outage(300, values=own, change=failing("ledger"))
    site.nas_outage(20)
    assert len(still_open(site)) == 1


def test_required_strength_outlasts_the_failed_drills_directory(site: StoredSite) -> None:
    failed = site.nas_outage(300, change=failing("ledger"))
    still_open(site)
    shutil.rmtree(site.drills / failed)
    site.nas_outage(20)
    assert len(still_open(site)) == 1


def test_weaker_real_pass_leaves_a_failure_on_twins_open(site: StoredSite) -> None:
    site.nas_outage(300, change=failing("ledger"), begin={"twin_of": "home"})
    site.nas_outage(20)
    assert (len(still_open(site)), len(past(site).failed_twins)) == (1, 1)
    site.nas_outage(300)
    assert (still_open(site), past(site).failed_twins) == ((), ())


def test_every_view_reports_the_stronger_failure(site: StoredSite, tmp_path: Path) -> None:
    site.nas_outage(300, change=failing("ledger"))
    site.nas_outage(20)
    assert past(site).verdict is Verdict.FAIL
    headline = read_status(INVENTORY, past(site), site.drills).headline
    assert headline.text == "File server outage on nas failed"
    assert headline.detail.startswith("with duration=5m protocols=nfs: recovery [app]: ledger")
    assert "a weaker drill passed 2026-01-03" in render_page([INVENTORY], site.drills)
    write_metrics(INVENTORY, site.drills, tmp_path / "home.prom")
    metrics = (tmp_path / "home.prom").read_text()
    assert 'target="nas",verdict="fail"} 1' in metrics
    assert 'strength="duration=5m protocols=nfs"} 1' in metrics
    Path("site.yaml").write_text(TEXT)
    listed = CliRunner().invoke(blackstart, ["findings", "list", "--inventory", "site.yaml"])
    assert "duration=5m)" in listed.output
    report = load_report_contents(tmp_path / "none", site.drills)
    assert [drill.verdict for drill in report.drills] == [Verdict.FAIL, Verdict.PASS]


def test_weaker_pass_counts_once_the_owner_has_closed_the_finding(site: StoredSite) -> None:
    site.nas_outage(300, change=failing("ledger"))
    site.nas_outage(20)
    ids = [finding.id for finding in still_open(site)]
    update_under_lock(
        findings_file(site.drills, "home"), lambda book: closed_by_owner(book, ids, NOW)
    )
    (proof,) = read_status(INVENTORY, past(site), site.drills).proofs
    assert proof.line.verdict is Verdict.PASS


@pytest.mark.parametrize(("passed_s", "is_flaky"), [(20, False), (300, True)])
def test_scenario_is_flaky_only_if_its_pass_was_as_strong(
    site: StoredSite, passed_s: int, is_flaky: bool
) -> None:
    site.nas_outage(300, change=failing("ledger"))
    site.nas_outage(passed_s)
    site.nas_outage(300, change=failing("ledger"))
    assert past(site).lines[0].flaky is is_flaky


def test_trends_and_forecasts_keep_strengths_apart(site: StoredSite) -> None:
    for _ in range(3):
        site.nas_outage(20, back_s={"nfs-server": 2})
    site.nas_outage(300, back_s={"nfs-server": 90})
    (line,) = past(site).lines
    assert (line.slower, len(line.comparable_attempts)) == ((), 1)
    occasions = [drill.occasion for drill in past_drills("home", site.drills)]
    assert len({operation_key(occasion) for occasion in occasions}) == 2
    assert "options" not in occasions[-1].model_dump()
    site.nas_outage(20, back_s={"nfs-server": 90})
    assert past(site).lines[0].slower
