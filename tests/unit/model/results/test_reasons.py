"""The manual explains each judgement that a drill makes itself."""

from blackstart.model.results.reasons import PLAIN_NAMES, EngineVerdictReason, with_plain_name
from tests.support.paths import ROOT

PAGE = ROOT / "docs/reference/verdicts.md"
HEAD = "| shown as | stored as | verdict | meaning |\n|---|---|---|---|\n"


def test_docs_table_lists_every_reason_for_a_drill_verdict_with_its_meaning() -> None:
    table = "".join(
        f"| {PLAIN_NAMES.get(name, name)} | `{name}` | {name.verdict} | {name.meaning} |\n"
        for name in EngineVerdictReason
    )
    assert f"{HEAD}{table}\n" in PAGE.read_text(), f"{PAGE} needs:\n{HEAD}{table}"


def test_only_the_leading_name_of_a_reason_is_replaced() -> None:
    assert with_plain_name("healed [nas]: healed [nas]") == "no self-recovery [nas]: healed [nas]"
    for text in ("guests-boot [web]: web is stopped", "record of healed [nas]"):
        assert with_plain_name(text) == text


def test_verdict_reason_names_written_by_earlier_releases_are_still_defined() -> None:
    assert {
        *("fault-bit", "fault-lasted", "dead-man", "halted", "record", "invariants", "recovered"),
        "lease-lost",
        *("blast-radius", "scenario", "stop-condition", "boot", "reverted"),
    } <= set(EngineVerdictReason)
