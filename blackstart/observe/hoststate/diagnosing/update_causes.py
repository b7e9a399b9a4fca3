"""Decide which update a loss belongs to, unless the owner has moved or removed its service."""

import re
from collections.abc import Collection, Sequence
from dataclasses import replace

from blackstart.model.results.fixes import Fix, join_fixes
from blackstart.observe.hoststate.changes import (
    OFFERED,
    PROCESS_PARTS,
    SERVED_PARTS,
    SERVICE_PARTS,
    SET_ASIDE,
    StateRegression,
    join_first_names,
)
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
)
from blackstart.observe.hoststate.losses.edits import edited_files
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.service_fixes import system_units
from blackstart.observe.hoststate.subjects.answers import BAD_GATEWAY, SERVER_ERROR
from blackstart.observe.hoststate.updates.changes import SoftwareUpdate, has_restarted
lazy from blackstart.observe.hoststate.behaviour.blame import backends_of, peers_of
lazy from blackstart.observe.hoststate.losses.grouping import owner_of

JUDGED_PARTS = (*SERVICE_PARTS, "behaviour", "databases", "directories")
_ENGINE_UNITS = ("docker.service", "containerd.service")
_PROGRAM_ROOTS = ("/usr/", "/opt/")
MAX_NAMED = 3
LONGEST_UPGRADE_S = 900


def updates_behind(
    loss: CauseWithRegressions, result: RecoveryAssessment, updates: Sequence[SoftwareUpdate]
) -> list[SoftwareUpdate]:
    """Return the updates that may have caused a loss.

    Those of its own service come first. Only an outright failure is also assigned to the update of
    a service that it uses, or else of any package, such as a library.
    """
    problem, before = loss.problem, result.before
    owner = owner_of(problem)

    def updates_of(services: Collection[str]) -> list[SoftwareUpdate]:
        return [update for update in updates if not {*services}.isdisjoint(update.services)]

    if problem.part not in JUDGED_PARTS or not owner:
        return []
    if direct := updates_of([owner]):
        return direct
    if not any(map(_is_outright_failure, (problem, *loss.consequences))):
        return []
    is_container = owner.startswith("container ")
    used = [*backends_of(problem, before), *peers_of(owner, before), *_ENGINE_UNITS * is_container]
    if indirect := updates_of(used):
        return indirect
    if is_container or not has_restarted(owner, before, result.after):
        return []
    packages = [update for update in updates if update.packages]
    return [update for update in packages if _is_in_log(update, loss)] or packages


def _is_outright_failure(problem: StateRegression) -> bool:
    return problem.part in PROCESS_PARTS or problem.kind in (BAD_GATEWAY, SERVER_ERROR)


def _is_in_log(update: SoftwareUpdate, loss: CauseWithRegressions) -> bool:
    """Return whether a log names a package, as an error about its module or library does."""
    stems = (re.sub(r"^(python3?|node|php[\d.]*|ruby)-|\d+$", "", name) for name in update.packages)
    words = re.findall(r"[a-z][a-z\d]+", " ".join((loss.explanation, *loss.log)).lower())
    return not {*stems}.isdisjoint(words)


def is_intended(
    loss: CauseWithRegressions, result: RecoveryAssessment, updates: Sequence[SoftwareUpdate]
) -> bool:
    """Return whether a service was removed, renamed or moved, or only has other program files."""
    problem, before, after = loss.problem, result.before, result.after
    owner = owner_of(problem)
    key = owner.removeprefix("container ")
    is_serving = not any(other.part in SERVED_PARTS for other in loss.consequences)
    if problem.part not in PROCESS_PARTS:
        is_new_program = is_serving and _is_of_program_files(problem, before)
        return is_new_program or _has_moved(owner, before, after, updates)
    if key != owner:
        return key not in {*(after.containers.value or ()), *(after.engines.value or ())}
    systemd = after.units.value
    if problem.part != "units" or systemd is None or systemd.is_installed(owner):
        return False
    return is_serving


def _is_of_program_files(problem: StateRegression, before: HostState) -> bool:
    """Return whether a loss is in a directory of an image or package that has no database."""
    return problem.part == "directories" and any(
        problem.subject == f"{directory.owner}{directory.path}"
        and not (directory.source or directory.sqlite)
        and (directory.owner.startswith("container ") or directory.path.startswith(_PROGRAM_ROOTS))
        for directory in (before.directories.value or {}).values()
    )


def _has_moved(
    owner: str, before: HostState, after: HostState, updates: Sequence[SoftwareUpdate]
) -> bool:
    """Return whether a service has other ports, by a setting that no update can have made."""
    if (key := owner.removeprefix("container ")) != owner:
        old, new = ((state.engines.value or {}).get(key) for state in (before, after))
        return old is not None and new is not None and old.published != new.published
    shipped = {path for update in updates for path in update.pristine}
    edit_times = after.edit_times.value or {}
    files = edited_files(owner, after)
    edits = (
        path for path in files if path not in shipped and not path.endswith(SET_ASIDE + OFFERED)
    )
    is_edited = any(edit_times.get(path, 0) >= before.taken_at for path in edits)
    return is_edited and bool(_listeners(owner, after) - _listeners(owner, before))


def _listeners(unit: str, state: HostState) -> set[tuple[str, tuple[str, ...]]]:
    ports = state.ports.value.listeners if state.ports.value else {}
    return {(port, listener.addresses) for port, listener in ports.items() if listener.unit == unit}


def was_stopped_by(problem: StateRegression, update: SoftwareUpdate, after: HostState) -> bool:
    """Return whether a unit's stop was probably that of a package's script, and not the owner's."""
    if problem.part != "units" or problem.subject not in update.services:
        return False
    if (unit := system_units(after).get(problem.subject)) is None:
        return not (after.units.value and after.units.value.is_installed(problem.subject))
    if unit.file != "enabled" or unit.ended_s is None:
        return False
    return abs(after.taken_at - unit.ended_s - update.installed_at) < LONGEST_UPGRADE_S


def with_way_back(
    loss: CauseWithRegressions, updates: Sequence[SoftwareUpdate]
) -> CauseWithRegressions:
    """Return a loss that names its updates, and advises the way back instead of a restore."""
    if not updates:
        return loss
    names = join_first_names(dict.fromkeys(update.text for update in updates), MAX_NAMED)
    fix: str = Fix.advice("read its log, and return the package it names to its former version")
    if len(updates) <= MAX_NAMED:
        fix = join_fixes(update.fix for update in updates)
    if loss.problem.has_remedy:
        fix = join_fixes([loss.problem.fix, fix])
    return replace(
        loss,
        problem=loss.problem.model_copy(update={"fix": fix}),
        explanation=f"since the update of {names}, {loss.explanation}",
    )
