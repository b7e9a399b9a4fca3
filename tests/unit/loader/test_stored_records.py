"""Every stored record is loaded alike, and those of the previous release are migrated."""

import json
import shutil
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.loader.stored import DamagedFile, UnusableFile
from blackstart.model.results.finding import FindingOrigin
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.predict.upgrades.store import load_state, save_state
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.files import write_files
from blackstart.reports.findings import store
from blackstart.reports.history.verifications import read_log, read_result
from blackstart.verify.automation.watch.state import read_state, write_state
from blackstart.verify.automation.watch.twins import hosts_due_for_twin
from blackstart.verify.verification.stored_states import read_memory, update_memory
from tests.support.copies import twin_states
from tests.support.paths import ROOT
from tests.support.verify.stored_findings import accept, failure, recorded, run

REAL_SITE = ROOT.parent / "shared/released/776cf72b"
REAL_CLUSTER = ROOT.parent / "shared/released/524ef6c2"
WATCH, FINDINGS = Path("reports/watch/home.json"), Path("reports/findings/home.json")
MEMORY = Path("reports/verify/states/home/nas.json")
BEFORE_UPGRADE = Path("reports/verify/before-upgrade/home/nas.json")


def read_watch(file):
    return read_state(file.stem)


def copy_files(source):
    for file in filter(Path.is_file, source.rglob("*")):
        file.relative_to(source).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, file.relative_to(source))


@pytest.fixture(autouse=True)
def _directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def released():
    copy_files(ROOT / "tests/released/776cf72b")


@pytest.mark.parametrize(
    "read", [read_memory, read_result, read_log, read_watch, load_state, store.read]
)
def test_loader_distinguishes_missing_damaged_newer_and_unreadable_files(read):
    missing = read(WATCH)
    assert missing is None or missing.model_fields_set <= {"site"}
    WATCH.parent.mkdir(parents=True)
    for content in (b"", b"[]", b"null", b"\xff", b'{"format": "x"}', b'{"format": 1, "a": 1}'):
        WATCH.write_bytes(content)
        with pytest.raises(DamagedFile, match=r"home\.json is damaged"):
            read(WATCH)
    WATCH.write_text('{"format": 99}')
    with pytest.raises(UnusableFile, match="newer version") as newer:
        read(WATCH)
    WATCH.unlink()
    WATCH.mkdir()
    with pytest.raises(UnusableFile, match="cannot be read") as unreadable:
        read(WATCH)
    assert DamagedFile not in (newer.type, unreadable.type)


@pytest.mark.parametrize(
    ("file", "read", "write", "formats"),
    [
        (MEMORY, read_memory, lambda record: update_memory(MEMORY, lambda _: record), (1, 8)),
        (BEFORE_UPGRADE, load_state, lambda record: save_state(BEFORE_UPGRADE, record), (2, 9)),
        (WATCH, read_watch, write_state, (2, 6)),
        (
            FINDINGS,
            store.read,
            lambda record: store.update_under_lock(
                FINDINGS, lambda _: store.with_new_runs(record, Path("drills"))
            ),
            (2, 7),
        ),
    ],
)
def test_released_file_is_rewritten_in_the_new_format_with_its_content(
    released, file, read, write, formats
):
    old = read(file)
    write(old)
    assert (old.format, json.loads(file.read_text())["format"]) == formats
    added = {"format": True, "findings": {"__all__": {"item", "original_id", "fix"}}}
    assert read(file).model_dump(exclude=added) == old.model_dump(exclude=added)
    if file == FINDINGS:
        assert [own.id for own in read(file).findings] == [own.id for own in old.findings]


def test_released_host_state_shows_a_loss_but_raises_no_false_alarm(released):
    broken = twin_states.snapshot(units=twin_states.UNITS | {"cron.service": twin_states.FAILED})
    for state in (read_memory(MEMORY).latest.state, load_state(BEFORE_UPGRADE).state):
        assert assess("nas", state, twin_states.snapshot(boot_id="new")).results() == []
        assert [result.item for result in assess("nas", state, broken).results()] == [
            "cron.service"
        ]


