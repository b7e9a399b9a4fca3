"""Fold a drill's journal into five Allure steps: guards, fault, undo, recovery and assertions."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from blackstart.drills.safety.journal_data import JournalStep
from blackstart.drills.safety.journal_steps import (
    DrillJudged,
    FactsCompared,
    FaultActive,
    FaultInactive,
    FaultProof,
    GuardAnswer,
    PhaseBegin,
    PhaseEnd,
    RecoverEnded,
    RevertProven,
    ScenarioNote,
    SuiteRan,
)
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict, worst
from blackstart.observe.suites.model import SuiteTestOutcome
from blackstart.reports.drill.directory import RecordedDrill
from blackstart.reports.drill.facts import facts_of
from blackstart.reports.drill.key_points import key_points_of
from blackstart.reports.drill.questions import rows_of_drill
from blackstart.reports.drill.recovery_times import unrecovered_subjects
from blackstart.reports.drill.summary import DrillSummary

GUARDS, FAULT, UNDO, RECOVERY, ASSERTIONS = "guards", "fault", "undo", "recovery", "assertions"
_STAGES = {
    "guard": GUARDS,
    "arm": FAULT,
    "revert": UNDO,
    "recover": RECOVERY,
    FactsCompared.step: ASSERTIONS,  # the phase "judge" first waits for the hosts to recover
}
"""The phase or journal step with which each stage begins."""
_PROOFS = {
    FaultActive: ("took effect", Verdict.PASS),
    FaultInactive: ("had no effect", Verdict.UNPROVEN),
    RevertProven: ("confirmed", Verdict.PASS),
}
_SUITE_VERDICTS = {
    SuiteTestOutcome.PASSED: Verdict.PASS,
    SuiteTestOutcome.FAILED: Verdict.FAIL,
    SuiteTestOutcome.UNPROVEN: Verdict.UNPROVEN,
}


@dataclass
class AllureStep:
    """A step of a drill. One without a verdict is skipped, and ``message`` explains a failure.

    Times are Unix times on the site's clock; a step without them is a result of its parent.
    ``position`` is its start on the test's clock, which differs for a simulated site.
    """

    title: str
    verdict: Verdict | None
    message: str = ""
    began: float | None = None
    ended: float | None = None
    steps: list[AllureStep] = field(default_factory=list)
    position: float = 0.0


def allure_phase_steps(
    recorded: RecordedDrill, summary: DrillSummary, phase_starts: Iterator[float]
) -> list[AllureStep]:
    """Return the stages that a drill has reached, in order.

    Takes one time on the test's clock from ``phase_starts`` for each phase, while there are any.
    """
    stages = _split_journal(recorded, phase_starts)
    if GUARDS in stages:
        refusals = [AllureStep(reason, Verdict.UNPROVEN) for reason in summary.refused]
        _add_results(stages[GUARDS], refusals)
    if FAULT in stages:
        stages[FAULT].title += f": {facts_of(summary, recorded.directory).describe_faults()}"
    for failure in summary.judgements_with(Verdict.FAIL):
        if failure.name == EngineVerdictReason.NOT_REVERTED and UNDO in stages:
            _add_results(stages[UNDO], [_judgement_step(failure)])
    if RECOVERY in stages:
        _describe_recovery(stages[RECOVERY], recorded, summary)
    judgements = [
        result for result in summary.invariants if result.name != EngineVerdictReason.SAME_TEST
    ]
    if stages and judgements:
        last = [*stages.values()][-1]
        instant = AllureStep("", Verdict.PASS, "", last.ended, last.ended, position=last.position)
        assertions = stages.setdefault(ASSERTIONS, instant)
        assertions.title = f"{ASSERTIONS}: {_count_results(judgements)}"
        _add_results(assertions, _invariant_steps(judgements))
    return [*stages.values(), *_recover_steps(recorded.recover_entries)]


def _split_journal(recorded: RecordedDrill, phase_starts: Iterator[float]) -> dict[str, AllureStep]:
    """Return each stage by name. It lasts until the next one, and has its phases and events."""
    stages: dict[str, AllureStep] = {}
    stage = AllureStep("", None)  # what precedes the guards is not shown
    phase = stage
    position = 0.0
    for entry in recorded.drill_entries:
        is_phase = isinstance(entry, PhaseBegin)
        name = entry.phase if isinstance(entry, PhaseBegin) else entry.step
        stage.ended = entry.wall
        if is_phase:
            position = next(phase_starts, entry.wall)
            phase = AllureStep(name, Verdict.UNPROVEN, began=entry.wall)
        title = _STAGES.get(name)
        if title is not None and title not in stages:
            stage = AllureStep(title, Verdict.PASS, "", entry.wall, entry.wall, position=position)
            stages[title] = stage
        elif is_phase and name != "judge":
            stage.steps.append(phase)
        elif isinstance(entry, PhaseEnd):
            phase.ended = entry.wall
            if entry.ended == "done":
                phase.verdict = Verdict.PASS
            else:
                stage.verdict = Verdict.UNPROVEN
        else:
            events = list(_describe_entry(entry))
            for event in events:
                event.began = entry.wall
                event.ended = entry.wall
            _add_results(stage, events)
    if recorded.end_entry is None and not recorded.journal.first(DrillJudged):
        stage.verdict = Verdict.UNPROVEN
        stage.message = "the journal does not record the end of this step"
    return stages


def _describe_entry(entry: JournalStep) -> Iterator[AllureStep]:
    if isinstance(entry, FaultProof):
        prefix, verdict = _PROOFS[type(entry)]
        yield AllureStep(f"{prefix}: {entry.proof}", verdict)
    elif isinstance(entry, ScenarioNote):
        yield AllureStep(entry.text, Verdict.PASS)
    elif isinstance(entry, GuardAnswer) and entry.refusal and entry.waived:
        yield AllureStep(f"waived {entry.guard}: {entry.refusal}", None)
    elif isinstance(entry, SuiteRan):
        for test, outcome, message in entry.results:
            title = f"{test} {entry.when} the fault: {outcome}"
            yield AllureStep(title, _SUITE_VERDICTS.get(outcome), message)


def _describe_recovery(stage: AllureStep, recorded: RecordedDrill, summary: DrillSummary) -> None:
    """Add the rows of the verdict to the stage, and the recovery time if all of them passed."""
    if unrecovered_subjects(summary.probes):
        stage.verdict = summary.verdict
    rows = rows_of_drill(recorded, summary)
    _add_results(stage, [AllureStep(str(row), row.verdict) for row in rows])
    if stage.verdict is Verdict.PASS:
        stage.title += f": {key_points_of(recorded, summary).recovery}"


def _add_results(stage: AllureStep, results: list[AllureStep]) -> None:
    """Add substeps to a stage, which is never shown as better than they are."""
    stage.steps += results
    stage.verdict = worst(step.verdict for step in (stage, *results) if step.verdict)


def _count_results(judgements: list[Judgement]) -> str:
    verdicts = [judgement.verdict for judgement in judgements if not judgement.not_applicable]
    if not verdicts:
        return "not applicable"
    return f"{verdicts.count(Verdict.PASS)} of {len(verdicts)} passed"


def _invariant_steps(judgements: list[Judgement]) -> list[AllureStep]:
    """Return a step for each invariant, with a substep for each target."""
    steps = []
    for name in dict.fromkeys(judgement.name for judgement in judgements):
        results = [judgement for judgement in judgements if judgement.name == name]
        targets = [*map(_judgement_step, results)]
        verdicts = [target.verdict for target in targets if target.verdict]
        title = f"{name}: {_count_results(results)}"
        steps.append(AllureStep(title, worst(verdicts) if verdicts else None, steps=targets))
    return steps


def _judgement_step(judgement: Judgement) -> AllureStep:
    if judgement.verdict is Verdict.PASS:
        verdict = None if judgement.not_applicable else Verdict.PASS
        return AllureStep(f"{judgement.target}: {judgement.reason}", verdict)
    message = "\n".join(dict.fromkeys((judgement.reason, *judgement.evidence)))
    return AllureStep(judgement.target, judgement.verdict, message)


def _recover_steps(entries: tuple[JournalStep, ...]) -> Iterator[AllureStep]:
    """Yield the step for a later ``blackstart recover``, if there was one."""
    if entries:
        holds = all(entry.holds for entry in entries if isinstance(entry, RecoverEnded))
        verdict = (
            Verdict.PASS if holds and isinstance(entries[-1], RecoverEnded) else Verdict.UNPROVEN
        )
        title = f"{UNDO}: reverted later by blackstart recover"
        yield AllureStep(title, verdict, "", entries[0].wall, entries[-1].wall, [], entries[0].wall)
