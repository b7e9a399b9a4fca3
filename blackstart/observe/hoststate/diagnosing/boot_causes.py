"""Join each loss with the other evidence about its service, and derive a repair from that.

A subject sees only its own part of the state. The rules here also use the other parts, the log and
the checks that failed before the boot.

Inside a guest without an ssh login, port conflicts, late providers and missing directories are not
diagnosed.
"""

import re
import shlex
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import NamedTuple

from blackstart.drivers.base import CommandRunner
from blackstart.model.repairs.drop_ins import free_bind
from blackstart.model.repairs.sysctl import allow_nonlocal_bind
from blackstart.model.results.finding import Finding, FindingOrigin, Severity
from blackstart.model.results.fixes import (
    Fix,
    chain,
    is_repair,
    join_fixes,
    only_starts,
    until_next_boot,
)
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.changes import ANY_CONTAINER
from blackstart.observe.hoststate.comparing.lost_needs import without_unsafe_start
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
)
from blackstart.observe.hoststate.diagnosing.check_matching import predicts
from blackstart.observe.hoststate.diagnosing.container_addresses import with_address_changes
from blackstart.observe.hoststate.diagnosing.guest_starts import with_start_predictions
from blackstart.observe.hoststate.diagnosing.lockout import LOCKOUT_CHECKS
from blackstart.observe.hoststate.diagnosing.persistent_losses import (
    IPV4,
    has_lasting_cause,
)
from blackstart.observe.hoststate.diagnosing.predictions import (
    DATABASE_CHECKS,
    UNSAVED_CHANGE_CHECKS,
    checks_predicting,
)
from blackstart.observe.hoststate.diagnosing.stale_files import read_stale_files
from blackstart.observe.hoststate.losses.edits import without_edit_hint
from blackstart.observe.hoststate.model import FailedCheck, HostState, ListeningPort
from blackstart.observe.hoststate.service_fixes import restart_fix, retry_fix, system_units
from blackstart.observe.hoststate.subjects.ports import owner_of_port, sockets_at
from blackstart.observe.hoststate.subjects.unsaved_changes import (
    describe_unsaved_change,
    runtime_directory_advice,
    unsaved_change_advice,
)
lazy from blackstart.observe.hoststate.diagnosing.lost_races import read_lost_races, with_lost_races
lazy from blackstart.observe.hoststate.guests.stopped import FAILED_START
lazy from blackstart.observe.hoststate.losses.grouping import owner_of
lazy from blackstart.observe.hoststate.losses.logs import best_line, read_logs

_RESOLVED = "systemd-resolved.service"
_NO_ADDRESS = re.compile(r"(?i)cannot assign requested address|unknown interface (\S+)")
_VOLATILE_FILE = re.compile(r"(?<![\w/])(?:/var(?=/run))?(/(?:run|var/log)/[\w./-]+)/[\w.-]+")
_CREATES_FILE = re.compile(r"(?i)bind|creat|writ|listen|\.(pid|lock|log)\b")


class _ServiceFailureDiagnosis(NamedTuple):
    """A cause, and the command that removes it without starting the service, if one is known."""

    cause: str
    fix: str = ""


def failed_checks_of(host: str, findings: Iterable[Finding]) -> tuple[FailedCheck, ...]:
    """Return the failures and warnings that predict a loss on a host."""
    predictions = checks_predicting().union(LOCKOUT_CHECKS)
    return tuple(
        FailedCheck(
            name=finding.check,
            problem=finding.problem,
            fix=Fix.parse(finding.fix),
            items=tuple(sorted(finding.affected)),
            is_of_host=not finding.items,
            is_warning=finding.severity is not Severity.CRITICAL,
        )
        for finding in findings
        if (finding.target, finding.verdict, finding.origin)
        == (host, Verdict.FAIL, FindingOrigin.CHECK)
        if not finding.path
        if finding.check in predictions
        or (finding.severity is Severity.CRITICAL and finding.blocks_boot and finding.affected)
    )


def read_causes(runner: CommandRunner, result: RecoveryAssessment) -> RecoveryAssessment:
    """Read the logs and the order of the boot, and diagnose each loss with them."""
    result = result.with_logs(read_logs(runner, result.host, result.owners, result.before))
    result = with_diagnoses(with_lost_races(result, read_lost_races(runner, result)))
    return read_stale_files(runner, result)


def with_diagnoses(result: RecoveryAssessment) -> RecoveryAssessment:
    """Return an assessment whose losses of a boot name their causes and repairs, where known."""
    losses = tuple(with_address_changes(loss, result) for loss in result.losses)
    if result.changes.rebooted:
        diagnosed = (_diagnose(loss, result) for loss in losses)
        losses = tuple(
            replace(loss, problem=without_unsafe_start(loss.problem, loss.consequences))
            for loss in diagnosed
        )
    return replace(result, losses=tuple(_without_suspects(loss, result) for loss in losses))


