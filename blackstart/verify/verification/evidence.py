"""Decide which results of a run may close a finding: only those that could have shown it again."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import Path

from blackstart.checking.fixes import join_fixes
from blackstart.model.faults.table import kind_of
from blackstart.model.hosts.races import RACES, RaceTestResult, ToleratedBootDelays
from blackstart.model.results import monitor_results
from blackstart.model.results.applicability import DUE_CHECKS
from blackstart.model.results.finding import (
    CAME_BACK,
    LOSS_CHECKS,
    SERVICE_ANSWERS,
    Finding,
    FindingImpact,
    Severity,
    valid_acceptances,
)
from blackstart.model.results.fixes import Fix
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import ObservedBoot
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.measurements import mask_measurements
from blackstart.observe.hoststate.model import HostState
from blackstart.reports.findings.declarations import declaring_section
from blackstart.reports.findings.drill_losses import is_still_lost
from blackstart.reports.findings.store import FindingStore
from blackstart.reports.findings.tracked_finding import (
    CAUSE_GONE,
    NEWLY_HIDDEN,
    OWNER,
    TOLD_WHEN_WRONG,
    VERIFY,
    CheckResultInRun,
    TrackedFinding,
    apply_runs,
    run_of_verify,
)
from blackstart.verify.verification.observation import DrillRegressionStatus
from blackstart.verify.verification.races import result_for_record

MAX_BOOTS = 100
_COMPARING = ("came-back", "first-boot", "services-answer")
"""The invariants of a drill that a twin or an observed boot tests as well."""


@dataclass(frozen=True, slots=True)
class VerifyEvidence:
    """What one run saw. ``at`` is when it began, and ``whole`` that all checks ran.

    ``observed`` are the hosts whose boot was compared with that of their stored state, and
    ``accepted`` has each host's items whose loss the owner accepted in this run. ``races`` has
    the tests of unchanged hosts. ``items`` has what drills have lost, as it is now, by the ID of
    its finding, and ``accepted_paths`` are those of ``--accept``. A drill is not ``of_verify``.
    """

    at: datetime
    findings: Sequence[Finding]
    states: Mapping[str, HostState] = field(default_factory=dict)
    boots: Mapping[str, ObservedBoot] = field(default_factory=dict)
    whole: bool = True
    observed: Collection[str] = ()
    accepted: Mapping[str, Collection[str]] = field(default_factory=dict)
    races: Mapping[str, RaceTestResult] = field(default_factory=dict)
    items: Mapping[str, DrillRegressionStatus] = field(default_factory=dict)
    accepted_paths: Collection[str] = ()
    of_verify: bool = True


def running_items(state: HostState) -> set[str]:
    """Return the names of the units, mount points and containers that are up."""
    units = state.units.value.units if state.units.value else {}
    return {
        *(name for name, unit in units.items() if unit.is_up and unit.file != "transient"),
        *(state.mounts.value or ()),
        *(
            container.name
            for container in (state.containers.value or {}).values()
            if container.status == "running"
        ),
        *(container.name for container in (state.engines.value or {}).values()),
    }


def apply_evidence(
    store: FindingStore, evidence: VerifyEvidence, inventory: Inventory, drills: Path
) -> FindingStore:
    """Return the record with the observations of one run added."""
    known = {(boot.host, boot.boot_id) for boot in store.boots}
    judge = _EvidenceEvaluator(evidence, inventory, drills, known)
    store = store.model_copy(update={"findings": tuple(map(judge.with_reading, store.findings))})
    if not evidence.of_verify:
        # The drill's journal has its verdicts, also on a boot that another run saw meanwhile.
        drilled = {(boot.host, boot.boot_id) for boot in evidence.boots.values()}
        others = tuple(boot for boot in store.boots if (boot.host, boot.boot_id) not in drilled)
        findings = tuple(map(judge.close_if_disproved, store.findings))
        return store.model_copy(update={"findings": findings, "boots": others})
    earlier = _by_check(store.open_findings)
    run = run_of_verify(map(_as_tracked, evidence.findings), evidence.at, whole=evidence.whole)
    results = {
        key: judge.qualify(key, result, earlier.get(key)) for key, result in run.said.items()
    }
    findings = apply_runs(store.findings, [replace(run, said=results, whole=False)])
    warnings = (
        warning for item in _by_check(findings).values() for warning in judge.newly_hidden(item)
    )
    results |= run_of_verify(warnings, evidence.at).said
    findings = apply_runs(findings, [replace(run, said=results)])
    boots = {(boot.host, boot.boot_id): boot for boot in (*store.boots, *evidence.boots.values())}
    survived = {
        host: ToleratedBootDelays(at=evidence.at, services=test.survived_without_warning)
        for host, test in evidence.races.items()
        if (RACES, host) in results and (test.survived or test.confirmed)
    }
    update = {
        "survived": store.survived | survived,
        "findings": tuple(map(judge.close_if_disproved, findings)),
        "boots": tuple(boots.values())[-MAX_BOOTS:],
        "verified": max(evidence.at, store.verified or evidence.at),
    }
    return store.model_copy(update=update)


def _by_check(findings: Iterable[TrackedFinding]) -> dict[tuple[str, str], TrackedFinding]:
    """Return the open findings of ``verify``, with the causes of each check and target joined."""
    joined: dict[tuple[str, str], TrackedFinding] = {}
    for finding in findings:
        if finding.source == VERIFY and finding.closed is None:
            first = joined.setdefault(finding.key[1:], finding)
            if first is not finding:
                results = (*first.results, *finding.results)
                joined[finding.key[1:]] = first.with_details(results=results)
    return joined


def _as_tracked(finding: Finding) -> Finding:
    """Track a problem of pending packages as a warning, because it blocks only their upgrade."""
    if finding.own is None and DUE_CHECKS.fullmatch(finding.check):
        return finding.model_copy(update={"severity": Severity.WARNING})
    return finding


def _parts_of(results: Iterable[Finding]) -> dict[str, str]:
    """Return the items of failures, or else their clauses, keyed by what identifies each."""
    parts: dict[str, str] = {}
    for finding in results:
        clauses = {mask_measurements(text): text for text in finding.problem.split("; ")}
        parts |= {item: item for item in finding.items} or clauses
    return parts


def _was_known(item: str, finding: Finding, clauses: Collection[str]) -> bool:
    """Return whether stored clauses name an item, or are all that its finding says."""
    words = {word.strip(",:()") for clause in clauses for word in clause.split()}
    present = {mask_measurements(text) for text in finding.problem.split("; ")}
    return mask_measurements(item) in words or present <= {*clauses}


def _affects_any(item: TrackedFinding, services: Collection[str]) -> bool:
    """Return whether a finding may be about one of these units or containers."""
    if any(result.path and not result.services for result in item.results):
        return bool(services)  # the owner of the loss is not known
    names = {name for result in item.results for name in result.affected}
    names |= {*item.details.running, item.target, f"{item.target}.service"}
    return not names.isdisjoint(services)


def _restore_advice(item: str) -> Fix:
    """Return advice for an item that has vanished. What it needs in order to start is not known."""
    if item.startswith("/"):
        return Fix.advice(
            f"the file system at {item} is not mounted; check its entry in /etc/fstab"
        )
    return Fix.advice(f"start {item} again, once its mounts and its data are in place")


@dataclass(frozen=True, slots=True)
class _EvidenceEvaluator:
    evidence: VerifyEvidence
    inventory: Inventory
    drills: Path
    recorded_boots: set[tuple[str, str]]

    def qualify(
        self, key: tuple[str, str], result: CheckResultInRun, earlier: TrackedFinding | None
    ) -> CheckResultInRun:
        """Return a check's result, corrected for what has vanished since it last failed."""
        if key[0] == RACES:
            return self._qualify_races(key[1], result, earlier)
        if result.verdict is Verdict.UNPROVEN:
            return result
        state = self.evidence.states.get(key[1])
        failed, running = result.details.results, running_items(state) if state else set()
        named = {name for finding in failed for name in finding.affected}
        is_forecast = key[0] not in LOSS_CHECKS and result.severity is Severity.CRITICAL
        update: dict[str, object] = {"known": self._known_parts(key, failed, earlier)}
        update["declared_in"] = declaring_section(self.inventory, key[1]) if failed else ""
        missing = self._missing_items(earlier) if earlier else []
        update["running"] = tuple(sorted({*missing, *(named & running if is_forecast else ())}))
        gone = [name for name in missing if name not in named]
        if earlier and gone and state and not state.unread and not earlier.results[0].is_of_twin:
            vanished = earlier.results[0].model_copy(
                update={
                    "problem": f"no longer running, so not known to be fixed: {', '.join(gone)}",
                    "fix": join_fixes(map(_restore_advice, gone)),
                    "items": tuple(gone),
                }
            )
            result = run_of_verify([*failed, vanished], self.evidence.at).said[key]
            update["vanished"] = not failed
        elif earlier and not failed and gone:
            return CheckResultInRun(Verdict.UNPROVEN)
        elif earlier and not failed and self._may_explain_loss(earlier):
            result = CheckResultInRun(
                Verdict.FAIL, earlier.problem, earlier.severity, earlier.details
            )
            update = {"vanished": True}
        return replace(result, details=result.details.model_copy(update=update))

    def _qualify_races(
        self, host: str, result: CheckResultInRun, earlier: TrackedFinding | None
    ) -> CheckResultInRun:
        test = self.evidence.races.get(host, RaceTestResult(host=host))
        result = result_for_record(test, result.details.results, earlier, self.evidence.at)
        known = self._known_parts((RACES, host), result.details.results, earlier)
        return replace(result, details=result.details.model_copy(update={"known": known}))

    def _missing_items(self, item: TrackedFinding) -> list[str]:
        """Return what ran when a check failed, is not known to run now, and was not accepted."""
        state = self.evidence.states.get(item.target)
        accepted = self._acceptances(item.key[1:])
        present = {*(running_items(state) if state else ()), *accepted}
        present.update(self.evidence.accepted.get(item.target, ()))
        return (
            []
            if None in accepted
            else [name for name in item.details.running if name not in present]
        )

    def _has_loss(self, host: str) -> bool:
        return any(
            finding.verdict is not Verdict.PASS
            and finding.severity is Severity.CRITICAL
            and not finding.accepted_by(self.inventory.accept, self.evidence.at.date())
            for finding in self.evidence.findings
            if finding.key == (CAME_BACK, host)
        )

    def _may_explain_loss(self, item: TrackedFinding) -> bool:
        """Return whether a check may pass now only because a reboot has lost its subject."""
        if item.details.running or item.results[0].own or item.claim in TOLD_WHEN_WRONG:
            return False
        if item.claim == monitor_results.CHECK:  # it passes only on a healthy sample
            return False
        boot = self.evidence.boots.get(item.target)
        predates_boot = item.details.vanished or boot is None or item.seen < boot.at
        return predates_boot and self._has_loss(item.target)

    def _known_parts(
        self, key: tuple[str, str], failed: Sequence[Finding], earlier: TrackedFinding | None
    ) -> tuple[str, ...]:
        """Return the parts of a failure that the owner has seen without an entry hiding them."""
        parts = _parts_of(failed)
        if earlier is None or None not in self._acceptances(key):
            return tuple(parts)
        if earlier.details.known is None:  # format 1 has only the text
            return tuple(
                identity
                for identity, text in parts.items()
                if mask_measurements(text) in mask_measurements(earlier.problem)
            )
        known = earlier.details.known
        if any(result.items for result in earlier.results):
            return known
        # An earlier version did not list the items of this check, and stored only its clauses.
        items = (
            item for finding in failed for item in finding.items if _was_known(item, finding, known)
        )
        return (*known, *items)

    def _acceptances(self, key: tuple[str, str]) -> set[str | None]:
        return {*valid_acceptances(self.inventory.accept, key, self.evidence.at.date())}

    def newly_hidden(self, item: TrackedFinding) -> Iterator[Finding]:
        """Yield a warning if an entry without an ``item`` hides more than when it was written."""
        accepted, known = self._acceptances(item.key[1:]), item.details.known
        if item.closed is not None or known is None or None not in accepted:
            return
        if new := [
            text for key, text in _parts_of(item.results).items() if key not in {*known, *accepted}
        ]:
            yield Finding(
                check=NEWLY_HIDDEN,
                target=item.target,
                verdict=Verdict.FAIL,
                severity=Severity.WARNING,
                breaks=FindingImpact.VISIBILITY,
                claim="An entry in `accept:` hides only what was known when it was written.",
                problem=f"the acceptance of {item.claim} now also hides {', '.join(new)}",
                evidence=("inventory: accept",),
                fix="fix that, or replace the entry in `accept:` with one for each `item:`"
                if item.results[0].items
                else item.results[0].fix,
                touches=item.results[0].touches,
            )

    def with_reading(self, finding: TrackedFinding) -> TrackedFinding:
        """Return a drill's open finding in the state in which this run has found its item."""
        at, reading = self.evidence.at, self.evidence.items.get(finding.id)
        latest = max(filter(None, (finding.seen, finding.checked, finding.repaired)))
        if finding.source == VERIFY or finding.closed is not None or at < latest:
            return finding
        if finding.item in self.evidence.accepted_paths and not finding.is_of_twins:
            return finding.closed_at(at, OWNER)
        return finding if reading is None else self._apply_reading(finding, reading)

    def _apply_reading(
        self, finding: TrackedFinding, reading: DrillRegressionStatus
    ) -> TrackedFinding:
        """Note a repair, or withdraw one whose cause is back or that a boot has disproved."""
        at = self.evidence.at
        finding = finding.with_details(works=reading.works).model_copy(update={"checked": at})
        unrepaired = finding.model_copy(update={"repaired": None, "repaired_by": ""})
        if finding.repaired_by == CAUSE_GONE and not reading.is_cause_gone:
            return unrepaired
        if not reading.works:
            boot = self.evidence.boots.get(finding.target)
            if boot and finding.repaired and boot.at > finding.repaired and self._is_new(boot):
                return unrepaired.with_details(retest_failed=True)
        elif reading.is_cause_gone and not (finding.repaired or finding.details.retest_failed):
            return finding.repaired_at(at, CAUSE_GONE)
        return finding

    def close_if_disproved(self, item: TrackedFinding) -> TrackedFinding:
        """Close the failure of a twin or a drill if a later boot of that host lost nothing.

        That does not apply to a race, which most boots win.
        """
        if item.closed is not None or item.seen >= self.evidence.at or item.claim == RACES:
            return item
        details, host = item.details, item.target
        if self._is_reachable_again(item):
            return item.closed_at(self.evidence.at, VERIFY)
        if item.source == VERIFY:
            applies = item.results[0].is_of_twin and not self._missing_items(item)
            needs_power_cut = any(result.harms for result in item.results)
        else:
            host = details.targets[0] if details.targets else ""
            applies = not self._needs_drill(item) and self._is_repeated_by_boot(item, host)
            needs_power_cut = details.fault != "reboot"
        if not applies or host not in self.evidence.states or self._has_loss(host):
            return item
        boot = self.evidence.boots.get(host)
        is_later_pass = boot and boot.verdict is Verdict.PASS and boot.at > item.seen
        if (
            boot
            and is_later_pass
            and (boot.clean is False or not needs_power_cut)
            and self._is_new(boot)
            and not _affects_any(item, boot.started_later)
        ):
            return item.closed_at(self.evidence.at, boot.drill or "an observed reboot")
        twin = [
            finding
            for finding in self.evidence.findings
            if finding.is_of_twin and finding.target == host
        ]
        verdicts = {finding.verdict for finding in twin if finding.severity is Severity.CRITICAL}
        if item.source != VERIFY and item.claim in _COMPARING and verdicts == {Verdict.PASS}:
            return item.closed_at(self.evidence.at, "a twin")
        return item

    def _needs_drill(self, finding: TrackedFinding) -> bool:
        """Return whether neither a twin nor a boot in this run may close a real drill's finding."""
        if finding.is_of_twins:
            return False
        reading = self.evidence.items.get(finding.id)
        needs_owner = finding.details.retest_failed and not finding.repaired
        return needs_owner or not self.evidence.of_verify or bool(reading and not reading.works)

    def _is_reachable_again(self, item: TrackedFinding) -> bool:
        """Return whether a host that ``--after reboot`` could not reach had not rebooted at all."""
        key = (CAME_BACK, item.target)
        if item.key != (VERIFY, *key) or any(result.items for result in item.results):
            return False
        is_judged = any(finding.key == key for finding in self.evidence.findings)
        return item.target in self.evidence.observed and not is_judged

    def _is_new(self, boot: ObservedBoot) -> bool:
        """Return whether this run judged the boot; by a later run, more may have been started."""
        return (boot.host, boot.boot_id) not in self.recorded_boots

    def _is_repeated_by_boot(self, item: TrackedFinding, host: str) -> bool:
        """Return whether booting one host tests what failed in a drill."""
        state, boot = self.evidence.states.get(host), self.evidence.boots.get(host)
        if state is None or not kind_of(item.details.fault).reboots:
            return False
        if item.claim == monitor_results.INVARIANT and boot and (monitors := boot.monitors):
            return item.target in monitors.machines and not item.item.startswith(monitors.untested)
        if item.claim not in _COMPARING:
            return False
        if item.target == host:
            return not is_still_lost(self.drills, item, state)
        passed = (
            finding.key for finding in self.evidence.findings if finding.verdict is Verdict.PASS
        )
        return (SERVICE_ANSWERS, item.target) in passed
