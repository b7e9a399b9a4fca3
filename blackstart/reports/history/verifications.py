"""The log of a site's ``verify`` runs, with each host's result by checks and by twin.

``verify`` stores only its latest decision, so without this log a plain run would erase the result
of the twin before it.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Literal

from pydantic import AwareDatetime, Field

from blackstart.errors import UsageError
from blackstart.loader.stored import load_record
from blackstart.model.outages.impact import scope_of
from blackstart.model.results.finding import Finding, FindingOrigin, decide
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.results.verify_result import VERDICTS, VerifyResult
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Record
lazy from blackstart.model.outages.operation import COLD_START, REBOOT, PlannedOperation
lazy from blackstart.model.results.fixes import for_pasting

FORMAT = 2
"""Format 1 may have withdrawn fixes."""
MAX_RUNS = 30
TWIN_BOOTS = "twin_boots"


class HostVerifyResult(Record):
    """The result of testing one host by one method, such as checks or a twin.

    ``power_cut_only`` means that the failure would affect a power cut but not a clean reboot.
    """

    verdict: Verdict
    at: AwareDatetime
    reason: str = ""
    power_cut_only: bool = False


class VerifyRunRecord(Record):
    """One run of ``verify``. ``reason`` is the first finding against a GO."""

    at: AwareDatetime
    act: str | None
    decision: Literal["go", "no-go", "unproven"]
    reason: str = ""
    twin: bool = False

    @property
    def verdict(self) -> Verdict:
        """The decision as a verdict."""
        return VERDICTS[self.decision]


class VerifyHistory(Record):
    """The latest runs, oldest first, and the latest result of each method by host.

    ``fixes`` has the suggested fix of each failed check, by check and target.
    """

    format: int = Field(default=FORMAT, ge=1, le=FORMAT)
    runs: tuple[VerifyRunRecord, ...] = ()
    checks: dict[str, HostVerifyResult] = Field(default_factory=dict)
    twins: dict[str, HostVerifyResult] = Field(default_factory=dict)
    fixes: dict[str, dict[str, str]] = Field(default_factory=dict)


def log_file(directory: Path, site: str) -> Path:
    """Return the path of a site's log below the directory of ``verify``'s decisions."""
    return directory / "history" / f"{site}.json"


def read_log(file: Path) -> VerifyHistory:
    """Read a log; a missing one is empty. Raises ``UsageError`` for an unreadable one."""
    return (
        load_record(file, VerifyHistory, "delete it to start a new log", proven_fixes_since=2)
        or VerifyHistory()
    )


def read_result(file: Path) -> VerifyResult | None:
    """Read a stored result of ``verify``, if there is one. Raises ``UsageError``."""
    return load_record(file, VerifyResult, "delete it and verify again", proven_fixes_since=2)


def read_verifications(directory: Path, inventory: Inventory) -> tuple[VerifyHistory, list[str]]:
    """Return the log, including a stored decision that is newer, and any errors in reading them."""
    log, errors = VerifyHistory(), []
    try:
        log = read_log(log_file(directory, inventory.site))
    except UsageError as error:
        errors.append(str(error))
    try:
        result = read_result(directory / f"{inventory.site}.json")
        if result is not None and (not log.runs or result.taken_at > log.runs[-1].at):
            log = with_run(log, result, inventory)
    except UsageError as error:
        errors.append(str(error))
    return log, errors


def with_run(log: VerifyHistory, result: VerifyResult, inventory: Inventory) -> VerifyHistory:
    """Return the log with one more run."""
    at, findings, booted = result.taken_at.astimezone(UTC), result.findings, sorted(result.booted)
    of_twins = [item for item in findings if item.is_of_twin]
    of_checks = [*filter(_is_of_checks, findings)]
    against = findings[:1] if result.verdict is not Verdict.PASS else ()
    run = VerifyRunRecord(
        at=at,
        act=result.act,
        decision=result.decision,
        reason="".join(map(describe_problem, against)),
        twin=bool(booted),
    )
    twins = {
        host: _decide_host_result(
            host, [it for it in of_twins if it.target == host], inventory, at, TWIN_BOOTS
        )
        for host in booted
    }
    checks = {host: _decide_host_result(host, of_checks, inventory, at) for host in inventory.nodes}
    node = (run.act or "").partition(":")[2]
    if against and _is_of_checks(against[0]) and node in checks:
        # The decision also covers the node's guests that this inventory does not declare.
        verdict = worst((run.verdict, checks[node].verdict))
        if verdict is not checks[node].verdict:
            checks[node] = HostVerifyResult(verdict=verdict, at=at, reason=run.reason)
    return VerifyHistory(
        runs=(*log.runs, run)[-MAX_RUNS:],
        checks=checks,
        twins=log.twins | twins,
        fixes=_updated_fixes(log.fixes, findings),
    )


def as_of_today(
    log: VerifyHistory, findings: Sequence[Finding], inventory: Inventory, now: datetime
) -> VerifyHistory:
    """Update the hosts' results for findings that were closed, accepted or no longer accepted."""
    of_checks = [*filter(_is_of_checks, findings)]
    blockers = decide(findings, None, inventory, now.date()).blockers
    unchanged = {describe_problem(it) for it in blockers}  # also those of undeclared guests
    checks = {
        host: it
        if it.reason in unchanged
        else _decide_host_result(host, of_checks, inventory, now).model_copy(update={"at": it.at})
        for host, it in log.checks.items()
    }
    failed = {it.target for it in blockers if it.is_of_twin}
    twins = {k: it for k, it in log.twins.items() if it.verdict is not Verdict.FAIL or k in failed}
    return log.model_copy(update={"checks": checks, "twins": twins})


