"""The manual explains each judgement that a drill makes itself."""

from __future__ import annotations

from pathlib import Path

from blackstart.model.reasons import Reason

PAGE = Path(__file__).parents[3] / "docs/faults.md"
HEAD = "| judgement | verdict | meaning |\n|---|---|---|\n"


def test_the_manual_has_a_row_for_each_reason() -> None:
    table = "".join(f"| `{it}` | {it.verdict} | {it.meaning} |\n" for it in Reason)
    assert f"{HEAD}{table}\n" in PAGE.read_text(), f"docs/faults.md needs:\n{HEAD}{table}"


def test_judgement_names_of_released_journals_still_exist() -> None:
    assert {
        *("fault-bit", "fault-lasted", "dead-man", "halted", "record", "invariants", "recovered"),
        *("blast-radius", "scenario", "stop-condition", "boot", "reverted"),
    } <= set(Reason)
