"""A scenario has one result, which closes after its teardown."""

import json
from datetime import UTC, datetime

import pytest

from blackstart.drills.safety.guards.practised import count_watched_passes
from blackstart.reports.evidence.pack import verify_pack
from blackstart.reports.findings.store import FindingStore
from blackstart.reports.history.record import DrillHistory, DrillHistoryEntry, ScenarioHistory
from tests.support.drills.owner_project import OwnerProject
from tests.support.reports.site_status import status_of
from tests.support.sites.inventories import small_site

pytestmark = pytest.mark.extended

ROLLING = """
def test_rolling(drill):
    for node in ("a1", "a2"):
        with outage(drill, node=node):
            pass
"""
ENDINGS = """
import threading

@pytest.fixture
def broken(drill):
    with outage(drill):
        yield

@pytest.fixture
def skipping(broken):
    pytest.skip("no shop")

@pytest.fixture
def two_teardowns(request):
    request.addfinalizer(lambda: 1 / 0)
    request.addfinalizer(lambda: pytest.fail("lost"))

class Asserting:
    name = "canary"
    def judge(self, evidence):
        assert False, "lost"

def test_fail_under_a_fixture(broken):
    assert False, "lost"

def test_fail_in_the_block(drill):
    with outage(drill), pytest.raises(ConnectionError):
        pass

def test_fail_in_an_invariant(drill):
    with outage(drill, Asserting()):
        pass

def test_fail_behind_an_error(drill):
    try:
        with outage(drill):
            assert False, "lost"
    finally:
        raise ConnectionError

def test_fail_before_a_failed_cleanup(drill):
    with outage(drill):
        pass
    try:
        assert False, "lost"
    finally:
        raise ConnectionError

def test_fail_in_a_thread(drill):
    with outage(drill):
        thread = threading.Thread(target=Asserting().judge, args=[None])
        thread.start()
        thread.join()

def test_unproven_after_an_error_in_a_thread(drill):
    with outage(drill):
        thread = threading.Thread(target=lambda: 1 / 0)
        thread.start()
        thread.join()

@pytest.mark.xfail
def test_unproven_as_expected(drill):
    assert False, "the shop is empty"

@pytest.mark.parametrize("text", ["long" * 80])
def test_pass_in_another_directory(drill, monkeypatch, text):
    monkeypatch.chdir("/proc")
    with outage(drill):
        pass

@pytest.mark.xfail(strict=True)
def test_fail_as_expected(drill):
    with outage(drill):
        pass
    assert False, "lost"

@pytest.mark.timeout(200, func_only=True)
def test_unproven_after_a_timeout(drill):
    with outage(drill):
        pass
    signal.raise_signal(signal.SIGALRM)

def test_unproven_after_a_skip(skipping):
    pass

def test_unproven_before_the_fault(drill):
    assert False, "the shop is empty"

def test_pass_after_the_others(drill):
    with outage(drill):
        pass

def test_fail_among_teardown_errors(drill, two_teardowns):
    with outage(drill):
        pass
"""


@pytest.fixture
def project(tmp_path):
    return OwnerProject(tmp_path)


def test_every_ending_has_its_verdict_and_stops_no_later_drill(project):
    project.write(ENDINGS)
    run = project.run("--drill-log=drill.log")
    verdicts = {summary.scenario: summary.verdict for summary in run.summaries}
    assert verdicts == {name: name.split("_")[1] for name in verdicts}
    assert len(verdicts) == len(run.headlines) == ENDINGS.count("def test_")
    assert sorted(value for name, value in run.junit if name == "verdict") == sorted(
        verdicts.values()
    )
    failed = sorted(name for name, verdict in verdicts.items() if verdict == "fail")
    assert sorted(finding.source for finding in project.findings.open_findings) == failed


def test_failed_assertion_does_not_hide_damage(project):
    project.write(ENDINGS)
    run = project.run("-k", "in_the_block or after_the_others", LOST="box")
    assert len(run.drills) == 1
    assert "left damage; still down: lab: guests/box/" in run.output


def test_undo_and_recovery_time_do_not_wait_for_the_test(project):
    project.write("""
        def test_slow_check(drill):
            with outage(drill):
                pass
            (drill.options.directory / "summary.json").rename("interim.json")
            drill.site.clock.sleep(900)
    """)
    (final,) = project.run().summaries
    interim = json.loads((project.directory / "interim.json").read_text())
    assert (interim["verdict"], interim["open_faults"], final.verdict) == ("unproven", [], "pass")
    assert (interim["marks"], interim["duration_s"]) == (final.marks.model_dump(), final.duration_s)


def test_failed_block_stays_a_failure_if_the_test_is_killed(project):
    project.write("""
        def test_killed(drill):
            with contextlib.suppress(AssertionError), outage(drill):
                assert False, "lost"
            os.kill(os.getpid(), signal.SIGKILL)
    """)
    run = project.run()
    assert run.summaries[0].verdict == verify_pack(run.pack()).chain[0].verdict == "fail"


def test_exit_reverts_the_fault_that_a_fixture_holds(project):
    project.write(ENDINGS + "def test_exits(broken): pytest.exit('done', returncode=0)")
    run = project.run("-k", "test_exits")
    (summary,) = run.summaries
    assert run.exit_code == 3
    assert (summary.verdict, summary.complete, summary.open_faults) == ("unproven", True, ())


def test_drill_of_an_ended_test_injects_nothing(project):
    project.write("""
        drills = []

        @pytest.mark.parametrize("number", [1, 2])
        def test_keeps(drill, number):
            drills.append(drill)
            with outage(drills[0]):
                pass
    """)
    run = project.run()
    assert (run.exit_code, [bool(summary.not_run) for summary in run.summaries]) == (
        2,
        [False, True],
    )


