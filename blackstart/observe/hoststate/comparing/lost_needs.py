"""Find the lost mounts, volumes and services that each lost item needs, and withhold its start.

All volumes of a container are known. A unit, job or guest may name a path in any file, so every
lost mount of its host counts.
"""

from collections.abc import Iterator, Sequence

from blackstart.observe.hoststate.changes import PROCESS_PARTS, LostNeed, StateRegression
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import HostState, ServiceDirectoryState
lazy from blackstart.model.repairs.starts import withhold_start
lazy from blackstart.observe.hoststate.agent.mounts import is_below
lazy from blackstart.observe.hoststate.agent.volumes import EMPTY
lazy from blackstart.observe.hoststate.behaviour.blame import peers_of
lazy from blackstart.observe.hoststate.losses.grouping import owner_of
lazy from blackstart.observe.hoststate.service_fixes import system_units


def add_lost_needs(comparison: HostStateChangesBuilder) -> None:
    """Give each problem of a comparison its ``lost_needs``, and withhold the fixes they forbid."""
    missing = [*comparison.lost, *comparison.pending]
    mounts = [*_lost_mounts(comparison, missing)]
    services = {
        owner_of(problem): problem.text for problem in missing if problem.part in PROCESS_PARTS
    }
    for problems in (comparison.lost, comparison.pending, comparison.warnings):
        for index, problem in enumerate(problems):
            owner = owner_of(problem)
            needs = (
                *problem.lost_needs,
                *_lost_storage(owner, mounts, comparison.before, comparison.after),
                *(
                    LostNeed(name, services[name])
                    for name in _providers_of(owner, comparison.before)
                    if name in services
                ),
            )
            if needs:
                problems[index] = without_unsafe_start(
                    problem.model_copy(update={"lost_needs": needs})
                )


def without_unsafe_start(
    problem: StateRegression, consequences: Sequence[StateRegression] = ()
) -> StateRegression:
    """Return a problem whose fix starts nothing that has a lost need.

    The fix may also start the services among its ``consequences``, after their own providers.
    """
    group = [problem, *(other for other in consequences if other.part in PROCESS_PARTS)]
    restored = set(map(owner_of, group))
    needs = (need for member in group for need in member.lost_needs)
    fix = withhold_start(problem.fix, (need.text for need in needs if need.name not in restored))
    return problem if fix is problem.fix else problem.model_copy(update={"fix": fix})


def _lost_mounts(
    comparison: HostStateChangesBuilder, missing: Sequence[StateRegression]
) -> Iterator[LostNeed]:
    """Yield the mounts that are absent or unusable. A copy without a network never has shares."""
    for problem in missing:
        is_mount = problem.part == "mounts" and problem.subject in (
            comparison.before.mounts.value or ()
        )
        if is_mount and not (problem.external and comparison.rules.isolated):
            yield LostNeed(problem.subject, problem.text)
    if any(problem.key == "mounts" for problem in comparison.unread):
        yield LostNeed("/", "the mounts could not be read")


def _lost_storage(
    owner: str, mounts: Sequence[LostNeed], before: HostState, after: HostState
) -> Iterator[LostNeed]:
    if not (owner.startswith("container ") and before.directories.known):
        yield from mounts
        return
    for volume in _volumes_of(owner, before):
        source, state = volume.source, after.lost_volumes.get(volume.source, "")
        related = [mount for mount in mounts if _overlap(source, mount.name)]
        yield from related
        has_held_data = volume.files > 0 if state == EMPTY else volume.kind != "missing"
        if state and has_held_data and not related:
            yield LostNeed(source, f"the volume {source} is {state}")


def _overlap(path: str, other: str) -> bool:
    return is_below(path, other) or is_below(other, path)


def _volumes_of(owner: str, state: HostState) -> Iterator[ServiceDirectoryState]:
    directories = (state.directories.value or {}).values()
    return (entry for entry in directories if entry.owner == owner and entry.source)


def _providers_of(owner: str, state: HostState) -> Iterator[str]:
    """Yield what a service requires or was connected to. Of two peers, either may start first."""
    if unit := system_units(state).get(owner):
        yield from unit.requires
    yield from (peer for peer in peers_of(owner, state) if owner not in peers_of(peer, state))
