"""What a journal may contain: every step that a release wrote, and nothing else."""

from typing import Any

import pytest
from pydantic import ValidationError

from blackstart.drills.faults.base import PLAN
from blackstart.drills.faults.steps import example_steps, step_classes_by_kind
from blackstart.model.faults.steps import FaultStep, HostCommandStep, UndoStep
from blackstart.practice.simulation.command_patterns import recognise_step

RELEASED_UNDO = [
    {"kind": "start-unit", "unit": "nfs-server.service"},
    {"kind": "end-own-unit", "unit": "blackstart-fill-memory.service"},
    {"kind": "drop-nft-table", "table": "blackstart_nas_block"},
    {"kind": "unmount", "path": "/run/blackstart/memory"},
    {"kind": "reexport", "path": "/srv/media", "client": "10.0.0.0/24", "options": "rw"},
    {"kind": "start-guest", "vmid": 101, "tool": "qm", "mac": None},
    {"kind": "remove-fill", "path": "/var/.blackstart-fill"},
    {"kind": "set-clock-right"},
    {"kind": "undo-own", "line": "rm -f /run/mark", "proven_by": "! test -e /run/mark"},
]


def stored(*undo: dict[str, Any]) -> dict[str, Any]:
    named = {"fault": "any", "target": "a1", "reversibility": "reversible"}
    return {**named, "blast_radius": [], "rescue": [], "undo": list(undo)}


def test_undo_steps_written_by_earlier_releases_load_and_serialize_unchanged() -> None:
    plan = PLAN.validate_python(stored(*RELEASED_UNDO))
    assert PLAN.dump_python(plan, mode="json")["undo"] == RELEASED_UNDO
    assert PLAN.validate_json(PLAN.dump_json(plan)) == plan


def test_every_fault_and_undo_step_type_of_earlier_releases_is_still_registered() -> None:
    assert {"redeploy", "destroy-copy", "remove-network", "remove-files"} <= set(
        step_classes_by_kind(UndoStep)
    )
    assert {
        *("stop-unit", "restart-unit", "drop-port", "unexport", "fill-memory", "stop-guest"),
        *("fill-disk", "shift-clock", "isolate-network", "restore-copy", "start-copy"),
        *("restore-files", "run-own"),
    } <= set(step_classes_by_kind(FaultStep))


def test_every_fault_step_class_is_registered_under_its_own_type_name() -> None:
    assert {type(step) for step in example_steps()} <= set(
        step_classes_by_kind(HostCommandStep).values()
    )


class Reboots(UndoStep):
    """Exists in this process, and no fault of the table has it."""

    kind: str = "reboots"

    def command(self) -> str:
        return "reboot"

    proof = command


@pytest.mark.parametrize(
    "undo",
    [
        {"kind": "reboots"},
        {"kind": "stop-unit", "unit": "ssh.service"},
        {"kind": "remove-fill", "path": "/etc/passwd"},
        {"kind": "set-clock-right", "line": "reboot"},
        {"unit": "ssh.service"},
    ],
)
def test_loading_a_stored_fault_plan_rejects_an_unknown_or_unsafe_undo_step(
    undo: dict[str, Any],
) -> None:
    with pytest.raises(ValidationError):
        PLAN.validate_python(stored(undo))


@pytest.mark.parametrize("example", example_steps(), ids=lambda step: step.kind)
def test_simulator_maps_a_shell_command_to_its_fault_step_only_on_an_exact_match(
    example: FaultStep | UndoStep,
) -> None:
    assert recognise_step(example.command()) == (example, "command")
    assert recognise_step(f"{example.command()}; reboot") is None