def _is_of_checks(finding: Finding) -> bool:
    return finding.origin in (FindingOrigin.CHECK, FindingOrigin.UPGRADE)


def describe_problem(finding: Finding) -> str:
    """Return the finding's root cause, or else its problem with the target named."""
    if finding.because:
        return finding.because.problem
    named = finding.target in finding.problem
    return finding.problem if named else f"{finding.target}: {finding.problem}"


def _decide_host_result(
    host: str, findings: Sequence[Finding], inventory: Inventory, at: datetime, required: str = ""
) -> HostVerifyResult:
    """Return a host's result from the findings: whether it would survive a reboot or power cut.

    To pass, the host itself must have a passed check: the ``required`` one if given, else any.
    """
    act = PlannedOperation(kind=REBOOT, node=host)
    reboot = decide(findings, act, inventory, at.date())
    if reboot.blockers:
        return HostVerifyResult(
            verdict=Verdict.FAIL, at=at, reason=describe_problem(reboot.blockers[0])
        )
    scope = scope_of(act, inventory)
    relevant = (item for item in findings if item.is_touched_by(scope))
    if blockers := decide(
        relevant, PlannedOperation(kind=COLD_START), inventory, at.date()
    ).blockers:
        reason = describe_problem(blockers[0])
        return HostVerifyResult(verdict=Verdict.FAIL, at=at, reason=reason, power_cut_only=True)
    if reboot.unseen:
        return HostVerifyResult(
            verdict=Verdict.UNPROVEN, at=at, reason=describe_problem(reboot.unseen[0])
        )
    if not any(check == required or not required for check in _checks_passed_on(host, findings)):
        reason = (
            "its twin did not boot (a VM copy of the host)"
            if required
            else "no check has passed on this host"
        )
        return HostVerifyResult(verdict=Verdict.UNPROVEN, at=at, reason=reason)
    return HostVerifyResult(verdict=Verdict.PASS, at=at)


def _checks_passed_on(host: str, findings: Sequence[Finding]) -> Iterator[str]:
    for item in findings:
        if item.target == host and item.verdict is Verdict.PASS and item.not_applicable is None:
            yield item.check


def _updated_fixes(
    before: Mapping[str, Mapping[str, str]], findings: Sequence[Finding]
) -> dict[str, dict[str, str]]:
    """Return the stored fixes, adding those of failed checks and dropping those that pass now."""
    fixes = {check: dict(targets) for check, targets in before.items()}
    for item in reversed(findings):  # the most urgent one of a check and target comes first
        if item.verdict is Verdict.PASS:
            fixes.get(item.check, {}).pop(item.target, None)
        elif item.verdict is Verdict.FAIL:
            fix = item.fix or (item.because.fix if item.because else "")
            fixes.setdefault(item.check, {})[item.target] = str(for_pasting(fix))
    return {check: targets for check, targets in fixes.items() if targets}
