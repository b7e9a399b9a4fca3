"""Find out from two stored states whether a service has changed between them."""

import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import pairwise

from blackstart.reports.survival.machines import CONTAINER, ObservedMachine

_UNKNOWN_PROGRAM = "0d4cbb29"
"""The digest of a program whose files could not be read."""


def describe_change(service: str, earlier: ObservedMachine, later: ObservedMachine) -> str:
    """Return what has changed in a service, or ``""`` if the two states show no change."""
    if 0 < later.state.taken_at < earlier.state.taken_at:
        return ""
    old, new = (dict(_revision(service, machine)) for machine in (earlier, later))
    for aspect, value in old.items():
        if new.get(aspect, value) != value:
            return f"its {aspect} changed"
    units = frozenset(earlier.units)
    paths = (path for path in _edited_between(earlier, later) if service in _owners(path, units))
    return next((f"{path} was edited" for path in paths), "")


def _edited_between(earlier: ObservedMachine, later: ObservedMachine) -> Iterator[str]:
    """Yield the files in /etc that were edited after the earlier state's drill.

    A state lists only the edits of its own boot, and those of older versions have no times.
    """
    old, new = earlier.state, later.state
    if new.edit_times.value is not None and (since := max(earlier.compared_at, old.taken_at)):
        yield from (path for path, at in new.edit_times.value.items() if at > since + 1)
        return
    boots = {state.system.value.boot_id if state.system.value else "" for state in (old, new)}
    if old.edited.value is not None and len(boots) == 1:
        yield from (path for path in new.edited.value or () if path not in old.edited.value)


def _revision(service: str, machine: ObservedMachine) -> Iterator[tuple[str, object]]:
    """Yield each aspect of a service that the state has recorded, with its value."""
    state = machine.state
    if container := (state.containers.value or {}).get(service.removeprefix(CONTAINER)):
        yield "image", container.image_id
        if container.restart:
            yield "restart policy", container.restart
    elif behaviour := state.behaviour.value:
        program = behaviour.services.get(service)
        if program and program.version not in ("", _UNKNOWN_PROGRAM):
            yield "program", program.version
    if unit := machine.units.get(service):
        yield "unit file", (unit.file, unit.type)


@lru_cache(maxsize=1024)
def _owners(path: str, units: frozenset[str]) -> list[str]:
    """Return the units after which a path in /etc is named, as /etc/redis is after redis-server.

    Programs of one project may share a directory: /etc/prometheus/alertmanager.yml belongs to
    prometheus-alertmanager and not to prometheus, if there is such a unit.
    """
    parts = [re.split("[.@]", part)[0].replace("_", "-") for part in path.split("/")[2:]]
    joined = {f"{directory}-{file}" for directory, file in pairwise(parts)}
    names = {unit: unit.removesuffix(".service").partition("@")[0] for unit in units}
    specific = [
        unit for unit, name in names.items() if {name, name.removesuffix("-exporter")} & joined
    ]
    return specific or [unit for unit, name in names.items() if _is_named_after(path, name)]


def _is_named_after(path: str, name: str) -> bool:
    names = "|".join(map(re.escape, {name, re.sub(r"-(server|daemon)$", "", name)}))
    return re.search(rf"/({names})([/.@]|$)", path) is not None
