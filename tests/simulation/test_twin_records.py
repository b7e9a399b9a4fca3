"""Every record of a twin drill is marked, and none of its times counts against an objective."""

import json
import time
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from blackstart import cold_start
from blackstart.cli.evidence import evidence
from blackstart.cli.schedule import schedule
from blackstart.copies.twin.site.record import record_failed_boot
from blackstart.drills.faults.reboot import reboot
from blackstart.errors import Unproven
from blackstart.model.site.site_kind import TWIN_LIMITS
from blackstart.practice.simulation.clock import EPOCH
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill import overview
from blackstart.reports.drill.allure_results import environment, write_result
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.files import write_files
from blackstart.reports.drill.summary import summarise
from blackstart.reports.drill.terminal import brief_result_lines
from blackstart.reports.evidence import pack as packing
from blackstart.reports.findings.store import load_current_findings
from blackstart.reports.findings.update import save_findings
from blackstart.reports.history.hosts import VerificationMethod
from blackstart.reports.history.record import history
from blackstart.reports.history.status import StoredSiteStatus
from blackstart.reports.history.table import history_as_json
from blackstart.verify.automation import notify
from blackstart.verify.automation.home_assistant import messages
from blackstart.verify.automation.publish import read_status, render_metrics, render_page
from tests.support.drills.command_line import run
from tests.support.drills.fault_families import promises, shared_site
from tests.support.drills.harness import Harness
from tests.support.paths import ROOT
from tests.support.reports.page_text import drill_page
from tests.support.sites.simulated import site_of, twins_of

pytestmark = pytest.mark.extended

SITE = shared_site()
NOW = datetime.fromtimestamp(EPOCH, UTC)
SCENARIO = "test_node_reboot[a1]"
BROKEN = SimulatedFailures(never_returns=frozenset({"box"}))
SLOW = SimulatedFailures(slow={"box": SITE.guests["box"].budget + 60})
REAL, TWINS = Path("reports/drills"), Path("reports/twin/drills")


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def drill(
    day: int,
    lies: SimulatedFailures | None = None,
    *,
    twin: bool = True,
    into: Path = TWINS,
    asserted: bool = True,
) -> Path:
    """Reboot a1 on the given day, and return the drill's directory."""
    world = SimulatedSiteState(SITE, lies)
    world.reset_to_initial_state(EPOCH + day * 86400)
    harness = Harness(Path.cwd(), world, (twins_of if twin else site_of)(world))
    made, drills = harness.drill(SCENARIO, budget_s=1200), Path.cwd() / (into if twin else REAL)
    made.options = replace(made.options, drills=drills, directory=drills / f"day{day}")
    try:
        with made.fault(reboot("a1")):
            made.recovers(*promises(harness.site, reboot("a1")))
            assert asserted
    except AssertionError:
        assert lies is not None
    write_files(made.options.directory, pictures=False)
    return made.options.directory


def status() -> StoredSiteStatus:
    return read_status(SITE, history(SITE, REAL, NOW.date()), REAL)


def home_assistant() -> dict[str, Any]:
    return dict(messages(status(), None, None))


def test_twin_drill_is_labelled_as_twin_in_the_summary_file_and_terminal_output() -> None:
    directory = drill(1)
    stored = json.loads((directory / "summary.json").read_text())
    assert (stored["site"], stored["twin"], "simulated" in stored) == ("lab", True, False)
    headline, *others = brief_result_lines(summarise(directory), directory)
    assert headline.split()[:3] == ["PASS", "TWIN", f"{SCENARIO}:"]
    assert TWIN_LIMITS in others[-1]


def test_guest_over_its_recovery_budget_fails_a_real_drill_but_not_a_twin_drill() -> None:
    assert summarise(drill(1, SLOW, twin=False)).verdict == "fail"
    summary = summarise(drill(2, SLOW))
    assert summary.verdict == "pass"
    (box,) = (guest for guest in summary.guests if guest.guest == "box")
    assert box.recovery_s is not None
    assert box.recovery_s.lower_s > box.budget_s
    assert box.within is None


def test_html_reports_of_a_twin_drill_are_labelled_twin_and_show_no_recovery_objective() -> None:
    directory = drill(1, SLOW)
    own = drill_page(read_directory(directory), summarise(directory))
    report = overview.page(load_report_contents(Path("none"), TWINS), overview.AllureLinks(), NOW)
    for html in (own, report):
        assert '<span class="mark">TWIN</span>' in html
        assert TWIN_LIMITS in html
        assert "of the objective" not in html


