"""Incidents as files: what is wrong is told with line and remedy, and ours are right."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from blackstart.errors import IncidentError, UsageError
from blackstart.loader.inventory import load as load_inventory
from blackstart.model.outages.operation import parse_act
from blackstart.practice.replay.loading import IncidentReplayCase, load, load_all, select_cases
from blackstart.practice.replay.rack_control import inventory_with_changes
from tests.support.checks.check_runner import CHECKS, checks_in
from tests.support.paths import ROOT
from tests.support.rack.incident_drifts import EFI, KNOWN, claim, document, promise
from tests.support.rack.incidents import CASES, OURS
from tests.support.sites.rack_inventory import RACK

EVERY_CHECK = checks_in(*(file.stem for file in CHECKS.glob("test_*.py")))


def answer(tmp_path: Path, **changes: Any) -> list[str]:
    """Every problem of an incident with this drift, without the file's name."""
    whole = {"title": "Gone", "drifts": {"efi": document(**changes)}}
    tmp_path.joinpath("incident.yaml").write_text(json.dumps(whole, indent=1))
    with pytest.raises(IncidentError) as caught:
        load(tmp_path, KNOWN)
    assert caught.value.exit_code == 2
    return [line.removeprefix(f"{tmp_path}/incident.yaml:") for line in caught.value.problems]


def drill(**changes: Any) -> dict[str, Any]:
    return {**document()["drill"], **changes}


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(
    ("changes", "said"),
    [
        (
            {"red": [claim(("uefi_guest_has_its_efi_dsk", "k3s1"))]},
            "16: there is no check 'uefi_guest_has_its_efi_dsk'; "
            "did you mean 'uefi_guest_has_its_efi_disk'?",
        ),
        (
            {"red": [claim((EFI[0], "k3s9"))]},
            "17: there is no target 'k3s9'; did you mean 'k3s'?",
        ),
        ({"before": "reboot:pve9"}, "12: 'reboot:pve9': there is no node 'pve9'; write reboot: "),
        (
            {"before": "lunch"},
            "12: 'lunch' is not a known operation; write reboot:NODE, cold-start or upgrade",
        ),
        ({"decision": "maybe"}, "13: 'maybe' is not one of go, no-go, unproven; "),
        ({"decison": "go"}, "45: unknown key 'decison'; did you mean 'decision'?"),
        ({"apply": []}, "6: 'apply' is empty; give it at least one entry"),
        (
            {"apply": [{"host": "pve9", "run": "true"}]},
            "8: there is no host 'pve9'; did you mean 'pve2'?",
        ),
        (
            {"apply": [{"host": "pve1", "run": "true", "timeout": "20m"}]},
            "10: '20m' is out of range; write a duration from 1s to 10m",
        ),
        ({"fix": None}, "4: the drift has no fix; write the commands that revert it"),
        (
            {"drill": None},
            "4: the drift has neither drill nor predict_only; write one of the two: ",
        ),
        (
            {"predict_only": "too long"},
            "4: the drift has both a drill and predict_only; write one ",
        ),
        (
            {"drill": drill(scenario="test_node_reboot.py::test_node_boot[pve1]")},
            "21: there is no scenario 'test_node_reboot.py::test_node_boot'; did you mean ",
        ),
        (
            {"drill": drill(scenario="test_node_reboot.py::test_node_reboot")},
            "21: 'test_node_reboot.py::test_node_reboot' names no target; write it as ",
        ),
        (
            {"drill": drill(scenario="test_node_reboot.py::test_node_reboot[pve9]")},
            "21: there is no target 'pve9'; did you mean ",
        ),
        (
            {"drill": drill(red=[promise(("guests-boots", "k3s1"))])},
            "24: there is no promise 'guests-boots'; did you mean 'guests-boot'?",
        ),
        (
            {"drill": drill(follows=document()["drill"]["red"])},
            "29: guests-boot of k3s1 is named twice (line 23); keep only one of these two entries",
        ),
        ({"drill": drill(red=[])}, "22: 'red' is empty; give it at least one entry"),
        (
            {"drill": drill(waive={"helthy": "on purpose"})},
            "35: there is no guard 'helthy' to waive; did you mean 'healthy'?",
        ),
        ({"drill": drill(waive={"armed": "I may"})}, "35: there is no guard 'armed' to waive; "),
        ({"follows": [claim(EFI)]}, "46: uefi_guest_has_its_efi_disk of k3s1 is named twice "),
        (
            {"red": None},
            "14: a drift (deliberate misconfiguration) that makes no check fail cannot "
            "have 'drill'; list failing",
        ),
    ],
)
def test_what_is_wrong_is_told_with_line_and_remedy(
    tmp_path: Path, changes: dict[str, Any], said: str
) -> None:
    found = answer(tmp_path, **changes)
    assert any(line.startswith(said) for line in found), found


