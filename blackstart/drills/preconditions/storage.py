"""The precondition ``storage``: no array, pool or storage is degraded.

Only a drill is refused for these problems. ``verify`` has checks for the same damage, and those let
a degraded array reboot, because replacing its disk may need a reboot.
"""

from collections.abc import Mapping

from blackstart.model.snapshots.precondition_facts import NodeStorage, StorageHealth
from blackstart.model.values.observed import Observed
lazy from blackstart.drills.preconditions.problem import (
    PreconditionProblem,
    PreconditionSeverity,
    unreadable,
)


def storage_problems(
    stores: tuple[NodeStorage, ...], hosts: Mapping[str, Observed[StorageHealth]]
) -> list[PreconditionProblem]:
    """Return a problem for each inactive storage, and for each damage on a host."""
    problems = [
        PreconditionProblem(
            effect=PreconditionSeverity.NONE,
            key=f"{store.node}/{store.name}",
            text=f"storage {store.name} is not active on {store.node}",
        )
        for store in stores
        if not store.active
    ]
    for host, seen in hosts.items():
        if seen.value is None:
            what = f"the state of the storage on {host}"
            problems.append(unreadable(host, what, seen, matters=False))
        for damage in seen.value.damage if seen.value else ():
            problems.append(
                PreconditionProblem(
                    effect=PreconditionSeverity.NONE, key=host, text=f"{host}: {damage}"
                )
            )
    return problems
