"""Compare the findings of this run with those that the watch has already reported."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date

from blackstart.model.hosts.races import RACES
from blackstart.model.results.finding import LOSS_CHECKS, Finding, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Acceptance
from blackstart.model.values.measurements import mask_measurements
from blackstart.reports.findings.tracked_finding import OWNER, UNDECLARED, VERIFY


@dataclass
class FindingChanges:
    """The differences between the findings that were reported before and those of this run.

    Attributes:
        problems: The findings to remember as reported.
        changed: Failures that replace a different failure of the same check and target.
        gone: Earlier failures whose check no longer runs or no longer applies.
        readable: Findings that were unproven and can be checked again.
        accepted: Earlier findings that the inventory now accepts; they cause no notification.
        closed: Earlier findings that the owner has closed; they cause none either.
    """

    problems: list[Finding] = field(default_factory=list)
    new: list[Finding] = field(default_factory=list)
    changed: list[Finding] = field(default_factory=list)
    unproven: list[Finding] = field(default_factory=list)
    fixed: list[Finding] = field(default_factory=list)
    gone: list[Finding] = field(default_factory=list)
    readable: list[Finding] = field(default_factory=list)
    closed: list[Finding] = field(default_factory=list)
    accepted: list[Finding] = field(default_factory=list)

    @property
    def has_news(self) -> bool:
        """Whether any finding appeared, changed or was resolved."""
        return any((self.new, self.changed, self.unproven, self.fixed, self.gone, self.readable))


def compare_findings(
    reported: Sequence[Finding],
    findings: Sequence[Finding],
    accept: Sequence[Acceptance],
    today: date,
    closed_by: Mapping[tuple[str, str], str] = frozendict(),
) -> FindingChanges:
    """Classify each finding as new, fixed or unchanged, compared with those already ``reported``.

    A failure that this run could not check stays on record. It is not reported as fixed now, nor as
    new when it is seen again. ``closed_by`` says what has closed a finding in the site's record.
    """
    current = [it for it in findings if _is_reportable(it) and not it.accepted_by(accept, today)]
    before, now = set(map(_signature, reported)), set(map(_signature, current))
    appeared = [it for it in current if _signature(it) not in before]
    newly_failing = {it.key for it in appeared if it.verdict is Verdict.FAIL}
    result = FindingChanges(problems=current)
    replaced: dict[tuple[str, str], Finding] = {}
    for old in (it for it in reported if _signature(it) not in now):
        same_key = [it for it in findings if it.key == old.key]
        if old.accepted_by(accept, today):
            result.accepted.append(old)
        elif old.verdict is Verdict.UNPROVEN:
            is_hidden = not same_key and _is_hidden(old, same_key, findings)
            (result.problems if is_hidden else result.readable).append(old)
        elif old.key in newly_failing:
            replaced[old.key] = old
        elif closed_by.get(old.key) == OWNER:
            result.closed.append(old)
        elif _is_hidden(old, same_key, findings):
            result.problems.append(old)
        elif (
            any(it.not_applicable is None for it in same_key)
            or closed_by.get(old.key, VERIFY) not in (VERIFY, UNDECLARED)
            or (old.check == RACES and old.key in closed_by)
        ):
            result.fixed.append(old)
        else:
            result.gone.append(old)
    for finding in appeared:
        if finding.verdict is Verdict.UNPROVEN:
            result.unproven.append(finding)
        elif finding.key not in replaced:
            result.new.append(finding)
        elif _is_worse(finding, replaced[finding.key]):
            result.changed.append(finding)
    return result


def _is_worse(finding: Finding, old: Finding) -> bool:
    """Return whether a failure with a new text is news. A warning must have gained an item."""
    is_critical = Severity.CRITICAL in (finding.severity, old.severity)
    return is_critical or len(finding.items) > len(old.items)


def _is_reportable(finding: Finding) -> bool:
    """Return whether a finding is a failure, or an unproven check that could block a reboot."""
    if finding.verdict is Verdict.UNPROVEN:
        return finding.severity is Severity.CRITICAL
    return finding.verdict is Verdict.FAIL


def _signature(finding: Finding) -> tuple[str, ...]:
    """Return what identifies a problem across runs.

    One check can fail for several reasons on one target, so a failure includes its text. The reason
    for an unproven result varies from run to run (timed out, refused) and is ignored.
    """
    text = mask_measurements(finding.problem) if finding.verdict is Verdict.FAIL else ""
    if finding.check in (*LOSS_CHECKS, RACES) and finding.items:  # its text has the latest details
        text = " ".join(finding.items)
    return *finding.key, finding.verdict, finding.severity, text


def _is_hidden(old: Finding, same_key: Sequence[Finding], findings: Sequence[Finding]) -> bool:
    """Return whether the earlier finding ``old`` is missing only because it could not be checked.

    That is so if its check is now unproven. It is also so if the check did not run at all because a
    host is down: the guests and services on that host are then not discovered.
    """
    if same_key:
        return any(it.verdict is Verdict.UNPROVEN for it in same_key)
    names = {old.target, *old.touches}
    return any(
        it.check == old.check or (it.because is not None and it.because.name in names)
        for it in findings
        if it.verdict is Verdict.UNPROVEN
    )
