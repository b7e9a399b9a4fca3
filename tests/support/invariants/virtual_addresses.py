"""Drill evidence in which virtual addresses move between hosts."""

from dataclasses import replace
from typing import Any

from blackstart.drills.invariants import virtual_addresses_held
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.results.verdict import Judgement, Verdict
from tests.support.invariants.drill_evidence import ADDRESSES, MACS, good, put, seen, site

FAIL, PASS, UNPROVEN = Verdict.FAIL, Verdict.PASS, Verdict.UNPROVEN
VIP = "192.0.2.200"
NAMES = {"names": {"address": VIP, "held_by": ["box", "far"]}}


def shown(name: str, *more: str) -> Any:
    return seen({MACS[name]: (ADDRESSES[name], *more)}, f"agent of {name}")


def moved(virtual: Any = NAMES, *, after: tuple[str, ...] = ("far",)) -> DrillEvidence:
    """The box had the address before the fault; those of ``after`` have it now."""
    evidence = put(good(), "before", "guests.box.interfaces", shown("box", VIP))
    for name in after:
        evidence = put(evidence, "after", f"guests.{name}.interfaces", shown(name, f"{VIP}/32"))
    return replace(evidence, inventory=site(virtual_addresses=virtual))


def held(evidence: DrillEvidence) -> Judgement:
    (judged,) = virtual_addresses_held().judge(evidence)
    assert judged.target == "names"
    return judged


BROKEN = {
    "nobody has it": (moved(after=()), f"{VIP} is held by no host"),
    "two have it": (moved(after=("box", "far")), f"{VIP} is held by box and far"),
}
