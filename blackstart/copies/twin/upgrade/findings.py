"""Turn the result of an upgrade on a twin into findings, summary lines and JSON."""

from collections.abc import Iterator
from typing import Any

from blackstart.copies.twin.coverage import assess_modified_twin, coverage_document, describe_counts
from blackstart.copies.twin.findings import TwinFindingFactory
from blackstart.copies.twin.loss import UPGRADE_CLAIMS, UPGRADE_INSTALLS, TwinRegression
from blackstart.copies.twin.upgrade.trial import TwinUpgradeTrial
from blackstart.model.outages.operation import UPGRADE
from blackstart.model.results.finding import Finding
from blackstart.model.results.fixes import Fix
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.predict.upgrades.model import summarise_upgrade_size


def findings(trial: TwinUpgradeTrial, command: str) -> Iterator[Finding]:
    """Yield the findings of the upgrade's checks; ``command`` runs the same test again."""

    details = (*_changes(trial), *(f"prompt: {prompt}" for prompt in trial.prompts))
    report = TwinFindingFactory(trial, UPGRADE_CLAIMS, harms=(UPGRADE,), details=details)
    for loss in report.losses:
        yield report.of_loss(loss, fix="" if loss.lack else _fix(loss, trial, command))
    if UPGRADE_INSTALLS not in trial.compared:
        if not report.losses:
            problem = "the upgrade was not tried, because the twin was not ready for it"
            yield report.finding(UPGRADE_INSTALLS, Verdict.UNPROVEN, problem=problem)
    elif trial.upgrade is not None and trial.upgrade.is_empty:
        yield report.finding(UPGRADE_INSTALLS, Verdict.PASS, not_applicable="no package is pending")
    else:
        yield from report.passes()


def _fix(loss: TwinRegression, trial: TwinUpgradeTrial, command: str) -> str:
    if loss.fix:
        return Fix.parse(loss.fix).on(trial.name)
    if trial.last.logged_in:
        return f"do not upgrade {trial.name} yet; try a fix in the twin: {command} --shell"
    return f"do not upgrade {trial.name} yet; put the suspect package on hold, then: {command}"


def _changes(trial: TwinUpgradeTrial) -> Iterator[str]:
    if (upgrade := trial.upgrade) is None:
        return
    if upgrade.packages:
        yield f"packages: {join_first_names(f'{it.name} {it.version}' for it in upgrade.packages)}"
    if upgrade.removed:
        yield f"removals: {join_first_names(upgrade.removed)}"
    yield from upgrade.notes


def summary(trial: TwinUpgradeTrial) -> Iterator[str]:
    """Yield what was installed in the twin, and what the real upgrade would ask."""
    upgrade, release = trial.upgrade, f" to {trial.release}" if trial.release else ""
    if upgrade is None or UPGRADE_INSTALLS not in trial.compared:
        yield f"the twin of {trial.name} could not be upgraded{release}"
    elif upgrade.is_empty:
        yield f"the twin of {trial.name} was not upgraded, because no package is pending"
    else:
        kernel = f"; it booted kernel {trial.booted_kernel}" if trial.booted_kernel else ""
        size = summarise_upgrade_size(upgrade)
        counts = describe_counts(assess_modified_twin(trial), trial)
        yield f"the twin of {trial.name} was upgraded{release} ({size}){kernel}{counts}"
    if trial.prompts:
        yield f"the upgrade of {trial.name} will ask: {join_first_names(trial.prompts, 2)}"


def document(trial: TwinUpgradeTrial) -> dict[str, Any]:
    """Return the upgrade's part of a twin's JSON. URLs are left out, as some contain a token."""
    upgrade = trial.upgrade
    return {
        "release": trial.release or None,
        "installed": UPGRADE_INSTALLS in trial.compared,
        "packages": [
            {"name": it.name, "old": it.replaces, "new": it.version}
            for it in (upgrade.packages if upgrade else ())
        ],
        "removed": [*upgrade.removed] if upgrade else [],
        "prompts": [*trial.prompts],
        "kernel": trial.booted_kernel or None,
        "coverage": coverage_document(assess_modified_twin(trial)),
    }
