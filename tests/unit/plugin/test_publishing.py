"""Plain pytest and ``blackstart drill`` print, store and publish the same."""

import json
import re
import shlex
import threading
from pathlib import Path

import pytest

from blackstart.copies.twin.site.record import record_failed_boot
from blackstart.reports.drill.allure_results import results_in
from tests.support.common import inline_pytest
from tests.support.drills import command_line
from tests.support.drills.owner_project import OwnerProject
from tests.support.servers.notification_receiver import Receiver

pytestmark = pytest.mark.extended

SCENARIOS = """
def test_healthy(drill):
    with outage(drill):
        pass

def test_lost_order(drill):
    with outage(drill):
        pass
    assert False, "order 17 is lost"

def test_interrupted(drill):
    with outage(drill):
        raise KeyboardInterrupt
"""
PYTEST = ("pytest", "-pno:cacheprovider")
DRILL = ("blackstart", "drill")
COMMANDS = pytest.mark.parametrize("command", [PYTEST, DRILL], ids=["pytest", "drill"])


def make_project(directory, **settings):
    directory.mkdir(exist_ok=True)
    project = OwnerProject(directory)
    project.write(SCENARIOS)
    inventory = json.loads((directory / "lab.yaml").read_text())
    inventory |= {"page": f"{directory}/status.html", **settings}
    (directory / "lab.yaml").write_text(json.dumps(inventory))
    return project


def run(directory, *arguments, inventory="lab.yaml", **variables):
    environment = {
        "RUN": "1",
        "CI": "",
        "BLACKSTART_STATE": f"{directory}/state",
        "XDG_STATE_HOME": f"{directory}/home",
        "XDG_CACHE_HOME": f"{directory}/cache",
        "npm_config_offline": "true",
        **variables,
    }
    options = [f"--inventory={inventory}", "--arm=lab"] if inventory else []
    return command_line.run(directory, *arguments, *options, environment=environment)


def labelled_lines(output, directory):
    """Return blackstart's own lines, without what differs between two runs."""
    text = re.sub(r"\d{8}-\d{6}-", "", output.replace(str(directory), "."))
    labels = "drill|PASS|FAIL|fail|evidence|next|result|report|log"
    return re.findall(rf"^(?:(?:{labels}) {{2,}}| +[\d.ms]+s  | {{10}}\w).*", text, re.MULTILINE)


def test_both_commands_give_the_same_output_record_and_pages(tmp_path):
    results = {}
    for name, command in {"pytest": PYTEST, "drill": DRILL}.items():
        project = make_project(tmp_path / name)
        ran = run(project.directory, *command, "scenarios", "-k", "healthy or lost")
        pages = project.directory / "status.html", project.directory / "reports/html/index.html"
        results[name] = (
            ran.code,
            labelled_lines(ran.said, project.directory),
            [(line.scenario, line.newest_drill.verdict) for line in project.history.lines],
            sorted(result["status"] for result in results_in(project.results)),
            [re.findall(r'data-verdict="(\w+)"', page.read_text()) for page in pages],
        )
        assert not any(f"{project.directory}/reports" in page.read_text() for page in pages)
        assert "never-down: passed" in (project.directory / "reports/drill.log").read_text()
        assert "never-down: passed" not in ran.said
        assert ("1 failed, 1 passed, 1 deselected in" in ran.said) == (name == "pytest")

    assert results["pytest"] == results["drill"]
    code, lines, _, statuses, verdicts = results["pytest"]
    assert (code, statuses) == (1, ["failed", "passed"])
    assert [page[0] for page in verdicts] == ["fail", "fail"]
    assert lines[-2:] == ["report    ./reports/html/index.html", "log       reports/drill.log"]
    (retest,) = (line for line in lines if line.startswith("next"))
    assert shlex.split(retest, comments=True)[2:6] == [
        *("drill", "--arm", "lab", "scenarios/test_shop.py::test_lost_order")
    ]


def test_verbose_run_prints_every_guard_and_proposes_no_further_fault(tmp_path):
    make_project(tmp_path)
    ran = run(tmp_path, *PYTEST, "-v", "--no-report", "-k", "healthy")

    assert "never-down: passed" in ran.said
    assert re.findall(r"^next +\S+ (\w+)", ran.said, re.MULTILINE) == ["report"]
    assert not {"html", "results", "drill.log"} & {path.name for path in tmp_path.glob("reports/*")}
    assert not (tmp_path / "status.html").exists()


