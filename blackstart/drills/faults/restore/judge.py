"""Check the services of a plan just before its fault, and again before the undo starts them.

A drill that stops a service fails if that service starts only at the undo's second attempt.
"""

import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from blackstart.drills.faults.base import (
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    FinalFaultConfirmation,
    UnobservedFaultResult,
    poll_until_proven,
)
from blackstart.drills.faults.container_steps import RestoreContainerStep
from blackstart.drills.faults.planned_undo import undo_host
from blackstart.drills.faults.restore.status import READ_TIMEOUT_S, RestoreStepStatus, read_statuses
from blackstart.drills.faults.restore.steps import RestoreServiceStep, restore_steps
from blackstart.drills.faults.service_reference import ServiceReference
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.linux.systemd import quote_units
from blackstart.model.faults.table import kind_of
from blackstart.model.faults.undo import StartUnitStep
from blackstart.model.hosts.service_units import (
    MAAS_AGENT,
    MAAS_CONTROLLERS,
    MAAS_DEB_UNITS,
    MAAS_DHCP,
)
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.subject_base import journal_command
from blackstart.pace import paced
lazy from blackstart.model.repairs.containers import set_restart_policy
lazy from blackstart.observe.hoststate.losses.logs import read_failure_reason

IDLE_S = paced(30.0)
"""Seconds to wait for a service while nothing is starting."""
MAAS_IDLE_S = paced(90.0)
"""The same for a unit of MAAS, whose monitor first runs up to 40 s late, and then every 30 s."""
STARTING_S = paced(300.0)
"""Seconds to wait in all."""


@dataclass(frozen=True, slots=True)
class FailedRecoveryResult(FaultConfirmation):
    """A negative ``FaultConfirmation`` with a sentence per independent cause, by service key."""

    causes: Mapping[str, str]
    fixes: Mapping[str, str] = field(default_factory=dict)


def side_effects(plan: FaultPlan) -> list[RestoreServiceStep]:
    """Return the steps for the services that must return without the undo."""
    return [step for step in restore_steps(plan.undo) if step.is_side_effect]


def expected_starts(plan: FaultPlan, step: RestoreServiceStep) -> int:
    """Return how often the real event would start a service: a stop ends with one start."""
    is_stop = plan.reversibility is FaultReversibility.REVERSIBLE and not kind_of(plan.fault).kills
    return 1 if is_stop and not step.is_side_effect else 0


def find_repairs(plan: FaultPlan, started: Iterable[RestoreStepStatus]) -> list[ServiceReference]:
    """Return the services that run again, but that the real event would have left down."""
    return [
        status.step.service
        for status in started
        if status.step.service and status.needed_attempt > expected_starts(plan, status.step)
        if not _is_started_by_maas(plan, status.step.service)
    ]


def _is_started_by_maas(plan: FaultPlan, service: ServiceReference) -> bool:
    """Return whether MAAS's monitor starts a unit, which MAAS may stop again while it starts."""
    if {*MAAS_CONTROLLERS}.isdisjoint(plan.stopped_units):
        return service.name in (MAAS_AGENT, *MAAS_DHCP)
    return service.name in MAAS_DEB_UNITS and service.name not in MAAS_CONTROLLERS


def require_still_running(site: SiteDrivers, plan: FaultPlan) -> None:
    """Raise ``Rejected`` if the undo would start something that is down before the fault."""
    host = undo_host(plan)
    steps = [step for step in restore_steps(plan.undo) if step.service]
    for status in read_statuses(site, host, steps):
        if status.state == "down":
            problem = _describe(site, host, status)[0]
            raise Rejected(f"{host}: the fault was not injected, because {problem} already")