def test_result_that_cannot_be_stored_is_no_pass(project):
    project.write("""
        def test_full_disk(drill):
            with outage(drill):
                pass
            from blackstart.reports.drill import summary
            def write_to_full_disk(*_):
                raise OSError(28, "No space left on device")
            summary.write_private = write_to_full_disk
    """)
    run = project.run()
    assert (run.exit_code, run.summaries[0].verdict) == (3, "unproven")
    assert ("verdict", "unproven") in run.junit


def test_several_drills_are_one_pass_that_names_each_target_and_time(project):
    project.write(ROLLING)
    run = project.run()
    (headline,) = run.headlines
    (allure,), _ = project.allure_input()
    for text in (headline, run.notification.title, json.dumps(allure["parameters"])):
        assert "reboot a1 (back in " in text
        assert "reboot a2 (back in " in text
    assert [value for name, value in run.junit if name == "target"] == ["a1", "a2"]
    assert sum(name == "recovery_s" for name, _ in run.junit) == 2
    assert count_watched_passes(project.drills, "lab", "test_rolling") == 1
    assert "test_rolling (reboot a2)" in project.blackstart("history").said


def test_failure_of_a_later_drill_fails_the_earlier_without_blaming_its_host(project):
    project.write(ROLLING)
    run = project.run(LOST="k1")
    assert [entry.verdict for entry in verify_pack(run.pack(0)).chain] == ["fail", "fail"]
    assert [line.split()[0] for line in run.headlines] == ["FAIL"]
    assert {finding.found_by for finding in project.findings.open_findings} == {run.drills[1].name}
    assert [line.newest_drill.hosts for line in project.history.lines] == [(), ("a2",)]


def test_assertion_after_several_drills_concerns_all_of_their_targets(project):
    project.write(ROLLING + "    assert False")
    project.run()
    (finding,) = project.findings.open_findings
    assert sorted(finding.results[0].touches) == ["a1", "a2"]


def test_target_that_a_failed_test_did_not_reach_is_not_run(project):
    project.write(ROLLING + "        assert not os.environ.get('BROKEN')")
    verdicts = []
    for broken in ("", "yes", "yes", ""):
        project.run(BROKEN=broken)
        verdicts.append([line.reported_drill.verdict for line in project.history.lines])
    assert verdicts == [["pass", "pass"], *[["fail", "unproven"]] * 2, ["pass", "pass"]]


def test_shared_fixture_fails_its_last_scenario_although_a_skipped_test_follows(project):
    project.write("""
        @pytest.fixture(scope="module")
        def ledger():
            yield
            assert False, "orders were lost"

        def test_first(drill, ledger):
            with outage(drill):
                pass

        @pytest.mark.skip
        def test_skipped(drill, ledger):
            pass
    """)
    run = project.run()
    assert (run.exit_code, run.summaries[0].verdict) == (1, "fail")
    assert run.headlines[-1].startswith("FAIL")
    assert verify_pack(run.pack()).chain[0].verdict == "fail"
    assert "passed" not in {result["status"] for result in project.allure_input()[0]}
    assert "orders were lost" in project.findings.open_findings[0].problem
    project.run()  # its early pass must not leave the finding closed
    assert len(project.findings.open_findings) == 1


def test_retest_command_works_in_a_subdirectory(project):
    project.write(ROLLING + "    assert False")
    (project.directory / "pytest.ini").touch()
    assert " test_shop.py::test_rolling " in project.run(cwd="scenarios").output


def test_pass_on_another_target_closes_no_finding(project):
    project.write("""
        def test_primary(drill):
            with outage(drill, node=os.environ["PRIMARY"]):
                assert os.environ["PRIMARY"] == "a2"
    """)
    assert [project.run(PRIMARY=node).exit_code for node in ("a1", "a2")] == [1, 0]
    assert [finding.target for finding in project.findings.open_findings] == ["a1"]


@pytest.mark.parametrize(("verdict", "state"), [("fail", "fail"), ("pass", "unproven")])
def test_drill_without_a_reboot_can_fail_its_host_but_not_prove_it(verdict, state):
    times = {"started": datetime.now(UTC), "recovery_s": None, "back_s": {}, "budget_s": 60}
    attempt = DrillHistoryEntry(drill="one", verdict=verdict, reason="", hosts=["a1"], **times)
    line = ScenarioHistory(
        scenario="test_a", fault="service-stop", targets=["a1"], attempts=[attempt]
    )
    history = DrillHistory(site="lab", lines=[line], undrilled=(), unreadable=())
    hosts = status_of(small_site(), history, FindingStore(site="lab"), attempt.started.date()).hosts
    assert {host.name: host.verdict for host in hosts} == {"a1": state, "a2": "unproven"}


def test_result_says_when_custom_code_ran_after_the_boot(project):
    project.write("""
        def test_declares(drill):
            with drill.fault(reboot("a1")):
                for node in ("a1", "a2"):
                    drill.recovers(guests_boot(node))

        def test_requests(drill):
            with drill.fault(reboot("a1")):
                drill.recovers(guests_boot("a1"))
                drill.hold_until(lambda: False, 5)
    """)
    run = project.run("--drill-log=drill.log")
    assert [summary.block_after_boot for summary in run.summaries] == [(), ("a1",)]
    assert "keeping the fault active" not in run.output
    assert run.output.count("ran after the boot of a1") == 1
