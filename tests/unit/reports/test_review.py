"""The report reviews a whole site: its status, failures, repairs and recovery times."""

import html
import json
import re
import shutil
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from blackstart.cli.report import read_report_status
from blackstart.drills.safety import drill_cache
from blackstart.drills.safety.open_faults import find_open_faults
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers.time import SystemClock
from blackstart.loader.inventory import load
from blackstart.model.repairs.units import ENABLE_SERVICE
from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill import allure_program
from blackstart.reports.drill.allure import render
from blackstart.reports.drill.allure_input import stage_results
from blackstart.reports.drill.allure_results import drill_of, results_in, write_result
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.drill.trend import describe_trend
from blackstart.reports.findings import store
from blackstart.reports.history.links import page_url
from blackstart.reports.history.record import (
    STORED_DRILLS,
    DrillHistoryEntry,
    ScenarioHistory,
    history,
)
from blackstart.reports.reasons import shorten_reason
from blackstart.runtime.shipped import resolve_shipped
from blackstart.verify.automation.publish import render_page
from tests.support.reports import drill_directory as stories
from tests.support.reports.drill_directory import Story, make
from tests.support.reports.stored_site import INVENTORY, TEXT, TODAY, StoredSite, failing

pytestmark = pytest.mark.usefixtures("without_pictures")
DRILLS, RESULTS, HTML = (Path("reports", name) for name in ("drills", "results", "html"))


