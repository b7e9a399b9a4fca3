"""The pages in a real browser: they open from disk and from a web server, and ask no other host."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.predict.graph.outlook import analyse_boot_graph
from blackstart.predict.power.page import save_forecast
from blackstart.reports.boot_graph.picture import draw
from blackstart.reports.drill import allure_program
from blackstart.reports.drill.allure import render, render_without_allure
from blackstart.reports.drill.allure_program import ReportGenerationError
from blackstart.reports.evidence.pack import PAGE, pack
from tests.support.reports import drill_directory as told
from tests.support.reports.drill_directory import Story, make
from tests.support.sites import graph_sites, power_sites
from tests.support.verify.scripted_host import scripted_home
from tests.unit.reports.browser import PHONE, SCREEN, Browser, served

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("without_pictures")]

ODD = "<img src='http://192.0.2.1/x.png'><script src='http://192.0.2.1/x.js'></script>"
WRONG = Judgement(name="guests-boot", target="k3s1", verdict=Verdict.FAIL, reason=ODD)


@pytest.fixture(scope="module")
def browser(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    opened = Browser(tmp_path_factory.mktemp("profile"))
    yield opened
    opened.driver.quit()


@pytest.fixture
def address(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[str]:
    """Of ``tmp_path``, from disk or from a web server."""
    with ExitStack() as stack:
        on_disk = request.param == "disk"
        yield tmp_path.as_uri() if on_disk else stack.enter_context(served(tmp_path))


def no_node(**_: object) -> None:
    raise ReportGenerationError("no usable Node.js")


@pytest.mark.parametrize("address", ["disk", "server"], indirect=True)
@pytest.mark.parametrize("size", [SCREEN, PHONE], ids=["screen", "phone"])
def test_html_report_shows_verdict_recovery_time_and_timeline_without_scrolling(
    browser: Browser,
    address: str,
    size: tuple[int, int],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(allure_program, "find_node", no_node)
    make(tmp_path / "drills", told.PASSED)
    render(tmp_path / "results")
    browser.open(f"{address}/html/index.html", size)
    browser.shows("PASS 1 drill: 1 passed")
    assert "Recovered in 83s, budget 4m00s" in browser.text()
    for part in ("h1", "article h2", "article .took", "article table.track"):
        assert browser.on_first_screen(part), part
    assert browser.driver.execute_script("return document.documentElement.scrollWidth") <= size[0]
    browser.click("Full results")
    browser.shows("guests-boot")
    assert browser.asked_elsewhere() == []


NAMES_IN_ALLURE = """
    const names = document.querySelectorAll(
      "[data-testid=metadata-item-key], [data-testid^=tree-][data-testid$=-title]");
    const isCutOff = it => it.scrollWidth > it.clientWidth;
    return [innerWidth, Object.fromEntries([...names].map(it => [it.textContent, isCutOff(it)]))]"""


@pytest.mark.parametrize("single_file", [True, False], ids=["one-file", "folder"])
@pytest.mark.usefixtures("allure")
def test_link_from_the_overview_opens_the_allure_report(
    browser: Browser, single_file: bool, tmp_path: Path
) -> None:
    make(tmp_path / "drills", told.PASSED)
    make(tmp_path / "drills", Story(node="pve2", extra=(WRONG,)), 1)
    render(tmp_path / "results", single_file=single_file)
    with served(tmp_path) as server:
        for address in (*([tmp_path.as_uri()] if single_file else []), server):
            browser.open(f"{address}/html/index.html")
            browser.click("Every step, attachment and trend")
            browser.shows("Sort by:")
            browser.shows("test_node_reboot[pve1]")
            browser.driver.back()
            browser.click("Steps and files")
            browser.shows("guests-boot: 2 of 3 passed")
            assert browser.asked_elsewhere() == []
        browser.open(f"{server}/html/allure.html", PHONE)
        browser.shows("test_node_reboot[pve1]")
        width, names = browser.driver.execute_script(NAMES_IN_ALLURE)
    assert width == PHONE[0]
    assert {"Proxmox VE API", "reboot > test_node_reboot", "test_node_reboot[pve1]"} <= names.keys()
    assert [name for name, cut_off in names.items() if cut_off] == []


def test_history_and_evidence_pages_open_in_a_browser_without_a_web_server(
    browser: Browser, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    drill = make(tmp_path / "reports/drills", Story(extra=(WRONG,)))
    done = CliRunner().invoke(blackstart, ["history", "--page", "history.html"])
    assert Path("history.html").exists(), done.output
    made = pack(drill, made_at="2026-01-02T00:00:00+00:00", made_by="ops@home")
    Path("evidence.html").write_bytes(made[PAGE])
    for name, text in (("history.html", "Reboot of pve1 failed"), ("evidence.html", ODD)):
        browser.open((tmp_path / name).as_uri())
        browser.shows(text)
        assert browser.asked_elsewhere() == []
    browser.open((tmp_path / "history.html").as_uri(), PHONE)
    assert browser.on_first_screen(".banner")
    assert browser.on_first_screen(".tile")
    assert browser.driver.execute_script("return document.documentElement.scrollWidth") == PHONE[0]


def test_boot_graph_opens_in_a_browser_without_a_web_server(
    browser: Browser, tmp_path: Path
) -> None:
    site = graph_sites.inputs(3)
    draw(analyse_boot_graph(graph_sites.graph(site), site.inventory), tmp_path / "boot.svg")
    browser.open((tmp_path / "boot.svg").as_uri())
    script = "return document.querySelector('svg path').getBoundingClientRect().width"
    assert browser.driver.execute_script(script) > 0
    browser.open((tmp_path / "boot.svg").as_uri(), (600, 800))
    assert 0 < browser.driver.execute_script(script) <= 600, "it shrinks to fit the window"
    assert browser.asked_elsewhere() == []


@pytest.mark.parametrize("size", [SCREEN, PHONE])
def test_power_forecast_chart_fits_the_page_and_its_labels_do_not_overlap(
    browser: Browser, tmp_path: Path, size: tuple[int, int]
) -> None:
    home = power_sites.Home(stops_s={"pve1": 233}, cycles_on_mains=False)
    save_forecast(tmp_path / "drills", "home", power_sites.forecast(home.setup()))
    make(tmp_path / "drills", Story())
    (tmp_path / "power/home.json").rename(tmp_path / "power/rack.json")
    shown = render_without_allure(tmp_path / "drills", 0.0, tmp_path / "html", "later")
    browser.open(shown.as_uri(), size)
    browser.shows("The shortest outage sequence that leaves")
    clashes = """
        const all = [...document.querySelectorAll("svg.power text")];
        const box = it => it.getBoundingClientRect();
        const meet = (a, b) => a.left < b.right && b.left < a.right
          && a.top + 3 < b.bottom && b.top + 3 < a.bottom;
        return all.filter(a => box(a).right > box(a.ownerSVGElement).right
          || all.some(b => a !== b && meet(box(a), box(b)))).map(it => it.textContent)"""
    assert browser.driver.execute_script(clashes) == []
    assert browser.driver.execute_script("return document.documentElement.scrollWidth") <= size[0]


@pytest.mark.parametrize("size", [PHONE, SCREEN])
def test_open_status_page_changes_from_pass_to_unproven_after_two_days_without_an_update(
    browser: Browser, tmp_path: Path, size: tuple[int, int]
) -> None:
    with scripted_home(tmp_path) as home:
        home.watch()
    browser.open((tmp_path / "reports/watch/rack.html").as_uri(), size)
    browser.shows("nginx")
    assert browser.on_first_screen("header[data-verdict=pass]")
    assert browser.driver.execute_script("return document.body.scrollWidth") <= size[0]
    browser.driver.execute_script("const later = Date.now() + 2 * 864e5; Date.now = () => later")
    browser.shows("The watch has stopped")
    assert browser.on_first_screen("header[data-verdict=unproven]")
