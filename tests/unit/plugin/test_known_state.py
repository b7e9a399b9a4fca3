"""A drill uses the site's open findings, and a run stops after damage."""

import os
import threading
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from blackstart import load_cpu
from blackstart.drills.engine import Drill
from blackstart.drills.engine.host_states import DrillHostStates
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants import guests_boot
from blackstart.drills.safety.journal import read
from blackstart.drills.safety.options import GateResult
from blackstart.errors import Refusal
from blackstart.model.results.verdict import Verdict
from blackstart.plugin import known_state
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.findings.tracked_finding import run_of_verify
from blackstart.reports.findings.update import save_findings
from blackstart.verify.automation.schedule import DrillSchedule
from tests.support.drills.fault_families import shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.plugin_runner import run
from tests.support.sites.inventories import small_site
from tests.support.verify.scripted_host import finding


def blocked(*_):
    return GateResult(["nginx"])


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("options", "target", "code", "is_shown"),
    [
        ("", "box", 3, True),
        ("--plan", "box", 3, True),
        ("--confirm-blockers --refuse-blockers", "box", 3, True),
        ("--waive=blockers=known", "box", 0, True),
        ("", "a2", 0, False),
    ],
)
def test_open_finding_of_the_target_refuses_the_drill(pytester, options, target, code, is_shown):
    blocker = finding("starts", Verdict.FAIL, "nginx is disabled", target=target)
    blocker = blocker.model_copy(update={"fix": "systemctl enable nginx"})
    verified = run_of_verify([blocker], datetime.now(UTC))
    save_findings(small_site(), pytester.path / "reports/drills", verified)
    done = run(pytester, "--arm=lab", "-ktest_reboot[a1]", *options.split())
    assert (done.ret, "systemctl enable nginx" in done.stdout.str()) == (code, is_shown)


@pytest.mark.extended
def test_run_stops_after_a_drill_that_left_a_guest_down(pytester):
    done = run(
        pytester, "--arm=lab", "-ka1", lies="power_swallowed=True, never_returns=frozenset({'box'})"
    )
    done.assert_outcomes(failed=1, skipped=1)
    assert "still down: box" in done.stdout.str()


def test_declined_drill_is_refused(tmp_path):
    harness = Harness(tmp_path, SimulatedSiteState(small_site()))
    terms = replace(harness.drill().options, gate=blocked, confirm=lambda _: False)
    drill = Drill(harness.site, terms, harness.watcher)
    with pytest.raises(Refusal, match="not confirmed"), drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))


def test_confirmed_drill_records_the_answer_as_a_waiver(tmp_path):
    harness = Harness(tmp_path, SimulatedSiteState(small_site()))
    terms = replace(harness.drill().options, gate=blocked, confirm=lambda _: True)
    drill = Drill(harness.site, terms, harness.watcher)
    with drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))
    results = (entry.data for entry in read(terms.directory / "journal.jsonl").of("guard.answer"))
    assert [result["guard"] for result in results if result["waived"]] == ["blockers"]


@pytest.mark.parametrize(("answer", "reads"), [(None, 1), (True, 2)])
def test_baseline_is_read_again_only_after_a_question(tmp_path, monkeypatch, answer, reads):
    def gate(_, read_baselines):
        read_baselines()
        return GateResult(["nginx"] * bool(answer))

    calls = []
    monkeypatch.setattr(DrillHostStates, "read_baselines", lambda *_: calls.append(None))
    harness = Harness(tmp_path, SimulatedSiteState(small_site()))
    terms = replace(harness.drill().options, gate=gate, confirm=lambda _: answer)
    drill = Drill(harness.site, terms, harness.watcher)
    with drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))
    assert len(calls) == reads


@pytest.mark.parametrize(
    ("fault", "risk"),
    [
        (reboot("a1"), "a1 may not come back"),
        (load_cpu("a1"), "The problems above may prevent a full recovery"),
    ],
    ids=["reboot", "no reboot"],
)
def test_question_says_that_a_host_may_not_come_back_only_if_it_reboots(tmp_path, fault, risk):
    questions = []
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    terms = replace(harness.drill().options, gate=blocked, confirm=questions.append)
    drill = Drill(harness.site, terms, harness.watcher)
    with pytest.raises(Refusal, match="not confirmed"), drill.fault(fault):
        drill.recovers(guests_boot("a1"))
    assert [question.partition(". ")[0] for question in questions] == [risk]


@pytest.mark.parametrize(("typed", "confirmed"), [(b"y\n", True), (b"\n", False)])
def test_only_a_yes_confirms(monkeypatch, typed, confirmed):
    keyboard, terminal = os.openpty()
    monkeypatch.setattr(known_state, "TERMINAL", os.ttyname(terminal))
    user = threading.Thread(target=lambda: os.read(keyboard, 99) and os.write(keyboard, typed))
    user.start()
    assert known_state.ask_on_terminal("Run?") is confirmed
    user.join()
    os.close(keyboard)
    os.close(terminal)


def test_only_a_new_schedule_refuses_blockers():
    stored = dict.fromkeys(("name", "site", "inventory", "directory", "calendar"), "a")
    assert "--refuse-blockers" not in DrillSchedule(**stored).drill_command("python")
    assert "--refuse-blockers" in DrillSchedule(**stored, refuses_blockers=True).drill_command(
        "python"
    )
