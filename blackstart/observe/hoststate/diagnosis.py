"""Join each loss with the other evidence about its service, and derive a repair from that.

A subject sees only its own part of the state. The rules here also use the other parts, the log and
the checks that failed before the boot.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import NamedTuple

from blackstart.drivers.base import CommandRunner
from blackstart.linux.systemd import quote_units
from blackstart.model.repairs.sysctl import allow_nonlocal_bind
from blackstart.model.repairs.units import restart_units
from blackstart.model.results.finding import Finding, FindingOrigin, Severity
from blackstart.model.results.fixes import (
    RETRY_SETTINGS,
    add_drop_in_command,
    append_lines_command,
    chain,
    is_repair,
    only_starts,
    until_next_boot,
)
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
    services_of,
)
from blackstart.observe.hoststate.behaviour.blame import question_of
from blackstart.observe.hoststate.causes import owner_of
from blackstart.observe.hoststate.changes import ANY_CONTAINER
from blackstart.observe.hoststate.comparison import HostStateChangesBuilder
from blackstart.observe.hoststate.logs import best_line, read_logs
from blackstart.observe.hoststate.model import FailedCheck, HostState, ListeningPort, SystemdUnit
from blackstart.observe.hoststate.startup.lost_races import read_lost_races, with_lost_races
from blackstart.observe.hoststate.subjects.ports import owner_of_port, sockets_at

_PREDICTABLE = ("units", "containers", "podman", "ports", "mounts", "directories")
"""The parts whose losses a check can predict."""
_RESOLVED = "systemd-resolved.service"
_NO_ADDRESS = re.compile(r"(?i)cannot assign requested address|unknown interface (\S+)")
_IPV4 = re.compile(r"\d+\.\d+\.\d+\.\d+")
_VOLATILE_FILE = re.compile(r"(?<![\w/])(?:/var(?=/run))?(/(?:run|var/log)/[\w./-]+)/[\w.-]+")
_CREATES_FILE = re.compile(r"(?i)bind|creat|writ|listen|\.(pid|lock|log)\b")


class _ServiceFailureDiagnosis(NamedTuple):
    """A cause, and the command that removes it without starting the service, if one is known."""

    cause: str
    fix: str = ""


def failed_checks_of(host: str, findings: Iterable[Finding]) -> tuple[FailedCheck, ...]:
    """Return the failures that predict the loss of one of a host's units, containers or mounts."""
    return tuple(
        FailedCheck(
            name=finding.check,
            problem=finding.problem,
            fix=finding.fix,
            items=tuple(sorted(finding.affected)),
        )
        for finding in findings
        if (finding.target, finding.verdict, finding.origin)
        == (host, Verdict.FAIL, FindingOrigin.CHECK)
        if finding.severity is Severity.CRITICAL and finding.blocks_boot and not finding.path
        if finding.affected
    )


def read_causes(runner: CommandRunner, result: RecoveryAssessment) -> RecoveryAssessment:
    """Read the logs and the order of the boot, and diagnose each loss with them."""
    result = result.with_logs(read_logs(runner, result.host, result.owners, result.before))
    return with_diagnoses(with_lost_races(result, read_lost_races(runner, result)))


def with_diagnoses(result: RecoveryAssessment) -> RecoveryAssessment:
    """Return an assessment whose losses of a boot name their causes and repairs, where known."""
    if not result.changes.rebooted:
        return result
    return replace(result, losses=tuple(_diagnose(loss, result) for loss in result.losses))


def _diagnose(loss: CauseWithRegressions, result: RecoveryAssessment) -> CauseWithRegressions:
    problem, owner = loss.problem, owner_of(loss.problem)
    if only_starts(problem.fix):
        problem = problem.model_copy(update={"fix": until_next_boot(problem.fix)})
        loss = replace(loss, problem=problem)
    if problem.inner or not _is_restartable(owner, result):
        return loss
    rules = (_port_conflict, _missing_directory, _late_address, _moved_container)
    found = [diagnosis for rule in rules for diagnosis in rule(loss, result)][:1]
    if found and not found[0].fix and is_repair(problem.fix):
        problem = problem.model_copy(update={"fix": f"free that port, then: {problem.fix}"})
    has_repair = is_repair(problem.fix)
    found += _failed_checks(loss, result, is_explained=has_repair or any(fix for _, fix in found))
    fix, changes = problem.fix, [change for _, change in found if change]
    if changes and all(map(is_repair, changes)):
        fix = chain(*changes, fix if has_repair else _restart_command(owner, result))
    elif changes:  # a part of the repair is left to the owner
        fix = next(change for change in changes if not is_repair(change))
    if is_repair(fix):
        # Without its chains, Docker cannot publish a container's ports.
        is_flushed = any(other.key == "firewall/Docker" for other in result.changes.lost)
        first = (
            restart_units("docker.service") if is_flushed and problem.part == "containers" else ""
        )
        fix = chain(first, fix, *_restart_dependents(loss, result))
    explanation = "; ".join([loss.explanation, *(cause for cause, _ in found)])
    return replace(loss, problem=problem.model_copy(update={"fix": fix}), explanation=explanation)


def _units(state: HostState) -> dict[str, SystemdUnit]:
    return state.units.value.units if state.units.value else {}


def _is_restartable(owner: str, result: RecoveryAssessment) -> bool:
    return owner.startswith("container ") or owner in _units(result.before)


def _restart_command(owner: str, result: RecoveryAssessment) -> str:
    if owner.startswith("container "):
        return HostStateChangesBuilder(result.before, result.after).container_command(
            owner, "restart"
        )
    return f"systemctl restart {quote_units(owner)}"


