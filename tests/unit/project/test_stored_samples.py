"""The larger samples of stored files, which are kept outside the repository, open whole."""

import json
import re
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.reports.drill import allure_program
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.files import write_files
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.findings import store
from tests.support.paths import ROOT

pytestmark = pytest.mark.release

SAMPLES = ROOT.parent / "shared/released"


@pytest.fixture(params=["524ef6c2", "c12a0586"])
def sample(request, tmp_path, monkeypatch):
    if not (SAMPLES / request.param).is_dir():
        pytest.skip(f"no recorded files of {request.param} in ../shared")
    monkeypatch.chdir(shutil.copytree(SAMPLES / request.param, tmp_path / "site"))
    return tmp_path / "site"


def run(*arguments):
    return CliRunner().invoke(blackstart, arguments, catch_exceptions=False)


@pytest.mark.extended
def test_drills_keep_their_verdicts_and_the_pack_its_signature(sample):
    drills = sorted(sample.glob("reports/drills/*"))
    assert [read_directory(drill).unreadable for drill in drills] == [()] * 4
    assert [write_files(drill).verdict for drill in drills] == ["pass"] * 4
    inventory = ("--inventory", str(ROOT / "inventory/rack-demo.yaml"))
    run("history", "--json", "history.json", *inventory)
    history = json.loads(Path("history.json").read_text())
    assert not history["unreadable"]
    assert all(drill.name in str(history) for drill in drills)
    assert "has no open faults" in run("recover", "--list", *inventory).output
    assert run("evidence", "verify", "pack.zip", "--signers", "allowed_signers").exit_code == 0


@pytest.mark.extended
@pytest.mark.parametrize(
    ("sample", "count", "number"), [("be501edc", 4, 2), ("a5fa293e", 2, 3)], indirect=["sample"]
)
def test_drills_and_packs_of_later_formats_are_read_whole(sample, count, number):
    files = sorted(sample.glob("reports/drills/*/summary.json"))
    assert len(files) == count
    for file in files:
        stored = json.loads(file.read_text())
        summary = DrillSummary.model_validate_json(file.read_bytes())
        assert (summary.format, summary.reboot) == (number, None)
        assert json.loads(summary.model_dump_json(by_alias=True)) == stored
        assert read_directory(file.parent).unreadable == ()
        assert write_files(file.parent).verdict == stored["verdict"]
    assert "has no open faults" in run("recover", "--list", "--inventory", "site.yaml").output
    assert run("evidence", "verify", "pack.zip", "--signers", "allowed_signers").exit_code == 0


@pytest.mark.extended
@pytest.mark.parametrize("sample", ["a5fa293e"], indirect=True)
def test_report_history_and_watch_show_the_failed_restart(sample, monkeypatch):
    monkeypatch.setattr(allure_program, "_node_candidates", lambda: iter(()))
    inventory = ("--inventory", "site.yaml")
    assert run("report").exit_code == 0
    run("history", "--json", "history.json", *inventory)
    assert not json.loads(Path("history.json").read_text())["unreadable"]
    for file in ("history.json", "reports/html/index.html"):
        text = Path(file).read_text()
        assert [drill.name in text for drill in sample.glob("reports/drills/*")] == [True, True]
    assert "for home on Mon 2027-01-04" in run("watch", "status", *inventory).output
    assert run("explain", "1", *inventory).exit_code == 0


@pytest.mark.parametrize("sample", ["bbe1dbf7", "a5fa293e"], indirect=True)
def test_findings_derived_from_sentences_keep_their_ids(sample):
    stored = store.read(sample / "reports/findings/home.json")
    rebuilt = store.with_new_runs(store.FindingStore(site="home"), sample / "reports/drills")
    of_drills = {(item.id, item.problem, item.fix) for item in stored.findings if item.failed_in}
    assert {(item.id, item.problem, item.fix) for item in rebuilt.findings} == of_drills != set()
    assert run("evidence", "verify", "pack.zip", "--signers", "allowed_signers").exit_code == 0


@pytest.mark.parametrize(
    "sample", ["524ef6c2", "c12a0586", "bbe1dbf7", "be501edc", "a5fa293e"], indirect=True
)
def test_findings_and_host_states_are_read(sample):
    inventory = sample / "site.yaml"  # one sample's paths were shortened, which no version accepts
    inventory.write_text(inventory.read_text().replace("file:k", "file:/k"))
    assert run("inventory", "check", "site.yaml").exit_code == 0
    stored = json.loads((sample / "reports/findings/home.json").read_text())
    listed = run("findings", "list", "--all", "--inventory", "site.yaml").output
    assert len(re.findall(r"(?m)^[0-9a-f]{8} ", listed)) >= len(stored["findings"]) > 0
    run("history", "--page", "page.html", "--inventory", "site.yaml")
    assert "UNREADABLE" not in Path("page.html").read_text()


@pytest.mark.extended
@pytest.mark.parametrize("sample", ["278e0559", "776cf72b", "fb87a35a2"], indirect=True)
def test_failed_reboot_opens_in_every_view(sample, monkeypatch):
    monkeypatch.setattr(allure_program, "_node_candidates", lambda: iter(()))
    inventory = ("--inventory", "site.yaml")
    drills = sorted(sample.glob("reports/drills/*"))
    assert {read_directory(drill).unreadable for drill in drills} == {()}
    assert run("report").exit_code == 0
    run("history", "--json", "history.json", "--page", "page.html", *inventory)
    assert not json.loads(Path("history.json").read_text())["unreadable"]
    assert "UNREADABLE" not in Path("page.html").read_text()
    assert all(drill.name in Path("reports/html/index.html").read_text() for drill in drills)
    assert re.search(r"(?m)^[0-9a-f]{8} ", run("findings", "list", "--all", *inventory).output)
    assert "has no open faults" in run("recover", "--list", *inventory).output
    assert run("evidence", "verify", "pack.zip", "--signers", "allowed_signers").exit_code == 0
