"""``blackstart incidents`` as a person types it; nothing here reaches a rack."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from blackstart.cli.incidents import IncidentReplaySession
from blackstart.cli.main import blackstart
from blackstart.errors import BlackstartError, Refusal, UsageError
from blackstart.model.results.verdict import Verdict
from blackstart.practice.rack import host, record
from blackstart.practice.rack.record import RunningRackRecord
from blackstart.practice.replay.records import replay_digest
from tests.support.drills.plugin_runner import inventory_text
from tests.support.paths import ROOT
from tests.support.rack import incident_drifts

RACK = str(ROOT / "inventory/rack.yaml")


def run(*words: str) -> Result:
    return CliRunner().invoke(blackstart, ["incidents", *words])


def error(*words: str) -> BlackstartError:
    found = run(*words).exception
    assert isinstance(found, BlackstartError)
    return found


@pytest.mark.extended
@pytest.mark.parametrize(
    "words", [("list",), ("run", "hypervisor-down"), ("score",)], ids=lambda words: words[0]
)
def test_incident_replay_commands_refuse_a_site_that_is_not_the_test_lab(
    tmp_path: Path, words: tuple[str, ...]
) -> None:
    lab = tmp_path / "lab.yaml"
    lab.write_text(inventory_text())
    found = error(*words, "--inventory", str(lab))
    assert found.exit_code == 2
    assert "lab is not a rack (a practice cluster); incidents change files and stop guests" in str(
        found
    )


def test_incidents_list_shows_which_check_or_drill_detects_every_incident() -> None:
    said = run("list", "--inventory", RACK).output
    assert "2025-12-07-missing-efi-disk efi-file-gone: k3s1's EFI disk file is deleted" in said
    assert "before reboot:pve1: no-go; test_node_reboot.py::test_node_reboot[pve1]" in said
    assert "before reboot:pve1: go; harmless" in said
    assert "no-go; predict only, " in said
    found = json.loads(run("list", "--inventory", RACK, "--json").output)
    assert {item["incident"] for item in found} >= {"hypervisor-down"}
    assert all(item["drill"] is None or item["predict_only"] is None for item in found)


@pytest.mark.extended
def test_incidents_list_ignores_a_local_checks_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    tmp_path.joinpath("checks").mkdir()
    monkeypatch.chdir(tmp_path)
    assert run("list", "--inventory", RACK).exit_code == 0


@pytest.mark.extended
def test_unknown_incident_is_a_usage_error_with_a_suggestion() -> None:
    assert "did you mean 'hypervisor-down'" in str(
        error("run", "--inventory", RACK, "hypervisor-dwn")
    )
    assert isinstance(
        error("run", "--inventory", RACK, "hypervisor-down", "lopback-name"), UsageError
    )


@pytest.mark.extended
def test_incidents_help_has_examples_and_exit_codes() -> None:
    said = run("--help").output
    assert "blackstart incidents run 2025-12-07-missing-efi-disk efi-file-gone" in said
    assert "Exit code 0: every result is as expected; 1: one is not" in said
    assert "  blackstart rack reset\n" in run("run", "--help").output


@pytest.mark.extended
def test_incidents_list_without_an_inventory_shows_the_incidents_of_all_test_labs(
    tmp_path: Path,
) -> None:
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


@pytest.mark.extended
def test_incidents_score_command_is_unproven_when_no_incident_was_replayed(tmp_path: Path) -> None:
    done = run("score", "--inventory", RACK, "--results", str(tmp_path))
    assert done.exit_code == 3
    assert "not replayed  hypervisor-down@loopback-name" in done.output
    assert "checks        precision none to count, recall none to count" in done.output
    kept = json.loads(tmp_path.joinpath("score.json").read_text())
    assert (kept["verdict"], len(kept["missing"])) == (
        "unproven",
        len(IncidentReplaySession.from_inventory_file(RACK, tmp_path).cases),
    )


def test_stored_incident_replay_is_scored_unless_other_code_produced_it(
    tmp_path: Path,
) -> None:
    replays = IncidentReplaySession.from_inventory_file(RACK, tmp_path)
    (case,) = (item for item in replays.cases if item.name == "efi-file-gone")
    record = incident_drifts.record(
        incident=case.incident, drift=case.name, done=replay_digest(replays.records.code, case)
    )
    replays.records.keep(record)
    replays.records.save_baseline(incident_drifts.WELL)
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


@pytest.mark.extended
def test_incidents_score_command_lists_replays_with_unexpected_or_unproven_results(
    tmp_path: Path,
) -> None:
    replays = IncidentReplaySession.from_inventory_file(RACK, tmp_path)
    (case,) = (item for item in replays.cases if item.name == "efi-file-gone")
    done = replay_digest(replays.records.code, case)
    lost = incident_drifts.record(
        **{"incident": case.incident, "drift": case.name, "done": done},
        before=incident_drifts.verified(decision="go"),
        trouble=("rack ssh pve1 exited 1",),
    )
    replays.records.keep(lost)
    replays.records.save_baseline(incident_drifts.WELL)
    output = run("score", "--inventory", RACK, "--results", str(tmp_path)).output
    assert "OTHERWISE" in output
    assert (
        "unexpected    2025-12-07-missing-efi-disk efi-file-gone: check uefi_guest_has_its"
        in output
    )
    assert (
        "unproven      2025-12-07-missing-efi-disk efi-file-gone: rack ssh pve1 exited 1" in output
    )


@pytest.mark.extended
def test_incident_replay_is_refused_when_the_running_test_lab_has_another_topology(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(host, "ask_for_root", lambda: None)
    monkeypatch.setattr(
        record, "read", lambda: RunningRackRecord("libvirt", "/other", "/home", "ready")
    )
    with (
        pytest.raises(Refusal, match="rack up --replace --topology pve"),
        IncidentReplaySession.from_inventory_file(RACK, tmp_path).locked_replay(),
    ):
        pass
    assert not any(tmp_path.iterdir())