def _restart_dependents(loss: CauseWithRegressions, result: RecoveryAssessment) -> Iterator[str]:
    """Yield the commands for the services that do not return by themselves after a repair."""
    for other in loss.consequences:
        if other.part == "units" and other.subject:
            yield other.fix if is_repair(other.fix) else _restart_command(other.subject, result)


def _failed_checks(
    loss: CauseWithRegressions, result: RecoveryAssessment, *, is_explained: bool
) -> Iterator[_ServiceFailureDiagnosis]:
    """Find the checks that named the service. A fix that saves its live state comes too late."""
    names = {loss.problem.subject, *services_of([loss.problem], result.before)}
    for check in result.before.failed_checks:
        if loss.problem.part not in _PREDICTABLE or names.isdisjoint(check.items):
            continue
        cause = f"the check {check.name} had failed"
        if is_explained:
            yield _ServiceFailureDiagnosis(cause)
        else:
            is_obsolete = re.search(r"/proc/|cp (-\w+ )?/run/|wg showconf|[ -]save\b", check.fix)
            yield _ServiceFailureDiagnosis(
                f"{cause}: {check.problem}", "" if is_obsolete else check.fix
            )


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
        was_running = rival in _units(before) and _units(before)[rival].is_up
        if is_logged or not was_running:  # two services can share a port on different addresses
            yield _ServiceFailureDiagnosis(
                f"{rival} has taken port {port}", _free_port_command(rival, result)
            )


def _free_port_command(rival: str, result: RecoveryAssessment) -> str:
    """Return the command that stops a rival for good, unless that also ran before the boot."""
    if rival == _RESOLVED:  # /etc/resolv.conf may be a link into its directory, so it must run
        directory = "/etc/systemd/resolved.conf.d"
        setting = append_lines_command(f"{directory}/stub.conf", "[Resolve]", "DNSStubListener=no")
        return chain(f"mkdir -p {directory}", setting, _restart_command(rival, result))
    key = rival.removeprefix("container ")
    if container := (result.after.containers.value or {}).get(key):
        name = shlex.quote(container.name)
        has_run = key in (result.before.engines.value or {})
        return "" if has_run else f"docker update --restart no {name} && docker stop {name}"
    was, now = _units(result.before).get(rival), _units(result.after).get(rival)
    if now is None or now.file != "enabled" or (was is not None and was.is_up):
        return ""
    triggers = [name for name, unit in _units(result.after).items() if rival in unit.triggers]
    is_pulled_in = not all(name.endswith(".target") for name in now.wanted_by)
    units = quote_units(rival, *triggers, *(name for name in now.triggers if "@" not in name))
    return f"systemctl {'mask' if is_pulled_in and not now.local else 'disable'} --now {units}"


def _missing_directory(
    loss: CauseWithRegressions, result: RecoveryAssessment
) -> Iterator[_ServiceFailureDiagnosis]:
    """Find a directory below /run or /var/log in which a service could not create a file."""
    unit, behaviour = loss.problem.subject, result.before.behaviour.value
    service = behaviour.services.get(unit) if behaviour else None
    line = best_line(loss.log)
    path = _VOLATILE_FILE.search(line) if re.search("No such file|nonexistent", line) else None
    if service is None or path is None or ".." in path[0] or line.startswith("systemd: "):
        return
    users = {user for program in service.processes.values() for user in program.accounts} - {"root"}
    if len(users) < 2 and (_CREATES_FILE.search(line) or path[0] in service.listeners):
        file = f"/etc/tmpfiles.d/{unit.removesuffix('.service')}-local.conf"
        entry = append_lines_command(file, f"d {path[1]} 0755 {min(users, default='root')} -")
        fix = chain(entry, f"systemd-tmpfiles --create {shlex.quote(file)}")
        yield _ServiceFailureDiagnosis(f"nothing creates {path[1]} at boot", fix)


def _moved_container(
    loss: CauseWithRegressions, result: RecoveryAssessment
) -> Iterator[_ServiceFailureDiagnosis]:
    """Find a container whose former address a proxy's upstream or an error still names."""
    question = question_of(loss.problem, result.before)
    named = {
        *_IPV4.findall(" ".join((loss.explanation, *(question.upstreams if question else ()))))
    }
    old, new = (state.engines.value or {} for state in (result.before, result.after))
    for key in sorted(old.keys() & new.keys()):
        former = named & {*old[key].addresses} - {*new[key].addresses}
        is_other = owner_of(loss.problem) != f"container {key}"
        if former and is_other and not is_repair(loss.problem.fix):
            now = ", ".join(new[key].addresses) or "none"
            yield _ServiceFailureDiagnosis(
                f"{min(former)} was the address of container {key}, which now has {now}",
                f"give {new[key].name} a fixed address, or reach it by a published port",
            )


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
    wanted = {error[1]} if error[1] else {*_IPV4.findall(line)}
    if wanted and wanted <= present:
        cause = f"{', '.join(sorted(wanted))} appeared only after that"
        if problem.part == "containers":
            yield _ServiceFailureDiagnosis(cause, allow_nonlocal_bind())
        elif problem.subject.endswith(".service"):
            yield _ServiceFailureDiagnosis(
                cause, add_drop_in_command(problem.subject, "retry", *RETRY_SETTINGS)
            )
        elif problem.subject.endswith(".socket"):
            settings = "[Socket]", "FreeBind=yes"
            yield _ServiceFailureDiagnosis(
                cause, add_drop_in_command(problem.subject, "bind", *settings)
            )
