"""Recognise checks that timed out, and suggest longer timeouts."""

import re
from collections.abc import Sequence

from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.finding import Finding
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.text import join_first
from blackstart.pace import VARIABLE, suggested_slowness

_NO_ANSWER = re.compile(r"no answer within \d+ s")
"""Matches a timeout in the message of a check that has not passed its cause on."""
_MAX_NAMES = 3


def has_timed_out(finding: Finding) -> bool:
    """Report whether a finding is unproven because a command or request timed out."""
    cause = finding.because
    return finding.verdict is Verdict.UNPROVEN and cause is not None and cause.timed_out


def with_timeout_cause(findings: Sequence[Finding], command: str) -> list[Finding]:
    """Give all checks that ran out of time one cause and remedy; ``command`` repeats this run."""
    targets = sorted({finding.target for finding in findings if _needs_more_time(finding)})
    if not targets:
        return [*findings]
    cause = FindingRootCause(
        "timeouts",
        f"{join_first(targets, _MAX_NAMES)} could not be read in time; a host or this computer "
        "may be overloaded",
        f"{suggested_slowness()} {command}",
        timed_out=True,
    )
    return [
        finding.model_copy(update={"because": cause}) if _needs_more_time(finding) else finding
        for finding in findings
    ]


def _needs_more_time(finding: Finding) -> bool:
    """Report whether a finding timed out, and has no other remedy, as a host that is off has."""
    if (cause := finding.because) is None:
        return finding.verdict is Verdict.UNPROVEN and bool(_NO_ANSWER.search(finding.problem))
    return has_timed_out(finding) and (not cause.fix or VARIABLE in cause.fix)
