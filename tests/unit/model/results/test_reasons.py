"""The manual explains each judgement that a drill makes itself."""

from __future__ import annotations

from blackstart.model.results.reasons import EngineVerdictReason
from tests.support.paths import ROOT

PAGE = ROOT / "docs/reference/verdicts.md"
HEAD = "| judgement | verdict | meaning |\n|---|---|---|\n"


def test_docs_table_lists_every_reason_for_a_drill_verdict_with_its_meaning() -> None:
    table = "".join(f"| `{it}` | {it.verdict} | {it.meaning} |\n" for it in EngineVerdictReason)
    assert f"{HEAD}{table}\n" in PAGE.read_text(), f"{PAGE} needs:\n{HEAD}{table}"


def test_verdict_reason_names_written_by_earlier_releases_are_still_defined() -> None:
    assert {
        *("fault-bit", "fault-lasted", "dead-man", "halted", "record", "invariants", "recovered"),
        "lease-lost",
        *("blast-radius", "scenario", "stop-condition", "boot", "reverted"),
    } <= set(EngineVerdictReason)