def test_report_includes_a_twin_drill_among_real_drills_only_when_given_its_results() -> None:
    drill(1, twin=False)
    directory = drill(2, into=REAL)
    write_result(directory, Path("results"))
    assert [it.directory.name for it in load_report_contents(Path("results"), REAL).drills] == [
        "day2"
    ]
    assert [it.directory.name for it in load_report_contents(Path("none"), REAL).drills] == ["day1"]


def test_twin_drill_is_labelled_as_twin_in_junit_and_allure_results(tmp_path: Path) -> None:
    (tmp_path / "as_twins.py").write_text(
        "from dataclasses import replace\n"
        "from blackstart.practice.simulation import drivers\n"
        "simulated = drivers.simulated_site\n"
        "drivers.simulated_site = lambda it: replace(simulated(it), simulated=False, twin=True)\n"
    )
    scenario = f"{ROOT}/scenarios/test_node_reboot.py::test_node_reboot[pve1]"
    options = "--simulated", f"--inventory={ROOT}/inventory/rack.yaml", "--rootdir=."
    outputs = "--alluredir=live", "--junitxml=junit.xml"
    ran = run(tmp_path, "pytest", "-p", "as_twins", *options, *outputs, scenario)
    assert ran.code == 0, ran.said
    junit = (tmp_path / "junit.xml").read_text()
    assert '<property name="twin" value="true" />' in junit
    assert 'name="simulated"' not in junit
    (directory,) = ran.drills
    assert not (directory / "recovery.png").exists()
    write_result(directory, tmp_path / "made")
    live, made = (
        json.loads(next(Path(name).glob("*-result.json")).read_text()) for name in ("live", "made")
    )
    for result in (live, made):
        assert result["name"] == "TWIN test_node_reboot[pve1]"
        assert {"name": "tag", "value": "twin"} in result["labels"]
        assert TWIN_LIMITS in result["descriptionHtml"]
    assert live["historyId"] == made["historyId"]
    assert environment([summarise(directory)], {})["TWIN"].startswith("1 of 1 drills")


@pytest.mark.parametrize("into", [TWINS, REAL])
def test_status_counts_a_passed_twin_drill_as_twin_evidence_and_not_as_a_real_drill(
    into: Path,
) -> None:
    drill(0, into=into)
    found = status()
    (a1,) = (host for host in found.hosts if host.name == "a1")
    assert (a1.deciding_test_method, a1.verdict, VerificationMethod.DRILL in a1.results) == (
        VerificationMethod.TWIN,
        "pass",
        False,
    )
    assert (found.history.lines, found.history.verdict) == ((), "unproven")
    assert ("a1", "reboot") in [(it.target, it.fault) for it in found.history.undrilled]
    (attempt,) = history_as_json(found.history)["twin_drills"][0]["attempts"]
    assert (attempt["recovery_s"], attempt["back_s"]) == (None, {})
    html = render_page([SITE], REAL)
    assert "Reboot of a1 on twins" in html
    assert "Came back in a drill" not in html


def test_twin_drill_adds_only_twin_specific_metrics_and_home_assistant_state() -> None:
    drill(1, twin=False)
    before, state = render_metrics(SITE, REAL), home_assistant()["blackstart/lab/state"]
    drill(2, SLOW)
    added = set(render_metrics(SITE, REAL).splitlines()) ^ set(before.splitlines())
    assert {line.partition("{")[0] for line in added if not line.startswith("#")} == {
        "blackstart_twin_drill_verdict",
        "blackstart_twin_drill_last_run_timestamp_seconds",
        "blackstart_twin_drill_last_pass_timestamp_seconds",
    }
    published = home_assistant()
    assert published["blackstart/lab/state"] == state | {"twin_drill": "pass"}
    assert "homeassistant/sensor/blackstart_lab/twin_drill/config" in published


@pytest.mark.parametrize("twin", [True, False])
def test_status_shows_a_failed_twin_drill_until_the_scenario_passes_on_twins_or_the_real_site(
    twin: bool,
) -> None:
    drill(1, BROKEN)
    save_findings(SITE, REAL)
    failed = status()
    assert failed.headline.text == "Reboot of a1 failed on twins"
    assert (failed.hosts[0].name, failed.hosts[0].deciding_test_method) == (
        "a1",
        VerificationMethod.TWIN,
    )
    assert {it.source for it in failed.book.open_findings} == {f"{SCENARIO} on twins"}
    html = render_page([SITE], REAL)
    assert html.count(">TWIN</span>") == len(failed.book.open_findings)
    assert "reports/twin/drills/day1" in html
    assert home_assistant()["blackstart/lab/state"]["problem"] == "ON"
    drill(2, twin=twin)
    fixed = status()
    assert not fixed.book.open_findings
    assert "fail" not in [it.verdict for it in (*fixed.problems, *fixed.hosts)]
    assert home_assistant()["blackstart/lab/state"]["problem"] == "OFF"


