"""Explain a loss by a container's address that has changed, or that another one has taken."""

from collections.abc import Iterator
from dataclasses import replace

from blackstart.model.results.fixes import Fix, is_repair
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
)
from blackstart.observe.hoststate.diagnosing.persistent_losses import moved_addresses
from blackstart.observe.hoststate.service_fixes import restart_fix
from blackstart.observe.hoststate.subjects.answers import BAD_GATEWAY, SERVER_ERROR
lazy from blackstart.observe.hoststate.behaviour.blame import (
    backends_of,
    question_of,
    upstream_servers,
)
lazy from blackstart.observe.hoststate.losses.grouping import owner_of

RESERVE_ADDRESSES = Fix.advice(
    "give the network an ip_range that excludes its fixed addresses, and recreate it with its "
    "containers"
)
type _Diagnosis = tuple[str, str]
"""The explanation of a loss, and its fix."""


def with_address_changes(
    loss: CauseWithRegressions, result: RecoveryAssessment
) -> CauseWithRegressions:
    """Return a loss with the change of an address that explains it, if there is one."""
    rules = (_taken_address, _remembered_address, _named_address)
    for explanation, fix in (diagnosis for rule in rules for diagnosis in rule(loss, result)):
        problem = loss.problem.model_copy(update={"fix": fix})
        return replace(loss, problem=problem, explanation=explanation, is_diagnosed=True)
    return loss


def _taken_address(loss: CauseWithRegressions, result: RecoveryAssessment) -> Iterator[_Diagnosis]:
    """Find the container that has the fixed address of one that does not run."""
    problem = loss.problem
    was = (result.before.engines.value or {}).get(problem.subject)
    if was is None or problem.part not in ("containers", "podman"):
        return
    for key, other in (result.after.engines.value or {}).items():
        taken = {*was.fixed_addresses} & {*other.addresses}
        if taken and key != problem.subject and other.user == was.user:
            cause = f"container {key} has taken its fixed address {min(taken)}"
            yield f"{loss.explanation}; {cause}", RESERVE_ADDRESSES


def _named_address(loss: CauseWithRegressions, result: RecoveryAssessment) -> Iterator[_Diagnosis]:
    """Find a container whose former address a proxy's upstream or an error still names."""
    question = question_of(loss.problem, result.before)
    texts = (loss.explanation, *(question.upstreams if question else ()))
    containers = result.after.engines.value or {}
    for key, former in moved_addresses(texts, result.before, result.after):
        is_own = owner_of(loss.problem) == f"container {key}" or loss.problem.part == "engines"
        if not (is_own or is_repair(loss.problem.fix) or loss.problem.inner):
            now = ", ".join(containers[key].addresses) or "none"
            yield (
                f"{loss.explanation}; {former} was the address of container {key}, which now has "
                f"{now}",
                f"give {containers[key].name} a fixed address, or reach it by a published port",
            )


def _remembered_address(
    loss: CauseWithRegressions, result: RecoveryAssessment
) -> Iterator[_Diagnosis]:
    """Find a backend that has lost nothing but its address, while its proxy kept running."""
    problem, before, after = loss.problem, result.before, result.after
    is_named = any(moved_addresses(upstream_servers(problem, before), before, after))
    if result.changes.rebooted or is_named or problem.kind not in (BAD_GATEWAY, SERVER_ERROR):
        return
    old, new = before.engines.value or {}, after.engines.value or {}
    backends = [name.removeprefix("container ") for name in backends_of(problem, before)]
    addresses = [address for key in backends if key in old for address in old[key].addresses]
    for key, former in moved_addresses(addresses, before, after):
        cause = (
            f"its backend, container {key}, runs, but its address has changed from {former} to "
            f"{', '.join(new[key].addresses) or 'none'}"
        )
        note = "to prevent this, make it look up the name for each request"
        yield f"{problem.text}: {cause}", restart_fix(problem.owner, before, after).with_note(note)