@pytest.mark.parametrize(
    "arguments",
    [
        (*PYTEST, "test_plain.py"),
        (*PYTEST, "scenarios", "--plan", "-k", "healthy"),
        (*PYTEST, "scenarios", "--setup-plan"),
        (*DRILL, "scenarios", "-k", "no_such_scenario"),
    ],
    ids=["other-test", "plan", "setup-plan", "empty-selection"],
)
def test_run_without_drills_publishes_nothing(tmp_path, arguments):
    make_project(tmp_path)
    (tmp_path / "test_plain.py").write_text("def test_sum(): assert 1 + 1 == 2")
    earlier_files = tmp_path / "reports/results/earlier-result.json", tmp_path / "reports/drill.log"
    earlier_files[0].parent.mkdir(parents=True)
    for file in earlier_files:
        file.write_text("{}")

    ran = run(tmp_path, *arguments)

    assert [file.read_text() for file in earlier_files] == ["{}", "{}"], ran.said
    assert not (tmp_path / "status.html").exists()
    assert not (tmp_path / "reports/html").exists()


@COMMANDS
def test_failure_is_published_after_ctrl_c_in_a_later_drill(tmp_path, command):
    make_project(tmp_path)
    ran = run(tmp_path, *command, "scenarios", "--waive=blockers=a", "-k", "lost or interrupted")

    assert ran.code == pytest.ExitCode.INTERRUPTED
    for page in ("status.html", "reports/html/index.html"):
        assert "order 17 is lost" in (tmp_path / page).read_text()


def test_alluredir_keeps_its_results_and_other_tests_keep_their_progress_letters(tmp_path):
    project = make_project(tmp_path)
    (tmp_path / "test_plain.py").write_text("def test_sum(): assert 1 + 1 == 2")
    (tmp_path / "allure").mkdir()
    (tmp_path / "allure/environment.properties").write_text("owner=me")
    (project.results / "audit").mkdir(parents=True)
    (project.results / "audit/notes.txt").write_text("mine")
    (project.results / "0a1b2c3d-0000-4000-8000-0123456789ab-result.json").write_text("{}")

    ran = run(tmp_path, *PYTEST, "--alluredir=allure", "-k", "healthy or sum")

    assert re.search(r"^test_plain.py \. ", ran.said, re.MULTILINE)
    assert len(results_in(tmp_path / "allure")) == len(results_in(project.results)) == 2
    assert (tmp_path / "allure/environment.properties").read_text() == "owner=me"
    assert (project.results / "audit/notes.txt").read_text() == "mine"


def test_pytest_uses_the_record_that_the_commands_keep_beside_the_inventory(tmp_path):
    project = make_project(tmp_path / "project")
    (tmp_path / "site").mkdir()
    inventory = (project.directory / "lab.yaml").rename(tmp_path / "site/lab.yaml")

    run(project.directory, *DRILL, "scenarios", "-k", "healthy", "--no-report", inventory=inventory)
    run(project.directory, *PYTEST, "scenarios", "-k", "lost", inventory=inventory, RUN="2")

    assert len(list(tmp_path.glob("site/reports/drills/*"))) == 2
    assert (tmp_path / "site/reports/html/index.html").exists()
    assert not (project.directory / "reports").exists()


@pytest.fixture
def heartbeat_monitor():
    with Receiver() as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [((*PYTEST, "--unattended"), 1), ((*DRILL, "--unattended"), 1), (PYTEST, 0)],
    ids=["pytest", "drill", "attended"],
)
def test_only_an_unattended_run_notifies_and_only_once(
    tmp_path, heartbeat_monitor, arguments, expected
):
    make_project(tmp_path, notify={"alive": "env:ALIVE"})
    url = heartbeat_monitor.url("http")

    ran = run(tmp_path, *arguments, "scenarios", "-k", "healthy", ALIVE=url)

    assert len(heartbeat_monitor.got) == expected, ran.said


def test_plan_lists_a_warning_once_and_the_passed_guards_only_if_verbose(tmp_path):
    make_project(tmp_path)
    (tmp_path / "reports/verify").mkdir(parents=True)
    (tmp_path / "reports/verify/lab.json").write_text("damaged")
    plan = (*PYTEST, "--plan", "--waive=blockers=known", "-k", "healthy or lost")
    brief, verbose = run(tmp_path, *plan).said, run(tmp_path, *plan, "-v").said

    assert re.findall(r"^(?:guard|warning) +(\w+)", brief, re.MULTILINE) == ["blockers"]
    assert brief.count("passed; -v shows them") == verbose.count("quorum: passed") == 2
    assert ("downtime" in brief, "downtime" in verbose) == (False, True)


def test_twin_report_is_written_outside_the_sandbox_and_not_published(pytester, monkeypatch):
    def fail_to_boot(options, inventory, command):
        (drills,) = (word.partition("=")[2] for word in command if word.startswith("--drills="))
        record_failed_boot(Path(drills), inventory, [("a1", "a1 does not boot", "")], {})
        raise pytest.UsageError("the twins did not start")

    make_project(pytester.path)
    monkeypatch.setattr("blackstart.plugin.twin.become_reader_process", fail_to_boot)

    result = inline_pytest.run(pytester, "--twin", "--inventory=lab.yaml")

    result.stdout.fnmatch_lines(["report    reports/twin/html/index.html"])
    assert "a1 does not boot" in Path("reports/twin/html/index.html").read_text()
    assert not Path("status.html").exists()