def prove_side_effects_ended(site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
    """Wait until everything that went down with the target has returned by itself."""
    host, steps = undo_host(plan), [step for step in restore_steps(plan.undo) if step.service]
    pending: list[RestoreStepStatus] = []
    active_at = site.clock.monotonic()

    def check_running() -> FaultConfirmation:
        nonlocal active_at
        pending.clear()
        pending.extend(item for item in read_statuses(site, host, steps) if item.state != "running")
        if not any(status.step.is_side_effect for status in pending):
            return FaultConfirmation(
                True, f"{host}: what went down with the target has returned by itself"
            )
        if any(_is_returning(site, host, status) for status in pending):
            active_at = site.clock.monotonic()
        services = [status.step.service for status in pending if status.step.service]
        awaits_maas = any(_is_started_by_maas(plan, service) for service in services)
        is_idle = site.clock.monotonic() - active_at >= (MAAS_IDLE_S if awaits_maas else IDLE_S)
        detail = f"not running yet: {', '.join(service.label for service in services)}"
        return (FinalFaultConfirmation if is_idle else FaultConfirmation)(False, detail)

    proof = poll_until_proven(site, check_running, bound_s=STARTING_S, host=host)
    if proof.holds:
        return proof
    if not pending:
        return UnobservedFaultResult(False, proof.detail)
    causes: dict[str, str] = {}
    fixes: dict[str, str] = {}
    for status in pending:  # a service comes after those that it requires
        step = status.step
        if cause := next((other.key for other in step.requires if other.key in causes), None):
            causes[cause] += f"; as a result, {step.label} does not work either"
        elif step.service:
            problem, fix = _describe(site, host, status)
            causes[step.service.key] = f"{problem}, and did not recover by itself"
            fixes[step.service.key] = fix or _dependency_advice(plan, step)
    return FailedRecoveryResult(False, f"{host}: {'; '.join(causes.values())}", causes, fixes)


def describe_repair(site: SiteDrivers, host: str, service: ServiceReference) -> str:
    """Return the failure of a service that the undo has repaired, with its error."""
    text = f"{service.label} stayed down until the undo started it again"
    error = read_failure_reason(site.runner, host, service.name, service.manager)
    return f"{text}: {error}" if error else text


def log_advice(service: ServiceReference) -> str:
    """Return the command that shows why a service was down."""
    if service.manager == "systemd":
        return journal_command(service.name)
    return Fix.advice("", f"{service.manager} logs --tail 50 {shlex.quote(service.name)}")


def _dependency_advice(plan: FaultPlan, step: RestoreServiceStep) -> str:
    """Return how a unit that a stop has taken along could return with its requirement."""
    required = [other.name for other in step.requires if other.name.endswith(".service")]
    is_stop = plan.reversibility is FaultReversibility.REVERSIBLE
    if not (is_stop and required and isinstance(step.step, StartUnitStep)):
        return ""
    unit = step.step.unit
    return Fix.advice(
        f"systemd stops {unit} with {required[0]}, but does not start it again; either replace its "
        f"Requires=, BindsTo= or PartOf= with Wants=, or give {required[0]} Upholds={unit} "
        "(systemd 249 or later)",
        f"systemctl cat {quote_units(unit)}",
    )


def _succeeds(site: SiteDrivers, host: str, test: str) -> bool:
    return site.runner.run(host, test, timeout_s=READ_TIMEOUT_S).ok


def _is_returning(site: SiteDrivers, host: str, status: RestoreStepStatus) -> bool:
    service, step = status.step.service, status.step.step
    if status.state != "down" or service is None:
        return status.state == "starting"
    if isinstance(step, RestoreContainerStep) and step.runner:  # its unit may be pulling an image
        return not _succeeds(site, host, service.running_test())
    return _succeeds(site, host, service.restarting_test())


def _describe(site: SiteDrivers, host: str, status: RestoreStepStatus) -> tuple[str, str]:
    """Return what is wrong with a service, and how to make it return by itself."""
    step, label = status.step.step, status.step.label
    if status.state == "waiting":
        return f"{label} lacks a service that it requires", ""
    if status.state == "starting":
        return f"{label} is still starting", ""
    if not isinstance(step, RestoreContainerStep):
        return f"{label} has stopped", ""
    container = step.container
    if step.joins and _succeeds(site, host, container.running_test()):
        namespace, parent = step.joins[0]
        shared = {"net": "network", "pid": "PID", "ipc": "IPC"}[namespace]
        return (
            f"{label} has lost the {shared} namespace of {parent}",
            f"restart it whenever {parent} restarts, or give it a namespace of its own",
        )
    fix = ""
    has_no_policy = (
        f"{container.inspect_command('HostConfig.RestartPolicy.Name')} | grep -qxE 'no|'"
    )
    if container.manager == "docker" and not step.runner and _succeeds(site, host, has_no_policy):
        fix = set_restart_policy(container.name).with_note(
            "it has no restart policy; if it has a Compose file, also set `restart:` there"
        )
    return f"{label} has stopped", fix
