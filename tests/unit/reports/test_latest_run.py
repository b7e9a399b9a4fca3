"""The line "Latest run" counts every drill of one pytest run, and no other."""

from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.plugin.outcome import run_id_of
from blackstart.reports.drill import overview
from blackstart.reports.drill.allure_results import write_result
from blackstart.reports.drill.contents import load_report_contents
from blackstart.verify.automation.publish import render_page
from tests.support.reports import drill_directory, stored_site
from tests.support.reports.page_text import latest_run_of, texts
from tests.support.reports.stored_site import INVENTORY, StoredSite, failing

pytestmark = pytest.mark.usefixtures("without_pictures")
DRILLS, RESULTS = Path("reports/drills"), Path("reports/results")


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return StoredSite(DRILLS)


def run_drill(site, scenario, run_id="", **options):
    return DRILLS / site.drill(scenario, "cpu-load", "app", begin={"run_id": run_id}, **options)


def latest_run():
    contents = load_report_contents(RESULTS, DRILLS)
    return latest_run_of(overview.page(contents, overview.AllureLinks(), datetime.now(UTC)))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("with_results", [(), (0,), (1,), (1, 2), (0, 1, 2)], ids=str)
def test_run_id_decides_whichever_allure_results_exist(site, with_results):
    drills = [
        run_drill(site, "test_a", "first", change=failing("shop")),
        run_drill(site, "test_b", "second", change=failing("ledger")),
        run_drill(site, "test_c", "second"),
    ]
    for index in with_results:
        write_result(drills[index], RESULTS)
    assert latest_run() == "FAIL 2 drills: 1 failed, 1 passed"


def test_damaged_drill_makes_its_run_unproven(site):
    run_drill(site, "test_a", "first")
    (run_drill(site, "test_b", "first") / "journal.jsonl").write_text("{\n")
    assert latest_run() == "UNPROVEN 2 drills: 1 unproven, 1 passed"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("interval_s", "last", "expected"),
    [
        (70, "test_c", "FAIL 3 drills: 1 failed, 2 passed"),
        (70, "test_a", "PASS 2 drills: 2 passed"),
        (600, "test_c", "PASS C"),
    ],
)
def test_consecutive_drills_without_a_run_id_are_one_run(
    site, monkeypatch, interval_s, last, expected
):
    monkeypatch.setattr(stored_site, "DAY_S", interval_s)
    run_drill(site, "test_a", change=failing("shop"))
    run_drill(site, "test_b")
    run_drill(site, last)
    assert latest_run().startswith(expected)


def test_xdist_workers_share_the_run_id():
    workers = [
        SimpleNamespace(stash=pytest.Stash(), workerinput={"testrunuid": "1f"}, getoption={}.get)
        for _ in range(2)
    ]
    assert [*map(run_id_of, workers)] == ["1f", "1f"]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("runs", "ending"),
    [
        (("PASSED", "REFUSED", "REFUSED"), ": the latest run was refused"),
        (("PASSED", "DID_NOT_BITE"), ": the latest run was unproven"),
        (("DID_NOT_BITE",), " has no result"),
    ],
)
def test_banner_says_why_the_latest_run_has_no_verdict(site, runs, ending):
    for number, run in enumerate(runs):
        drill_directory.make(DRILLS, getattr(drill_directory, run), number)
    (banner,) = texts(
        render_page([INVENTORY.model_copy(update={"site": "rack"})], DRILLS), "banner"
    )
    assert banner.startswith(f"UNPROVEN Reboot of pve1{ending}")
