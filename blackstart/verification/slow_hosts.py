"""Recognise checks that timed out, and report those of one host as one cause with a remedy."""

from __future__ import annotations

import re

from blackstart.drivers.sections import CUT_OFF, NOT_REACHED
from blackstart.model.cause import Cause
from blackstart.model.finding import Finding
from blackstart.model.verdict import Verdict
from blackstart.pace import MOST, SLOWNESS, VARIABLE

_TIMED_OUT = re.compile(
    rf"ssh ([\w.-]+): (?:no answer within \d+ s"
    rf"|.*(?:{re.escape(NOT_REACHED)}|{re.escape(CUT_OFF)}))"
    r"|([\w.-]+): the command timed out"
)
_ANY_TIMEOUT = re.compile(r"no answer within|timed out")


def has_timed_out(finding: Finding) -> bool:
    """Report whether a finding is unproven because any command or request timed out."""
    return finding.verdict is Verdict.UNPROVEN and bool(_ANY_TIMEOUT.search(finding.problem))


def with_timeout_cause(finding: Finding, command: str) -> Finding:
    """Add the cause to a finding whose host's script timed out; ``command`` repeats this run."""
    match = _TIMED_OUT.search(finding.problem)
    if match is None or finding.verdict is not Verdict.UNPROVEN or finding.because is not None:
        return finding
    host = match[1] or match[2]
    cause = Cause(
        f"timeout on {host}",
        f"{host} could not be read in time; it or this computer may be overloaded",
        f"{VARIABLE}={min(4 * SLOWNESS, MOST):g} {command}",
    )
    return finding.model_copy(update={"because": cause})
