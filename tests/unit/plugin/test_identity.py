"""A scenario is identified by its node ID within its project."""

import re
import shutil
from datetime import UTC, datetime

import pytest

from blackstart.drills.safety.guards.practised import count_watched_passes
from blackstart.drills.safety.scenario_id import ScenarioId
from blackstart.runtime.shipped import PACKAGE
from blackstart.verify.verification.open_failures import next_steps
from tests.support.drills.owner_project import OwnerProject
from tests.support.sites.inventories import small_site

NAMESAKES = """
class Canary:
    name = "canary"
    def judge(self, evidence):
        verdict = Verdict(os.environ.get("CANARY", "pass"))
        yield Judgement(name=self.name, target="a1", verdict=verdict, reason="orders")

def test_survives(drill):
    with outage(drill, Canary()):
        pass
"""
SHOP, WIKI = "scenarios/test_shop.py", "scenarios/test_wiki.py"
REBOOT = "test_node_reboot.py::test_node_reboot[a1]"


@pytest.fixture
def project(tmp_path):
    project = OwnerProject(tmp_path)
    project.write(NAMESAKES, SHOP)
    project.write(NAMESAKES, WIKI)
    return project


@pytest.mark.parametrize(
    ("released", "current", "is_same"),
    [
        (REBOOT, f"scenarios/{REBOOT}", True),
        (f"../venv/blackstart/scenarios/{REBOOT}", f"scenarios/{REBOOT}", True),
        (f"copies/{REBOOT}", f"scenarios/{REBOOT}", True),
        ("test_shop.py::test_a", f"{SHOP}::test_a", True),
        ("::test_a", f"{SHOP}::test_a", True),
        ("other/test_shop.py::test_a", f"{SHOP}::test_a", False),
        (f"{WIKI}::test_a", f"{SHOP}::test_a", False),
        (f"{SHOP}::TestA::test_a", f"{SHOP}::TestB::test_a", False),
        (f"{SHOP}::test_a[a1]", f"{SHOP}::test_a[a2]", False),
    ],
)
def test_released_node_id_matches_under_any_root_directory(released, current, is_same):
    assert ScenarioId.parse(current).matches(ScenarioId.parse("", released)) == is_same


def test_identity_does_not_depend_on_the_working_directory(project):
    (summary,) = project.run("test_shop.py", "--confcutdir=..", cwd="scenarios").summaries
    assert summary.test == "test_shop.py::test_survives"
    assert summary.test_id == f"{SHOP}::test_survives"


@pytest.mark.extended
def test_copy_of_a_shipped_scenario_has_its_identity(project):
    (project.directory / "copies").mkdir()
    shutil.copy(PACKAGE / "scenarios/test_node_reboot.py", project.directory / "copies")
    shipped = project.run("scenarios", "--shipped=all", "-k", "test_node_reboot[a1]")
    copy = project.run(f"copies/{REBOOT}")
    names = [(summary.scenario, summary.test_id) for summary in shipped.summaries + copy.summaries]
    assert names == [("test_node_reboot[a1]", f"scenarios/{REBOOT}")] * 2


@pytest.mark.extended
def test_namesake_does_not_close_a_finding_whose_drill_was_deleted(project):
    shutil.rmtree(project.run(SHOP, CANARY="fail").drills[0])
    (project.directory / SHOP).unlink()
    assert project.run(WIKI).summaries[0].scenario == f"{WIKI}::test_survives"
    listing = project.blackstart("findings", "list").said
    command = re.search(r"renamed or deleted: .*(findings close \w+)", listing)[1]
    assert project.blackstart(*command.split()).code == 0
    assert not project.findings.open_findings


@pytest.mark.extended
def test_released_record_carries_over_to_the_only_test_of_its_name(project, monkeypatch):
    project.downgrade(
        project.run(SHOP, CANARY="fail").drills[0], test="test_shop.py::test_survives"
    )
    (finding,) = project.findings.open_findings
    monkeypatch.chdir(project.directory)
    assert f"{SHOP}::test_survives" in next_steps(finding, small_site(), datetime.now(UTC))[0]
    project.run()
    runs = {line.scenario: len(line.attempts) for line in project.history.lines}
    assert runs == {"test_survives": 2, f"{WIKI}::test_survives": 1}
    assert [(closed.id, closed.state) for closed in project.findings.findings] == [
        (finding.id, "closed")
    ]


@pytest.mark.extended
def test_released_record_of_two_namesakes_is_divided(project):
    for run in (project.run(WIKI), project.run(SHOP, CANARY="fail")):
        project.downgrade(run.drills[0], scenario="test_survives")
    shutil.rmtree(project.directory / "reports/findings")
    for file, passes in ((SHOP, 0), (WIKI, 1)):
        test = f"{file}::test_survives"
        assert count_watched_passes(project.drills, "lab", "test_survives", test_id=test) == passes
    project.run(WIKI)
    assert project.findings.open_findings
    project.run(SHOP)
    assert not project.findings.open_findings
    verdicts = [[attempt.verdict for attempt in line.attempts] for line in project.history.lines]
    assert verdicts == [["fail", "pass"], ["pass", "pass"]]
