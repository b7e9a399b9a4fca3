"""The status of a site: its drills, ``verify`` runs and findings combined, the worst first."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from functools import cached_property
from pathlib import Path

from blackstart.model.results.finding import (
    CAME_BACK,
    OPEN_FAULT,
    SERVICE_ANSWERS,
    SURVIVE_UPDATES,
    Finding,
    FindingOrigin,
    GoNoGoDecision,
)
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import VerifyResult
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.store import FindingStore
from blackstart.reports.findings.tracked_finding import ON_TWINS, FindingState, TrackedFinding
from blackstart.reports.history.hosts import (
    WORST_FIRST,
    HostTestHistory,
    VerificationMethod,
    hosts_of,
)
from blackstart.reports.history.record import (
    DrillHistory,
    DrillHistoryEntry,
    ScenarioHistory,
    open_failures,
)
from blackstart.reports.history.verifications import VerifyHistory, describe_problem
lazy from blackstart.model.values.text import count, join_with_and
lazy from blackstart.reports.findings.table import open_critical_findings, overdue_findings
lazy from blackstart.reports.titles import drill_title

MAX_NAMES = 3
OUTAGES = {
    OPEN_FAULT: "A fault on {} has not been reverted",
    CAME_BACK: "{} did not fully come back from a reboot",
    SURVIVE_UPDATES: "An update has broken a service on {}",
    SERVICE_ANSWERS: "{} is down",
}
FAIL, UNPROVEN, PASS = WORST_FIRST


@dataclass(frozen=True, slots=True)
class StatusHeadline:
    """One statement about a site. ``word`` is its state, such as NO-GO."""

    verdict: Verdict
    word: str
    text: str
    detail: str = ""
    of_drills: bool = False


@dataclass(frozen=True)
class StoredSiteStatus:
    """Everything that is stored about one site.

    Attributes:
        errors: Errors in reading the findings and the results of ``verify``.
        drills: The directory of the drills.
        power_problem: What the latest power forecast predicts to fail, if anything.
        inventory_file: The inventory for printed commands, if it is not that of this run.
        notices: Problems that the caller knows of, such as a missed run of the nightly watch.
        decision: Today's decision for any operation, from the site's present ``findings``.
        services: By host, since when each of its services has been seen running.
        stale_after: When the watch's next run counts as missed.
        last: The latest run of ``verify``, which has the clusters.
        watch_due: When the watch runs next.
    """

    inventory: Inventory
    history: DrillHistory
    book: FindingStore
    verified: VerifyHistory
    errors: Sequence[str]
    drills: Path
    today: date
    power_problem: str = ""
    inventory_file: str | None = None
    notices: Sequence[StatusHeadline] = ()
    decision: GoNoGoDecision | None = None
    findings: Sequence[Finding] = ()
    services: Mapping[str, Mapping[str, datetime]] = field(default_factory=dict)
    stale_after: datetime | None = None
    last: VerifyResult | None = None
    watch_due: datetime | None = None

    @cached_property
    def standing(self) -> DrillHistory:
        """The history without the failed drills whose findings no longer block."""

        def unsettled(
            lines: Sequence[ScenarioHistory], suffix: str = ""
        ) -> Iterator[ScenarioHistory]:
            for line in lines:
                failures, source = open_failures(line.attempts), line.scenario + suffix
                if not failures or any(
                    self._still_blocks(failure.drill_with_cause, source) for failure in failures
                ):
                    yield line
                elif line.newest_decided_drill.verdict is PASS:
                    others = tuple(item for item in line.attempts if item.verdict is not FAIL)
                    yield line.model_copy(update={"attempts": others})

        past = self.history
        lines, twins = tuple(unsettled(past.lines)), tuple(unsettled(past.twins, ON_TWINS))
        return past.model_copy(update={"lines": lines, "twins": twins})

    def _still_blocks(self, drill: str, source: str) -> bool:
        """Return whether a failed drill has a blocking finding, or none that could be settled."""
        findings = self.book.findings_of(drill)
        failed_later = {boot.host for boot in self.book.boots if boot.drill == drill}
        if failed_later and not findings:
            return any(
                own.check == CAME_BACK and own.target in failed_later for own in self.blockers
            )
        # Earlier formats name only the first and the last drill of a finding.
        findings = findings or tuple(own for own in self.book.findings if own.source == source)
        return not findings or any(finding in self._blocking for finding in findings)

    @cached_property
    def _blocking(self) -> tuple[TrackedFinding, ...]:
        return open_critical_findings(self.book, self.inventory, self.today)

    def _awaited_retests(self) -> str:
        number = sum(finding.state is FindingState.REPAIRED for finding in self.book.findings)
        return count(number, "repair awaits its retest", "repairs await a retest") if number else ""

    @property
    def blockers(self) -> tuple[Finding, ...]:
        """The failures that block some operation today."""
        return self.decision.blockers if self.decision else ()

    @cached_property
    def hosts(self) -> tuple[HostTestHistory, ...]:
        """The site's hosts, the worst first."""
        lost = {it.target for it in self.blockers if it.check == CAME_BACK}
        return hosts_of(self.inventory, self.standing, self.verified, self.book.boots, lost)

    @cached_property
    def problems(self) -> tuple[StatusHeadline, ...]:
        """Everything that has failed or is unproven, the worst first."""
        found = (
            *self._open_fault_headlines(),
            *self._outage_headlines(),
            *self._failed_verify_headlines(),
            *self._failed_drill_headlines(),
            *self._failed_twin_drill_headlines(),
            *self._finding_headlines(),
            *self._power_forecast_headlines(),
            *self.notices,
            *self._accepted_outage_headlines(),
            *self._unproven_headlines(),
        )
        return tuple(sorted(found, key=lambda item: WORST_FIRST.index(item.verdict)))

    @property
    def headline(self) -> StatusHeadline:
        """The site's worst problem or, if there is none, a summary of how its hosts were tested.

        That summary claims no more than the least thoroughly tested host justifies.
        """
        if self.history.running:
            return StatusHeadline(UNPROVEN, "RUNNING", "A drill is running", self.history.running)
        if self.problems:
            return self.problems[0]
        methods = [host.deciding_test_method for host in self.hosts]
        subject = self.hosts[0].name if len(methods) == 1 else f"All {len(methods)} hosts"
        counts = ", ".join(
            f"{methods.count(it)} by {it}" for it in reversed(VerificationMethod) if it in methods
        )
        word, text, detail = "GO", "No known problem", f"Hosts tested: {counts}"
        if set(methods) == {VerificationMethod.DRILL}:
            word, text, detail = "PASS", f"{subject} came back in a drill", ""
        elif set(methods) <= {VerificationMethod.DRILL, VerificationMethod.REBOOT}:
            text = f"{subject} came back from a real reboot"
            detail = f"{detail}." if len(set(methods)) > 1 else ""
        elif set(methods) == {VerificationMethod.CHECKS}:
            detail = "Checks only: no host was booted."
        elif VerificationMethod.CHECKS in methods:
            detail += " only."
        else:
            text = f"{subject} booted{', some' * (len(set(methods)) > 1)} as a twin"
            detail += ". A twin does not test the hardware."
        if any(line.reported_drill.strength.from_inside for line in self.history.lines):
            detail += " Drills from inside do not show what a client sees."
        verdict = PASS
        if retests := self._awaited_retests():  # nothing blocks, but the last drill has failed
            verdict = UNPROVEN
            word, text, detail = "GO", retests, ""
        if warnings := sum(
            not it.acceptance_reason(self.inventory, self.today) for it in self.book.open_findings
        ):
            detail += f" {count(warnings, 'warning is', 'warnings are')} open."
        return StatusHeadline(verdict, word, text, detail.strip())

    def _open_fault_headlines(self) -> Iterator[StatusHeadline]:
        for line in self.history.lines:
            for attempt in line.attempts:
                if attempt.open_faults and not attempt.simulated:
                    faults = ", ".join(attempt.open_faults)
                    text = f"A fault has not been reverted: {faults}"
                    yield StatusHeadline(FAIL, "FAIL", text, f"Left by the drill {attempt.drill}.")

    def _outage_headlines(self) -> Iterator[StatusHeadline]:
        """Yield what is broken now, as opposed to what a reboot would break."""
        for check, text in OUTAGES.items():
            for it in self.blockers:
                if it.check == check:
                    yield StatusHeadline(FAIL, "NO-GO", text.format(it.target), it.problem)

    def _accepted_outage_headlines(self) -> Iterator[StatusHeadline]:
        """Yield declared services that are down, although that blocks no operation."""
        for it in self.decision.accepted if self.decision else ():
            if (it.finding.check, it.finding.verdict) == (SERVICE_ANSWERS, FAIL):
                detail = f"Accepted until {it.until}: {it.reason}"
                yield StatusHeadline(UNPROVEN, "DOWN", f"{it.finding.target} is down", detail)

    def _failed_verify_headlines(self) -> Iterator[StatusHeadline]:
        failed = [
            (host.name, result)
            for host in self.hosts
            for results in (self.verified.checks, self.verified.twins)
            if (result := results.get(host.name)) and result.verdict is FAIL
        ]
        if failed:
            reboot = [(name, result) for name, result in failed if not result.power_cut_only]
            names = list(dict.fromkeys(name for name, _ in reboot or failed))
            when = "to reboot" if reboot else "in a power cut"
            text = f"{_format_hosts_with_verb(names)} not safe {when}"
            yield StatusHeadline(FAIL, "NO-GO", text, (reboot or failed)[0][1].reason)
        elif others := [it for it in self.blockers if it.origin is not FindingOrigin.DRILL]:
            reason = describe_problem(others[0])
            yield StatusHeadline(FAIL, "NO-GO", "The site is not ready for maintenance", reason)

    def _failed_drill_headlines(self) -> Iterator[StatusHeadline]:
        for line in sorted(
            self.standing.lines, key=lambda it: it.newest_drill.started, reverse=True
        ):
            title = drill_title(line.scenario, line.targets)
            title += " (simulated)" * line.newest_drill.simulated
            if line.deciding_drill.verdict is FAIL:
                yield StatusHeadline(
                    FAIL,
                    "FAIL",
                    f"{title} failed",
                    self._present_reason(line.deciding_drill),
                    of_drills=True,
                )
            elif line.verdict is FAIL:
                how = "is flaky" if line.flaky else "recovered more slowly than usual"
                yield StatusHeadline(FAIL, "FAIL", f"{title} {how}", of_drills=True)
            elif line.verdict is UNPROVEN:
                text = f"{title} has no result"
                reason = line.newest_drill.reason
                if line.newest_drill.refused:
                    text = f"{title}: the latest run was refused"
                    reason = reason.removeprefix("refused, ")
                elif line.last_passed_at:
                    text = f"{title}: the latest run was unproven"
                yield StatusHeadline(UNPROVEN, "UNPROVEN", text, reason, of_drills=True)

    def _present_reason(self, failure: DrillHistoryEntry) -> str:
        """Return why a drill failed or, once that has changed, what still blocks."""
        findings = self.book.findings_of(failure.drill_with_cause)
        blocking = [finding for finding in findings if finding in self._blocking]
        if blocking and any(finding.state is not FindingState.FAILING for finding in findings):
            return blocking[0].present_problem
        return failure.qualified_reason

    def _failed_twin_drill_headlines(self) -> Iterator[StatusHeadline]:
        for line in sorted(
            self.standing.failed_twins, key=lambda it: it.newest_drill.started, reverse=True
        ):
            text = f"{drill_title(line.scenario, line.targets)} failed{ON_TWINS}"
            yield StatusHeadline(FAIL, "FAIL", text, line.deciding_drill.qualified_reason)

    def _finding_headlines(self) -> Iterator[StatusHeadline]:
        failing = {
            line.scenario for line in self.history.lines if line.deciding_drill.verdict is FAIL
        }
        failing |= {line.scenario + ON_TWINS for line in self.history.failed_twins}
        urgent = self._blocking
        for word, state, found in (
            ("CRITICAL", "critical and open", [it for it in urgent if it.source not in failing]),
            ("OVERDUE", "overdue", overdue_findings(self.book, self.inventory, self.today)),
        ):
            if found:
                subject = count(len(found), "finding is", "findings are")
                detail = "On twins: " * found[0].is_of_twins + found[0].present_problem
                yield StatusHeadline(FAIL, word, f"{subject} {state}", detail)

    def _power_forecast_headlines(self) -> Iterator[StatusHeadline]:
        if self.power_problem:
            text = "The site is not ready for a power failure"
            yield StatusHeadline(FAIL, "FAIL", text, self.power_problem)

    def _unproven_headlines(self) -> Iterator[StatusHeadline]:
        for error in (*self.errors, *self.history.unreadable)[:1]:
            yield StatusHeadline(UNPROVEN, "UNPROVEN", "A stored result cannot be read", error)
        unproven = [host for host in self.hosts if host.verdict is UNPROVEN]
        if not any(host.results for host in self.hosts):
            text = "No host has been verified or rebooted yet"
            yield StatusHeadline(UNPROVEN, "UNPROVEN", self._awaited_retests() or text)
        elif unproven:
            reason = next((it.result.reason for it in unproven if it.result), "")
            text = f"{_format_hosts_with_verb([it.name for it in unproven])} not known to come back"
            yield StatusHeadline(UNPROVEN, "UNPROVEN", text, reason)
        elif self.decision and self.decision.unseen:
            unseen, text = self.decision.unseen, "The last verify was incomplete"
            reason = describe_problem(unseen[0])
            if {finding.harms for finding in unseen} == {("cold-start",)}:
                text = "Only a power cut is unproven"
                reason += f"; {unseen[0].because.fix}" if unseen[0].because else ""
            yield StatusHeadline(UNPROVEN, "UNPROVEN", text, reason)


def _format_hosts_with_verb(names: Sequence[str]) -> str:
    """Return the hosts as the subject of a sentence, with its verb."""
    if len(names) == 1:
        return f"{names[0]} is"
    if len(names) > MAX_NAMES:
        return f"{len(names)} hosts are"
    return f"{join_with_and(names)} are"
