"""The status of a site: its drills, ``verify`` runs and findings combined, the worst first."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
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
from blackstart.model.results.verdict import Verdict, worst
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
from blackstart.reports.history.proofs import (
    LAPSES,
    ProofState,
    ScenarioProof,
    proof_expiry,
    state_of_drills,
)
from blackstart.reports.history.record import (
    DrillHistory,
    DrillHistoryEntry,
    ScenarioHistory,
    open_failures,
)
from blackstart.reports.history.verifications import VerifyHistory, describe_problem
lazy from blackstart.model.values.ages import format_date_and_age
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
        page_file: Where the status page is published, if that file exists.
        intervals: The interval of each schedule, by the drills of its latest run.
    """

    inventory: Inventory
    history: DrillHistory
    book: FindingStore
    verified: VerifyHistory
    errors: Sequence[str]
    drills: Path
    now: datetime
    power_problem: str = ""
    inventory_file: str | None = None
    notices: Sequence[StatusHeadline] = ()
    decision: GoNoGoDecision | None = None
    findings: Sequence[Finding] = ()
    services: Mapping[str, Mapping[str, datetime]] = field(default_factory=dict)
    stale_after: datetime | None = None
    last: VerifyResult | None = None
    watch_due: datetime | None = None
    page_file: Path | None = None
    intervals: Mapping[str, timedelta] = field(default_factory=dict)

    @property
    def today(self) -> date:
        """The day on which acceptances and due dates are judged."""
        return self.now.date()

    @cached_property
    def proofs(self) -> tuple[ScenarioProof, ...]:
        """What each scenario proves today, the newest first. Every view shows this.

        A scenario whose targets have left the inventory counts only while its failure blocks.
        """
        known = {self.inventory.site, *self.inventory.nodes, *self.inventory.guests}
        lines = sorted(self.history.lines, key=lambda line: line.newest_drill.started, reverse=True)
        return tuple(
            proof
            for proof in map(self._prove, lines)
            if proof.state not in LAPSES or not proof.line.targets or known & {*proof.line.targets}
        )

    def _prove(self, line: ScenarioHistory) -> ScenarioProof:
        expires = proof_expiry(line, self.intervals)
        if standing := self._without_settled_failures(line):
            is_expired = expires is not None and expires < self.now
            state = state_of_drills(standing, is_expired=is_expired)
            return ScenarioProof(standing, state, expires, is_expired)
        causes = self._findings_of(line.deciding_drill.drill_with_cause, line.scenario)
        if any(finding.blocks for finding in causes):
            return ScenarioProof(line, ProofState.ACCEPTED, expires)
        if any(finding.state is FindingState.REPAIRED for finding in causes):
            return ScenarioProof(line, ProofState.REPAIRED, expires)
        if causes and all(finding.is_retested for finding in causes if finding.closed):
            return ScenarioProof(line, ProofState.RETESTED, None)
        return ScenarioProof(line, ProofState.CLOSED, expires)

    @cached_property
    def _standing(self) -> DrillHistory:
        """The history without the twins' failures that have no blocking finding."""
        twins = (self._without_settled_failures(line, ON_TWINS) for line in self.history.twins)
        return self.history.model_copy(update={"twins": tuple(filter(None, twins))})

    def _without_settled_failures(
        self, line: ScenarioHistory, suffix: str = ""
    ) -> ScenarioHistory | None:
        """Drop a scenario's failures once none blocks; ``None`` if no pass has followed them."""
        failures, source = open_failures(line.attempts), line.scenario + suffix
        if not failures or any(
            self._still_blocks(failure.drill_with_cause, source) for failure in failures
        ):
            return line
        if line.newest_decided_drill.verdict is not PASS:
            return None
        others = tuple(attempt for attempt in line.attempts if attempt.verdict is not FAIL)
        return line.model_copy(update={"attempts": others})

    def _findings_of(self, drill: str, source: str) -> tuple[TrackedFinding, ...]:
        """Return a drill's findings. Earlier formats name only a finding's first and last drill."""
        return self.book.findings_of(drill) or tuple(
            finding for finding in self.book.findings if finding.source == source
        )

    def _still_blocks(self, drill: str, source: str) -> bool:
        """Return whether a failed drill has a blocking finding, or none that could be settled."""
        failed_later = {boot.host for boot in self.book.boots if boot.drill == drill}
        if failed_later and not self.book.findings_of(drill):
            return any(
                own.check == CAME_BACK and own.target in failed_later for own in self.blockers
            )
        findings = self._findings_of(drill, source)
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
        return hosts_of(
            self.inventory,
            self._standing,
            self.verified,
            self.now,
            proofs=self.proofs,
            boots=self.book.boots,
            with_losses=lost,
        )

    @cached_property
    def problems(self) -> tuple[StatusHeadline, ...]:
        """Everything that has failed or is unproven, the worst first."""
        found = (
            *self._open_fault_headlines(),
            *self._outage_headlines(),
            *self._failed_verify_headlines(),
            *filter(None, map(self._headline_of, self.proofs)),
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
            verdict = worst([UNPROVEN, *(problem.verdict for problem in self.problems)])
            return StatusHeadline(verdict, "RUNNING", "A drill is running", self.history.running)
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

    @property
    def other_problems(self) -> tuple[StatusHeadline, ...]:
        """The problems that the headline does not state."""
        return self.problems if self.history.running else self.problems[1:]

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

    def _headline_of(self, proof: ScenarioProof) -> StatusHeadline | None:
        """Return a scenario's problem, if it has one."""
        line, newest = proof.line, proof.line.newest_drill
        word, detail = proof.verdict.upper(), ""
        match proof.state:
            case ProofState.PASSED | ProofState.RETESTED:
                return None
            case ProofState.FAILED:
                text, detail = " failed", self._present_reason(line.deciding_drill)
            case ProofState.FLAKY:
                text = " is flaky"
            case ProofState.SLOWER:
                word, text = "SLOWER", " passed, but recovered more slowly than usual"
            case ProofState.UNPROVEN:
                text, detail = " has no result", "; ".join(newest.refusals) or newest.reason
                if newest.refused or line.last_passed_at:
                    text = f": the latest run was {'refused' if newest.refused else 'unproven'}"
            case _:
                text, drill = f" {LAPSES[proof.state]}", line.deciding_drill
                result = "passed" if drill.verdict is PASS else "failed"
                when = format_date_and_age(drill.started, self.now)
                detail = f"it {result} {when}; run the drill again"
        title = drill_title(line.scenario, line.targets) + " (simulated)" * newest.simulated
        return StatusHeadline(proof.verdict, word, title + text, detail, of_drills=True)

    def _present_reason(self, failure: DrillHistoryEntry) -> str:
        """Return why a drill failed or, once that has changed, what still blocks."""
        findings = self.book.findings_of(failure.drill_with_cause)
        blocking = [finding for finding in findings if finding in self._blocking]
        if blocking and any(finding.state is not FindingState.FAILING for finding in findings):
            return blocking[0].present_problem
        return failure.qualified_reason

    def _failed_twin_drill_headlines(self) -> Iterator[StatusHeadline]:
        for line in sorted(
            self._standing.failed_twins, key=lambda it: it.newest_drill.started, reverse=True
        ):
            text = f"{drill_title(line.scenario, line.targets)} failed{ON_TWINS}"
            yield StatusHeadline(FAIL, "FAIL", text, line.deciding_drill.qualified_reason)

    def _finding_headlines(self) -> Iterator[StatusHeadline]:
        failing = {proof.line.scenario for proof in self.proofs if proof.state is ProofState.FAILED}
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
