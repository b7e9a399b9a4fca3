"""The status of a site and of its hosts: the worst state first, each claim with its method."""

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.copies.twin import loss
from blackstart.loader.inventory import load
from blackstart.model.outages.operation import parse_act
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.finding import Finding, FindingImpact, FindingOrigin, Severity, decide
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.results.verify_result import VerifyResult
from blackstart.model.values.ages import format_age
from blackstart.predict.power.page import save_forecast
from blackstart.reports import verify
from blackstart.reports.drill.summary import summarise, write_summary
from blackstart.reports.findings.tracked_finding import run_of_verify
from blackstart.reports.findings.update import save_findings
from blackstart.reports.history import verifications
from blackstart.runtime.shipped import resolve_shipped
from blackstart.verify.automation import publish as monitoring
from blackstart.verify.verification.results import log_verification
from tests.support.reports.drill_directory import Story, make
from tests.support.reports.page_text import ODD, texts
from tests.support.sites import power_sites
from tests.support.sites.power_forecast import calculate, unreachable

PASS, FAIL, UNPROVEN = Verdict.PASS, Verdict.FAIL, Verdict.UNPROVEN
RACK = load(resolve_shipped("inventory/rack.yaml"))
DRILLS = Path("reports/drills")
NOW = datetime.now(UTC)


@pytest.fixture(autouse=True)
def _in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def finding(target, verdict=PASS, check="starts", **more):
    given = {"severity": Severity.CRITICAL, "problem": "it stays off" * (verdict is not PASS)}
    return Finding(
        check=check,
        target=target,
        verdict=verdict,
        breaks=FindingImpact.BOOT,
        claim="c",
        **given | more,
    )


def verified(*findings, days_ago=0, before=None, twins=(), hosts=tuple(RACK.nodes), log=True):
    """Store what a run of ``verify`` stores."""
    at = NOW - timedelta(days=days_ago)
    found = [*(finding(host, check="boots") for host in hosts), *findings]
    decision = decide(found, before and parse_act(before, RACK), RACK, at.date())
    ordered = verify.sort_findings(decision, found)
    document = {
        **verify.document(decision, ordered, "rack", at.isoformat(timespec="seconds")),
        "twins": {host: {"boots": ["power cut"]} for host in twins},
    }
    monitoring.VERIFIED.mkdir(parents=True, exist_ok=True)
    (monitoring.VERIFIED / "rack.json").write_text(json.dumps(document))
    save_findings(RACK, DRILLS, run_of_verify(found, at))
    if log:
        log_verification(RACK, VerifyResult.model_validate(document))


def drilled(days_ago, number=0, changes=None, **story):
    began = (NOW - timedelta(days=days_ago, hours=number + 1)).timestamp()
    directory = make(DRILLS, Story(held_s=0.0, wall_began=began, **story), number)
    write_summary(directory, summarise(directory).model_copy(update=changes or {}))


def history():
    """Return the command's result, the page's banner, and its tiles by host."""
    done = CliRunner().invoke(blackstart, ["history", "--page", "page.html"])
    page = Path("page.html").read_text()
    return done, texts(page, "banner")[0], dict(it.split(" ", 1) for it in texts(page, "tile"))


def test_a_site_without_evidence_is_unproven():
    done, banner, tiles = history()
    assert done.exit_code == 3
    assert banner.startswith("UNPROVEN No host has been verified or rebooted yet")
    assert {text.split()[0] for text in tiles.values()} == {"Unproven"}


@pytest.mark.parametrize("log", [True, False], ids=["logged", "stored-by-an-older-version"])
def test_status_page_leads_with_no_go_even_if_no_drill_has_run(log):
    verified(finding("docker1", FAIL), log=log)
    done, banner, tiles = history()
    assert banner == "NO-GO pve1 is not safe to reboot docker1: it stays off"
    first, second, *_ = done.output.splitlines()
    assert first == "NO-GO  rack: pve1 is not safe to reboot: docker1: it stays off"
    assert second.startswith("UNPROVEN  past drills of rack")
    assert done.exit_code == 3, "the exit code is that of the drills"
    assert next(iter(tiles)) == "pve1"
    assert tiles["pve2"].startswith("No known problem Checks only")


def test_passing_host_does_not_hide_the_blocking_failure_of_another_host():
    verified(finding("app1", FAIL), before="reboot:pve1")
    assert history()[1].startswith("NO-GO pve2 is not safe to reboot")


