"""What a running drill tells Allure, seen in the results of a real pytest session."""

from pathlib import Path
from typing import Any

import pytest

from tests.unit.reports import live_session

pytestmark = pytest.mark.extended

Results = dict[str, dict[str, Any]]


@pytest.fixture
def live(live_results: Path) -> tuple[Path, Results]:
    return live_results, live_session.by_node(live_results)


def test_drill_verdicts_map_to_allure_statuses(live: tuple[Path, Results]) -> None:
    found = {node: result["status"] for node, result in live[1].items()}
    assert found == {
        "passed": "passed",
        "failed": "failed",
        "idle": "broken",
        "refused": "broken",
    }


def substeps(step: dict[str, Any]) -> dict[str, str]:
    return {inner["name"].partition(";")[0]: inner["status"] for inner in step["steps"]}


def test_allure_result_has_the_questions_below_recovery_and_the_invariants_below_assertions(
    live: tuple[Path, Results],
) -> None:
    *earlier, recovery, assertions = live[1]["failed"]["steps"]
    assert [step["name"] for step in earlier] == ["guards", "fault: reboot failed", "undo"]
    assert recovery["status"] == assertions["status"] == "failed"
    assert substeps(recovery) == {
        "guests boot: 2 of 3": "failed",
        "DNS resolves: 14 of 14": "passed",
        "containers redeploy: 1 of 1": "passed",
        "addresses stay: 7 of 7": "passed",
    }
    assert substeps(assertions) == {
        "guests-boot: 2 of 3 passed": "failed",
        "names-resolve: 14 of 14 passed": "passed",
        "containers-run: 1 of 1 passed": "passed",
        "addresses-stable: 7 of 7 passed": "passed",
        "nothing-else-changed: 0 of 1 passed": "failed",
    }
    broken = next(step for step in assertions["steps"][0]["steps"] if step["name"] == "k3s1")
    assert broken["statusDetails"]["message"].startswith("stopped: pve1 has ended")


def test_fault_without_effect_and_refusal_are_broken_steps(live: tuple[Path, Results]) -> None:
    idle = live[1]["idle"]
    assert substeps(idle)["fault: reboot idle"] == "broken"
    assert substeps(idle["steps"][-1])["fault-bit: 0 of 1 passed"] == "broken"
    assert substeps(live[1]["refused"]) == {"guards": "broken"}


def test_allure_result_has_the_labels_and_parameters_of_the_drill(
    live: tuple[Path, Results],
) -> None:
    result = live[1]["passed"]
    labels = {label["name"]: label["value"] for label in result["labels"]}
    assert labels["epic"] == "blackstart"
    assert labels["feature"] == "reboot"
    assert labels["story"] == "test_node_reboot"
    assert labels["drill"] == "20260101-000000-test_node_reboot-passed"
    parameters = {item["name"]: item for item in result["parameters"]}
    assert parameters["node"]["value"] == "'passed'"
    assert parameters["fault"]["excluded"] is True
    assert parameters["recovery time"]["excluded"] is True


def test_allure_result_has_the_files_of_the_drill_as_attachments(
    live: tuple[Path, Results],
) -> None:
    results, found = live
    result = found["failed"]
    drills = results.parent / "drills"
    attached = {item["name"]: item for item in result["attachments"]}
    assert [item["type"] for item in result["attachments"]] == [
        "text/csv",
        "image/png",
        "image/png",
        "image/svg+xml",
        "image/svg+xml",
        "application/json",
        "text/plain",
    ]
    (directory,) = drills.glob("20260101-01*")
    timeline = results / attached["Timeline of outages"]["source"]
    assert timeline.read_bytes() == (directory / "timeline.png").read_bytes()
    journal = results / attached["Journal"]["source"]
    assert journal.read_bytes() == (directory / "journal.jsonl").read_bytes()
    differed = (results / attached["Differences after the drill"]["source"]).read_text()
    assert "guests/k3s1/status,running,stopped,unexpected,\n" in differed
    assert "no disks to watch on the rack" in differed
    assert "data:image/png;base64," in result["descriptionHtml"]


def test_allure_result_of_a_refused_drill_has_no_charts(live: tuple[Path, Results]) -> None:
    names = [item["name"] for item in live[1]["refused"]["attachments"]]
    assert names == ["Summary", "Journal"]
