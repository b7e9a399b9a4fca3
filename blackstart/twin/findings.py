"""Turn the result of a trial into the findings of ``verify``."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from blackstart.hoststate.changes import join_first_names
from blackstart.hoststate.subjects import SUBJECTS
from blackstart.model.act import COLD_START
from blackstart.model.finding import Breaks, Finding, Severity
from blackstart.model.verdict import Verdict
from blackstart.twin.blame.remedy import twin_drill_command
from blackstart.twin.comparison import check_of
from blackstart.twin.loss import BOOTS, CLAIMS, COMPLETE, GUESTS, RESEMBLES, UNCHANGED, Loss
from blackstart.twin.trial import Trial

_COUNTED = frozenset(it.name for it in SUBJECTS if it.counts)


def describe(loss: Loss) -> str:
    """Return a loss in one line, with its cause and with why it is unproven."""
    text = loss.explanation
    if loss.power_cut_only:
        text = f"after a power cut, but not after a clean reboot, {text}"
    if loss.consequences:
        text += f"; as a result, {join_first_names((it.text for it in loss.consequences), 1)}"
    return f"{text}; unproven, because {loss.lack.reason}" if loss.lack else text


def evidence_of(loss: Loss, trial: Trial) -> tuple[str, ...]:
    """Return the evidence of a loss, with the screenshot if the twin got stuck."""
    is_stuck = any(line.startswith("console: ") for line in loss.evidence)
    if trial.screenshot and is_stuck and loss.check != GUESTS:  # a guest has its own
        return (*loss.evidence, f"screenshot: {trial.screenshot}")
    return loss.evidence


def findings(trial: Trial, command: str) -> Iterator[Finding]:
    """Yield a finding for each loss, and a pass for each check that was carried out without one.

    ``command`` is the one that runs this twin again.
    """

    def finding(check: str, verdict: Verdict, **more: Any) -> Finding:
        minor = more.pop("minor", check in (RESEMBLES, UNCHANGED))
        return Finding(
            check=check,
            target=trial.name,
            verdict=verdict,
            severity=Severity.WARNING if minor else Severity.CRITICAL,
            breaks=Breaks.VISIBILITY if minor else Breaks.BOOT,
            claim=CLAIMS[check],
            **more,
        )

    affected: set[str] = set()
    for loss in trial.losses:
        if loss.check not in CLAIMS:  # upgrade/findings.py reports those of an upgrade
            continue
        common: dict[str, Any] = {"problem": describe(loss), "evidence": evidence_of(loss, trial)}
        if loss.lack is None or not loss.lack.minor:
            affected.update(map(check_of, loss.consequences))
        if loss.lack is None:
            affected.add(loss.check)
            fix = f"try a fix in the twin: {command} --shell"
            if not trial.logged_in:
                fix = f"correct it on {trial.name} before it reboots, then: {command}"
            harms = (COLD_START,) * loss.power_cut_only
            fix = f"on {trial.name}: {loss.fix}" if loss.fix else fix
            yield finding(loss.check, Verdict.FAIL, fix=fix, harms=harms, **common)
            continue
        # A lack has a check of its own, so that accepting it hides no failure.
        lasting = not loss.lack.transient and trial.logged_in and loss.check != BOOTS
        check = RESEMBLES if loss.lack.minor else COMPLETE if lasting else loss.check
        affected |= {check, *(() if loss.lack.minor else (loss.check,))}
        if loss.lack.transient:
            common["fix"] = f"repeat the test while both machines are idle: {command}"
        if check == COMPLETE and loss.subject:
            common["items"] = (loss.subject,)
        if check == COMPLETE and loss.problem is not None:
            state, inventory = trial.expected.baseline.state, trial.settings.inventory
            drill = twin_drill_command(loss, trial.name, state, inventory, command)
            common["fix"] = drill and f"test it together with the machine that it needs: {drill}"
        yield finding(check, Verdict.UNPROVEN, **common)
    if trial.assessment is not None and (texts := [it.text for it in trial.assessment.warnings]):
        affected.add(UNCHANGED)
        problem = f"after a boot, {join_first_names(texts, 2)}"
        fix = f"if that is not intended, examine the twin: {command} --shell"
        yield finding(UNCHANGED, Verdict.FAIL, problem=problem, fix=fix, evidence=tuple(texts))
    uncompared = trial.assessment.uncompared if trial.assessment else ()
    for check in CLAIMS:
        if check in trial.compared - affected:
            gaps = (f"not compared: {it}" for it in uncompared if check == BOOTS)
            yield finding(check, Verdict.PASS, evidence=(summary(trial), *gaps))


def summary(trial: Trial) -> str:
    """Return what was done, for the verdict."""
    if not trial.boots or trial.cache is None:
        return f"no twin of {trial.name} was booted"
    minutes, seconds = divmod(round(trial.seconds), 60)
    times = {1: "once", 2: "twice"}.get(len(trial.boots), f"{len(trial.boots)} times")
    kernel = " with a generic kernel, not its own" if trial.kernel else ""
    return (
        f"a twin of {trial.name} was booted {times} ({', '.join(trial.boots)}){kernel}: "
        f"{trial.cache.fetched >> 20} MiB read in {minutes}:{seconds:02}{_compared(trial)}"
        f"{_guests(trial)}"
    )


def _guests(trial: Trial) -> str:
    texts = trial.guests.remarks if trial.guests else []
    if names := trial.booted_guests:
        texts = [f"virtual machines with a twin of their own: {', '.join(names)}", *texts]
    return "".join(f"; {it}" for it in texts)


def _compared(trial: Trial) -> str:
    if trial.assessment is None:
        return ""
    if any(loss.lack is None or not loss.lack.minor for loss in trial.losses):
        return f"; {trial.assessment.changes.describe_compared} were compared{_tally(trial)}"
    return f"; {trial.assessment.describe_pass(trial.expected.baseline.inventory.compare)}"


def _tally(trial: Trial) -> str:
    """Return how many of the compared items came back, failed, and could not be tested."""
    is_unproven: dict[object, bool] = {}
    for loss in (it for it in trial.losses if it.check in CLAIMS):
        problems = filter(None, (loss.problem, *loss.consequences))
        keys: list[object] = [it.key for it in problems if it.part in _COUNTED and it.subject]
        for key in keys or [loss.key] * (loss.check == GUESTS):
            is_unproven[key] = is_unproven.get(key, True) and loss.lack is not None
    if trial.assessment is None or not is_unproven:
        return ""
    total = max(sum(trial.assessment.changes.compared.values()), len(is_unproven))
    untested = sum(is_unproven.values())
    counts = {"did not": len(is_unproven) - untested, "could not be tested": untested}
    rest = "".join(f"; {number} {what}" for what, number in counts.items() if number)
    return f": {total - len(is_unproven)} of {total} came back{rest}"
