"""Each command on a page belongs to the finding above it, and the pages link to each other."""

import re
import shlex
from datetime import UTC, date, datetime
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import unquote
from xml.etree.ElementTree import Element, fromstring

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from blackstart.model.repairs.display import Step, fix_steps
from blackstart.model.repairs.units import ENABLE_SERVICE
from blackstart.model.results.verdict import DRILL_FORMAT, Judgement, Verdict
from blackstart.reports.drill import allure_steps, contents, runs, terminal
from blackstart.reports.drill.allure import render_without_allure
from blackstart.reports.drill.summary import stored_summary
from blackstart.reports.findings import store
from blackstart.reports.findings.tracked_finding import FindingState
from blackstart.reports.survival.model import ServiceSurvivalRow, ServiceSurvivalTable
from blackstart.reports.survival.page import add_link
from blackstart.runtime.directories import DRILLS
from blackstart.verify.automation.publish import read_report_status, render_page, write_page
from tests.support.reports.stored_site import INVENTORY, TEXT, StoredSite

HTML = Path("reports/html")
NOW = datetime.now(UTC)


@pytest.fixture(autouse=True)
def site(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("os.fsync", lambda _: None)
    Path("site.yaml").write_text(TEXT)
    return StoredSite(DRILLS, states={})


def drill(site, scenario, *items, **begin):
    """Store a drill in which one invariant fails for these items, each with a fix of its own."""
    result = Judgement(name="services", target="app", verdict=Verdict.PASS, reason="compared")
    losses = tuple(
        result.model_copy(update={"verdict": Verdict.FAIL, "path": item}).with_fix(
            f"chmod 600 /{item}"
        )
        for item in items
    )
    begin = {"inventory": "/moved/since/site.yaml", "format": DRILL_FORMAT, **begin}
    extra, parameters = losses or (result,), {"scenario": scenario}
    return site.drill(scenario, "cpu-load", "app", extra=extra, begin=begin, parameters=parameters)


def change_findings(change, drills=DRILLS):
    book = change(store.load_current_findings(drills, "home"))
    return store.update_under_lock(store.findings_file(drills, "home"), lambda _: book)


def write_report(drills=DRILLS):
    return render_without_allure(drills, 0.0, drills.parent / "html", "", read_report_status)


def body_of(page):
    return fromstring(re.search("<body.*</body>", page.replace("<wbr>", ""), re.DOTALL)[0])


def commands_in(element):
    return [shlex.split(code.text) for code in element.iterfind(".//code[@class='command']")]


@given(
    losses=st.dictionaries(
        st.sampled_from(["test_a", "test_b", "test_c"]),
        st.sets(st.sampled_from("xyz"), min_size=1),
        min_size=1,
    ),
    repaired=st.sets(st.integers(0, 8)),
    closed=st.sets(st.integers(0, 8)),
)
@example(losses={"test_a": {"x", "y"}, "test_b": {"x"}}, repaired={1}, closed=set())
@settings(max_examples=6, deadline=None, database=None, suppress_health_check=list(HealthCheck))
def test_each_command_belongs_to_the_finding_that_it_stands_under(losses, repaired, closed):
    with TemporaryDirectory(dir=".") as home:
        Path(home, "site.yaml").write_text(TEXT)
        site = StoredSite(Path(home, DRILLS), states={})
        for scenario, items in losses.items():
            drill(site, scenario, *sorted(items))
        ids = dict(
            enumerate(own.id for own in store.load_current_findings(site.drills, "home").findings)
        )
        for change, chosen in (
            (store.repaired_by_owner, repaired),
            (store.closed_by_owner, closed),
        ):
            book = change_findings(
                lambda book, change=change, chosen=chosen: change(
                    book, [*map(ids.get, chosen)], NOW
                ),
                site.drills,
            )
        overview = write_report(site.drills)
        views = (
            [render_page([INVENTORY], site.drills)],
            [overview.read_text()],
            [file.read_text() for file in overview.parent.glob("drills/*.html")],
        )
    still_open = {f"finding-{finding.id}": finding for finding in book.open_findings}
    for pages in views:
        bodies = [*map(body_of, pages)]
        cards = [card for body in bodies for card in body.iterfind(".//*[@class='finding']")]
        assert sorted(filter(None, (card.get("id") for card in cards))) == sorted(still_open)
        for card in cards:
            finding, expected = still_open.get(card.get("id")), []
            if finding and finding.state is FindingState.FAILING:
                expected = [
                    ["chmod", "600", f"/{finding.item}"],
                    ["findings", "repaired", finding.id],
                ]
            if finding:
                expected += [
                    ["drill", "--arm", "home", "-k", finding.source],
                    ["findings", "close", finding.id],
                ]
            assert [*map(without_site, commands_in(card))] == expected
        outside = sum(len(commands_in(body)) for body in bodies) - sum(
            len(commands_in(card)) for card in cards
        )
        assert outside == 0 or pages is views[0]  # the status page also suggests verify


def without_site(command):
    arguments = command[1:] if command[0].endswith("blackstart") else command
    ends = (index for index, word in enumerate(arguments) if word in ("--inventory", "--drills"))
    return arguments[: next(ends, None)]


def test_every_view_has_the_terminals_retest_with_the_present_inventory(site):
    directory = DRILLS / drill(
        site, "test_a", "x", waived={"quorum": "two nodes", "blockers": "known"}
    )
    summary = stored_summary(directory)
    (line,) = (line for line in terminal.lines(summary, directory) if line.label == "next")
    retest = shlex.split(line.text, comments=True)
    assert retest[-2:] == ["--waive", "quorum=two nodes"]
    pages = (
        write_report().read_text(),
        (HTML / f"drills/{directory.name}.html").read_text(),
        f"<body>{allure_steps.html_description(summary, directory)}</body>",
    )
    for page in pages:
        assert [*retest, "--inventory", str(Path("site.yaml").absolute())] in commands_in(
            body_of(page)
        )


def test_drill_page_follows_its_folder_and_its_finding(site, tmp_path, monkeypatch):
    page = HTML / f"drills/{drill(site, 'test_a', 'x')}.html"
    write_report()
    moved = tmp_path / "moved"
    moved.mkdir()
    for name in ("reports", "site.yaml"):
        Path(name).rename(moved / name)
    monkeypatch.chdir(moved)
    write_report()
    assert commands_in(body_of(page.read_text()))[-1][-1] == str(moved / "site.yaml")
    drill(site, "test_a")
    write_report()
    assert commands_in(body_of(page.read_text())) == []


def test_condition_of_a_fix_is_apart_from_its_command():
    step, *_ = fix_steps(ENABLE_SERVICE.fix("systemctl enable web").on("app"))
    assert (bool(step.text), step.command) == (True, "systemctl enable web  # on app")
    assert [*fix_steps("ask the vendor")] == [Step("Inspect", "ask the vendor")]


def test_overview_tags_an_overdue_finding(site):
    drill(site, "test_a", "x")
    late = {"due": date(2026, 2, 1)}
    change_findings(
        lambda book: book.model_copy(
            update={"findings": (book.findings[0].model_copy(update=late),)}
        )
    )
    assert (
        "OVERDUE"
        in body_of(write_report().read_text()).find(".//*[@class='finding']/h3").itertext()
    )


def test_links_of_two_sites_name_their_sites():
    body, row = Element("body"), ServiceSurvivalRow(host="app", service="shop", results={})
    for name in ("home", "lab"):
        add_link(
            body, ServiceSurvivalTable(site=name, faults=("reboot",), rows=(row,)), with_site=True
        )
    assert [link.text.partition(":")[0] for link in body.iter("a")] == ["home", "lab"]


def test_every_page_is_reachable_from_every_other_although_the_overview_is_bounded(
    site, monkeypatch
):
    monkeypatch.setattr(runs, "MAX_ROWS", 1)
    monkeypatch.setattr(contents, "MAX_DETAILED", 1)
    status = Path("status.html").absolute()
    Path("site.yaml").write_text(f"{TEXT}page: {status}")
    status.touch()
    for _ in range(3):
        drill(site, "test_a", run_id="same")
    overview = body_of(write_report().read_text())
    write_page([INVENTORY], DRILLS, status)
    assert (
        len(overview.findall("article")) == len(overview.findall("article//details//tbody/tr")) == 1
    )
    pages = {status, *(file.absolute() for file in HTML.rglob("*.html"))}
    links = {
        page: {
            (page.parent / unquote(url)).resolve()
            for url in re.findall('href="([^#"]+)', page.read_text())
        }
        for page in pages
    }
    for start in pages:
        reached = {start}
        for _ in pages:
            reached |= {target for page in reached for target in links[page]}
        assert reached == pages
