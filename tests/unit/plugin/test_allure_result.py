"""A scenario's Allure result reads like the test, both live and when a report rebuilds it."""

import json
import shutil

import pytest

from blackstart.reports.drill.allure_history import history_id
from tests.support.drills.owner_project import OwnerProject

pytestmark = pytest.mark.extended

SCENARIOS = '''
@pytest.fixture(scope="module")
def shop():
    with allure.step("open the shop"):
        pass

@pytest.fixture
def order(shop):
    with allure.step("place an order"):
        allure.dynamic.feature("Data")
    yield
    with allure.step("cancel the order"):
        pass

class Absent:
    name = "absent"
    def judge(self, evidence):
        yield Judgement(
            name=self.name, target="a1", verdict=Verdict.PASS, reason="none", not_applicable=True
        )

@allure.title("An order survives")
def test_order(drill, order):
    """An order <b>survives</b>
    a reboot."""
    with allure.step("before"):
        pass
    with outage(drill, Absent()), allure.step("during"):
        drill.hold(2)
    with allure.step("after"):
        pass

@allure.story("Rolling")
@allure.title("Rolling reboot")
@pytest.mark.parametrize("size", [1, 2])
def test_rolling(drill, shop, size):
    if os.environ.get("SKIP"):
        pytest.skip("not today")
    allure.dynamic.description(f"With {size}.")
    with allure.step("first"), outage(drill):
        pass
    with outage(drill, node="a2"):
        assert size == 1
'''
NAMES = ["An order survives", "Rolling reboot [1]", "Rolling reboot [2]"]


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    project = OwnerProject(tmp_path_factory.mktemp("project"))
    project.write(SCENARIOS)
    return project


@pytest.fixture(scope="module")
def views(project):
    """Allure's input by title: from the results that pytest wrote, and from the stored drills."""
    project.run()
    live, _ = project.allure_input()
    shutil.move(project.results, project.directory / "live")
    rebuilt, _ = project.allure_input()
    return [sorted(results, key=lambda result: result["name"]) for results in (live, rebuilt)]


def outline(result):
    return [(step["name"], step["status"], outline(step)) for step in result.get("steps", ())]


def titles(result):
    return [step["name"].partition(":")[0] for step in result["steps"]]


def tree_labels(result):
    labels = (label for label in result["labels"] if label["name"] in ("feature", "story"))
    return sorted((label["name"], label["value"]) for label in labels)


def test_live_and_rebuilt_results_read_the_same(views):
    assert [result["name"] for result in views[0]] == NAMES
    for live, rebuilt in zip(*views, strict=True):
        for view in (outline, tree_labels, history_id):
            assert view(live) == view(rebuilt)
        for key in ("name", "status", "parameters"):
            assert live[key] == rebuilt[key]
    assert views[0][0]["descriptionHtml"] == views[1][0]["descriptionHtml"]


def test_steps_of_the_author_and_of_the_drill_are_in_order_of_time(views, project):
    assert titles(views[0][0]) == [
        *("open the shop", "place an order", "before", "guards", "fault", "during"),
        *("undo", "recovery", "assertions", "after", "cancel the order"),
    ]
    containers = (project.directory / "live").glob("*-container.json")
    assert not [file for file in containers if json.loads(file.read_text()).get("befores")]


def test_every_step_has_a_duration(views):
    def durations(result):
        for step in result.get("steps", ()):
            yield step["stop"] - step["start"]
            yield from durations(step)

    assert min(min(durations(result)) for results in views for result in results) == 0
    fault = views[0][0]["steps"][4]
    assert fault["stop"] - fault["start"] > 2000


@pytest.mark.usefixtures("views")
def test_no_fixture_is_listed_without_a_status(project):
    files = (project.directory / "live").glob("*-container.json")
    containers = [json.loads(file.read_text()) for file in files]
    assert containers
    assert all("status" in fixture for group in containers for fixture in group.get("afters", ()))


def test_each_drill_of_a_test_has_its_steps_and_its_own_result(views):
    stages = ["guards", "fault", "undo", "recovery", "assertions"]
    result = views[0][2]
    assert titles(result) == ["first", *stages]
    assert titles(result["steps"][0]) == stages
    assert result["steps"][0]["steps"][-1]["status"] == "passed"
    assert result["steps"][-1]["status"] == result["status"] == "failed"


def test_labels_and_description_of_the_author_replace_the_defaults(views):
    order, rolling, _ = views[0]
    assert tree_labels(order) == [("feature", "Data")]
    assert tree_labels(rolling) == [("feature", "reboot"), ("story", "Rolling")]
    assert order["descriptionHtml"].startswith("<p>An order &lt;b&gt;survives&lt;/b&gt; a reboot.")
    assert rolling["descriptionHtml"].startswith("<p>With 1.</p>")
    assert "node" not in {parameter["name"] for parameter in views[1][0]["parameters"]}


def test_invariant_that_does_not_apply_is_skipped(views):
    assertions = views[0][0]["steps"][8]
    assert ("absent: not applicable", "skipped", [("a1: none", "skipped", [])]) in outline(
        assertions
    )


@pytest.mark.usefixtures("views")
def test_each_test_appears_once_after_a_later_run(project):
    project.run("-k", "test_order or test_rolling[2]", SKIP="1")
    results = sorted((result["name"], result["status"]) for result in project.allure_input()[0])
    assert results == [*zip(NAMES, ("passed", "passed", "failed"), strict=True)]
