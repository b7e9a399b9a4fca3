"""Answer the first questions about a site, for ``blackstart status`` and the status page."""

from collections.abc import Callable
from datetime import datetime
from typing import NamedTuple

from blackstart.model.outages.operation import REBOOT, PlannedOperation
from blackstart.model.results.finding import decide
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.ages import format_age
from blackstart.model.values.text import join_first
from blackstart.reports.history.hosts import WORST_FIRST, VerificationMethod
from blackstart.reports.history.proofs import LAPSES, MAX_AGE, ProofState, ScenarioProof
from blackstart.reports.history.status import MAX_NAMES, StoredSiteStatus
from blackstart.reports.history.verifications import describe_problem

type TimeFormatter = Callable[[datetime, datetime], str]
_QUALIFIED = frozenset({*LAPSES, ProofState.FLAKY, ProofState.SLOWER, ProofState.RETESTED})
"""The states that the verdict of the latest drill does not imply."""


class RebootAnswer(NamedTuple):
    """Whether some ``nodes`` are safe to reboot, and whether to run ``verify`` first."""

    verdict: Verdict
    word: str
    reason: str
    needs_verify: bool = False
    nodes: str = ""


def answer_reboots(
    status: StoredSiteStatus, when: TimeFormatter = format_age
) -> list[RebootAnswer]:
    """Return an answer for each group of nodes that share one, the worst first."""
    groups: dict[RebootAnswer, list[str]] = {}
    for node in status.inventory.nodes:
        groups.setdefault(_answer_reboot(status, node, when), []).append(node)
    answers = (key._replace(nodes=join_first(nodes, MAX_NAMES)) for key, nodes in groups.items())
    return sorted(answers, key=lambda answer: WORST_FIRST.index(answer.verdict))


def _answer_reboot(status: StoredSiteStatus, node: str, when: TimeFormatter) -> RebootAnswer:
    if status.history.running:
        return RebootAnswer(Verdict.UNPROVEN, "WAIT", "not while a drill is running")
    reboot = PlannedOperation(kind=REBOOT, node=node)
    decision = decide(status.findings, reboot, status.inventory, status.today)
    if problems := decision.blockers or decision.unseen:
        return RebootAnswer(decision.verdict, decision.word.upper(), describe_problem(problems[0]))
    reason = "not verified yet"
    if status.last is not None and decision.verdict is Verdict.PASS:
        reason = f"verified {when(status.last.taken_at, status.now)}"
        if status.now - status.last.taken_at <= MAX_AGE:
            return RebootAnswer(Verdict.PASS, "GO", reason)
    results = next((host.results for host in status.hosts if host.name == node), {})
    if (drill := results.get(VerificationMethod.DRILL)) and drill.verdict is Verdict.PASS:
        reason = f"came back {when(drill.at, status.now)}"
        return RebootAnswer(Verdict.PASS, "PASS", reason, needs_verify=True)
    return RebootAnswer(Verdict.UNPROVEN, "UNPROVEN", reason, needs_verify=True)


def describe_proof(proof: ScenarioProof, now: datetime, when: TimeFormatter = format_age) -> str:
    """Say what a scenario's latest drill showed, when it last passed, and what that proves."""
    drill, passed_at = proof.line.reported_drill, proof.line.last_passed_at
    text = f"passed {when(drill.started, now)}"
    if drill.verdict is not Verdict.PASS:
        word = "REFUSED" if drill.refused else drill.verdict.upper()
        last_pass = f"last passed {when(passed_at, now)}" if passed_at else "never passed"
        text = f"{word} {when(drill.started, now)}, {last_pass}"
    return f"{text} ({proof.state})" if proof.state in _QUALIFIED else text
