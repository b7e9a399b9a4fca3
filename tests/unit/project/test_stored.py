"""The files that the released versions stored open whole."""

import json
from datetime import UTC, datetime
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.drills.safety.open_faults import find_open_faults
from blackstart.loader.inventory import load
from blackstart.predict.upgrades.store import load_state, save_state
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.files import write_files
from blackstart.reports.drill.overview import AllureLinks, page
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.history.verifications import read_result
from blackstart.verify.verification.results import new_finding_keys
from blackstart.verify.verification.stored_states import StoredHostRecord
from tests.support.paths import ROOT

pytestmark = [pytest.mark.extended, pytest.mark.release]

RELEASED = ROOT / "tests/released"


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder with all that was stored, which may be written to."""
    for source in RELEASED.rglob("*"):
        if source.is_file():
            target = tmp_path / source.relative_to(RELEASED)
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(source.read_bytes())
    monkeypatch.chdir(tmp_path)
    return tmp_path


def test_the_inventory_and_every_drill_are_read_whole(home: Path) -> None:
    site = load(home / "site.yaml")
    drills = sorted((home / "reports/drills").iterdir())
    assert len(drills) == 5
    for drill in drills:
        DrillSummary.model_validate_json((drill / "summary.json").read_bytes())
        assert read_directory(drill).unreadable == ()
        assert write_files(drill).site == site.site
    found = find_open_faults(home / "reports/drills", site.site, home / "leases")
    assert (found.open, found.unread) == ((), ())


def test_commands_go_on_where_it_left_off(home: Path) -> None:
    for words in (["inventory", "check", "site.yaml"], ["recover", "--list"], ["explain", "1"]):
        given = [] if words[0] == "inventory" else ["--inventory", "site.yaml"]
        done = CliRunner().invoke(blackstart, [*words, *given])
        assert done.exit_code == 0, (words, done.output)


@pytest.mark.parametrize(("version", "count"), [(".", 5), ("5cc2fd6e", 2), ("befa9636", 2)])
def test_history_findings_and_recover_read_every_drill(
    home: Path, version: str, count: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(home / version)
    inventory = "site.yaml" if version == "." else str(ROOT / "inventory/rack.yaml")

    def run(*words: str) -> str:
        return CliRunner().invoke(blackstart, [*words, "--inventory", inventory]).output

    drills = sorted(Path("reports/drills").iterdir())
    assert [read_directory(drill).unreadable for drill in drills] == [()] * count
    run("history", "--json", "history.json")
    history = json.loads(Path("history.json").read_text())
    assert not history["unreadable"]
    assert [drill for drill in drills if drill.name not in str(history)] == []
    assert ": 0 open" in run("findings", "list")
    assert "has no open faults" in run("recover", "--list")


def test_findings_verify_results_and_watch_state_of_format_1_keep_their_meaning(home: Path) -> None:
    def run(*words: str) -> str:
        inventory = str(home / "278e0559/site.yaml")
        return CliRunner().invoke(blackstart, [*words, "--inventory", inventory]).output

    assert "3 open, 2 critical, 1 accepted" in run("findings", "list")
    assert "NO-GO for home on Sun 2026-12-27" in run("watch", "status")
    assert "systemctl enable nginx.service" in run("explain", "1")
    assert "NO-GO  home" in run("history", "--page", "page.html")
    text = Path("page.html").read_text()
    assert ("owner anna" in text, "UNREADABLE" in text) == (True, False)


@pytest.mark.parametrize(
    ("version", "counts", "day"),
    [
        ("c12a0586", "3 open, 1 critical", "Sat 2027-01-02"),
        ("bbe1dbf7", "3 open, 1 critical", "Sat 2027-01-02"),
        ("be501edc", "4 open, 1 critical", "Sun 2027-01-03"),
        ("a5fa293e", "2 open, 1 critical", "Tue 2027-01-05"),
        ("0.9.0", "2 open, 1 critical", "Tue 2027-01-05"),
    ],
)
def test_stored_blocker_states_and_drill_keep_their_meaning(
    home: Path, version: str, counts: str, day: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(home / version)

    def run(*arguments: str) -> str:
        command = [*arguments, "--inventory", "site.yaml"]
        return CliRunner().invoke(blackstart, command, catch_exceptions=False).output

    assert CliRunner().invoke(blackstart, ["inventory", "check", "site.yaml"]).exit_code == 0
    assert counts in run("findings", "list")
    assert f"NO-GO for home on {day}" in run("watch", "status")
    assert "photos.service" in run("explain", "1")
    assert "has no open faults" in run("recover", "--list")
    run("history", "--page", "page.html", "--json", "history.json")
    assert "UNREADABLE" not in Path("page.html").read_text()
    services = json.loads(Path("history.json").read_text())["survival"]["services"]
    results = {row["service"]: row["results"]["service-restart"] for row in services}
    assert [result["outcome"] for result in results["nginx.service"]] == ["recovered"]
    record = StoredHostRecord.model_validate_json(
        Path("reports/verify/states/home/home.json").read_bytes()
    )
    assert record.latest.state.units.value.units["photos.service"].file == "disabled"
    assert record.latest.state.unread == {}


@pytest.mark.parametrize("version", ["c12a0586", "bbe1dbf7", "be501edc", "a5fa293e", "0.9.0"])
def test_stored_result_of_verify_decides_what_is_new(home: Path, version: str) -> None:
    last = read_result(home / version / "reports/verify/home.json")
    blocker = last.findings[0]
    other = blocker.model_copy(update={"target": "nas"})
    assert (last.decision, blocker.check) == ("no-go", "what_runs_is_enabled")
    assert new_finding_keys((*last.findings, other), last) == {other.key}


@pytest.mark.parametrize(("version", "number"), [("be501edc", 6), ("a5fa293e", 7), ("0.9.0", 8)])
def test_state_before_an_upgrade_is_rewritten_whole(home: Path, version: str, number: int) -> None:
    file = home / version / "reports/verify/before-upgrade/home/home.json"
    stored = load_state(file)
    save_state(file, stored)
    rewritten = load_state(file)
    assert (stored.format, rewritten.format) == (number, 9)
    assert rewritten.model_dump(exclude={"format"}) == stored.model_dump(exclude={"format"})
    assert rewritten.state.units.value.units["photos.service"].file == "disabled"


@pytest.mark.parametrize("version", ["5cc2fd6e", "278e0559"])
def test_a_released_evidence_pack_is_intact_and_signed(home: Path, version: str) -> None:
    words = ["evidence", "verify", f"{version}/pack.zip", "--signers", f"{version}/allowed_signers"]
    done = CliRunner().invoke(blackstart, words)
    assert (done.exit_code, "signed by " in done.output) == (0, True), done.output


def test_drill_of_format_3_keeps_its_summary_and_is_packed_in_the_present_format(
    home: Path,
) -> None:
    (drill,) = (home / "a5fa293e-router/reports/drills").iterdir()
    stored = DrillSummary.model_validate_json((drill / "summary.json").read_bytes())

    summary = write_files(drill)

    assert (stored.format, summary.strength.from_inside) == (3, False)
    assert (summary.verdict, summary.invariants) == (stored.verdict, stored.invariants)
    for arguments in (["make", str(drill), "-o", "pack.zip"], ["verify", "pack.zip"]):
        result = CliRunner().invoke(blackstart, ["evidence", *arguments])
        assert result.exit_code == 0, result.output


@pytest.mark.parametrize(
    "version",
    [
        *(".", "5cc2fd6e", "befa9636", "278e0559", "c12a0586", "bbe1dbf7", "be501edc"),
        *("a5fa293e", "a5fa293e-router", "0.9.0"),
    ],
)
def test_a_report_shows_every_drill_with_its_verdict(home: Path, version: str) -> None:
    reports = home / version / "reports"
    kept = {
        file.parent.name: DrillSummary.model_validate_json(file.read_bytes()).verdict
        for file in (reports / "drills").glob("*/summary.json")
    }
    found = load_report_contents(reports / "results", reports / "drills")
    assert {drill.directory.name: drill.verdict for drill in found.all_drills} == kept
    text = page(found, AllureLinks(missing="not asked"), datetime.now(UTC))
    assert all(f"drills/{name}.html" in text for name in kept)
