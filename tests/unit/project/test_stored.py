"""What the released versions stored, and what people wrote for them, still works unchanged."""

import json
import os
import re
import runpy
import subprocess
from datetime import UTC, datetime
from importlib.util import find_spec
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.copies.rehearsal.model import RestoreBatch
from blackstart.drills.safety.open_faults import find_open_faults
from blackstart.loader.inventory import load
from blackstart.model.results.finding import FINDINGS
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.predict.upgrades.store import load_state, save_state
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.files import write_files
from blackstart.reports.drill.overview import AllureLinks, page
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.history.verifications import read_result
from blackstart.verify.verification.results import new_finding_keys
from blackstart.verify.verification.stored_states import StoredHostRecord
from tests import preloaded
from tests.support.drills.fault_families import copies, shared_site
from tests.support.drills.guest_copies import LiesOfCopies
from tests.support.drills.harness import Harness
from tests.support.paths import ROOT

pytestmark = pytest.mark.extended

RELEASED = ROOT / "tests/released"
RELEASED_TESTS = {
    "5f579ac": 437,
    "5cc2fd6e": 619,
    "befa9636": 716,
    "278e0559": 757,
    "776cf72b": 770,
    "524ef6c2": 771,
    "c12a0586": 819,
    "bbe1dbf7": 819,
    "be501edc": 868,
    "a5fa293e": 883,
}
"""The released commits, with the number of tests that each has for its example inventory."""
OLD_NAMES_IN_SCENARIO = "ignore:.* is deprecated; use :DeprecationWarning:released_scenario"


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
    assert (stored.format, rewritten.format) == (number, 8)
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


@pytest.fixture(params=RELEASED_TESTS)
def version(request: pytest.FixtureRequest, tmp_path: Path) -> str:
    """A released version; its checks, scenarios and inventories are in an empty folder."""
    extract(request.param, tmp_path, "checks", "scenarios", "inventory")
    return request.param


def extract(commit: str, folder: Path, *paths: str) -> None:
    """Copy some paths of a commit into a folder, or skip the test without that commit."""
    # CI runs this as root in another user's clone, which git would refuse to read.
    command = ["git", "-c", f"safe.directory={ROOT}", "-C", str(ROOT), "archive", commit, *paths]
    environment = {**os.environ, "LC_ALL": "C"}
    done = subprocess.run(command, env=environment, capture_output=True, timeout=60, check=False)
    if re.search(rb"not a (valid object name|tree object|git repository)", done.stderr, re.I):
        pytest.skip(f"{commit} is not in this clone's history")
    assert done.returncode == 0, done.stderr
    subprocess.run(["tar", "-x", "-C", folder], input=done.stdout, timeout=60, check=True)


@pytest.mark.parametrize("file", ["surface.txt", "public_paths.txt"])
def test_no_flag_key_or_public_name_of_the_last_release_was_unlisted(file, tmp_path):
    """``test_surface.py`` and ``test_public_paths.py`` compare these lists with the code."""
    path = f"tests/unit/project/{file}"
    extract([*RELEASED_TESTS][-1], tmp_path, path)

    def entries(root):
        lines = (line.partition(":") for line in (root / path).read_text().splitlines())
        groups = {group: names.split() for group, _, names in lines if not group.startswith("#")}
        return {(group, name) for group, names in groups.items() for name in ("", *names)}

    assert entries(tmp_path) <= entries(ROOT)


def test_every_module_of_the_last_release_keeps_its_import_path(tmp_path):
    extract([*RELEASED_TESTS][-1], tmp_path, "blackstart")
    files = (file.relative_to(tmp_path) for file in tmp_path.rglob("*.py"))
    modules = [
        ".".join(file.with_suffix("").parts).removesuffix(".__init__")
        for file in files
        if not (ROOT / file).exists()
    ]
    assert [module for module in modules if find_spec(module) is None] == []


def run_pytest(folder: Path, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [preloaded.executable(), "-m", "pytest", "-q", "--assert=plain", "-Werror", *words],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        timeout=280,
        check=False,
    )


@pytest.mark.integration
@pytest.mark.smoke
def test_released_checks_and_scenarios_are_collected(version: str, tmp_path: Path) -> None:
    assert len([load(file) for file in (tmp_path / "inventory").glob("*.yaml")]) >= 2
    inventory = ("--inventory", "inventory/example-homelab.yaml")
    done = run_pytest(tmp_path, "--collect-only", "checks", "scenarios", *inventory)
    assert done.returncode == 0, done.stdout[-2000:]
    ids = [line for line in done.stdout.splitlines() if "::" in line]
    own = [line for line in ids if line.startswith(("checks/", "scenarios/"))]
    assert len(own) == RELEASED_TESTS[version]


CONNECT = """
from blackstart import wiring
from tests.support.sites import site_loader

wiring.connect = lambda *_, **__: site_loader.connect(site_loader.HERE / {site!r})
"""


@pytest.mark.integration
@pytest.mark.smoke
@pytest.mark.parametrize("site", ["proxmox-9-zfs", "ubuntu-24.04-libvirt"])
def test_released_checks_judge_a_site(version: str, site: str, tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text(CONNECT.format(site=site))
    inventory = ("--inventory", str(ROOT / "tests/sites" / site / "inventory.yaml"))
    run_pytest(tmp_path, "checks", "--shipped=none", "--findings", "findings.json", *inventory)
    findings = FINDINGS.validate_json((tmp_path / "findings.json").read_bytes())
    assert len({it.check for it in findings if it.verdict == "pass"}) > 30
    assert [it for it in findings if "the check crashed" in it.problem] == []


@pytest.mark.integration
@pytest.mark.smoke
def test_released_scenarios_pass_in_the_simulation(version: str, tmp_path: Path) -> None:
    inventory = ("--inventory", "inventory/rack.yaml")
    some = (
        "-k",
        "test_node_reboot and pve1 or test_cold_start or test_docker_restart or test_short_outage",
    )
    done = run_pytest(tmp_path, "scenarios", "--shipped=none", "--simulated", *some, *inventory)
    assert done.returncode == 0, done.stdout[-4000:]


@pytest.mark.filterwarnings(OLD_NAMES_IN_SCENARIO)
@pytest.mark.parametrize("version", [*RELEASED_TESTS][1:], indirect=True)
@pytest.mark.parametrize(("name", "lost"), [("test_restore", None), ("test_node_lost", "a2")])
def test_released_rehearsals_pass_in_the_simulation(
    version: str, name: str, lost: str | None, tmp_path: Path
) -> None:
    """``--simulated`` skips these scenarios, because only ``rehearse`` gives them a batch."""
    file = tmp_path / f"scenarios/{name}.py"
    scenario = runpy.run_path(str(file), run_name="released_scenario")[name]
    harness = Harness(tmp_path, SimulatedSiteState(shared_site(), LiesOfCopies()))
    scenario(
        harness.drill(budget_s=900.0), RestoreBatch(host="a1", copies=copies("box"), lost=lost)
    )
    assert harness.verdict() == "pass"
