"""Find the containers that a reboot replaces with new ones, and the databases that it deletes."""

from collections.abc import Iterator

from blackstart.checking import value_of
from blackstart.checking.docker import MADE_ANEW, units_starting_container
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.container_commands import (
    commands_of_unit,
    find_compose_targets,
    has_command_for,
)
from blackstart.model.hosts.units import LoadedSystemdUnit
from blackstart.observe.hoststate.agent.mounts import is_below
from blackstart.observe.hoststate.model import RunningContainer

STARTING_S = 120.0
"""How long a new container may take to generate a database."""
_REMOVES_VOLUMES = {"down", "-V", "--renew-anon-volumes"}
"""The words of the Compose commands after which a container also has new anonymous volumes."""


def find_recreated_containers(facts: HostBootFacts) -> dict[str, LoadedSystemdUnit | None]:
    """Map the name of each container that a reboot removes to its system unit, if that is known."""
    units = {unit.name: unit for unit in value_of(facts.units)}
    jobs = {name for name, unit in units.items() if unit.triggered_by or unit.active != "active"}
    services = [unit for unit in units.values() if unit.name not in jobs]
    started = [unit for unit in units.values() if unit.name not in jobs or _is_boot_job(unit)]
    recreated = {}
    for docker in value_of(facts.docker).containers:
        is_job = docker.one_off or MADE_ANEW.match(docker.name)
        if is_job or docker.state not in ("running", "paused"):
            continue
        starters = units_starting_container(docker, facts) if docker.removed else []
        removers = [
            unit
            for unit in services
            if unit in starters or _removes(unit, facts, docker.name, _REMOVES_VOLUMES)
        ]
        removers += (
            unit for unit in started if _removes(unit, facts, docker.name, {"--force-recreate"})
        )
        if removers or (docker.removed and not docker.is_temporary):
            recreated[docker.name] = next(iter(removers), None)
    for podman in value_of(facts.podman):
        removers = [unit for unit in services if _removes(unit, facts, podman.name, set())]
        if removers or (podman.removed and podman.by not in jobs):
            recreated[podman.name] = next(iter(removers), units.get(podman.by))
    return recreated


def _is_boot_job(unit: LoadedSystemdUnit) -> bool:
    """Return whether each boot starts a unit that has ended, such as a oneshot unit."""
    return (unit.active, unit.enabled) == ("inactive", "enabled") and not unit.triggered_by


def _removes(unit: LoadedSystemdUnit, facts: HostBootFacts, name: str, words: set[str]) -> bool:
    """Return whether a unit removes a container by name, or by Compose with one of these words."""
    commands = commands_of_unit(unit.name, unit.file, value_of(facts.boot_commands))
    targets = find_compose_targets(value_of(facts.docker).containers, words, commands)
    return name in targets or has_command_for(name, ["rm"], commands)


def databases_lost_with(
    container: RunningContainer, unit: LoadedSystemdUnit | None, facts: HostBootFacts
) -> Iterator[str]:
    """Yield the directories of a recreated container's databases, unless the boot wrote them."""
    boot = {loaded.name: loaded for loaded in value_of(facts.units)}.get("multi-user.target")
    is_from_boot = unit and boot and (0 < unit.since_s <= boot.since_s or _is_boot_job(unit))
    kept_volumes = [  # Compose hands anonymous volumes over to the container that replaces one
        target
        for docker in value_of(facts.docker).containers
        if docker.name == container.name and not docker.removed
        if unit and not _removes(unit, facts, docker.name, _REMOVES_VOLUMES)
        for target in docker.volume_targets
    ]
    for path, written_s in (container.ephemeral_databases or {}).items():
        if any(is_below(path, target) for target in kept_volumes):
            continue
        is_generated = is_from_boot and written_s is not None and written_s <= STARTING_S
        if (unit or not container.one_off) and not is_generated:
            yield path