def test_status_shows_a_failed_first_boot_of_twins_until_a_cold_start_drill_passes() -> None:
    record_failed_boot(TWINS, SITE, [("box", "box: it has no address", "")], {})
    (directory,) = TWINS.iterdir()
    failed, node = status(), SITE.guests["box"].node
    assert failed.headline.text == "Cold start of lab failed on twins"
    assert [it.name for it in failed.hosts if it.verdict == "fail"] == [node]
    assert [(it.claim, it.target) for it in failed.book.open_findings] == [("first-boot", node)]
    report = overview.page(load_report_contents(Path("none"), TWINS), overview.AllureLinks(), NOW)
    for html in (render_page([SITE], REAL), report):
        assert "box: it has no address" in html
    write_files(directory)
    write_result(directory, Path("results"))
    assert packing.verify_pack(packing.pack(directory, made_at="", made_by="")).chain == ()

    world = SimulatedSiteState(SITE)
    world.reset_to_initial_state(time.time() + 60)
    harness, fault = Harness(Path.cwd(), world, twins_of(world)), cold_start("lab")
    made, drills = harness.drill("test_cold_start[lab]", budget_s=1200), Path.cwd() / TWINS
    made.options = replace(made.options, drills=drills, directory=drills / "later")
    with made.fault(fault):
        made.recovers(*promises(harness.site, fault))
    fixed = status()
    assert not fixed.book.open_findings
    assert "fail" not in [it.verdict for it in (*fixed.problems, *fixed.hosts)]


@pytest.mark.parametrize("twin", [True, False])
def test_failed_scenario_assertion_stays_an_open_finding_until_the_scenario_passes(
    twin: bool,
) -> None:
    drill(1, SimulatedFailures(), twin=twin, asserted=False)
    assert [it.claim for it in status().book.open_findings] == ["scenario"]
    drill(2, twin=twin)
    assert not status().book.open_findings


def test_passed_twin_drill_does_not_clear_the_findings_of_a_failed_real_drill() -> None:
    drill(1, BROKEN, twin=False)
    findings = load_current_findings(REAL, "lab").open_findings
    drill(2)
    assert load_current_findings(REAL, "lab").open_findings == findings != ()
    assert status().headline.text == "Reboot of a1 failed"
    assert (status().hosts[0].deciding_test_method, status().hosts[0].verdict) == (
        VerificationMethod.DRILL,
        "fail",
    )


@pytest.mark.parametrize("into", [TWINS, REAL])
def test_evidence_pack_of_a_twin_drill_is_labelled_twin_and_has_no_hash_chain(into: Path) -> None:
    drill(1, twin=False)
    drill(2, into=into)
    for arguments in (["day2", "-o", "pack.zip"], ["verify", "pack.zip"]):
        result = CliRunner().invoke(evidence, arguments)
        assert result.exit_code == 0, result.output
        assert "TWIN: the real site was not tested" in result.output
    files = packing.unzip(Path("pack.zip"))
    assert packing.verify_pack(files).chain == ()
    assert TWIN_LIMITS in files["report.html"].decode()


def test_evidence_pack_of_a_twin_drill_is_rejected_when_its_summary_lacks_the_twin_flag(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    directory = drill(1)
    unmarked = summarise(directory).model_copy(update={"twin": False})
    with monkeypatch.context() as patched:
        patched.setattr(packing, "verbatim_summary", lambda _: unmarked)
        files = packing.pack(directory, made_at="", made_by="")
    with pytest.raises(Unproven, match="does not match the pack's journal"):
        packing.verify_pack(files)


@pytest.mark.parametrize("twin", [True, False])
def test_notification_is_sent_for_a_real_drill_but_not_for_a_twin_drill(
    twin: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    sent: list[object] = []
    monkeypatch.setattr(notify, "send_with_heartbeat", lambda _, it: sent.append(it) or ())
    inventory = SITE.model_copy(update={"notify": object()})
    with notify.notifying_about_drills(inventory, ["--unattended", *["--twin"] * twin]):
        drill(1, twin=twin, into=REAL)
    assert len(sent) == (not twin)


def test_schedule_add_rejects_a_twin_drill() -> None:
    site = f"--inventory={ROOT}/inventory/rack.yaml"
    result = CliRunner().invoke(schedule, ["add", "x", site, "--on", "Sat 03:00", "--", "--twin"])
    assert "a twin drill sends no notification" in f"{result.exception}{result.output}"
