"""The conditions that the guards ``witness`` and ``practised`` apply to power switches."""

import shlex
from pathlib import Path

from blackstart.drills.faults.outlets import recorded_switch
from blackstart.drills.safety.guards.base import (
    GuardResult,
    PermissionRefusalMessage,
    SafetyGuardApproval,
    SafetyGuardContext,
)
from blackstart.drills.safety.journal import (
    ParsedDrillJournal,
    journals,
    read,
    recorded_verdict,
)
from blackstart.drills.safety.journal_steps import (
    DrillBegin,
    FaultInactive,
    FaultPlanned,
    JudgementMade,
)
from blackstart.errors import JournalError
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Verdict
from blackstart.runtime.invocation import blackstart_command


def require_timer_or_person(request: SafetyGuardContext) -> GuardResult:
    """Refuse a cut through a switch or BMC without a timer, unless a person attends."""
    plan = request.plan
    if plan.power_on_errors:
        return "; ".join(plan.power_on_errors.values())
    untimed = ", ".join(node for node in plan.nodes_down if plan.back_on_by[node] != "timer")
    if not untimed:
        return SafetyGuardApproval(
            "a timer in each power switch restores the power, even if blackstart dies"
        )
    if request.terms.attended:
        return SafetyGuardApproval(f"someone is attending and can restore the power of {untimed}")
    return PermissionRefusalMessage(
        f"no timer restores the power of {untimed}, so it would stay off if blackstart or the "
        "network failed; stay beside the machines and add --attended"
    )


def require_proven_switches(request: SafetyGuardContext) -> str | None:
    """Refuse, unless a person attends, a switch that is not yet known to cut exactly its node."""
    if request.terms.attended:
        return None
    site = request.site.inventory.site
    unproven = [
        node
        for node, identity in request.plan.power_switches.items()
        if not is_switch_proven(request.terms.drills, site, node, identity)
    ]
    if not unproven:
        return None
    first = shlex.join(
        ["drill", "-k", f"test_power_cut[{unproven[0]}]", "--arm", site, "--attended"]
    )
    return PermissionRefusalMessage(
        f"no drill has shown that the present power switch of {', '.join(unproven)} cuts that "
        "node and nothing else. Stay beside the machines for one power cut of each: "
        f"{blackstart_command(first)}"
    )


def is_switch_proven(drills: Path, site: str, node: str, identity: str) -> bool:
    """Return whether this switch is known to cut the power of exactly this node.

    It is if a power cut of the node through it has passed; this guard ensures that the first one is
    attended. A cold start is no proof, because all nodes go down in it. The proof is withdrawn by a
    later cut or cold start that casts doubt on it, or that used another switch. Damaged journals
    are skipped.
    """
    for journal in reversed(tuple(journals(drills))):
        try:
            reading = read(journal)
        except JournalError:
            continue
        if not any(begin.site == site for begin in reading.all(DrillBegin)):
            continue
        plans = [planned.plan for planned in reading.all(FaultPlanned)]
        for plan in plans:
            used = recorded_switch(plan.document(), node)
            if used is None:
                continue
            if used != identity or _casts_doubt(reading):
                return False
            passed = recorded_verdict(reading) is Verdict.PASS
            if passed and plan.fault == "power-cut" and len(plans) == 1:
                return True
    return False


def _casts_doubt(reading: ParsedDrillJournal) -> bool:
    """Return whether a drill's cut had no effect, hit something else or left a node down."""
    harms = (
        EngineVerdictReason.OUTSIDE_RADIUS,
        EngineVerdictReason.STOP_CONDITION,
        EngineVerdictReason.NOT_REVERTED,
    )
    try:
        judged = [step.judgement.name for step in reading.all(JudgementMade)]
    except ValueError:  # written by another version
        return True
    return bool(reading.first(FaultInactive)) or any(name in harms for name in judged)