def test_blocking_failure_without_a_host_makes_the_site_status_no_go():
    verified(finding("vip", FAIL))
    assert history()[1].startswith("NO-GO The site is not ready")


def test_no_go_for_an_undeclared_guest_is_shown_on_the_hosting_node():
    verified(finding("docker1", FAIL), before="reboot:pve1", log=False)
    declared = RACK.model_copy(update={"guests": {}})
    log, _ = verifications.read_verifications(monitoring.VERIFIED, declared)
    assert (log.checks["pve1"].verdict, log.checks["pve2"].verdict) == (FAIL, PASS)


def test_cold_start_blocker_is_shown_as_not_safe_in_a_power_cut():
    verified(finding("pve2", FAIL, harms=("cold-start",)))
    _, banner, tiles = history()
    assert banner.startswith("NO-GO pve2 is not safe in a power cut")
    assert tiles["pve2"].startswith("Not safe in a power cut")
    assert tiles["pve1"].startswith("No known problem")


def test_checks_of_a_host_are_not_a_plain_pass_if_one_for_a_power_cut_is_unproven():
    verified(finding("pve2", UNPROVEN, check="returns", harms=("cold-start",)))
    _, _, tiles = history()
    assert "pass for a reboot; 1 unproven" in tiles["pve2"]
    assert "unproven" not in tiles["pve1"]


def test_status_page_distinguishes_hosts_tested_by_a_drill_from_hosts_checked_without_a_boot():
    verified()
    assert history()[1] == "GO No known problem Checks only: no host was booted."
    drilled(3)
    _, banner, tiles = history()
    assert banner == "GO No known problem Hosts tested: 1 by drill, 2 by checks only."
    assert tiles["pve1"].startswith("Came back in a drill")


def test_go_status_shows_the_number_of_open_warnings():
    verified(finding("app1", FAIL, severity=Severity.WARNING))
    assert history()[1].endswith("no host was booted. 1 warning is open.")


def test_site_status_fails_on_a_failing_power_outage_forecast_even_if_verify_passed():
    verified()
    assert RACK.supplies
    save_forecast(DRILLS, "rack", power_sites.forecast(power_sites.DEAD_WINDOW.setup()))
    assert history()[1].startswith("FAIL The site is not ready for a power failure")


def test_power_outage_forecast_shows_the_error_and_fix_for_each_unreachable_host_once():
    causes = [
        FindingRootCause(it, f"the key of {it} is unknown", f"trust {it}")
        for it in ("pve1", "pve2")
    ]
    hosts = {cause.name: unreachable(cause) for cause in causes}
    save_forecast(DRILLS, "rack", calculate(power_sites.HEALTHY.document(), hosts))
    history()
    page = Path("page.html").read_text()
    assert [(page.count(it.problem), page.count(it.fix)) for it in causes] == [(1, 1), (1, 1)]
    assert "calibrate" not in page


@pytest.mark.extended
def test_site_status_is_pass_when_every_host_passed_a_drill():
    for number, node in enumerate(RACK.nodes):
        drilled(1, number, node=node, downs={f"icmp {node}": (9.0, 40.0)})
    assert history()[1] == "PASS All 3 hosts came back in a drill"


def test_a_host_that_no_check_covered_is_unproven():
    verified(finding("rack"), hosts=("pve1", "pve2"))
    assert history()[1].startswith("UNPROVEN nas1 is not known to come back")


def test_twin_result_stays_on_the_status_page_after_runs_without_a_twin():
    verified(finding("pve1", check=loss.BOOTS), twins=["pve1"], days_ago=2)
    verified()
    tile = history()[2]["pve1"]
    assert tile.startswith("Its twin booted The hardware was not tested.")
    assert tile.endswith(f"Twin pass {NOW - timedelta(days=2):%Y-%m-%d} Drill not run")


@pytest.mark.extended
def test_status_page_keeps_a_twin_failure_and_its_fix_after_verify_passes_without_a_twin():
    failed = finding("pve1", FAIL, loss.BOOTS, fix="update-initramfs -u")
    verified(failed, twins=["pve1"], days_ago=2)
    verified()
    _, banner, tiles = history()
    assert banner.startswith("NO-GO pve1 ")
    assert tiles["pve1"].startswith("Its twin failed pve1: it stays off Checks pass")
    assert ">update-initramfs -u</code>" in Path("page.html").read_text()
    verified(finding("pve1", check=loss.BOOTS), twins=["pve1"], days_ago=-1e-4)
    assert history()[1].startswith("GO ")


