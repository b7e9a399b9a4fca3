"""Helpers for Docker checks: which containers start at boot, and what Docker waits for."""

import re
from collections.abc import Iterator, Sequence

import pytest

from blackstart.checking import HostBootView, value_of
from blackstart.errors import Unproven
from blackstart.model.hosts import fstab
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.boot_commands import (
    STARTS,
    BootCommand,
    commands_run_at_boot,
    find_boot_script_running,
)
from blackstart.model.hosts.container_commands import is_in_compose_command, matches_compose_project
from blackstart.model.hosts.docker import ContainerStarterUnit, DockerContainer, DockerFacts
from blackstart.model.hosts.storage import MountedFilesystem
from blackstart.model.hosts.units import (
    CUSTOM_UNIT_DIRECTORIES,
    TRUENAS_MIDDLEWARE_UNIT,
    TRUENAS_ZFS_UNITS,
    ZFS_MOUNT_UNIT,
    LoadedSystemdUnit,
    expand_unit_specifiers,
    units_ordered_before,
)
from blackstart.model.site.inventory import Inventory

BOOT_RESTART_POLICIES = ("always", "unless-stopped")
"""Restart policies that start a container with Docker; ``on-failure`` does not (docker-run(1))."""
ENGINES = ("docker.service", "snap.docker.dockerd.service")
UNIT_PREFIXES = ("", "docker-", "docker.", "docker@", "container-", "docker-container@")
SUPERVISED = (
    (
        re.compile("hassio_|addon_|homeassistant"),
        ("hassio-supervisor.service", "hassos-supervisor.service"),
    ),
    (re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$"), ("wings.service",)),
    (re.compile(r"[\w-]+\.[\w-]+\.\d+$"), ("dokku-redeploy.service",)),
    (re.compile(r".+-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$"), ("nomad.service",)),
    (re.compile(r"/.*umbrel/app-data/"), ("umbrel.service",)),
)
"""Name or Compose file patterns of containers that another program starts at boot, with that
program's units: Home Assistant's supervisor, Pterodactyl, Dokku, Nomad and Umbrel.
"""
MASTERS = {"nextcloud-aio-": "nextcloud-aio-mastercontainer"}
"""Name prefixes of containers that another container creates, mapped to that container."""
NODE = "-control-plane"
MADE_ANEW = re.compile(
    r"buildx_buildkit_|k8s_|testcontainers-ryuk-"
    r"|ddev-|minikube$|runner-.*-project-\d+-concurrent-\d|(GITEA|FORGEJO)-ACTIONS-TASK-\d"
)
"""Names of containers that are created on demand: Docker builders, Kubernetes pods, CI jobs of
GitLab, Gitea and Forgejo, and local development environments.
"""


def docker_facts(facts: HostBootFacts) -> DockerFacts:
    """Return the host's Docker facts. Skips the check if Docker is not installed or not enabled."""
    docker = value_of(facts.docker)
    if docker.engine == "absent":
        pytest.skip(f"Docker is not installed ({facts.docker.source})")
    if docker.engine == "down":
        files = value_of(facts.unit_file_states)
        states = {name: files.get(name, "absent") for name in ("docker.service", "docker.socket")}
        # Its socket cannot start a masked daemon, and starts a disabled one only for a client.
        if states["docker.service"] in ("masked", "disabled") or "enabled" not in states.values():
            told = ", ".join(f"{name} {state}" for name, state in states.items())
            pytest.skip(f"Docker is installed but not in use: {told}")
        raise Unproven(
            f"{facts.docker.source}: docker.service is not running, and querying Docker would "
            "start it"
        )
    return docker


def docker_facts_from_view(boot: HostBootView) -> DockerFacts:
    """Return the Docker facts like ``docker_facts``, and record them as evidence in the view."""
    docker_facts(boot.facts)
    docker: DockerFacts = boot.docker
    return docker


def _is_kind_node(item: DockerContainer, docker: DockerFacts) -> bool:
    """Return whether the container is a Kubernetes node of the tool "kind".

    kind gives its nodes a restart policy that starts them only once.
    """
    clusters = (it.name.removesuffix(NODE) for it in docker.containers if it.name.endswith(NODE))
    return item.restart_policy == "on-failure" and any(
        item.name.startswith(f"{cluster}-") for cluster in clusters
    )


def running_permanent_containers(docker: DockerFacts) -> list[DockerContainer]:
    """Return the running containers that are meant to be permanent. Skips the check if none."""
    found = [
        item
        for item in docker.containers
        if item.state in ("running", "restarting")
        and not (item.one_off or item.swarm or item.is_temporary or MADE_ANEW.match(item.name))
        and not _is_kind_node(item, docker)
    ]
    if not found:
        pytest.skip("no container is running (docker ps)")
    return found


def containers_with_restart_policy(docker: DockerFacts) -> list[DockerContainer]:
    """Return the running containers whose restart policy starts them at boot.

    Skips the check if there are none.
    """
    found = [
        item
        for item in running_permanent_containers(docker)
        if item.restart_policy in BOOT_RESTART_POLICIES
    ]
    if not found:
        pytest.skip(
            "no running container has a restart policy that starts it at boot (docker inspect)"
        )
    return found


def is_started_by_unit_or_script(item: DockerContainer, facts: HostBootFacts) -> bool:
    """Return whether a systemd unit or a boot script starts the container at boot.

    The unit may be a custom one or belong to a supervisor such as Home Assistant's. Docker advises
    against combining such a unit with a restart policy.
    """
    units = [unit for unit in value_of(facts.units) if unit.enabled == "enabled"]
    active = [unit for unit in units if unit.active == "active"]
    makers = {
        maker
        for called, makers in SUPERVISED
        if any(map(called.match, (item.name, *item.files)))
        for maker in makers
    }
    if any(unit.name in makers and unit.active != "failed" for unit in units):
        return True
    named = {f"{before}{item.name}.service" for before in UNIT_PREFIXES}
    if any(unit.name in named and unit.file.startswith(CUSTOM_UNIT_DIRECTORIES) for unit in active):
        return True
    starters = {starter.file: starter for starter in value_of(facts.container_starters)}
    if any(
        unit.file in starters and _unit_starts_container(starters[unit.file], unit.name, item)
        for unit in units
        if unit.active != "failed"
    ):
        return True
    return _is_started_by_script(item, value_of(facts.boot_commands), value_of(facts.units))


def units_starting_container(
    item: DockerContainer, facts: HostBootFacts
) -> list[LoadedSystemdUnit]:
    """Return the enabled custom units that start this container, directly or through a script."""
    units = value_of(facts.units)
    starters = {starter.file: starter for starter in value_of(facts.container_starters)}
    names = {f"{prefix}{item.name}.service" for prefix in UNIT_PREFIXES}
    return [
        unit
        for unit in units
        if unit.enabled == "enabled"
        and unit.active != "failed"
        and unit.file.startswith(CUSTOM_UNIT_DIRECTORIES)
        and (
            unit.name in names
            or (
                unit.file in starters
                and _unit_starts_container(starters[unit.file], unit.name, item)
            )
            or _is_started_by_script(
                item, [it for it in value_of(facts.boot_commands) if it.file == unit.file], units
            )
        )
    ]


def _is_started_by_script(
    item: DockerContainer, acts: Sequence[BootCommand], units: Sequence[LoadedSystemdUnit]
) -> bool:
    """Return whether a boot script starts the container by name or through its Compose project."""
    begun = [act for act in acts if {*act.words} & {"run", "up", *STARTS}]
    if find_boot_script_running(begun, units, "docker", item.name):
        return True
    acts = commands_run_at_boot(acts, units)
    return any(is_in_compose_command(item, act, acts) for act in commands_run_at_boot(begun, units))


def is_managed_by_other_container(item: DockerContainer, docker: DockerFacts) -> bool:
    """Return whether another running container creates and manages this one."""
    running = {other.name for other in docker.containers if other.state == "running"}
    return any(
        item.name.startswith(prefix) and master in running - {item.name}
        for prefix, master in MASTERS.items()
    )


def _unit_starts_container(starter: ContainerStarterUnit, unit: str, item: DockerContainer) -> bool:
    """Return whether the unit starts this container by name or through its Compose project."""
    paths = [expand_unit_specifiers(path, unit) for path in starter.projects]
    names = [expand_unit_specifiers(name, unit) for name in starter.names]
    containers = {expand_unit_specifiers(name, unit) for name in starter.containers}
    return item.name in containers or matches_compose_project(item, paths, names)


def declared_compose_projects(inventory: Inventory, host: str) -> tuple[str, ...]:
    """Return the names of the Compose projects that the inventory declares on a host."""
    return tuple(name for name, item in inventory.compose.items() if item.host == host)


def docker_unit(facts: HostBootFacts) -> LoadedSystemdUnit:
    """Return Docker's systemd unit. Raises ``Unproven`` if its ``After=`` could not be read."""
    for unit in value_of(facts.units):
        if unit.name in ENGINES and unit.after:
            return unit
    raise Unproven(f"{facts.units.source}: the start order of {ENGINES[0]} could not be read")


def is_awaited_by_docker(facts: HostBootFacts, name: str) -> bool:
    """Return whether an ``ExecStartPre=`` of Docker's unit mentions this path or address."""
    return any(name in line.text for line in value_of(facts.docker_pre_start_commands))


def custom_steps_before_docker(facts: HostBootFacts) -> str:
    """List the custom commands and units that run before Docker and so could delay its start.

    The result is comma-separated for use in a message, and empty if there are none.
    """
    units = {unit.name: unit for unit in value_of(facts.units)}
    own = [
        name
        for name in docker_unit(facts).after
        if name in units
        and units[name].file.startswith(CUSTOM_UNIT_DIRECTORIES)
        and name.endswith(".service")
        and name not in (*ENGINES, "containerd.service")
    ]
    return ", ".join([*(line.where for line in value_of(facts.docker_pre_start_commands)), *own])


def custom_steps_before_unit(unit: LoadedSystemdUnit, facts: HostBootFacts) -> str:
    """Name the script or units that could make ``unit`` wait for a mount; empty if none."""
    if any(
        it.file == unit.file and it.tests_mounts for it in value_of(facts.container_starters)
    ) or any(
        it.file == unit.file and it.program == "mount" for it in value_of(facts.boot_commands)
    ):
        return unit.file
    return ", ".join(
        other.name
        for other in value_of(facts.units)
        if other.name in unit.after
        and other.name.endswith(".service")
        and other.name not in ENGINES
        and other.file.startswith(CUSTOM_UNIT_DIRECTORIES)
        and not any(
            it.file == other.file and (it.containers or it.projects)
            for it in value_of(facts.container_starters)
        )
    )


def mounts_not_awaited_by_docker(
    facts: HostBootFacts, paths: dict[str, list[str]], starter: LoadedSystemdUnit | None = None
) -> Iterator[tuple[MountedFilesystem, list[str]]]:
    """Yield the mounts that containers use but that may not be ready when Docker starts.

    Each comes with the names of those containers. ``paths`` maps each host path to the containers
    that use it. A mount is also ready if ``starter``, the unit that starts the containers, waits
    for it.
    """
    needed: dict[str, tuple[MountedFilesystem, list[str]]] = {}
    for path, names in paths.items():
        item = fstab.non_root_mount_containing(value_of(facts.mounted), path)
        if item is not None:
            needed.setdefault(item.target, (item, []))[1].extend(names)
    for item, names in needed.values():
        if not _is_mounted_before_docker(item, facts, starter):
            yield item, sorted({*names})


def _is_mounted_before_docker(
    item: MountedFilesystem, facts: HostBootFacts, starter: LoadedSystemdUnit | None
) -> bool:
    """Return whether this mount is ready when Docker starts at boot.

    It is ready if Docker requires it and starts after it, or if it is an automount. A mount without
    a unit file also counts as ready: the check ``what_is_mounted_comes_back`` covers it.
    """
    mounted, units = value_of(facts.mounted), value_of(facts.units)
    if any(other.target == item.target and other.fstype == "autofs" for other in mounted):
        return True
    own = next((unit for unit in units if unit.where == item.target and unit.file), None)
    if own is None and item.fstype != "zfs":
        return True
    engine = docker_unit(facts)
    earlier = {engine.name, *units_ordered_before(units, engine.name)}
    if starter is not None:
        earlier |= {starter.name, *units_ordered_before(units, starter.name)}
    if own is None:
        by_maker = any(
            unit.name == TRUENAS_MIDDLEWARE_UNIT and unit.active == "active" for unit in units
        )
        return by_maker or bool(earlier & {ZFS_MOUNT_UNIT, *TRUENAS_ZFS_UNITS})
    return own.name in earlier and bool(earlier & {*own.required_by})
