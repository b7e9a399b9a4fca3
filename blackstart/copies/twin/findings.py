"""Turn the result of a trial into the findings of ``verify``."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from typing import Any

from blackstart.copies.twin.blame.remedy import needs_internet, twin_drill_command
from blackstart.copies.twin.comparison import check_of
from blackstart.copies.twin.coverage import assess_twin, describe_counts
from blackstart.copies.twin.loss import (
    BOOTS,
    CLAIMS,
    COMPLETE,
    GUESTS,
    RESEMBLES,
    UNCHANGED,
    TwinLimitation,
    TwinRegression,
)
from blackstart.copies.twin.trial import TwinBootTest
from blackstart.model.outages.operation import COLD_START
from blackstart.model.results.finding import Finding, FindingImpact, FindingOrigin, Severity
from blackstart.model.results.fixes import Fix
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.diagnosing.assessment import describe_consequences

OFFLINE_DRILL = (
    "to see whether it starts without the internet on the real host, run the drill "
    "test_restart_without_internet (docs/how-to/internet.md)"
)


def describe(loss: TwinRegression) -> str:
    """Return a loss in one line, with its cause and with why it is unproven."""
    text = loss.explanation
    if loss.power_cut_only:
        text = f"after a power cut, but not after a clean reboot, {text}"
    text += describe_consequences(loss.consequences, loss.problem)
    if loss.expired:
        text += f" (tolerated until {loss.expired.until})"
    return f"{text}; unproven, because {loss.lack.reason}" if loss.lack else text


def evidence_of(loss: TwinRegression, trial: TwinBootTest) -> tuple[str, ...]:
    """Return the evidence of a loss, with the screenshot if the twin got stuck."""
    is_stuck = any(line.startswith("console: ") for line in loss.evidence)
    if trial.screenshot and is_stuck and loss.check != GUESTS:  # a guest has its own
        return (*loss.evidence, f"screenshot: {trial.screenshot}")
    return loss.evidence


@dataclass(frozen=True, slots=True)
class TwinFindingFactory:
    """Builds a trial's findings for the checks in ``claims``; ``details`` are further evidence."""

    trial: TwinBootTest
    claims: Mapping[str, str]
    origin: FindingOrigin = FindingOrigin.MODIFIED_TWIN
    harms: tuple[str, ...] = ()
    details: tuple[str, ...] = ()

    @property
    def losses(self) -> list[TwinRegression]:
        """The trial's losses that belong to these checks."""
        return [loss for loss in self.trial.losses if loss.check in self.claims]

    def finding(self, check: str, verdict: Verdict, **more: Any) -> Finding:
        """Return a finding; ``more`` has further fields."""
        is_minor = check in (RESEMBLES, UNCHANGED)
        more.setdefault("harms", self.harms)
        return Finding(
            check=check,
            target=self.trial.name,
            verdict=verdict,
            severity=Severity.WARNING if is_minor else Severity.CRITICAL,
            breaks=FindingImpact.VISIBILITY if is_minor else FindingImpact.BOOT,
            claim=self.claims[check],
            origin=self.origin,
            **more,
        )

    def of_loss(self, loss: TwinRegression, **more: Any) -> Finding:
        """Return the finding of a loss: a failure, unless the twin itself may have caused it."""
        return self.finding(
            loss.check,
            Verdict.UNPROVEN if loss.lack else Verdict.FAIL,
            problem=describe(loss),
            evidence=(*evidence_of(loss, self.trial), *self.details),
            items=(loss.item,) if loss.item else (),
            path=loss.path,
            services=loss.services,
            predicted_by=loss.predicted_by,
            **more,
        )

    def passes(self) -> Iterator[Finding]:
        """Yield a pass for each check that was carried out without a loss."""
        passed = self.trial.compared - {loss.check for loss in self.losses}
        for check in self.claims:
            if check in passed:
                yield self.finding(check, Verdict.PASS, evidence=self.details)