def test_released_finding_gets_its_origin_path_and_services(released):
    for (finding,) in (read_watch(WATCH).problems, store.read(FINDINGS).findings[0].results):
        assert (finding.origin, finding.path) == (
            FindingOrigin.TWIN,
            "hosts/nas/units/cron.service",
        )
        assert finding.services == ("cron.service",)


def test_watch_repeats_a_twin_after_a_change_only_while_the_record_has_its_failure(released):
    twins, inventory = read_watch(WATCH).twins, twin_states.baseline().inventory
    changed = {"nas": SimpleNamespace(is_complete=True, digest="other")}
    due = partial(hosts_due_for_twin, "weekly", inventory, twins, changed, twins["nas"].booted)
    assert [*due(book=store.read(FINDINGS))] == ["nas"]
    assert due(book=store.FindingStore(site="home")) == {}


@pytest.mark.skipif(not REAL_SITE.exists(), reason="no recorded files in ../shared/released")
def test_real_site_of_the_previous_release_opens_whole():
    def invoke(command):
        return CliRunner().invoke(blackstart, command.split(), catch_exceptions=False)

    copy_files(REAL_SITE)
    for command in (
        "inventory check site.yaml",
        "recover --list --inventory site.yaml",
        "explain 1 --inventory site.yaml",
        "evidence verify pack.zip --signers allowed_signers",
    ):
        result = invoke(command)
        assert result.exit_code == 0, result.output
    invoke("history --page page.html --inventory site.yaml")
    assert "UNREADABLE" not in Path("page.html").read_text()
    assert all(read_memory(file).latest for file in MEMORY.parent.iterdir())
    assert read_log(Path("reports/verify/history/home.json")).runs
    (drill,) = Path("reports/drills").iterdir()
    assert (read_directory(drill).unreadable, write_files(drill).verdict) == ((), "fail")
    # The services come from the drill's host-states.json, which has format 1.
    findings = store.load_current_findings(drill.parent, "home").open_findings
    (loss,) = (finding for finding in findings if finding.claim == "came-back")
    assert loss.details.services
    assert all(service in loss.problem for service in loss.details.services)


@pytest.mark.extended
@pytest.mark.skipif(not REAL_CLUSTER.exists(), reason="no recorded files in ../shared/released")
def test_site_of_the_release_without_clusters_opens_whole():
    copy_files(REAL_CLUSTER)
    for command in (
        "inventory check site.yaml",
        "recover --list --inventory site.yaml",
        "explain 1 --inventory site.yaml",
        "evidence verify pack.zip --signers allowed_signers",
    ):
        result = CliRunner().invoke(blackstart, command.split(), catch_exceptions=False)
        assert result.exit_code == 0, result.output
    CliRunner().invoke(blackstart, ["history", "--page", "page.html", "--inventory", "site.yaml"])
    assert "UNREADABLE" not in Path("page.html").read_text()
    assert read_log(Path("reports/verify/history/home.json")).runs
    assert store.read(FINDINGS).findings
    for drill in Path("reports/drills").iterdir():
        assert (read_directory(drill).unreadable, write_files(drill).verdict) == ((), "pass")
    for file in [*MEMORY.parent.glob("*.json")]:
        old = read_memory(file)
        update_memory(file, lambda memory: memory)
        new = read_memory(file)
        assert (old.format, new.format) == (2, 8)
        assert new.model_dump(exclude={"format"}) == old.model_dump(exclude={"format"})
        assert assess(file.stem, old.latest.state, new.latest.state).results() == []


def test_acceptance_hides_nothing_new_when_its_check_begins_to_list_items():
    old = run(failure(problem="a.service has failed"), accept=[accept()])
    new = run(failure("a.service"), failure("b.service"), accept=[accept()])
    _, warning = recorded(old, new, new).open_findings
    assert warning.problem.endswith("now also hides b.service")