def test_status_page_shows_unproven_and_twin_not_run_when_the_twin_never_started():
    verified(finding("pve1", UNPROVEN, loss.BOOTS))
    _, banner, tiles = history()
    assert banner.startswith("UNPROVEN The last verify was incomplete")
    assert "Twin not run" in tiles["pve1"]


def test_every_twin_check_name_is_classified_as_originating_from_a_twin():
    assert verifications.TWIN_BOOTS == loss.BOOTS
    assert all(FindingOrigin.from_check_name(name) is FindingOrigin.TWIN for name in loss.CLAIMS)


@pytest.mark.extended
@pytest.mark.parametrize(("verdict", "state"), [(FAIL, "Not safe"), (UNPROVEN, "Unproven")])
def test_old_passed_drill_does_not_override_a_current_failed_or_unproven_check(verdict, state):
    drilled(30)
    verified(finding("pve1", verdict))
    done, _, tiles = history()
    assert tiles["pve1"].startswith(state)
    assert not done.output.startswith("PASS")
    assert done.exit_code == 0


@pytest.mark.extended
def test_passing_checks_do_not_clear_a_failed_drill_from_the_status():
    drilled(30, extra=(Judgement(name="services", target="web", verdict=FAIL, reason="down"),))
    verified()
    assert history()[2]["pve1"].startswith("Failed a drill")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "drill",
    [
        {"changes": {"simulated": True}},
        {"changes": {"fault": "cpu-load"}},
        {"changes": {"fault": "power-history"}, "downs": {"http web": (3.0, 9.0)}},
        {"refused": ("closed",)},
    ],
    ids=["simulated", "no-reboot", "stayed-up", "refused"],
)
def test_host_status_is_drill_not_run_after_a_simulated_refused_or_non_rebooting_drill(drill):
    drilled(1, **drill)
    assert history()[2]["pve1"].endswith("Drill not run")


def test_cold_start_drill_marks_only_hosts_that_went_down_as_recovered():
    downs = {"icmp pve1": (9.0, 40.0), "icmp pve2": (9.0, 50.0)}
    drilled(1, changes={"fault": "cold-start", "targets": ("rack",)}, downs=downs)
    came_back = [host for host, text in history()[2].items() if text.startswith("Came back")]
    assert came_back == ["pve1", "pve2"]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "file", ["verify/rack.json", "verify/history/rack.json", "findings/rack.json"]
)
def test_status_page_reports_a_damaged_file_and_is_not_green(file):
    verified()
    Path("reports", file).write_text("[1")
    done, banner, _ = history()
    assert (done.exit_code, banner.split()[0]) == (3, "UNPROVEN")
    assert file in banner


def test_status_page_escapes_text_from_a_host():
    verified(finding("pve1", FAIL, problem=ODD, fix=ODD))
    history()
    page = Path("page.html").read_text()
    assert ("<script" in page, "\x1b" in page) == (False, False)
    assert texts(page, "finding")[0].count("<script>alert('x')</script>") == 2


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("found", "word"),
    [
        ([], "ON TIME"),
        ([finding("pve1", FAIL, severity=Severity.WARNING)], "ON TIME"),
        ([finding("pve1", FAIL, severity=Severity.WARNING), finding("pve2", FAIL)], "CRITICAL"),
    ],
)
def test_findings_list_headline_is_critical_for_a_failure_but_not_for_a_warning(found, word):
    verified(*found)
    done = CliRunner().invoke(blackstart, ["findings", "list"])
    assert (done.exit_code, done.output.split("  ")[0]) == (0, word)


def test_verification_log_is_owner_only_and_limited_in_size(monkeypatch):
    monkeypatch.setattr(verifications, "MAX_RUNS", 2)
    for days_ago in (2, 1, 0):
        verified(days_ago=days_ago)
    file = verifications.log_file(monitoring.VERIFIED, "rack")
    assert [(NOW - run.at).days for run in verifications.read_log(file).runs] == [1, 0]
    assert file.stat().st_mode & 0o777 == 0o600


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("seconds", "text"),
    [(5, "just now"), (3599, "59 min ago"), (86400, "1 day ago"), (-900, "in the future")],
)
def test_age_of_a_result_is_formatted_in_readable_units(seconds, text):
    assert format_age(NOW - timedelta(seconds=seconds), NOW) == text
