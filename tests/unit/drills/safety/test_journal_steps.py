"""The journal's typed steps: what they store, what they read, and that nothing bypasses them."""

import re
from contextlib import closing
from pathlib import Path

import pytest
from pydantic import ValidationError

import blackstart
from blackstart.drills.safety.journal import DrillJournal, DrillJournalEntry, read
from blackstart.drills.safety.journal_data import JournalStep
from blackstart.drills.safety.journal_steps import DrillBegin, DrillEnd, FaultHeld, FaultPlanned
from blackstart.model.results.verdict import Verdict
from tests.support.reports.drill_directory import ScriptedClock

PACKAGE = Path(blackstart.__file__).parent
RELEASED = PACKAGE.parent / "tests/released"


def test_step_is_stored_under_its_keys_and_read_back_by_type(tmp_path):
    with closing(DrillJournal(tmp_path, ScriptedClock())) as journal:
        DrillBegin(site="lab", budget_s=1.0, subjects=[], run_id="", slowness=1.0).write_to(journal)
        journal.write("step.of-a-later-version", value=1)
        DrillEnd(verdict=Verdict.FAIL, refused=()).write_to(journal)
    stored = read(journal.path)
    assert stored.entries[0].data == {"site": "lab", "budget_s": 1.0, "subjects": []}
    assert stored.entries[2].data == {"verdict": "fail", "refused": []}
    assert [*map(type, stored.steps)] == [DrillBegin, JournalStep, DrillEnd]
    assert stored.last(DrillEnd).verdict is Verdict.FAIL
    assert stored.first(FaultHeld) is None
    assert stored.first_or_default(FaultHeld).withheld_s == 0.0


def test_unreadable_field_does_not_hide_the_others():
    plan = FaultPlanned.from_document({"plan": {"fault": "reboot", "later_s": [1]}}).plan
    assert plan.fault == "reboot"
    with pytest.raises(ValidationError):
        _ = plan.later_s
    with pytest.raises(KeyError):
        _ = FaultPlanned.from_document({}).plan


def test_every_field_of_every_released_journal_can_be_read():
    steps = [step for file in RELEASED.rglob("journal.jsonl") for step in read(file).steps]
    assert len({*map(type, steps)}) > 20
    for step in steps:
        for name in step._fields:
            getattr(step, name)


def test_entry_is_opaque_to_mypy_so_that_no_source_can_index_it():
    assert DrillJournalEntry.__annotations__["data"] is object


def test_no_source_names_a_declared_step_or_takes_its_raw_data():
    names = "|".join(re.escape(kind.step) for kind in JournalStep.declared)
    bypass = re.compile(rf'(write|\.of)\(\s*"({names})"|\.step [!=]= "|\.document\(\)(\[|\.get)')
    sources = (file for file in PACKAGE.rglob("*.py") if file.name != "journal_data.py")
    assert [file.name for file in sources if bypass.search(file.read_text())] == []