@pytest.fixture(autouse=True)
def site(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("site.yaml").write_text(TEXT)
    return StoredSite(DRILLS)


def load_cpu(site, host, **options):
    begin = {"inventory": "/moved/since/site.yaml", "budget_s": 480.0}
    return site.drill(f"test_node_is_busy[{host}]", "cpu-load", host, begin=begin, **options)


def overview():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(allure_program, "_node_candidates", lambda: iter(()))
        return render(RESULTS, read_status=read_report_status).read_text()


def text_of(page):
    return html.unescape(" ".join(re.sub("<.*?>", " ", page).split()))


def headline_of(page):
    return text_of(re.search("<h1>.*?</h1>", page)[0])


def test_pass_of_another_scenario_does_not_hide_a_failure(site):
    failed = load_cpu(site, "app", change=failing("ledger"))
    passed = load_cpu(site, "nas")
    write_result(DRILLS / passed, RESULTS)
    page = overview()
    assert headline_of(page) == "FAIL CPU load on app failed"
    assert headline_of(page) == headline_of(render_page([INVENTORY], DRILLS))
    assert "Latest run, 2026-01-03 00:00 UTC: PASS CPU load on nas" in text_of(page)
    assert re.findall('<article [^>]*id="(.*?)"', page) == [failed, passed]


def test_headline_claims_no_more_than_the_status_page(site):
    load_cpu(site, "app")
    assert headline_of(overview()) == headline_of(render_page([INVENTORY], DRILLS))
    assert headline_of(overview()).startswith("UNPROVEN")
    Path("site.yaml").unlink()
    assert "The inventory of home cannot be loaded, so only its drills count" in overview()


@pytest.mark.extended
def test_passed_drills_on_the_rack_are_a_pass_whatever_another_site_has_failed(site):
    other = load_cpu(site, "app", change=failing("ledger"))
    write_result(make(DRILLS, stories.PASSED), RESULTS)
    page = overview()
    assert headline_of(page) == "PASS 1 drill: 1 passed"
    assert f'href="drills/{other}.html"' in page


def test_every_view_of_a_fix_says_what_it_assumes_and_how_to_undo_it(site):
    def disable_ledger(states):
        unit = states["app"]["units"]["value"]["units"]["ledger.service"]
        unit |= {"active": "inactive", "sub": "dead", "file": "disabled"}

    drill = load_cpu(site, "app", change=disable_ledger)
    pages = (
        overview(),
        render_page([INVENTORY], DRILLS),
        (HTML / f"drills/{drill}.html").read_text(),
    )
    for text in map(text_of, pages):
        assert "systemctl enable --now ledger.service" in text
        assert ENABLE_SERVICE.assumes in text
        assert ENABLE_SERVICE.undo in text


def test_closed_finding_keeps_its_cause_repair_and_retest(site):
    failed = load_cpu(site, "app", change=failing("ledger"))
    current = store.load_current_findings(DRILLS, "home")
    ids, noon = [current.findings[0].id], datetime(2026, 1, 2, 12, tzinfo=UTC)
    repaired = store.repaired_by_owner(current, ids, noon)
    store.update_under_lock(store.findings_file(DRILLS, "home"), lambda _: repaired)
    assert "ledger.service on app: repaired, awaits its retest" in text_of(overview())
    load_cpu(site, "app")
    load_cpu(site, "app", change=failing("ledger"))
    reopened, closed = map(text_of, re.findall('<section class="finding".*?</section>', overview()))
    assert reopened.startswith("ledger.service on app: failing")
    assert closed.startswith("ledger.service on app: closed")
    assert ("Failed 2026-01-04" in reopened, "Failed 2026-01-02" in closed) == (True, True)
    assert "Why: ledger.service has failed" in closed
    assert "Repaired by 2026-01-02 12:00 UTC, when the owner marked it" in closed
    assert closed.endswith("Retested 2026-01-03 00:01 UTC: it passed")
    assert "ledger.service has failed" in (HTML / f"drills/{failed}.html").read_text()


@pytest.mark.extended
@pytest.mark.parametrize(
    ("runs", "expected"),
    [
        (("PASSED", "REFUSED"), 0),
        (("FAILED", "REFUSED", "DID_NOT_BITE"), 0),
        (("PASSED", "DID_NOT_BITE", "REFUSED"), 1),
        (("FAILED", "PASSED"), 1),
        (("REFUSED", "REFUSED"), 1),
    ],
)
def test_latest_result_of_a_scenario(runs, expected):
    names = [make(DRILLS, getattr(stories, run), number).name for number, run in enumerate(runs)]
    (review,) = load_report_contents(RESULTS, DRILLS).sites
    assert [latest.result.drill for latest in review.latest] == [names[expected]]


def test_chart_has_each_recovery_time_against_the_budget_that_applied(site):
    budget_s = INVENTORY.nodes["app"].boot_budget
    for share in (0.1, 0.5):
        load_cpu(site, "app", back_s={"shop": share * budget_s})
    page = overview()
    assert re.findall('<b style="height:(.*?)"', page) == ["10.0%", "50.0%"]
    assert "The budget is the boot_budget of app" in page
    assert "8m00s" not in page


@pytest.mark.extended
def test_chart_omits_a_budget_that_is_far_above_every_recovery_time(site):
    budget_s = INVENTORY.nodes["app"].boot_budget
    for share in (0.1, 0.2):
        load_cpu(site, "app", back_s={"shop": share * budget_s})
    page = overview()
    assert re.findall('<b style="height:(.*?)"', page) == ["50.0%", "100.0%"]
    assert '<i style="height' not in page
    assert "is far above the chart" in page


@pytest.mark.parametrize(
    ("times", "expected"),
    [
        ([20], "No trend yet"),
        ([20, 22], "Not slower so far: 20s at first, 22s now"),
        ([20, 40], "Possibly slower"),
        ([20, 21, 19, 22, 60, 20], "Steady"),
        (range(20, 40), "Getting slower: 21s at first, 38s now"),
        (range(40, 20, -1), "Getting faster"),
    ],
)
def test_trend_of_recovery_times(times, expected):
    common = {"drill": "d", "started": datetime.now(UTC), "reason": "", "back_s": {}}
    runs = [
        DrillHistoryEntry(verdict=Verdict.PASS, recovery_s=own, budget_s=90, **common)
        for own in times
    ]
    line = ScenarioHistory(scenario="test", fault="reboot", targets=(), attempts=runs)
    assert describe_trend(line).startswith(expected)


@pytest.mark.extended
def test_only_pages_of_new_or_changed_drills_are_written(site):
    kept, damaged = (DRILLS / load_cpu(site, "app") for _ in range(2))
    overview()
    (HTML / page_url(kept.name)).write_text("unchanged")
    (damaged / "journal.jsonl").write_text("{\n")
    overview()
    assert (HTML / page_url(kept.name)).read_text() == "unchanged"
    assert "cannot be read" in (HTML / page_url(damaged.name)).read_text()


@pytest.mark.extended
def test_cache_changes_no_result_and_hides_no_damage(site, monkeypatch):
    first = site.nas_outage(300, change=failing("ledger"))
    site.nas_outage(20, back_s={"nfs-server": 4})

    def read():
        return history(INVENTORY, DRILLS, TODAY), load_report_contents(RESULTS, DRILLS).survival

    expected = read()
    monkeypatch.setattr(drill_cache, "MIN_DRILLS", 1)
    assert read() == expected
    for kind, cache in STORED_DRILLS.items():  # as in a new process
        monkeypatch.setitem(STORED_DRILLS, kind, replace(cache))
    assert read() == expected
    assert not find_open_faults(DRILLS, "home").unread
    (DRILLS / first / "journal.jsonl").write_text("{\n")
    assert find_open_faults(DRILLS, "home").unread


@pytest.mark.extended
def test_shortened_reason_keeps_the_error_at_the_end_of_a_structured_log_line():
    reason = (
        "came-back [mon]: prometheus-alertmanager.service has failed: prometheus-alertmanager: "
        "ts=2026-01-01T16:33:20.118Z caller=coordinator.go:118 level=error component=configuration "
        'msg="Loading configuration file failed" file=/etc/prometheus/alertmanager.yml '
        'err="undefined receiver" (edited since the previous boot: '
        "/etc/prometheus/alertmanager.yml); as a result, port 9093/tcp no longer listens"
    )
    for short in (shorten_reason(reason), shorten_reason(reason, 180)):
        assert short.startswith("recovery [mon]: prometheus-alertmanager.service has")
        assert 'err="undefined receiver"' in short
        assert not re.search("ts=|caller=|level=", short)
    assert shorten_reason("with level=5 source=nas: lost") == "with level=5 source=nas: lost"


@pytest.mark.extended
def test_refusal_after_a_pass_is_not_green_in_allure_and_asks_for_no_verify(tmp_path):
    for number, story in enumerate((stories.PASSED, stories.REFUSED)):
        make(DRILLS, story, number)

    stage_results(load_report_contents(RESULTS, DRILLS), RESULTS, tmp_path / "staged")
    page = render_page([load(resolve_shipped("inventory/rack.yaml"))], DRILLS)

    (result,) = results_in(tmp_path / "staged")
    assert result["status"] == "broken"
    assert "refused" in result["statusDetails"]["message"]
    assert "the latest run was refused" in headline_of(page)
    assert "Check the hosts" not in page


@pytest.mark.parametrize("moment", ["before", "during"])
def test_finished_drill_is_staged_when_the_next_run_clears_the_results(
    tmp_path, monkeypatch, moment
):
    drill = make(DRILLS, stories.PASSED)
    write_result(drill, RESULTS)
    contents = load_report_contents(RESULTS, DRILLS)
    copyfile = shutil.copyfile

    def clear_results():  # as --clean-alluredir does
        shutil.rmtree(RESULTS)
        RESULTS.mkdir()

    def copy_and_clear(source, target, **options):
        monkeypatch.setattr(shutil, "copyfile", copyfile)
        copyfile(source, target, **options)
        clear_results()

    if moment == "before":
        clear_results()
    else:
        monkeypatch.setattr(shutil, "copyfile", copy_and_clear)

    stage_results(contents, RESULTS, tmp_path / "staged")

    (result,) = results_in(tmp_path / "staged")
    assert (drill_of(result), result["status"]) == (drill.name, "passed")
    assert all((tmp_path / "staged" / file["source"]).exists() for file in result["attachments"])


def test_report_writes_no_summary_for_a_drill_that_is_running(tmp_path):
    summary = make(DRILLS, stories.PASSED) / "summary.json"
    summary.unlink(missing_ok=True)
    contents = load_report_contents(RESULTS, DRILLS)

    with hold_site_lock("rack", "test_reboot", SystemClock(), machine_directory()):
        stage_results(contents, RESULTS, tmp_path / "during")
        assert not summary.exists()
    stage_results(contents, RESULTS, tmp_path / "after")
    assert summary.exists()


@pytest.mark.integration
@pytest.mark.usefixtures("allure")
def test_allure_counts_latest_results_and_has_earlier_runs_as_history():
    other = Story(node="pve2", held_s=0.0)
    runs = (stories.PASSED, stories.FAILED, stories.FAILED, other, stories.REFUSED)
    drills = [make(DRILLS, story, number) for number, story in enumerate(runs)]
    (drills[2] / "services-pve1.log").write_text("== web.service\n<no such file>")
    write_result(drills[-1], RESULTS)
    render(RESULTS, single_file=False)
    shutil.rmtree(RESULTS)
    render(RESULTS, single_file=False)
    results = [json.loads(file.read_text()) for file in HTML.glob("data/test-results/*.json")]
    failed, passed = sorted(results, key=lambda result: result["status"])
    assert (failed["status"], passed["status"]) == ("failed", "passed")
    assert failed["retries"] == passed["history"] == []
    earlier = {run["status"]: run for run in failed["history"]}
    assert (len(failed["history"]), earlier.keys()) == (3, {"skipped", "failed", "passed"})
    assert "k3s1" in earlier["failed"]["error"]["message"]
    assert [category["name"] for category in failed["categories"]] == ["Failed: guests boot"]
    assert "Logs of the failed services on pve1" in json.dumps(failed["attachments"])
    assert "&lt;no such file&gt;" in (HTML / page_url(drills[2].name)).read_text()
    (recovery,) = (own for own in passed["parameters"] if own["name"] == "recovery time")
    assert (recovery["value"], recovery["excluded"]) == ("'83s'", True)
    (metric,) = json.loads((HTML / "widgets/metrics.json").read_text())["current"]
    assert (metric["title"], round(metric["value"])) == ("Reboot of pve2", 83)