def _without_suspects(
    loss: CauseWithRegressions, result: RecoveryAssessment
) -> CauseWithRegressions:
    """Drop the edited files from a loss whose cause is known, unless that cause names them."""
    problem, before, after = loss.problem, result.before, result.after
    critical = {check.name for check in before.failed_checks if not check.is_warning}
    is_known = (
        loss.is_diagnosed
        or (problem.has_remedy and not only_starts(problem.fix))
        or critical.intersection(loss.predicted_by)
        or has_lasting_cause(problem, before, after)
    )
    if not is_known:
        return loss
    return replace(loss, explanation=without_edit_hint(loss.explanation, problem, before, after))


def _diagnose(loss: CauseWithRegressions, result: RecoveryAssessment) -> CauseWithRegressions:
    problem, owner = loss.problem, owner_of(loss.problem)
    if only_starts(problem.fix):
        problem = problem.model_copy(update={"fix": until_next_boot(problem.fix)})
        loss = replace(loss, problem=problem)
    if problem.inner:
        return loss
    if problem.kind == FAILED_START and (joined := with_start_predictions(loss, result)) != loss:
        return joined
    if problem.part == "sockets" or not _is_restartable(owner, result):
        return _with_checks(loss, result)
    rules = (_port_conflict, _late_address)
    diagnoses = [diagnosis for rule in rules for diagnosis in rule(loss, result)][:1]
    is_diagnosed = loss.is_diagnosed or bool(diagnoses)
    fix = problem.fix
    is_explained = loss.is_diagnosed or problem.has_remedy or any(change for _, change in diagnoses)
    checks = _predicting_checks(loss, result)
    diagnoses += (_diagnosis_of(check, is_explained=is_explained) for check in checks)
    changes = [change for _, change in diagnoses if change]
    if changes and all(map(is_repair, changes)):
        start = fix if is_repair(fix) else restart_fix(owner, result.before, result.after)
        fix = chain(*changes, start)
    elif changes:  # a part of the repair is left to the owner
        fix = next(change for change in changes if not is_repair(change))
    elif not is_repair(fix):
        fix = _volatile_directory_advice(loss, result) or fix
    if is_repair(fix):
        fix = chain(fix, *_restart_dependents(loss, result))
        # Without its chains, Docker cannot publish a container's ports.
        is_flushed = any(other.key == "firewall/Docker" for other in result.changes.lost)
        if is_flushed and problem.part == "containers":
            fix = fix.as_advice("once Docker has its firewall rules again")
    return replace(
        loss,
        problem=problem.model_copy(update={"fix": fix}),
        explanation="; ".join([loss.explanation, *(cause for cause, _ in diagnoses)]),
        predicted_by=tuple(check.name for check in checks),
        is_diagnosed=is_diagnosed,
    )


def _is_restartable(owner: str, result: RecoveryAssessment) -> bool:
    is_unit = owner in system_units(result.before) and not owner.endswith("mount")
    return is_unit or owner.startswith("container ")


def _restart_dependents(loss: CauseWithRegressions, result: RecoveryAssessment) -> Iterator[str]:
    """Yield the commands for the services that do not return by themselves after a repair."""
    for other in loss.consequences:
        if other.part == "units" and other.subject:
            yield (
                other.fix
                if is_repair(other.fix)
                else restart_fix(other.subject, result.before, result.after)
            )


def _predicting_checks(loss: CauseWithRegressions, result: RecoveryAssessment) -> list[FailedCheck]:
    """Return the checks that had failed for a loss: the critical ones, or else the warnings."""
    problem, before = loss.problem, result.before
    matching = (check for check in before.failed_checks if predicts(check, problem, before))
    checks = [_narrow_to(owner_of(problem), check, before) for check in matching]
    return [check for check in checks if not check.is_warning] or checks


def _narrow_to(owner: str, check: FailedCheck, before: HostState) -> FailedCheck:
    """Drop what a check of unsaved changes has said about other services."""
    changes = [change for change in before.unsaved_changes.value or () if change.owner == owner]
    changes = [change for change in changes if change.kind != "setting"]
    if check.name not in UNSAVED_CHANGE_CHECKS or not changes:
        return check
    changes = [change for change in changes if check.is_warning or not change.doubt]
    problem = "; ".join(map(describe_unsaved_change, changes))
    fix = Fix.parse(join_fixes(map(unsaved_change_advice, changes)))
    return check.model_copy(update={"problem": problem, "fix": fix})


def _diagnosis_of(check: FailedCheck, *, is_explained: bool) -> _ServiceFailureDiagnosis:
    """Repeat a check's fix, unless an earlier version has stored it without its data."""
    cause = f"the check {check.name} had {'warned' if check.is_warning else 'failed'}"
    if is_explained or check.name in DATABASE_CHECKS.split():  # it is too late to copy the data
        return _ServiceFailureDiagnosis(cause)
    fix = check.fix if isinstance(check.fix, Fix) else ""
    if isinstance(fix, Fix) and check.is_warning:  # the risk may not be the cause
        fix = fix.as_advice()
    return _ServiceFailureDiagnosis(f"{cause}: {check.problem}", fix)


