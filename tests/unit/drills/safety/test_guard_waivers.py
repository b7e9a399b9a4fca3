"""Waivers: by name, per run, with a reason; and never of what no reason overrules."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drills.safety.guard import (
    GUARDS,
    NEVER_WAIVED,
    SafetyGuardContext,
    check_waivers,
    guard_names,
    run_guards,
)
from blackstart.errors import UsageError
from tests.support.drills.guard_inputs import answer, request_for
from tests.support.paths import ROOT

DOCUMENT = ROOT / "docs/reference/guards.md"


def waiving(request: SafetyGuardContext, **waive: str) -> SafetyGuardContext:
    named = {name.replace("_", "-"): reason for name, reason in waive.items()}
    return replace(request, terms=replace(request.terms, waive=named))


def test_waiving_one_safety_guard_leaves_the_other_guards_in_force(tmp_path: Path) -> None:
    def lose_a2(world: object) -> None:
        world.nodes["a2"].up_at = 1e9  # type: ignore[attr-defined]

    request = request_for(tmp_path, spoil=lose_a2)
    assert answer("healthy", request).blocks_drill
    waived = answer("healthy", waiving(request, healthy="replay of 2025-12-07"))
    assert not waived.blocks_drill
    assert waived.waived == "replay of 2025-12-07"
    assert waived.display_text.endswith("(waived: replay of 2025-12-07)")
    assert answer("quorum", waiving(request, healthy="replay")).blocks_drill


@pytest.mark.parametrize("name", sorted(NEVER_WAIVED))
def test_waiving_a_non_waivable_guard_is_a_usage_error(tmp_path: Path, name: str) -> None:
    with pytest.raises(UsageError, match=f"the guard '{name}' cannot be waived"):
        check_waivers({name: "because"})
    request = request_for(tmp_path, armed=None)
    with pytest.raises(UsageError):
        run_guards(replace(request, terms=replace(request.terms, waive={name: "because"})))


def test_waiving_an_unknown_guard_suggests_a_similar_name() -> None:
    with pytest.raises(UsageError, match="there is no guard 'helthy' to waive; did you mean 'h"):
        check_waivers({"helthy": "because"})


@pytest.mark.parametrize("reason", ["", "  "])
def test_waiver_without_a_reason_is_a_usage_error(reason: str) -> None:
    with pytest.raises(UsageError, match="waived without a reason; write ups=REASON"):
        check_waivers({"ups": reason})


def test_guard_names_are_unique_and_include_the_non_waivable_ones() -> None:
    assert len(set(guard_names())) == len(GUARDS)
    assert set(guard_names()) >= NEVER_WAIVED - {"lease"}


def test_docs_list_every_guard_in_evaluation_order() -> None:
    rows = re.findall(r"^\| `([a-z-]+)` \|", DOCUMENT.read_text(), flags=re.M)
    assert tuple(name for name in rows if name != "lease") == guard_names()
    assert "lease" in rows


def test_docs_mark_exactly_the_non_waivable_guards() -> None:
    for line in DOCUMENT.read_text().splitlines():
        match = re.match(r"\| `([a-z-]+)` \|", line)
        if match:
            assert line.rstrip().endswith("| no |") is (match[1] in NEVER_WAIVED), line
