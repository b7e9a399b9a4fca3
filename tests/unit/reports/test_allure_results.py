"""The report's metadata, and results made up for drills whose pytest died."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from blackstart.errors import Refusal
from blackstart.reports.drill.allure_results import (
    CATEGORIES,
    drill_of,
    environment,
    results_in,
    write_metadata,
    write_result,
)
from blackstart.reports.drill.allure_steps import html_description
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.files import write_files
from blackstart.reports.drill.summary import summarise, summary_of
from tests.support.reports import drill_directory as told
from tests.support.reports.drill_directory import Story, make
from tests.support.reports.page_text import drill_page
from tests.unit.reports import live_session


def made_up(tmp_path: Path, story: Story, *, files: bool = True) -> dict[str, Any]:
    directory = make(tmp_path / "drills", story)
    if files:
        write_files(directory)
    write_result(directory, tmp_path / "results")
    (result,) = results_in(tmp_path / "results")
    return result


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("story", "status"),
    [
        (told.PASSED, "passed"),
        (told.FAILED, "failed"),
        (told.DID_NOT_BITE, "broken"),
        (told.REFUSED, "broken"),
        (told.CRASHED, "broken"),
    ],
    ids=["passed", "failed", "idle", "refused", "crashed"],
)
@pytest.mark.usefixtures("without_pictures")
def test_allure_status_matches_the_drill_verdict(tmp_path: Path, story: Story, status: str) -> None:
    result = made_up(tmp_path, story)
    assert result["status"] == status
    assert ("statusDetails" in result) is (status != "passed")


def test_allure_result_of_a_crashed_drill_shows_the_steps_before_the_crash(tmp_path: Path) -> None:
    result = made_up(tmp_path, told.CRASHED)
    phases = {step["name"]: step["status"] for step in result["steps"]}
    assert phases == {"guards": "passed", "fault: reboot pve1": "broken"}
    message = result["steps"][-1]["statusDetails"]["message"]
    assert message == "the journal does not record the end of this step"
    assert result["stop"] - result["start"] == 18_300
    assert "stops in phase inject" in result["statusDetails"]["message"]
    names = [item["name"] for item in result["attachments"]]
    assert names == ["Summary", "Journal"]
    assert drill_of(result) == "20260101-000000-test_node_reboot-pve1"


@pytest.mark.usefixtures("without_pictures")
def test_rebuilt_and_live_allure_results_of_a_drill_have_the_same_ids(
    tmp_path: Path, live_results: Path
) -> None:
    live = live_session.by_node(live_results)["passed"]
    ours = made_up(tmp_path, Story(node="passed"))
    for key in ("fullName", "testCaseId", "historyId", *live.keys() & {"titlePath"}):
        assert ours[key] == live[key], key
    counted = [
        [(item["name"], item["value"]) for item in result["parameters"] if not item.get("excluded")]
        for result in (ours, live)
    ]
    assert counted[0] == counted[1]


@pytest.mark.extended
@pytest.mark.usefixtures("without_pictures")
def test_result_of_an_earlier_format_that_does_not_apply_is_not_shown_as_passed(tmp_path) -> None:
    absent = told.good("no-guests", "on pve1", "not applicable: no guest ran here")
    result = made_up(tmp_path, Story(extra=(absent,)))
    statuses = {step["name"]: step["status"] for step in result["steps"][-1]["steps"]}
    assert statuses["no-guests: not applicable"] == "skipped"
    recorded = read_directory(tmp_path / "drills" / str(drill_of(result)))
    assert "<td>n/a</td>" in drill_page(recorded, summary_of(recorded))


@pytest.mark.extended
def test_allure_attachments_exist_in_the_results_directory(tmp_path: Path) -> None:
    result = made_up(tmp_path, told.FAILED)
    sources = [tmp_path / "results" / item["source"] for item in result["attachments"]]
    assert len(sources) == 7
    assert all(source.stat().st_size > 0 for source in sources)


@pytest.mark.extended
def test_allure_environment_lists_each_component_as_real_or_a_stand_in(tmp_path: Path) -> None:
    summary = summarise(make(tmp_path, told.PASSED))
    found = environment([summary, summary], {"Python": "3.11.7"})
    assert found["Proxmox VE API"] == "stand-in"
    assert found["corosync quorum"] == "real"
    assert found["Site"] == "rack"
    assert found["acceleration"] == "tcg (emulated)"
    assert list(found)[-1] == "Python"


@pytest.mark.extended
def test_allure_environment_lists_a_component_as_real_and_stand_in_if_drills_differ(
    tmp_path: Path,
) -> None:
    one = summarise(make(tmp_path, told.PASSED))
    parts = one.parts.model_copy(update={"real": ("k3s API",), "stand_in": ()})
    found = environment([one, one.model_copy(update={"parts": parts})], {})
    assert found["k3s API"] == "stand-in, real"


@pytest.mark.extended
def test_simulated_component_is_marked_in_the_allure_environment_and_detailed_in_the_html(
    tmp_path: Path,
) -> None:
    directory = make(tmp_path, told.PASSED)
    one = summarise(directory)
    words = "MAAS API on maas (its DHCP is <real>)"
    parts = one.parts.model_copy(update={"stand_in": (words,)})
    summary = one.model_copy(update={"parts": parts})
    assert environment([summary], {})["MAAS API"] == "stand-in"
    assert "MAAS API on maas (its DHCP is &lt;real&gt;)" in html_description(summary, directory)


@pytest.mark.extended
def test_allure_environment_categories_and_executor_files_are_written(tmp_path: Path) -> None:
    summary = summarise(make(tmp_path / "drills", told.PASSED))
    write_metadata(tmp_path, [summary], {"a:b=c d": "x"})
    lines = (tmp_path / "environment.properties").read_text().splitlines()
    assert "Proxmox\\ VE\\ API = stand-in" in lines
    assert "a\\:b\\=c\\ d = x" in lines
    assert json.loads((tmp_path / "categories.json").read_text()) == CATEGORIES
    assert json.loads((tmp_path / "executor.json").read_text())["reportName"] == "blackstart"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("message", "category"),
    [
        (f"blackstart.errors.Refusal: {Refusal(['consent: no'])}", "Refused"),
        ("refused, nothing was changed: consent", "Refused"),
        ("blackstart.drills.engine.DrillUnproven: UNPROVEN fault-bit [pve1]", "Unproven"),
    ],
)
def test_refused_and_unproven_drills_each_get_their_own_allure_category(
    message: str, category: str
) -> None:
    rules = [rule for rule in CATEGORIES if "broken" in rule["matchedStatuses"]]
    matching = [
        rule["name"] for rule in rules if re.search(str(rule.get("messageRegex", "")), message)
    ]
    assert matching[0].startswith(category)


@pytest.mark.extended
def test_allure_category_patterns_are_valid_javascript_regular_expressions() -> None:
    # Allure 3 ends with exit code 0 and writes no report when one is not.
    assert not [rule for rule in CATEGORIES if "(?s)" in rule.get("messageRegex", "")]