def test_every_problem_of_every_incident_is_told_at_once(tmp_path: Path) -> None:
    for name in ("one", "two"):
        tmp_path.joinpath(name).mkdir()
        tmp_path.joinpath(name, "incident.yaml").write_text("title: x\ndrifts: {}\nmore: 1\n")
    with pytest.raises(IncidentError) as caught:
        load_all(tmp_path, KNOWN)
    assert len(caught.value.problems) == 4


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("title: [", "1: invalid YAML: "),
        ("- a\n", "1: the file is not a YAML mapping; begin with "),
        ("title: a\ntitle: b\ndrifts: {}\n", "2: key 'title' is already on line 1"),
    ],
)
def test_what_is_no_incident_is_told(tmp_path: Path, text: str, said: str) -> None:
    tmp_path.joinpath("incident.yaml").write_text(text)
    with pytest.raises(IncidentError) as caught:
        load(tmp_path, KNOWN)
    found = [line.partition("incident.yaml:")[2] for line in caught.value.problems]
    assert any(line.startswith(said) for line in found), found


def test_where_there_is_none_nothing_is_good(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="there is no incident"):
        load_all(tmp_path, KNOWN)
    with pytest.raises(IncidentError, match="1: there is no such file"):
        load(tmp_path, KNOWN)


@pytest.mark.parametrize("kind", ["checks", "promises", "scenarios", "hosts"])
def test_ours_are_held_to_the_names_that_there_are(kind: str) -> None:
    """A check or scenario that somebody renames turns this red."""
    used = {
        "checks": "guests_fit_their_host",
        "promises": "nobody-killed",
        "scenarios": "test_maas_images.py::test_image_sync",
        "hosts": "docker1",
    }
    without = replace(KNOWN, **{kind: getattr(KNOWN, kind) - {used[kind]}})
    with pytest.raises(IncidentError, match=f"there is no {kind[:-1]} '{used[kind]}'"):
        load_all(ROOT / "incidents", without)


def test_the_outages_are_there_with_their_stories() -> None:
    assert set(OURS) == {
        *("2025-07-27-addresses-moved", "2025-07-29-maas-killed", "2025-12-07-missing-efi-disk"),
        *("2026-04-13-nas-mounts-after-power-loss", "hypervisor-down"),
        "2026-05-24-outlets-never-cycled",
    }
    for name, incident in OURS.items():
        story = ROOT.joinpath("incidents", name, "README.md").read_text()
        assert [drift for drift in incident.drifts if f"`{drift}`" not in story] == []


def test_the_set_has_drills_compound_ills_and_harmless_changes() -> None:
    assert sum(case.drift.drill is not None for case in CASES) >= 5
    assert sum(case.drift.harmless for case in CASES) >= 2
    assert sum(len({claim.check for claim in case.drift.red}) > 1 for case in CASES) >= 3


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("case", CASES, ids=lambda case: case.id)
def test_what_a_drift_declares_is_an_inventory(case: IncidentReplayCase, tmp_path: Path) -> None:
    drill = case.drift.drill
    values = {**case.drift.declares, **(drill.declares if drill else {})}
    file = ROOT / "inventory/rack.yaml"
    written = inventory_with_changes(file, values, tmp_path)
    assert (written == file) is not bool(values)
    load_inventory(written)


@pytest.mark.extended
def test_what_leads_nowhere_cannot_be_declared(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="cannot set budget: there is no guests/k3s9"):
        inventory_with_changes(ROOT / "inventory/rack.yaml", {"guests/k3s9/budget": "9s"}, tmp_path)


def test_one_is_chosen_by_name() -> None:
    (one,) = select_cases(CASES, "hypervisor-down", "loopback-name")
    assert one.id == "hypervisor-down@loopback-name"
    assert len(select_cases(CASES, "hypervisor-down", None)) > 3
    with pytest.raises(UsageError, match="no incident 'hypervisor-dwn'; did you mean"):
        select_cases(CASES, "hypervisor-dwn", None)
    with pytest.raises(UsageError, match="has no drift 'loopback'; did you mean"):
        select_cases(CASES, "hypervisor-down", "loopback")


@pytest.mark.parametrize(
    "case", [it for it in CASES if it.drift.decision == "no-go"], ids=lambda it: it.id
)
def test_what_forbids_an_act_harms_it(case: IncidentReplayCase) -> None:
    """Otherwise the replay says go, which shows only after minutes on a rack."""
    act = parse_act(case.drift.before, RACK)
    forbidding = {
        name
        for name, check in EVERY_CHECK.items()
        for mark in check.pytestmark
        if mark.name == "claim"
        and mark.kwargs.get("severity", "critical") == "critical"
        and act.is_harmed(tuple(mark.kwargs.get("harms", ())))
    }
    assert forbidding & {claim.check for claim in case.drift.red}
