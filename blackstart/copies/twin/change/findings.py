"""Turn the result of a change on a twin into findings, summary lines and JSON."""

from collections.abc import Iterator
from typing import Any

from blackstart.copies.twin.blame.examiner import clean
from blackstart.copies.twin.change.model import APPLIES, CLAIMS
from blackstart.copies.twin.change.trial import TwinChangeTrial
from blackstart.copies.twin.coverage import assess_modified_twin, coverage_document, describe_counts
from blackstart.copies.twin.findings import TwinFindingFactory
from blackstart.copies.twin.loss import TwinRegression
from blackstart.model.results.finding import Finding
from blackstart.model.results.fixes import Fix
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.changes import join_first_names

NAMES_IN_SUMMARY = 3


def findings(trial: TwinChangeTrial, command: str) -> Iterator[Finding]:
    """Yield the findings of the change's checks; ``command`` runs the same test again."""

    report = TwinFindingFactory(trial, CLAIMS, details=tuple(_effects(trial, 20)))
    for loss in report.losses:
        yield report.of_loss(loss, fix="" if loss.lack else _fix(loss, trial, command))
    if not report.losses and not trial.compared >= CLAIMS.keys():
        problem = "the change was not tried, because the twin was not ready for it"
        yield report.finding(APPLIES, Verdict.UNPROVEN, problem=problem)
        return
    yield from report.passes()


def _fix(loss: TwinRegression, trial: TwinChangeTrial, command: str) -> str:
    if loss.fix:
        return Fix.parse(loss.fix).as_advice("add to the change")
    if trial.last.logged_in:
        return f"do not apply the change yet; examine the changed twin: {command} --shell"
    return f"do not apply the change to {trial.name}; correct it, then: {command}"


def _effects(trial: TwinChangeTrial, most: int | None) -> Iterator[str]:
    if trial.effects is not None:
        yield from map(clean, trial.effects.lines(most))
    if trial.warnings:
        yield join_first_names(trial.warnings, most)


def summary(trial: TwinChangeTrial) -> Iterator[str]:
    """Yield what the change did to the twin."""
    run = trial.run_of_change
    if run is None or not run.has_reached_twin:
        yield f"the twin of {trial.name} was not changed"
        return
    if trial.effects is not None:
        found = "; ".join(_effects(trial, NAMES_IN_SUMMARY))
        nothing = "no difference in packages, /etc, units, ports, containers or mounts"
        yield f"the change on the twin of {trial.name}: {found or nothing}"
    if counts := describe_counts(assess_modified_twin(trial), trial):
        yield f"the changed twin of {trial.name} was compared{counts}"
    if trial.repaired:
        subjects = join_first_names((it.subject for it in trial.repaired), NAMES_IN_SUMMARY)
        yield f"the change repairs what {trial.name} would lose in a reboot today: {subjects}"


def document(trial: TwinChangeTrial) -> dict[str, Any]:
    """Return the change's part of a twin's JSON."""
    run, effects = trial.run_of_change, trial.effects
    changes = effects.changes if effects else None
    return {
        "applied": APPLIES in trial.compared,
        "exit_code": run.exit_code if run else None,
        "downloaded": trial.downloaded,
        "effects": [*_effects(trial, None)],
        "units": [*effects.units] if effects else [],
        "files": changes.files if changes else {},
        "packages": changes.model_dump(mode="json", include={"added", "removed", "changed"})
        if changes
        else {},
        "repaired": [it.subject for it in trial.repaired],
        "coverage": coverage_document(assess_modified_twin(trial)),
    }
