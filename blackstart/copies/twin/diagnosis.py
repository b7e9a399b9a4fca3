"""Give a twin's losses the causes and fixes that a real reboot's losses get."""

from dataclasses import replace

from blackstart.copies.twin.loss import TwinRegression
from blackstart.copies.twin.screen import printable
from blackstart.model.results.fixes import Fix, FixEffect
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment


def with_diagnosis(loss: TwinRegression, diagnosed: RecoveryAssessment) -> TwinRegression:
    """Return a loss with the cause and the advice that ``read_causes`` has found for it."""
    if loss.problem is None or loss.lack is not None:
        return loss
    for other in diagnosed.losses:
        if other.problem.key == loss.problem.key:
            cause = printable(other.explanation.removeprefix(loss.problem.text).lstrip(":; "))
            advice = _preventive(other.problem.fix)
            # A loss replaces the checks that predicted it, so it must not hide their only advice.
            checks = other.predicted_by if advice or loss.fix else ()
            return replace(loss, cause=cause or loss.cause, advice=advice, predicted_by=checks)
    return replace(loss, advice=_preventive(loss.problem.fix))


def _preventive(text: str) -> str:
    """Return a fix if it helps the real host, whose services still run and have logged no error."""
    fix = Fix.parse(text)
    if fix.data.effect is not FixEffect.ADVICE:
        return text if fix.data.effect is FixEffect.PERSISTENT else ""
    only_inspects = fix.is_pasteable and not fix.data.note
    return "" if only_inspects or fix.data.preface else text
