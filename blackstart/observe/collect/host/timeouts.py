"""Retry script sections that timed out, and explain the timeouts that remain."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import (
    CUT_OFF,
    NOT_REACHED,
    ScriptSection,
    ScriptSectionOutput,
    run,
)
from blackstart.errors import DriverError
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.values.observed import Observed
from blackstart.pace import suggested_slowness, timeout_factor

_TIMEOUT = re.compile(r"no answer within \d+ s")
FIX = (
    "run the command again when the host is less busy, or raise every timeout with the "
    f"environment variable {suggested_slowness()}"
)


def is_timeout(error: str | None) -> bool:
    """Return whether a section's error means that its own time, or the script's, ran out."""
    return error in (NOT_REACHED, CUT_OFF) or _TIMEOUT.fullmatch(error or "") is not None


def run_with_retry(
    runner: CommandRunner, host: str, sections: Sequence[ScriptSection], *, timeout_s: float
) -> Mapping[str, ScriptSectionOutput]:
    """Run the script's sections on a host, and retry once those that timed out.

    A retry often succeeds because the host's caches are warm by then. Each attempt has
    ``timeout_s`` seconds. Raises ``DriverError`` if the first attempt produces no output.
    """
    answers = dict(run(runner, host, sections, timeout_s=timeout_s))
    if late := [it for it in sections if answers[it.name].is_late]:
        with suppress(DriverError):
            answers |= run(runner, host, late, timeout_s=timeout_s)
    for section in late:
        if answers[section.name].is_late:
            limit_s = min(section.seconds or timeout_s, timeout_s) * timeout_factor(host)
            error = f"no answer within {limit_s:.0f} s"
            answers[section.name] = replace(answers[section.name], error=error, timed_out=True)
    return answers


def explain_timeout[T](fact: Observed[T], subject: str = "") -> Observed[T]:
    """Return the fact with a timeout recorded as its cause, if that is why it is unknown.

    Findings whose causes have the same ``subject`` are reported together.
    """
    if (fact.because and fact.because.fix) or not is_timeout(fact.error):
        return fact
    cause = FindingRootCause(
        subject or fact.source, f"{fact.source} timed out ({fact.error})", FIX, timed_out=True
    )
    return fact.model_copy(update={"because": cause})
