"""Name what a loss leaves down, and choose the command that brings it back."""

from blackstart.model.results.fixes import Fix, is_repair
from blackstart.observe.hoststate.changes import ANY_CONTAINER, SERVICE_PARTS, StateRegression
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
)
from blackstart.observe.hoststate.losses.grouping import owner_of
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.service_fixes import restart_fix

_DOWN_PARTS = (*SERVICE_PARTS, "mounts", "guests", "workloads")


def down_items(loss: CauseWithRegressions) -> dict[str, StateRegression]:
    """Return the services, mounts and guests of a loss by name. A changed setting has none."""
    problems = (loss.problem, *loss.consequences)
    return {_name_of(problem): problem for problem in problems if _is_down(problem)}


def is_of_stuck_client(problem: StateRegression) -> bool:
    """Return whether a service runs, but has lost a connection or has stopped its work."""
    return problem.part == "behaviour" and problem.kind in ("connections", "writes")


def _is_down(problem: StateRegression) -> bool:
    return is_of_stuck_client(problem) or (problem.part in _DOWN_PARTS and not problem.is_doubt)


def _name_of(problem: StateRegression) -> str:
    if problem.inner:
        return f"{_name_of(problem.inner)} in {problem.subject.partition('/')[0]}"
    owner = owner_of(problem) if problem.part in (*SERVICE_PARTS, "behaviour") else ""
    return display_name(owner or problem.subject or problem.part)


def needs_restart(loss: CauseWithRegressions, after: HostState) -> bool:
    """Return whether a lost service still exists, has all that it needs, and is not starting."""
    problem, owner = loss.problem, owner_of(loss.problem)
    if (
        not (problem.part in SERVICE_PARTS or is_of_stuck_client(problem))
        or problem.lost_needs
        or problem.looping
        or loss.is_pending
    ):
        return False
    if owner.startswith("container "):
        containers = {**(after.containers.value or {}), **(after.engines.value or {})}
        return owner.removeprefix("container ") in containers
    return owner not in ("", ANY_CONTAINER)


def has_standby(state: HostState) -> bool:
    """Return whether another machine could take over one of a host's roles."""
    clusters = state.clusters.value.clusters if state.clusters.value else ()
    return any(cluster.resources and not cluster.is_within_host for cluster in clusters)


def recovery_fix(result: RecoveryAssessment, loss: CauseWithRegressions) -> str:
    """Return the loss's own fix, unless that only inspects a service that needs a restart."""
    if is_repair(loss.problem.fix) or not needs_restart(loss, result.after):
        return loss.problem.fix or Fix.advice("", "systemctl --failed")
    fix = restart_fix(owner_of(loss.problem), result.before, result.after)
    condition = "only if no other member of its cluster has taken over"
    return fix.as_advice(condition) if has_standby(result.before) else fix
