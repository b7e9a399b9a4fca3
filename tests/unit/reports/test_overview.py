"""The first page of a report: what counts, in its order, from whatever records there are."""

import json
import re
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.reports.drill.allure_results import environment, environments
from blackstart.reports.drill.allure_steps import html_description
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.overview import AllureLinks, page
from blackstart.reports.drill.summary import summary_of
from tests.support.reports import drill_directory as told
from tests.support.reports.drill_directory import Story, make
from tests.support.reports.page_text import drill_page

ODD = "<script>alert('x')</script> & \x1b[31m"
NOW = datetime(2026, 2, 1, tzinfo=UTC)


def shown(home: Path, allure: AllureLinks | None = None) -> str:
    return page(
        load_report_contents(home / "results", home / "drills"),
        allure or AllureLinks("allure.html"),
        NOW,
    )


def headings(text: str) -> list[str]:
    """Each heading without its marks of HTML."""
    found = re.findall(r"<h[12]>(.*?)</h[12]>", text)
    return [re.sub(r"<[^>]+>", "", heading) for heading in found]


def result(home: Path, name: str, status: str, message: str = "", drill: str = "") -> None:
    """A test's result, as Allure has it."""
    document: dict[str, Any] = {"uuid": name, "name": name, "status": status, "start": 0}
    document["statusDetails"] = {"message": message}
    document["labels"] = [{"name": "drill", "value": drill}] if drill else []
    (home / "results").mkdir(exist_ok=True)
    (home / "results" / f"{name}-result.json").write_text(json.dumps(document))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("held_s", [20.0, 0.0])
def test_every_report_page_says_that_recovery_time_excludes_the_fault_duration(
    tmp_path: Path, held_s: float
) -> None:
    directory = make(tmp_path / "drills", Story(held_s=held_s))
    recorded, overview = read_directory(directory), shown(tmp_path)
    summary = summary_of(recorded)
    assert f"Recovered in <b>{83 - held_s:.0f}s</b>" in overview
    for text in (overview, drill_page(recorded, summary), html_description(summary, directory)):
        assert ("excludes the 20s for which the fault was held" in text) == bool(held_s)
        assert ("excludes" in text) == bool(held_s)


@pytest.mark.extended
def test_overview_lists_unreverted_faults_first_and_then_failures(tmp_path: Path) -> None:
    stories = (
        told.FAILED,
        Story(node="pve2"),
        Story(node="pve3", refused=("consent: no",)),
        Story(node="pve4", stops_after="fault.injected"),
    )
    for number, story in enumerate(stories):
        make(tmp_path / "drills", story, number)
    text = shown(tmp_path)
    assert headings(text) == [
        "FAIL 4 drills: 1 failed, 2 unproven, 1 passed; FAULTS NOT REVERTED: 1",
        "Failures and repairs: 2 open, 0 closed",
        "UNPROVEN Reboot of pve4",
        "FAIL Reboot of pve1",
        "UNPROVEN Reboot of pve3",
        "PASS Reboot of pve2",
        "Real and stand-in components",
    ]
    assert "NOT REVERTED: reboot on pve4: the drill did not finish" in text
    assert "refused, nothing was changed: consent: no" in text


@pytest.mark.extended
def test_overview_shows_the_outage_of_each_target_with_failures_first(tmp_path: Path) -> None:
    make(tmp_path / "drills", told.FAILED)
    above, _, card = shown(tmp_path).partition("</article>")[0].partition('<table class="track">')
    assert '<td class="fail">fail</td><th scope="row">guests boot</th>' in above
    assert "possibly down" in card, "the legend"
    rows = re.findall(r'<th scope="row">(.*?)</th>.*?<td class="(\w*)">(.*?)</td>', card)
    assert [(re.sub("<.*?>", "", name), *rest) for name, *rest in rows] == [
        ("k3s1 (ping)", "fail", "still down"),
        ("k3s1 (TCP)", "fail", "still down"),
        ("pve1 (ping)", "", "≤ 39s"),
        ("maas (ping)", "", "≤ 55s"),
        ("maas (DNS)", "", "≤ 58s"),
        ("docker1 (ping)", "", "≤ 64s"),
        ("web (HTTP)", "", "≤ 80s"),
    ]


