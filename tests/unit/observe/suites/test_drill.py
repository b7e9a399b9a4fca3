"""A testinfra suite as a drill's steady state and recovery test.

The fault hits a simulated site with a virtual clock, and the suite's commands go to a real sshd.
"""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from blackstart.drills.engine import DrillFailed, DrillUnproven
from blackstart.drills.engine.last_reads import PreviousDrillFactsCache
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants import guests_boot
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.errors import Refusal
from blackstart.observe.suites.model import PytestSuite
from blackstart.observe.suites.run import run_suite
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.allure_stages import allure_phase_steps
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.findings.store import load_current_findings
from blackstart.verify.verification import open_failures
from tests.support.drills.command_line import run
from tests.support.drills.fault_families import shared_site
from tests.support.drills.harness import Harness

pytestmark = pytest.mark.integration

TEST = "test_app.py::test_app_is_ready[ssh://a1]"
SUITE = """
import pytest

def test_app_is_ready(host):
    state = host.check_output("head -n 1 {states}; sed -i '$!{{1d}}' {states}")
    if state == "absent":
        pytest.skip("not installed")
    assert state == "ready"

def test_gpu(host):
    pytest.skip("no GPU")
"""


@pytest.fixture
def harness(tmp_path):
    return Harness(tmp_path, SimulatedSiteState(shared_site()))


@pytest.fixture
def last_reads():
    return PreviousDrillFactsCache(is_exclusive=True)


@pytest.fixture
def run_drill(harness, sshd, tmp_path, monkeypatch, last_reads):
    """Return a function that runs a drill; each run of its suite sees the next of ``states``."""
    runner, file = SshRunner({"a1": sshd.target()}), tmp_path / "test_app.py"
    monkeypatch.setattr(
        "blackstart.drills.engine.measurements.suites.run_suite",
        lambda _, *args, **kw: run_suite(runner, *args, **kw),
    )
    file.write_text(SUITE.format(states=tmp_path / "states"))
    suite = PytestSuite((file,), selected_by=(f"--testinfra={file}",))

    def drill_with(*states, name="one", suites=(suite,), observer=None, **terms):
        (tmp_path / "states").write_text("".join(f"{it}\n" for it in states))
        drill = replace(harness.drill(name, **terms), _suites=suites)
        drill.observer = observer or drill.observer
        drill._last_reads = last_reads
        drill.options = replace(drill.options, scenario="test_reboot")
        with drill.fault(reboot("a1")):
            drill.recovers(guests_boot("a1"))

    monkeypatch.setattr("blackstart.drills.engine.measurements.suites.LONGEST_RETRY_S", 600.0)
    monkeypatch.setattr("blackstart.drills.engine.measurements.suites.RETRY_S", 200.0)
    yield drill_with
    runner.close()


def judged(harness):
    entries = (it.data for it in harness.journal().of("judgement"))
    return [(it["target"], it["verdict"]) for it in entries if it["name"] == "testinfra"]


@pytest.mark.parametrize(
    ("state", "reason"), [("down", "test_app_is_ready"), ("absent", "every test was skipped")]
)
def test_drill_is_refused_before_the_fault_unless_the_suite_passes(
    harness, run_drill, state, reason
):
    with pytest.raises(Refusal, match=reason):
        run_drill(state)
    assert "fault.injecting" not in harness.steps()
    assert harness.verdict() == "unproven"


def test_drill_passes_when_a_test_passes_again_within_the_budget(harness, run_drill):
    run_drill("ready", "starting", "ready")
    assert judged(harness) == [(TEST, "pass")]


def test_drill_is_unproven_when_a_test_is_skipped_after_the_fault(harness, run_drill):
    with pytest.raises(DrillUnproven, match="passed before the fault, but is skipped"):
        run_drill("ready", "absent", budget_s=200.0)
    assert judged(harness) == [(TEST, "unproven")]


def test_drill_fails_at_the_end_of_the_budget_and_only_the_suite_closes_its_finding(
    harness, run_drill, tmp_path
):
    with pytest.raises(DrillFailed, match=r"test_app_is_ready.*no longer passes.*'down'"):
        run_drill("ready", "down", "down", "ready", budget_s=200.0)
    assert judged(harness) == [(TEST, "fail")]

    def open_findings():
        return load_current_findings(harness.drills, harness.site.inventory.site).open_findings

    (finding,) = open_findings()
    again = open_failures.next_steps(finding, harness.site.inventory, datetime.now(UTC), "")[0]
    assert again.endswith(f"-k test_reboot --testinfra={tmp_path}/test_app.py")
    run_drill(name="two", suites=())
    assert [it.target for it in open_findings()] == [TEST]
    run_drill("ready", name="three")
    assert open_findings() == ()


def test_next_drill_reads_the_site_again_after_a_suite(run_drill, last_reads):
    run_drill(suites=())
    assert last_reads.is_current
    run_drill("ready", name="two")
    assert not last_reads.is_current


def test_plan_does_not_run_the_suite(run_drill, sshd):
    run_drill("down", plan_only=True)
    assert sshd.logins() == 0


def test_allure_has_a_step_with_the_status_of_each_test(harness, run_drill):
    with pytest.raises(DrillUnproven):
        run_drill("ready", "absent", budget_s=200.0)
    recorded = read_directory(next(harness.drills.iterdir()))
    stages = allure_phase_steps(recorded, summary_of(recorded), iter(()))
    verdicts = {step.title: step.verdict for stage in stages for step in stage.steps}
    assert verdicts[f"{TEST} before the fault: passed"] == "pass"
    assert verdicts[f"{TEST} after the fault: skipped"] is None


def test_missing_suite_is_a_usage_error(tmp_path):
    done = run(tmp_path, "blackstart", "drill", "--simulated", "--testinfra", "missing")
    assert done.code == 2
    assert "--testinfra missing: no such file or directory" in done.said


def test_simulated_drill_names_the_suites_that_it_does_not_run(tmp_path):
    (tmp_path / "infra").mkdir()
    words = "drill", "--simulated", "-k", "test_docker_restart", "--testinfra", "infra"
    done = run(tmp_path, "blackstart", *words)
    assert done.code == 0, done.said
    for name in ("docker_daemon.py", "infra"):
        assert f"the testinfra suite {name} does not run on a simulated site" in done.said
