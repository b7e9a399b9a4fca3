"""What is open in a journal blocks the next drill."""

import os
from pathlib import Path

import pytest

from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.open_faults import open_faults
from blackstart.errors import JournalError
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedClock

NAMED = {"fault": "reboot", "target": "a1"}
PLAN = {
    **NAMED,
    "reversibility": "self-healing",
    "blast_radius": ["a1", "box"],
    "rescue": ["# switch it on"],
    "undo": [{"kind": "start-unit", "unit": "nfs-server.service"}],
    "deadman": {"id": "one", "host": "a1", "lease_s": 20},
}


def journal_of(drills: Path, *steps: str, site: str = "lab") -> None:
    journal = DrillJournal(drills / "one", SimulatedClock(SimulatedFailures()))
    journal.write("drill.begin", site=site)
    for step in steps:
        if step == "fault.planned":
            journal.write(step, plan=PLAN)
        else:
            journal.write(step, **NAMED)
    journal.close()


@pytest.mark.parametrize(
    "after", [(), ("fault.injected",), ("fault.revert-unproven",), ("fault.revert-proven",)]
)
def test_fault_is_listed_as_unreverted_until_the_journal_records_it_closed(
    tmp_path: Path, after: tuple[str]
) -> None:
    journal_of(tmp_path, "fault.planned", *after)
    (found,) = open_faults(tmp_path, "lab")
    assert found.plan.undo[0].by_hand() == "systemctl start 'nfs-server.service'"
    assert found.plan.deadman == DeadManTimer("one", "a1", 20)
    assert "reboot on a1" in str(found)


def test_fault_closed_in_the_journal_is_not_listed_as_unreverted(tmp_path: Path) -> None:
    journal_of(tmp_path, "fault.planned", "fault.revert-proven", "fault.closed")
    assert open_faults(tmp_path, "lab") == ()


@pytest.mark.parametrize(
    "undo", [{"kind": "shell", "command": "rm -rf /"}, {"kind": "start-unit", "unit": "a; rm b"}]
)
def test_journal_with_an_unknown_or_unsafe_undo_raises_journal_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, undo: dict[str, str]
) -> None:
    monkeypatch.setitem(PLAN, "undo", [undo])
    journal_of(tmp_path, "fault.planned")
    with pytest.raises(JournalError, match="by hand"):
        open_faults(tmp_path, "lab")


def test_unreverted_faults_are_listed_newest_first(tmp_path: Path) -> None:
    journal = DrillJournal(tmp_path / "one", SimulatedClock(SimulatedFailures()))
    journal.write("drill.begin", site="lab")
    for target in ("a1", "a2", "a3"):
        journal.write("fault.planned", plan={**PLAN, "target": target})
    journal.write("fault.closed", fault="reboot", target="a2")
    journal.close()
    assert [fault.plan.target for fault in open_faults(tmp_path, "lab")] == ["a3", "a1"]


def test_list_of_unreverted_faults_excludes_other_sites(tmp_path: Path) -> None:
    journal_of(tmp_path, "fault.planned", site="home")
    assert open_faults(tmp_path, "lab") == ()


@pytest.mark.parametrize(
    ("step", "data"),
    [
        ("drill.begin", {}),
        ("fault.planned", {}),
        ("fault.planned", {"plan": None}),
        ("fault.planned", {"plan": "reboot"}),
        ("fault.planned", {"plan": {**PLAN, "wings": 2}}),
        ("fault.planned", {"plan": {**PLAN, "fault": "meteor", "undo": []}}),
        ("fault.closed", {}),
    ],
)
def test_journal_with_an_unexpected_structure_raises_journal_error(
    tmp_path: Path, step: str, data: dict[str, object]
) -> None:
    """Its chain is whole, and what it says more or less than ours may belong to the undo."""
    journal = DrillJournal(tmp_path / "one", SimulatedClock(SimulatedFailures()))
    if step != "drill.begin":
        journal.write("drill.begin", site="lab")
    journal.write(step, **data)
    journal.close()
    with pytest.raises(JournalError, match="by hand"):
        open_faults(tmp_path, "lab")


@pytest.mark.parametrize("kind", ["pipe", "directory", "link to itself", "link to nothing"])
def test_journal_that_is_not_a_regular_file_raises_journal_error(tmp_path: Path, kind: str) -> None:
    path = tmp_path / "one" / "journal.jsonl"
    path.parent.mkdir()
    if kind == "pipe":
        os.mkfifo(path)
    elif kind == "directory":
        path.mkdir()
    else:
        path.symlink_to(path if kind == "link to itself" else tmp_path / "gone")
    with pytest.raises(JournalError, match="one/journal"):
        open_faults(tmp_path, "lab")


def test_deeply_nested_json_in_a_journal_is_reported_as_damage(tmp_path: Path) -> None:
    (tmp_path / "one").mkdir()
    (tmp_path / "one" / "journal.jsonl").write_text("[" * 100_000 + "\n")
    with pytest.raises(JournalError, match="damaged"):
        open_faults(tmp_path, "lab")


def test_unparsable_journal_raises_journal_error(tmp_path: Path) -> None:
    (tmp_path / "one").mkdir()
    (tmp_path / "one" / "journal.jsonl").write_text("nonsense\n{}\n")
    with pytest.raises(JournalError):
        open_faults(tmp_path, "lab")