def findings(trial: TwinBootTest, command: str) -> Iterator[Finding]:
    """Yield a finding for each loss, and a pass for each check that was carried out without one.

    ``command`` is the one that runs this twin again.
    """

    report = TwinFindingFactory(trial, CLAIMS, FindingOrigin.TWIN)
    affected: set[str] = set()
    for loss in report.losses:
        finding = (
            _unproven(report, loss, loss.lack, command)
            if loss.lack
            else _failure(report, loss, command)
        )
        affected.add(finding.check)
        if loss.lack is None or not loss.lack.minor:
            affected |= {loss.check, *map(check_of, loss.consequences)}
        yield finding
    result = assess_twin(trial)
    if result is not None and (texts := [warning.text for warning in result.warnings]):
        affected.add(UNCHANGED)
        problem = f"after a boot, {join_first_names(texts, 2)}"
        fix = f"if that is not intended, examine the twin: {command} --shell"
        yield report.finding(
            UNCHANGED, Verdict.FAIL, problem=problem, fix=fix, evidence=tuple(texts)
        )
    gaps = result.coverage.describe_gaps(everything=True) if result else []
    for check in CLAIMS:
        if check in trial.compared - affected:
            evidence = (summary(trial), *(gaps if check == BOOTS else ()))
            yield report.finding(check, Verdict.PASS, evidence=evidence)


def _failure(report: TwinFindingFactory, loss: TwinRegression, command: str) -> Finding:
    trial = report.trial
    if loss.fix or loss.advice:
        fix: str = Fix.parse(loss.fix or loss.advice).on(trial.name)
    elif trial.logged_in:
        fix = f"try a fix in the twin: {command} --shell"
    else:
        fix = f"correct it on {trial.name} before it reboots, then: {command}"
    return report.of_loss(loss, fix=fix, harms=(COLD_START,) if loss.power_cut_only else ())


def _unproven(
    report: TwinFindingFactory, loss: TwinRegression, lack: TwinLimitation, command: str
) -> Finding:
    """Report a lasting lack under a check of its own, so that accepting it hides no failure."""
    trial = report.trial
    fix = f"repeat the test while both machines are idle: {command}" if lack.transient else ""
    if lack.minor:
        return report.of_loss(replace(loss, check=RESEMBLES), fix=fix)
    if lack.transient or not trial.logged_in or loss.check == BOOTS:
        return report.of_loss(loss, fix=fix)
    if loss.problem is not None:
        state, inventory = trial.expected.baseline.state, trial.settings.inventory
        if drill := twin_drill_command(loss, trial.name, state, inventory, command):
            fix = f"test it together with the machine that it needs: {drill}"
        elif needs_internet(lack, state):
            fix = OFFLINE_DRILL
    # Existing `accept:` entries of this check name a guest by its id.
    return report.of_loss(replace(loss, check=COMPLETE, item=loss.subject), fix=fix)


def summary(trial: TwinBootTest) -> str:
    """Return what was done, for the verdict."""
    if not trial.boots or trial.cache is None:
        return f"no twin of {trial.name} was booted"
    minutes, seconds = divmod(round(trial.seconds), 60)
    times = {1: "once", 2: "twice"}.get(len(trial.boots), f"{len(trial.boots)} times")
    kernel = " with a generic kernel, not its own" if trial.kernel else ""
    return (
        f"a twin of {trial.name} was booted {times} ({_boot_kinds(trial.boots)}){kernel}: "
        f"{trial.cache.fetched >> 20} MiB read in {minutes}:{seconds:02}"
        f"{describe_counts(assess_twin(trial), trial)}{_guests(trial)}"
    )


def _boot_kinds(boots: Sequence[str]) -> str:
    """List the kinds of boots in order, with a count for more than two in a row."""
    runs = ((kind, len([*run])) for kind, run in groupby(boots))
    return ", ".join(f"{kind} x{n}" if n > 2 else ", ".join([kind] * n) for kind, n in runs)


def _guests(trial: TwinBootTest) -> str:
    texts = trial.guests.remarks if trial.guests else []
    if names := trial.booted_guests:
        texts = [f"virtual machines with a twin of their own: {', '.join(names)}", *texts]
    return "".join(f"; {it}" for it in texts)
