"""Decides whether each host would recover from a reboot, and which method showed it."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum

from blackstart.model.faults.table import kind_of
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import ObservedBoot
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.without_ssh import optional_nodes
from blackstart.reports.findings.tracked_finding import ON_TWINS
from blackstart.reports.history.proofs import LAPSES, MAX_AGE, ProofState, ScenarioProof
from blackstart.reports.history.record import DrillHistory, open_failures
from blackstart.reports.history.verifications import HostVerifyResult, VerifyHistory
lazy from blackstart.model.values.ages import format_age
lazy from blackstart.reports.titles import drill_title

WORST_FIRST = (Verdict.FAIL, Verdict.UNPROVEN, Verdict.PASS)


class VerificationMethod(StrEnum):
    """How a host was tested, from weakest to strongest. ``REBOOT`` is an observed one."""

    CHECKS = "checks"
    TWIN = "twin"
    REBOOT = "reboot"
    DRILL = "drill"


@dataclass(frozen=True, slots=True)
class HostTestHistory:
    """A host with the latest result of each method that was applied to it."""

    name: str
    results: Mapping[VerificationMethod, HostVerifyResult]
    awaits_retest: bool = False

    @property
    def deciding_test_method(self) -> VerificationMethod | None:
        """The test method whose result is shown as the host's state; ``None`` if it is untested.

        A failure counts until the same method passes. Without a failure, the strongest method that
        passed counts, unless the most recent attempt by any method was unproven. Checks do not
        replace the retest of a failed drill.
        """
        results = self.results
        strongest_first = [it for it in reversed(VerificationMethod) if it in results]
        failed, unproven, passed = (
            [it for it in strongest_first if results[it].verdict is verdict]
            for verdict in WORST_FIRST
        )
        latest = max((result.at for result in results.values()), default=None)
        recent = [it for it in unproven if results[it].at == latest]
        if self.awaits_retest and passed == [VerificationMethod.CHECKS]:
            recent = unproven
        return next(iter(failed or recent or passed), None)

    @property
    def result(self) -> HostVerifyResult | None:
        """The result of the deciding method."""
        method = self.deciding_test_method
        return self.results[method] if method else None

    @property
    def verdict(self) -> Verdict:
        """The verdict of the deciding method; unproven without one."""
        result = self.result
        return result.verdict if result else Verdict.UNPROVEN


def hosts_of(  # noqa: PLR0913 - one parameter per source of results
    inventory: Inventory,
    history: DrillHistory,
    verified: VerifyHistory,
    now: datetime,
    *,
    proofs: Collection[ScenarioProof] = (),
    boots: Iterable[ObservedBoot] = (),
    with_losses: Collection[str] = (),
) -> tuple[HostTestHistory, ...]:
    """Return the nodes of the inventory, the worst first.

    A failed reboot counts only for the hosts ``with_losses`` that are still open. A node without a
    login is left out until a check or a drill has judged it, because it is only a gap.
    """
    hosts = []
    latest = {it.host: it for it in boots}
    observed = {
        host: HostVerifyResult(verdict=it.verdict, at=it.at, reason=it.summary)
        for host, it in latest.items()
        if it.verdict is Verdict.PASS or (it.verdict is Verdict.FAIL and host in with_losses)
    }
    for name in inventory.nodes:
        booted = [verified.twins[name]] if name in verified.twins else []
        results = {
            VerificationMethod.CHECKS: verified.checks.get(name),
            VerificationMethod.TWIN: _latest_failure_or_result(
                [*booted, *_twin_drill_results(name, history)]
            ),
            VerificationMethod.REBOOT: observed.get(name),
        }
        current = {method: _expire(result, now) for method, result in results.items() if result}
        if drilled := _latest_failure_or_result(_drill_results(name, proofs)):
            current[VerificationMethod.DRILL] = drilled
        lapsed = (proof.line.deciding_drill for proof in proofs if proof.state in LAPSES)
        awaits_retest = any(
            drill.verdict is Verdict.FAIL and name in drill.hosts for drill in lapsed
        )
        host = HostTestHistory(name, current, awaits_retest)
        is_judged = host.verdict is not Verdict.UNPROVEN or VerificationMethod.DRILL in host.results
        if is_judged or name not in optional_nodes(inventory, None):
            hosts.append(host)
    return tuple(sorted(hosts, key=lambda host: WORST_FIRST.index(host.verdict)))


def _expire(result: HostVerifyResult, now: datetime) -> HostVerifyResult:
    """Return a pass as unproven if it is too old."""
    if result.verdict is not Verdict.PASS or now - result.at <= MAX_AGE:
        return result
    reason = f"last passed {format_age(result.at, now)}"
    return HostVerifyResult(verdict=Verdict.UNPROVEN, at=result.at, reason=reason)


def _latest_failure_or_result(results: Iterable[HostVerifyResult]) -> HostVerifyResult | None:
    """Return the latest failure, or else the latest result."""
    return max(results, key=lambda it: (it.verdict is Verdict.FAIL, it.at), default=None)


def _twin_drill_results(host: str, history: DrillHistory) -> Iterator[HostVerifyResult]:
    """Yield the result of each scenario that rebooted the host's twin, and passed or failed."""
    for line in history.twins:
        attempt = line.deciding_drill
        if not kind_of(line.fault).reboots or host not in attempt.hosts:
            continue
        title = drill_title(line.scenario, line.targets) + ON_TWINS
        if line in history.failed_twins:
            reason = f"{title}: {attempt.qualified_reason}"
            yield HostVerifyResult(verdict=Verdict.FAIL, at=attempt.started, reason=reason)
        elif attempt.verdict is Verdict.PASS and host in attempt.went_down:
            reason = f"{title}. The hardware and the timing were not tested."
            yield HostVerifyResult(verdict=Verdict.PASS, at=attempt.started, reason=reason)


def _drill_results(host: str, proofs: Iterable[ScenarioProof]) -> Iterator[HostVerifyResult]:
    """Yield the result of each scenario that really rebooted the host, or that failed on it."""
    for proof in proofs:
        line = proof.line
        real = [it for it in line.attempts if host in it.hosts and not it.simulated]
        if not real or not (kind_of(line.fault).reboots or open_failures(real)):
            continue
        if proof.state is ProofState.RETESTED or (
            proof.state in LAPSES and not kind_of(line.fault).reboots
        ):
            continue
        attempt = (open_failures(real) or real)[-1]
        verdict, reason = attempt.verdict, attempt.qualified_reason
        if verdict is Verdict.PASS and host not in attempt.went_down:
            continue  # such as a power failure that the UPS bridged
        if verdict is Verdict.PASS and proof.state is ProofState.FLAKY:
            verdict, reason = Verdict.FAIL, "this drill passes only some of the time"
        title = drill_title(line.scenario, line.targets)
        if proof.state in LAPSES or (proof.is_expired and verdict is Verdict.PASS):
            lapse = LAPSES.get(proof.state, LAPSES[ProofState.EXPIRED])
            verdict, reason = Verdict.UNPROVEN, f"{title} {lapse}"
        elif verdict is Verdict.PASS:
            reason = title + ", seen from inside" * attempt.strength.from_inside
        else:
            reason = f"{title}: {reason}"
        yield HostVerifyResult(verdict=verdict, at=attempt.started, reason=reason)