@pytest.mark.extended
def test_overview_does_not_count_a_target_with_a_broken_probe_as_having_stayed_up(
    tmp_path: Path,
) -> None:
    make(tmp_path / "drills", Story(broken={"icmp dns2": "no socket"}))
    text = shown(tmp_path)
    assert re.search(r"dns2<small> \(ping\)</small></th>.*?unproven</td>", text)
    assert "Not measured: probe icmp dns2 could not run: no socket" in text
    assert "8 stayed up" in text


@pytest.mark.extended
def test_overview_shows_actual_and_allowed_time_when_a_recovery_exceeds_its_time_budget(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    begin = told._begin
    monkeypatch.setattr(told, "_begin", lambda story: {**begin(story), "budget_s": 60.0})
    make(tmp_path / "drills", told.PASSED)
    text = re.sub("<.*?>", "", shown(tmp_path))
    assert "Recovered in 83s, TOO LATE: budget 60s" in text


@pytest.mark.extended
def test_overview_escapes_html_and_control_characters_in_check_results(tmp_path: Path) -> None:
    wrong = Judgement(name="guests-boot", target=ODD, verdict=Verdict.FAIL, reason=ODD)
    make(tmp_path / "drills", Story(extra=(wrong,)))
    result(tmp_path, "check", "failed", ODD)
    text = shown(tmp_path)
    assert "<script" not in text
    assert "\x1b" not in text
    assert (
        text.count("&lt;script&gt;alert('x')&lt;/script&gt; &amp; \N{REPLACEMENT CHARACTER}") >= 2
    )


@pytest.mark.extended
def test_overview_shows_fail_if_the_scenario_failed_after_its_drill_passed(tmp_path: Path) -> None:
    drill = make(tmp_path / "drills", told.PASSED)
    result(tmp_path, "own", "failed", "AssertionError: the printer is away", drill.name)
    text = shown(tmp_path)
    assert headings(text)[:2] == ["FAIL 1 drill: 1 failed", "FAIL Reboot of pve1"]
    assert "the scenario ended with: the printer is away" in text


@pytest.mark.extended
def test_overview_counts_non_drill_tests_and_lists_the_failed_and_unproven_ones(
    tmp_path: Path,
) -> None:
    result(tmp_path, "test_a", "broken", "blackstart.errors.Found: nas1 mounts nothing")
    result(tmp_path, "test_b", "broken", "blackstart.errors.Unproven: nas1 does not answer")
    result(tmp_path, "test_c", "passed")
    result(tmp_path, "test_d", "skipped", "Skipped: no guest runs")
    result(tmp_path, "test_e", "failed", "AssertionError: x", "a-drill-whose-directory-is-gone")
    text = shown(tmp_path)
    assert headings(text)[0] == "FAIL 4 tests: 2 failed, 1 unproven, 1 passed"
    rows = re.findall(r'<tr><td class="(\w+)">\w+</td><td>(\w+)</td><td>(.*?)</td>', text)
    assert sorted(rows) == [
        ("fail", "test_a", "nas1 mounts nothing"),
        ("fail", "test_e", "x"),
        ("unproven", "test_b", "nas1 does not answer"),
    ]
    assert "Skipped tests: 1." in text


@pytest.mark.extended
def test_overview_shows_unreadable_drill_records_as_unproven(tmp_path: Path) -> None:
    make(tmp_path / "drills", told.PASSED)
    damaged = make(tmp_path / "drills", told.PASSED, 1)
    lines = (damaged / "journal.jsonl").read_text().splitlines()
    (damaged / "journal.jsonl").write_text("\n".join([lines[0], "{", *lines[2:]]))
    text = shown(tmp_path)
    assert headings(text)[:2] == [
        "UNPROVEN 2 drills: 1 unproven, 1 passed",
        f"UNPROVEN {damaged.name}",
    ]
    assert "files cannot be read" in text


@pytest.mark.extended
@pytest.mark.parametrize("text", ["", '{"uuid": "1", "na', "[1]"])
def test_overview_shows_a_partly_written_result_as_unproven(tmp_path: Path, text: str) -> None:
    result(tmp_path, "whole", "passed")
    (tmp_path / "results" / "torn-result.json").write_text(text)
    assert headings(shown(tmp_path))[0] == "UNPROVEN 2 tests: 1 unproven, 1 passed"


@pytest.mark.extended
def test_only_a_conclusive_drill_supersedes_an_earlier_one_in_the_overview(tmp_path: Path) -> None:
    """Without results of a run, the page has the last drills, each as it stands today."""
    for number, story in enumerate((told.FAILED, told.PASSED, told.FAILED, told.REFUSED)):
        make(tmp_path / "drills", story, number)
    found = load_report_contents(tmp_path / "results", tmp_path / "drills")
    assert [drill.verdict.value for drill in found.drills] == ["fail", "unproven"]
    assert [drill.verdict.value for drill in found.earlier] == ["fail", "pass"]


@pytest.mark.extended
def test_overview_keeps_repeated_drills_of_the_same_run(tmp_path: Path) -> None:
    for number, story in enumerate((told.FAILED, told.PASSED)):
        drill = make(tmp_path / "drills", story, number)
        result(tmp_path, str(number), "passed" if number else "failed", drill=drill.name)
    assert headings(shown(tmp_path))[0] == "FAIL 2 drills: 1 failed, 1 passed"


@pytest.mark.extended
def test_overview_lists_every_drill_of_a_large_run(tmp_path: Path) -> None:
    for number in range(4):
        drill = make(tmp_path / "drills", told.REFUSED, number)
        result(tmp_path, str(number), "broken", drill=drill.name)
    assert headings(shown(tmp_path))[0] == "UNPROVEN 4 drills: 4 unproven"
    for file in (tmp_path / "results").iterdir():
        file.unlink()
    assert len(set(re.findall('href="drills/2026.*?"', shown(tmp_path)))) == 4


@pytest.mark.extended
def test_overview_labels_a_simulated_drill_next_to_the_verdict(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    begin = told._begin
    monkeypatch.setattr(told, "_begin", lambda story: {**begin(story), "simulated": True})
    make(tmp_path / "drills", told.PASSED)
    assert headings(shown(tmp_path))[1] == "PASS SIMULATED Reboot of pve1"


@pytest.mark.extended
def test_overview_links_each_drill_to_its_own_page_and_its_allure_result(tmp_path: Path) -> None:
    drill = make(tmp_path / "drills", Story(node="a#b"))
    own = f"drills/{drill.name.replace('#', '%23')}.html"
    index = "drills/all-drills.html"
    text = shown(tmp_path, AllureLinks("allure.html", {drill.name: "allure.html#1f"}))
    assert re.findall('href="([^#].*?)"', text) == [index, "allure.html", own, "allure.html#1f"]
    text = shown(tmp_path, AllureLinks(missing="no usable Node.js"))
    assert re.findall('href="([^#].*?)"', text) == [index, own]
    assert "no usable Node.js" in text


@pytest.mark.extended
def test_overview_lists_real_and_simulated_components_separately_for_each_site(
    tmp_path: Path,
) -> None:
    for number, site in enumerate(("rack", "home")):
        make(tmp_path / "drills", Story(site=site), number)
    rack, home = (
        it.details.summary for it in load_report_contents(tmp_path, tmp_path / "drills").drills
    )
    assert headings(shown(tmp_path))[-2:] == [
        f"Real and stand-in components: {site}" for site in ("rack", "home")
    ]
    real = home.model_copy(
        update={"parts": type(home.parts)(real=rack.parts.stand_in, stand_in=())}
    )
    tables = environments([rack, real])
    assert (tables["rack"]["Proxmox VE API"], tables["home"]["Proxmox VE API"]) == (
        "stand-in",
        "real",
    )
    assert environment([rack, real], {})["home: Proxmox VE API"] == "real"
