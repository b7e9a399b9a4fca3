"""Run tests of equal names that fail at each point, and compare every view with what they did."""

import json
import re
from contextlib import chdir
from datetime import UTC, datetime
from html import unescape
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from blackstart.cli.report import read_report_status
from blackstart.drills.safety.guards.practised import NEEDED, count_watched_passes
from blackstart.reports.drill import overview
from blackstart.reports.drill.allure_results import drill_of
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.evidence.pack import verify_pack
from blackstart.verify.automation.metrics import metrics
from blackstart.verify.automation.publish import render_page
from tests.support.drills.owner_project import STATUSES, OwnerProject
from tests.support.reports.page_text import latest_run_of, service_states, survival_cells
from tests.support.reports.site_status import status_of
from tests.support.sites.inventories import small_site

pytestmark = pytest.mark.integration

SCENARIOS = """
def reach(point):
    is_chosen = os.environ["PYTEST_CURRENT_TEST"].startswith(os.environ["TEST"])
    problem = os.environ["PROBLEM"] if is_chosen and point == os.environ["POINT"] else ""
    assert problem != "assert", "orders were lost"
    if problem == "pytest.fail":
        pytest.fail("orders were lost")
    if problem == "error":
        raise ConnectionError("orders were lost")
    if problem == "interrupt":
        raise KeyboardInterrupt
    if problem == "kill":
        os.kill(os.getpid(), signal.SIGKILL)

@pytest.fixture(autouse=True)
def shop():
    reach("setup")
    yield
    reach("teardown")

class Canary:
    name = "canary"
    def judge(self, evidence):
        reach("invariant")
        yield Judgement(name=self.name, target="orders", verdict=Verdict.PASS, reason="kept")

class TestOrders:
    def test_survives(self, drill, request):
        reach("before")
        with outage(drill, Canary()):
            reach("block")
        if os.environ["POINT"] == "subtest":
            with request.getfixturevalue("subtests").test():
                reach("subtest")
        reach("after")

class TestPages(TestOrders):
    pass
"""
TESTS = [
    f"scenarios/test_{place}::test_survives"
    for place in ("shop.py::TestOrders", "shop.py::TestPages", "wiki.py::TestOrders")
]
BEFORE_FAULT = ("setup", "before")
SUBTEST = ("subtest",) if pytest.version_tuple >= (9,) else ()
AFTER_FAULT = ("block", "invariant", *SUBTEST, "after", "teardown")
WORST_FIRST = ("fail", "unproven", "pass")
FAILURES = ("assert", "pytest.fail")
CASES = [
    *((point, problem) for point in BEFORE_FAULT + AFTER_FAULT for problem in (*FAILURES, "error")),
    *((point, "interrupt") for point in AFTER_FAULT),
    *((point, "kill") for point in AFTER_FAULT[1:]),  # the kill sweep covers an open fault
]


