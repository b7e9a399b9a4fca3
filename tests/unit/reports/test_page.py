"""The status page of a site with stored drills."""

import re
from datetime import UTC, date, datetime, timedelta
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.errors import UsageError
from blackstart.loader.inventory import load
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.reports.drill.summary import write_summary
from blackstart.reports.findings.store import (
    FindingStore,
    findings_file,
    update_under_lock,
    with_new_runs,
)
from blackstart.reports.history.record import MissedScheduledRun, note_missed
from blackstart.runtime.shipped import resolve_shipped
from blackstart.verify.automation import publish as monitoring
from tests.support.reports.drill_directory import Story, make
from tests.support.reports.page_text import ODD, texts

WRONG = Judgement(name="services", target="web", verdict=Verdict.FAIL, reason=ODD)


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A drill that passed, one that failed, one that was refused; a finding; a missed run."""
    folder = tmp_path_factory.mktemp("page")
    drills = folder / "reports/drills"
    now = datetime.now(UTC)
    begun = (now - timedelta(days=12, hours=6)).timestamp()
    stories = (
        Story(held_s=0.0),
        Story(node="pve2", held_s=0.0, extra=(WRONG,)),
        Story(refused=("closed",)),
    )
    for number, story in enumerate(stories):
        story.wall_began = begun
        write_summary(make(drills, story, number))

    def owned(book: FindingStore) -> FindingStore:
        late = {"owner": "anna", "due": (now - timedelta(days=1)).date()}
        found = (item.model_copy(update=late) for item in with_new_runs(book, drills).findings)
        return book.model_copy(update={"findings": tuple(found)})

    update_under_lock(findings_file(drills, "rack"), owned)
    for days in (2, 200):
        seen = now - timedelta(days=days)
        note_missed(
            drills,
            "rack",
            MissedScheduledRun(schedule=f"weekly{days}", seen=seen, why="it was off"),
        )
    return folder


@pytest.fixture(autouse=True)
def _in_home(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(home)


@pytest.fixture(scope="module")
def rack() -> Inventory:
    return load(resolve_shipped("inventory/rack.yaml"))


def test_status_page_shows_hosts_history_and_findings_worst_first() -> None:
    done = CliRunner().invoke(blackstart, ["history", "--page", "page.html"])
    assert done.exit_code == 1, done.output
    assert re.search(r"^missed: weekly2, \S+: it was off$", done.output, re.MULTILINE)
    assert "weekly200" not in done.output
    page = Path("page.html").read_text()
    page = re.sub(r"\d{4}-\d\d-\d\d \d\d:\d\d UTC", "TIME", page)
    assert texts(page, "banner")[0].startswith("FAIL Reboot of pve2 failed services [web]: ")
    failed, passed, unproven = (texts(page, "tile")[at] for at in (0, 2, 1))
    assert failed.startswith("pve2 Failed a drill Reboot of pve2: ")
    assert unproven.startswith("nas1 Unproven There is no evidence yet.")
    passed, _, day = passed.rpartition(" ")
    assert (datetime.now(UTC).date() - date.fromisoformat(day)).days in (12, 13)
    assert passed == (
        "pve1 Came back in a drill Reboot of pve1 Checks not run Twin not run Drill pass"
    ), "the refused drill touched nothing"
    first, second = texts(page, "run")
    assert first.startswith("FAIL Reboot of pve2 TIME; never passed 83s of the 4m00s obj")
    assert second.startswith("UNPROVEN Reboot of pve1 ")
    assert "last passed TIME No recovery time; objective 8m00s refused" in second
    assert 'aria-label="Results, oldest first: pass, unproven"' in page
    assert re.search(r"MISSED</span> weekly2, \S+: it was off", page)
    (finding,) = texts(page, "finding")
    assert finding.startswith("web: failing CRITICAL OVERDUE Why: <script>")
    assert "owner anna" in finding
    assert "<li>pve1: power-cut" in page


@pytest.mark.extended
def test_status_page_is_self_contained_and_escapes_its_text(home: Path, rack: Inventory) -> None:
    monitoring.write_page([rack], home / "reports/drills", home / "safe.html")
    page = (home / "safe.html").read_text()
    assert "<script" not in page
    assert "\x1b" not in page
    assert "&lt;script&gt;" in page
    assert re.search(r"https?://", page) is None, "it asks no other server"


@pytest.mark.extended
def test_status_page_for_several_sites_lists_the_worst_first(home: Path, rack: Inventory) -> None:
    other = rack.model_copy(update={"site": "home"})
    files = {"home": "home.yaml"}
    monitoring.write_page([other, rack], home / "reports/drills", home / "both.html", files)
    page = (home / "both.html").read_text()
    assert [text.split()[0] for text in texts(page, "top")] == ["rack", "home"]
    assert [text.split()[0] for text in texts(page, "banner")] == ["FAIL", "UNPROVEN"]
    assert "blackstart verify --inventory home.yaml</code>" in page
    done = CliRunner().invoke(blackstart, ["history", "--also", "inventory/rack.yaml"])
    assert isinstance(done.exception, UsageError)


@pytest.mark.extended
def test_status_page_is_rewritten_after_each_drill(home: Path, rack: Inventory) -> None:
    declared = rack.model_copy(update={"page": str(home / "own.html")})
    monitoring.publish_results(declared, home / "reports/drills")
    assert "Reboot of pve2 failed" in (home / "own.html").read_text()
