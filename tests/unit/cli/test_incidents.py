"""``blackstart incidents`` as a person types it; nothing here reaches a rack."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from blackstart.cli.incidents import Replays
from blackstart.cli.main import blackstart
from blackstart.errors import BlackstartError, Refusal, UsageError
from blackstart.model.verdict import Verdict
from blackstart.rack import host, record
from blackstart.rack.record import Record
from blackstart.replay.records import replay_digest
from tests.unit.plugin.test_plugin import ROOT, inventory_text
from tests.unit.replay import drifts

RACK = str(ROOT / "inventory/rack.yaml")


def run(*words: str) -> Result:
    return CliRunner().invoke(blackstart, ["incidents", *words])


def error(*words: str) -> BlackstartError:
    found = run(*words).exception
    assert isinstance(found, BlackstartError)
    return found


@pytest.mark.parametrize(
    "words", [("list",), ("run", "hypervisor-down"), ("score",)], ids=lambda words: words[0]
)
def test_a_site_that_is_no_rack_is_refused(tmp_path: Path, words: tuple[str, ...]) -> None:
    lab = tmp_path / "lab.yaml"
    lab.write_text(inventory_text())
    found = error(*words, "--inventory", str(lab))
    assert found.exit_code == 2
    assert "lab is not a rack (a practice cluster); incidents change files and stop guests" in str(
        found
    )


def test_the_list_says_what_proves_each() -> None:
    said = run("list", "--inventory", RACK).output
    assert "2025-12-07-missing-efi-disk efi-file-gone: k3s1's EFI disk file is deleted" in said
    assert "before reboot:pve1: no-go; test_node_reboot.py::test_node_reboot[pve1]" in said
    assert "before reboot:pve1: go; harmless" in said
    assert "no-go; predict only, " in said
    found = json.loads(run("list", "--inventory", RACK, "--json").output)
    assert {item["incident"] for item in found} >= {"hypervisor-down"}
    assert all(item["drill"] is None or item["predict_only"] is None for item in found)


def test_an_owners_own_checks_are_not_those_that_incidents_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    tmp_path.joinpath("checks").mkdir()
    monkeypatch.chdir(tmp_path)
    assert run("list", "--inventory", RACK).exit_code == 0


def test_what_there_is_not_cannot_be_run() -> None:
    assert "did you mean 'hypervisor-down'" in str(
        error("run", "--inventory", RACK, "hypervisor-dwn")
    )
    assert isinstance(
        error("run", "--inventory", RACK, "hypervisor-down", "lopback-name"), UsageError
    )


def test_help_teaches() -> None:
    said = run("--help").output
    assert "blackstart incidents run 2025-12-07-missing-efi-disk efi-file-gone" in said
    assert "Exit code 0: every result is as expected; 1: one is not" in said
    assert "  blackstart rack reset\n" in run("run", "--help").output


def test_without_an_inventory_each_rack_counts(tmp_path: Path) -> None:
    whole = [
        json.loads(run("list", "--json", *named).output) for named in ([], ["--inventory", RACK])
    ]
    every, one = ({item["incident"] for item in found} for found in whole)
    other = every - one
    assert len(other) == 1
    done = run("score", "--results", str(tmp_path))
    assert done.exit_code == 3
    assert {f"not replayed  {name}@" in done.output for name in every} == {True}
    refused = error("run", "--inventory", RACK, *other)
    assert "there is no incident" in str(refused)


def test_the_score_of_nothing_is_unproven(tmp_path: Path) -> None:
    done = run("score", "--inventory", RACK, "--results", str(tmp_path))
    assert done.exit_code == 3
    assert "not replayed  hypervisor-down@loopback-name" in done.output
    assert "checks        precision none to count, recall none to count" in done.output
    kept = json.loads(tmp_path.joinpath("score.json").read_text())
    assert (kept["verdict"], len(kept["missing"])) == (
        "unproven",
        len(Replays.from_inventory_file(RACK, tmp_path).cases),
    )


def test_records_are_judged_by_what_is_expected_now(tmp_path: Path) -> None:
    replays = Replays.from_inventory_file(RACK, tmp_path)
    (case,) = (item for item in replays.cases if item.name == "efi-file-gone")
    record = drifts.record(
        incident=case.incident, drift=case.name, done=replay_digest(replays.records.code, case)
    )
    replays.records.keep(record)
    replays.records.save_baseline(drifts.WELL)
    (outcome,), missing = replays.load_outcomes((case,))
    assert (outcome.verdict, missing) == (Verdict.PASS, ())
    done = run("score", "--inventory", RACK, "--results", str(tmp_path))
    (row,) = (line for line in done.output.splitlines() if "as expected" in line)
    for word in ("efi-file-gone", "no-go", "1/1", "2/2", "5m00s"):
        assert word in row
    assert "prediction    precision 1.00 (1 of 1), recall 1.00 (2 of 2)" in done.output
    assert (
        "took          5m00s for 1 drifts (deliberate misconfigurations), not counting resets"
        in done.output
    )
    other = record.model_copy(update={"done": "by other code"})
    replays.records.keep(other)
    assert replays.load_outcomes((case,)) == ((), (case.id,))


def test_what_was_otherwise_is_told(tmp_path: Path) -> None:
    replays = Replays.from_inventory_file(RACK, tmp_path)
    (case,) = (item for item in replays.cases if item.name == "efi-file-gone")
    done = replay_digest(replays.records.code, case)
    lost = drifts.record(
        **{"incident": case.incident, "drift": case.name, "done": done},
        before=drifts.verified(decision="go"),
        trouble=("rack ssh pve1 exited 1",),
    )
    replays.records.keep(lost)
    replays.records.save_baseline(drifts.WELL)
    output = run("score", "--inventory", RACK, "--results", str(tmp_path)).output
    assert "OTHERWISE" in output
    assert (
        "unexpected    2025-12-07-missing-efi-disk efi-file-gone: check uefi_guest_has_its"
        in output
    )
    assert (
        "unproven      2025-12-07-missing-efi-disk efi-file-gone: rack ssh pve1 exited 1" in output
    )


def test_the_rack_of_another_topology_is_not_reset(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(host, "ask_for_root", lambda: None)
    monkeypatch.setattr(record, "read", lambda: Record("libvirt", "/other", "/home", "ready"))
    with (
        pytest.raises(Refusal, match="rack up --replace --topology pve"),
        Replays.from_inventory_file(RACK, tmp_path).locked_replay(),
    ):
        pass
    assert not any(tmp_path.iterdir())