@seed(1)
class OwnerTests(RuleBasedStateMachine):
    """``runs`` has the test, the expected verdict and the drill of each test that has run.

    ``latest`` has the expected verdicts of the latest run of pytest.
    """

    def __init__(self):
        super().__init__()
        self.scratch = TemporaryDirectory()
        self.project = OwnerProject(Path(self.scratch.name))
        for test in TESTS:
            self.project.write(SCENARIOS, test.partition("::")[0])
        self.runs = []
        self.latest = []

    def teardown(self):
        self.scratch.cleanup()

    @rule(test=st.sampled_from(TESTS))
    def passes(self, test):
        self.run(test, "", "", "pass")

    @rule(test=st.sampled_from(TESTS), case=st.sampled_from(CASES))
    def has_problem(self, test, case):
        point, problem = case
        is_failure = point in AFTER_FAULT and problem in FAILURES
        self.run(test, point, problem, "fail" if is_failure else "unproven")

    @rule(test=st.sampled_from(TESTS[:2]), point=st.sampled_from(AFTER_FAULT))
    def fails_before_another_passes(self, test, point):
        run = self.project.run(test, TESTS[2], TEST=test, POINT=point, PROBLEM="assert")
        self.latest = ["fail", "pass"]
        self.runs += zip((test, TESTS[2]), self.latest, run.summaries, strict=True)

    def run(self, test, point, problem, expected):
        run = self.project.run(test, TEST=test, POINT=point, PROBLEM=problem)
        self.latest = [expected]
        (summary,) = run.summaries
        self.runs.append((test, expected, summary))
        files = run.pack()
        reported = {drill.directory.name: drill.verdict for drill in self.project.report.drills}
        views = {
            "report": [reported[summary.id]],
            "notification": [run.notification.title.split()[0].lower()],
            "pack": [json.loads(files["drill/summary.json"])["verdict"]],
        }
        printed = [line.split()[0].lower() for line in run.headlines]
        if problem == "kill":
            assert not printed
        else:
            views["terminal"] = printed
            views["allure"] = [STATUSES[result["status"]] for result in run.allure]
        if problem in ("kill", "interrupt"):
            assert run.exit_code != 0
            assert ("verdict", "pass") not in run.junit
        else:
            is_error_of_drill = problem == "error" and point in ("block", "invariant")
            assert run.exit_code == (3 if is_error_of_drill else 0 if expected == "pass" else 1)
            views["junit"] = [value for name, value in run.junit if name == "verdict"]
            texts = (run.output, run.notification.body, files["report.html"].decode())
            assert not problem or all("orders were lost" in text for text in texts)
        if problem in FAILURES and point in AFTER_FAULT:
            self.assert_one_reason(run, summary, files)
        assert views == {view: [expected] for view in views}, run.output
        assert bool(summary.not_run) == (point in BEFORE_FAULT)
        chain = [entry.verdict for entry in verify_pack(files).chain]
        assert chain == [verdict for _, verdict, _ in self.runs]

    def assert_one_reason(self, run, summary, files):
        reason, project = summary.reason, self.project
        (reported,) = (
            drill for drill in project.report.drills if drill.directory.name == summary.id
        )
        with chdir(project.directory):
            status = render_page([small_site()], project.drills)
        allure = {drill_of(result): result for result in project.allure_input()[0]}
        assert reported.reason == dict(run.junit)["reason"] == reason
        assert reason.startswith(run.notification.title.partition("test_survives: ")[2].rstrip("…"))
        assert all(reason in unescape(page) for page in (status, files["report.html"].decode()))
        problem = reason.partition("]: ")[2]
        findings = (finding.problem for finding in project.findings.open_findings)
        # Outside the drill's block, the message is pytest's, which keeps its line breaks.
        message = allure[summary.id]["statusDetails"]["message"].replace("\n", "; ")
        texts = (run.output, message, " ".join(findings))
        assert all(problem in text for text in texts)

    @invariant()
    def each_test_has_its_own_record(self):
        if not self.runs:
            return
        project = self.project
        history, findings = project.history, project.findings
        today = history.lines[0].newest_drill.started.date()
        exported = metrics(status_of(small_site(), history, findings, today), None)
        gauges = re.findall(r'drill_verdict\{.*scenario="(.*?)".*verdict="(\w+)"\} 1', exported)
        allure = {drill_of(result): result["status"] for result in project.allure_input()[0]}
        tests = {test for test, _, _ in self.runs}
        assert len(history.lines) == len(gauges) == len(allure) == len(tests)
        for test in tests:
            verdicts, summaries = zip(
                *(run[1:] for run in self.runs if run[0] == test), strict=True
            )
            (name,) = {summary.scenario for summary in summaries}
            (line,) = (line for line in history.lines if line.scenario == name)
            assert tuple(attempt.verdict for attempt in line.attempts) == verdicts
            assert (name, verdicts[-1]) in gauges
            is_failing = [verdict for verdict in verdicts if verdict != "unproven"][-1:] == ["fail"]
            assert sum(finding.source == name for finding in findings.open_findings) == is_failing
            (status,) = (allure[summary.id] for summary in summaries if summary.id in allure)
            assert STATUSES[status] == ("fail" if is_failing else verdicts[-1])
            passes = count_watched_passes(project.drills, "lab", name, test_id=test)
            assert passes == min(verdicts.count("pass"), NEEDED)

    @invariant()
    def latest_run_has_the_worst_verdict_of_its_tests(self):
        if not self.runs:
            return
        for results in (self.project.results, self.project.directory / "no-results"):
            line = latest_run_of(self.render_report(results))
            assert line.split()[0].lower() == min(self.latest, key=WORST_FIRST.index)
            assert ("2 drills: 1 failed, 1 passed" in line) == (len(self.latest) == 2)

    @invariant()
    def no_service_is_greener_than_its_verdict(self):
        injected = [(test, verdict) for test, verdict, drill in self.runs if not drill.not_run]
        if not injected:
            return
        decided = {test: verdict for test, verdict in injected if verdict != "unproven"}
        failed = {"host a1"} if "fail" in decided.values() else set()
        with chdir(self.project.directory):
            status = render_page([small_site()], self.project.drills)
        states = service_states(status)
        assert {name for name, (verdict, _) in states.items() if verdict == "fail"} == failed
        for page in (status, self.render_report(self.project.results)):
            cells = survival_cells(page)
            assert {name for (name, _), text in cells.items() if text == "FAIL"} == failed
            assert f": {len(failed)} with a failure" in page
            assert (cells["guest dns1", "Reboot"] == "unproven") == (injected[-1][1] != "pass")

    def render_report(self, results):
        contents = load_report_contents(results, self.project.drills, 0, read_report_status)
        return overview.page(contents, overview.AllureLinks(), datetime.now(UTC))


TestOwnerTests = OwnerTests.TestCase
TestOwnerTests.settings = settings(
    max_examples=2,
    stateful_step_count=6,
    deadline=None,
    database=None,
    phases=[Phase.generate],
    suppress_health_check=list(HealthCheck),
)


def test_failure_shows_in_each_view_although_the_last_test_of_its_run_passed(request):
    machine = OwnerTests()
    request.addfinalizer(machine.teardown)
    machine.fails_before_another_passes(TESTS[0], "teardown")
    machine.latest_run_has_the_worst_verdict_of_its_tests()
    machine.no_service_is_greener_than_its_verdict()


@pytest.mark.parametrize("case", CASES, ids="-".join)
def test_each_problem_outlasts_the_pass_of_a_namesake(case, request):
    machine = OwnerTests()
    request.addfinalizer(machine.teardown)
    machine.has_problem(TESTS[0], case)
    for test in (TESTS[1], TESTS[0]):
        machine.passes(test)
        machine.each_test_has_its_own_record()
        machine.no_service_is_greener_than_its_verdict()