def _with_checks(loss: CauseWithRegressions, result: RecoveryAssessment) -> CauseWithRegressions:
    """Add the checks to a loss that no restart brings back, so that their fixes are only advice."""
    checks, fix = _predicting_checks(loss, result), Fix.parse(loss.problem.fix)
    is_explained = is_repair(fix) or _has_instruction(fix)
    diagnoses = [_diagnosis_of(check, is_explained=is_explained) for check in checks]
    advice = [Fix.parse(change).as_advice() for _, change in diagnoses if change]
    return replace(
        loss,
        problem=loss.problem.model_copy(update={"fix": advice[0]}) if advice else loss.problem,
        explanation="; ".join([loss.explanation, *(cause for cause, _ in diagnoses)]),
        predicted_by=tuple(check.name for check in checks),
    )


def _has_instruction(fix: str) -> bool:
    """Return whether a suggestion says what to change, and does not only show a state."""
    return bool(Fix.parse(fix).data.note)


def _holder_of(port: str, listener: ListeningPort, state: HostState) -> str:
    return next(iter(sockets_at(state, port, listener)), owner_of_port(state, port, listener))


def _port_conflict(
    loss: CauseWithRegressions, result: RecoveryAssessment
) -> Iterator[_ServiceFailureDiagnosis]:
    """Find another service that listens on one of the lost service's ports."""
    before, after, owner = result.before, result.after, owner_of(loss.problem)
    old, new = (
        state.ports.value.listeners if state.ports.value else {} for state in (before, after)
    )
    for port in sorted(old.keys() & new.keys()):
        rival = _holder_of(port, new[port], after)
        if _holder_of(port, old[port], before) != owner or rival in ("", owner, ANY_CONTAINER):
            continue
        is_logged = any(re.search("in use|already allocated", line) for line in loss.log)
        was_running = rival in system_units(before) and system_units(before)[rival].is_up
        if is_logged or not was_running:  # two services can share a port on different addresses
            yield _ServiceFailureDiagnosis(
                f"{rival} has taken port {port}", _free_port_advice(rival, port)
            )


def _free_port_advice(rival: str, port: str) -> Fix:
    """Return advice for a port conflict. Only the owner knows which service should have it."""
    if rival == _RESOLVED:  # /etc/resolv.conf may be a link into its directory, so it must run
        return Fix.advice(
            "give systemd-resolved DNSStubListener=no in /etc/systemd/resolved.conf.d, once "
            "/etc/resolv.conf names another server than 127.0.0.53"
        )
    return Fix.advice(
        f"decide which of the two should have port {port}; give the other one another port, or "
        "stop it and keep it from starting at boot"
    )


def _volatile_directory_advice(loss: CauseWithRegressions, result: RecoveryAssessment) -> str:
    """Point to the directory of a missing file below /run or /var/log.

    The error does not show that the directory is missing, and it may belong to another service.
    """
    unit, behaviour = loss.problem.subject, result.before.behaviour.value
    service = behaviour.services.get(unit) if behaviour else None
    line = best_line(loss.log)
    path = _VOLATILE_FILE.search(line) if re.search("No such file|nonexistent", line) else None
    if service is None or path is None or ".." in path[0] or line.startswith("systemd: "):
        return ""
    if not (_CREATES_FILE.search(line) or path[0] in service.listeners):
        return ""
    changes = result.before.unsaved_changes.value or ()
    if any((change.owner, change.path) == (unit, path[1]) for change in changes):
        return runtime_directory_advice(unit, path[1])
    setting = "RuntimeDirectory=" if path[1].startswith("/run/") else "LogsDirectory="
    note = f"only if it is missing, and belongs to {unit} alone, create it with {setting}"
    return Fix.advice(note, f"ls -ld {shlex.quote(path[1])}")


def _late_address(
    loss: CauseWithRegressions, result: RecoveryAssessment
) -> Iterator[_ServiceFailureDiagnosis]:
    """Find an address or interface that a service could not bind to, and that exists now."""
    problem, line = loss.problem, best_line(loss.log)
    error = _NO_ADDRESS.search(line)
    if error is None or not problem.final or is_repair(problem.fix):
        return
    addresses = result.after.addresses.value or {}
    present = {text.partition("/")[0] for text in addresses}
    present |= {interface.name for interface in addresses.values()}
    wanted = {error[1]} if error[1] else {*IPV4.findall(line)}
    if wanted and wanted <= present:
        cause = f"{', '.join(sorted(wanted))} appeared only after that"
        if problem.part == "containers":
            yield _ServiceFailureDiagnosis(cause, allow_nonlocal_bind())
        elif problem.subject.endswith(".service"):
            yield _ServiceFailureDiagnosis(
                cause, retry_fix(problem.subject, result.before, result.after)
            )
        elif problem.subject.endswith(".socket"):
            yield _ServiceFailureDiagnosis(cause, free_bind(problem.subject))
