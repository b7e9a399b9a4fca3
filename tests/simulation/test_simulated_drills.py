"""``blackstart drill --simulated`` and ``pytest --simulated``, as people start them."""

import json
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

from blackstart.plugin.simulated import NO_REAL_FAULT, NOTHING_PROVEN
from tests.support.drills.command_line import Ran, run, start
from tests.support.paths import ROOT

RACK = f"--inventory={ROOT}/inventory/rack.yaml"
FAILING = "scenarios/worlds/a-guest-stays-off.yaml"
OWN = """
import pytest
from blackstart import guests_boot, custom_fault, reboot

lamp = custom_fault(
    "lamp", inject="lamp off", active_if="! lamp is on", undo="lamp on", undone_if="lamp is on"
)

@pytest.mark.drill(fault="lamp", budget="5m")
def test_lamp(drill, target_guest):
    with drill.fault(lamp(target_guest)):
        drill.recovers(guests_boot())
        drill.hold(10)

@pytest.mark.drill(fault="reboot", budget="5m")
def test_unknown_command(drill, node, site):
    with drill.fault(reboot(node)):
        drill.recovers(guests_boot())
        drill.hold_until(lambda: site.runner.run(node, "zpool scrub tank", timeout_s=5).ok, 20)

@pytest.mark.drill(fault="reboot", budget="12s")
def test_promises_too_much(drill, node):
    with drill.fault(reboot(node)):
        drill.recovers(guests_boot())
"""


@pytest.fixture(scope="module")
def failing(tmp_path_factory: pytest.TempPathFactory) -> Ran:
    """The short tour on a rack where a guest does not come back."""
    home = tmp_path_factory.mktemp("failing")
    return run(home, "blackstart", "drill", "--simulated", "--world", FAILING, "--junitxml=it.xml")


def test_default_simulated_drills_pass_and_say_that_the_real_site_was_not_tested(
    tmp_path: Path,
) -> None:
    ran = run(tmp_path, "blackstart", "drill", "--simulated")
    assert ran.code == 0, ran.said
    assert [it["scenario"] for it in ran.summaries] == [
        "test_node_reboot[pve1]",
        "test_power_cut[pve2]",
    ]
    assert ran.said.count("PASS      SIMULATED test_") == 2
    assert ran.last_line == NOTHING_PROVEN
    assert {path.name for path in tmp_path.iterdir()} == {"reports"}
    assert [path.name for path in (tmp_path / "reports").iterdir()] == ["simulated"]


def test_failure_reason_of_a_simulated_drill_is_printed_once(failing: Ran) -> None:
    assert failing.said.count("guests-boot [docker1]") == 1, failing.said


def test_simulated_drill_exits_1_when_a_guest_does_not_boot_again(failing: Ran) -> None:
    assert failing.code == 1, failing.said
    assert "guests-boot [docker1]: docker1 is stopped" in failing.said
    assert [it["verdict"] for it in failing.summaries] == ["fail", "pass"]
    assert failing.last_line == NOTHING_PROVEN


def test_journal_html_report_and_junit_xml_mark_a_simulated_drill_as_simulated(
    failing: Ran,
) -> None:
    for drill in failing.drills:
        first = json.loads((drill / "journal.jsonl").read_text().splitlines()[0])
        assert first["data"]["simulated"] is True
    pages = [*(failing.home / "reports/simulated/html").rglob("*.html")]
    pages.remove(failing.home / "reports/simulated/html/drills/all-drills.html")
    assert len(pages) == 3
    assert all("simulated" in page.read_text() for page in pages)
    cases = ElementTree.parse(failing.home / "it.xml").findall(".//testcase")
    assert [it.find(".//property[@name='simulated']") is not None for it in cases] == [True, True]
    properties = [{own.get("name"): own.get("value") for own in case.iter()} for case in cases]
    by_verdict = {own["verdict"]: own for own in properties}
    assert 0 < float(by_verdict["pass"]["recovery_s"]) < float(by_verdict["pass"]["budget_s"])
    assert "recovery_s" not in by_verdict["fail"]


@pytest.mark.extended
def test_custom_scenarios_run_in_simulation_and_are_unproven_on_an_unsupported_command(
    tmp_path: Path,
) -> None:
    (tmp_path / "test_own.py").write_text(OWN)
    ran = run(tmp_path, "pytest", "--simulated", RACK, "test_own.py", "-k", "pve1 or app1")
    told = {it["scenario"]: (it["verdict"], it["reason"]) for it in ran.summaries}
    assert told["test_lamp[app1]"][0] == "pass", ran.said
    unknown = told["test_unknown_command[pve1]"]
    assert unknown[0] == "unproven"
    assert (
        "does not support this command (it may work on a real host): zpool scrub tank" in unknown[1]
    )
    assert told["test_promises_too_much[pve1]"][0] == "fail"
    assert (ran.code, ran.last_line) == (1, NO_REAL_FAULT)


@pytest.mark.extended
def test_command_that_the_simulation_does_not_support_exits_3(tmp_path: Path) -> None:
    (tmp_path / "test_own.py").write_text(OWN)
    words = ["--simulated", RACK, "test_own.py", "-k", "unknown and pve1"]
    assert run(tmp_path, "pytest", *words).code == 3


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["pytest", "--simulated", RACK, "--unattended"], "cannot replace a scheduled one"),
        (["pytest", "--simulated", RACK, "--engine=ssh"], "cannot be combined with"),
        (["pytest", "--simulated"], "needs --inventory FILE"),
        (["pytest", RACK, "--world=it.yaml"], "add --simulated"),
        (["blackstart", "drill", "--world=it.yaml"], "add --simulated"),
        (["blackstart", "drill", "--simulated", "--unattended"], "cannot be combined with"),
        (["blackstart", "drill", "--simulated", "--world=no.yaml"], "no.yaml:1: there is no such"),
        (["blackstart", "drill", "--simulated", "--world=it.yaml"], "did you mean 'docker1'?"),
        (
            ["blackstart", "schedule", "add", "weekly", "--on=Sat 03:00", RACK, "--simulated"],
            "cannot be scheduled",
        ),
    ],
)
def test_invalid_use_of_the_simulated_option_exits_2_without_running_a_drill(
    words: list[str], said: str, tmp_path: Path
) -> None:
    (tmp_path / "it.yaml").write_text("\nnever_returns: [dokcer1]\n")
    ran = run(tmp_path, *words)
    assert ran.code == 2, ran.said
    assert said in ran.said
    assert ran.drills == []


@pytest.mark.extended
def test_checks_that_need_real_hosts_are_skipped_with_the_simulated_option(tmp_path: Path) -> None:
    ran = run(tmp_path, "pytest", "--simulated", RACK, str(ROOT / "checks"), "-k", "quorum", "-rs")
    assert ran.code == 3, ran.said
    assert "real hosts" in ran.said
    assert " passed" not in ran.said


WATCHING = """
import os, sys
terminal = os.dup(2)
home, captured = os.getcwd(), os.environ["TMPDIR"]  # pytest's copies of what was printed
def watch(event, args):
    if event in {"socket.connect", "socket.sendto", "socket.getaddrinfo", "subprocess.Popen"}:
        told = "" if args[0] == "/sbin/ldconfig" else f"{event} {args}"  # ctypes finds libraries
    elif event == "open" and isinstance(args[2], int) and args[2] & (os.O_WRONLY | os.O_RDWR):
        told = "" if isinstance(args[0], int) else f"write {os.path.abspath(args[0])}"
    elif event == "open" and str(args[0]).endswith("secret"):
        told = f"read {args[0]}"
    else:
        return
    ours = tuple(f"write {place}" for place in (f"{home}/reports/simulated/", captured, "/dev/"))
    if told and not told.startswith(ours):
        os.write(terminal, f"WATCHED {told}\\n".encode())
sys.addaudithook(watch)
"""


@pytest.mark.integration
def test_simulation_contacts_no_host_reads_no_secret_and_writes_only_reports(
    tmp_path: Path,
) -> None:
    secret = tmp_path / "secret"
    secret.write_text("hunter2")
    given = Path(__file__).with_name("mixed.yaml").read_text()
    (tmp_path / "site.yaml").write_text(given.replace("env:NOBODY_SETS_THIS", f"file:{secret}"))
    (tmp_path / "watching.py").write_text(WATCHING)
    state, captured = tmp_path / "state", tmp_path / "captured"
    captured.mkdir()
    words = ["--simulated", "--inventory=site.yaml", f"{ROOT}/scenarios", "-kreboot", "--rootdir=."]
    quiet = {"PYTHONPATH": f"{tmp_path}:{ROOT}", "PYTHONDONTWRITEBYTECODE": "1"}
    ran = start(
        [sys.executable, "-m", "pytest", "-pwatching", "-pno:cacheprovider", *words],
        tmp_path,
        {**quiet, "BLACKSTART_STATE": str(state), "TMPDIR": str(captured)},
    )
    assert ran.code == 0, ran.said
    assert "\n".join(it for it in ran.said.splitlines() if it.startswith("WATCHED")) == ""
    assert not state.exists()
