"""Containers of one Docker engine, and the Compose definitions that would recreate them."""

import shlex
from collections.abc import Iterable, Mapping
from typing import Literal

from blackstart.model.values.observed import Record, stored_keys

CONTAINER_STATES = frozenset(
    {"created", "running", "paused", "restarting", "removing", "exited", "dead"}
    | {"configured", "initialized", "stopping", "stopped"}  # Podman behind Docker's command
)
RESTART_POLICIES = frozenset({"no", "never", "always", "unless-stopped", "on-failure"})


def inspect_format(fields: Iterable[str]) -> str:
    """Return a quoted ``docker inspect --format`` template that prints the fields as JSON."""
    return shlex.quote("[" + ",".join(f"{{{{json ({field})}}}}" for field in fields) + "]")


def compose_inspect_script(directory: str, fields: Iterable[str]) -> str:
    """Return a script that prints a directory's real path and each Compose container's fields.

    ``directory`` must be shell-quoted. If the engine is stopped, the script fails without querying
    it, because any ``docker`` command would start it through its socket unit.
    """
    steps = (
        "systemctl is-active --quiet docker.service snap.docker.dockerd.service || "
        "{ echo 'docker.service is not active' >&2; exit 1; }",
        f"(cd -- {directory} 2>/dev/null && pwd -P) || echo {directory}",
        "ids=$(docker ps -aq --no-trunc --filter label=com.docker.compose.project) || exit",
        f'[ -z "$ids" ] || docker inspect --type container --format {inspect_format(fields)} $ids',
    )
    return "; ".join(steps)


class DockerContainer(Record):
    """One Docker container; fields whose label is missing are empty.

    Attributes:
        files: Its Compose files.
        directory: The directory of its Compose project.
        one_off: Whether ``compose run`` created it.
        swarm: Whether an orchestrator started it.
        paths: The host paths that are mounted into it.
        follows: Those paths below which it also sees later mounts.
        devices: The host devices that are passed to it.
        addresses: The specific host addresses on which it publishes a port.
        network_of: The container whose network namespace it joins.
        healthy_first: The services that ``depends_on`` requires to be healthy before it starts.
        made_of: Compose's hash of its definition.
        is_temporary: Whether it runs a temporary command for a person or a job.
        ports: The host ports that it publishes, such as ``80/tcp``.
        places: Where each host path is mounted inside it.
        lead_s: How long before its engine was ready it started; negative if it started later.
        read_only: The host paths that it cannot write to.
        old_compose: Whether Compose 1 created it.
        removed: Whether it is removed when it stops (``--rm``).
        listens: Its dynamic addresses on which a server listens. Each is ``written`` in its
        arguments, environment or configuration, ``resolved`` at run time, or ``unknown``.
        volume_targets: Where its named and anonymous volumes are mounted inside it.
        creation_lead_s: Like ``lead_s``, for its creation.
    """

    model_config = stored_keys(is_temporary="passing")

    name: str
    state: str
    restart_policy: str
    project: str
    service: str
    files: tuple[str, ...]
    one_off: bool
    swarm: bool
    directory: str = ""
    paths: tuple[str, ...] = ()
    follows: tuple[str, ...] = ()
    devices: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()
    network_of: str = ""
    healthy_first: tuple[str, ...] = ()
    made_of: str = ""
    is_temporary: bool = False
    ports: tuple[str, ...] = ()
    places: Mapping[str, str] = {}
    lead_s: float | None = None
    read_only: tuple[str, ...] = ()
    old_compose: bool = False
    removed: bool = False
    listens: Mapping[str, Literal["written", "resolved", "unknown"]] = {}
    volume_targets: tuple[str, ...] = ()
    creation_lead_s: float | None = None


class ComposeDefinition(Record):
    """The current content of a project's Compose files; ``services`` is ``None`` if unreadable.

    ``missing`` are files that no longer exist, ``unset`` variables without a value, and ``hashes``
    Compose's hash of each service's definition.
    """

    project: str
    services: tuple[str, ...] | None
    missing: tuple[str, ...]
    unset: tuple[str, ...] = ()
    hashes: Mapping[str, str] = {}


class DockerFacts(Record):
    """The state of a host's Docker engine and its containers.

    Attributes:
        engine: ``absent`` if not installed; ``down`` if not queried, since that would start it.
        home: The data directory.
        next_home: The data directory after its next start, if ``daemon.json`` decides that.
        version: The engine's version; read only where containers share a network.
        locked: Whether the swarm's managers need a key after each start of the engine.
        volatile: The type of each mounted path below /run, /tmp and /dev/shm: ``directory``,
        ``socket``, ``file``, or ``early`` for a file that is older than the running engine.
    """

    engine: Literal["active", "down", "absent"]
    containers: tuple[DockerContainer, ...] = ()
    volumes: tuple[str, ...] = ()
    definitions: tuple[ComposeDefinition, ...] = ()
    home: str = ""
    version: str = ""
    locked: bool = False
    next_home: str = ""
    volatile: Mapping[str, str] = {}


class ContainerStarterUnit(Record):
    """A custom systemd unit that starts containers.

    - ``file``: the unit file.
    - ``containers``: the names of the containers that it starts.
    - ``projects``: the directories or files of the Compose projects that it starts.
    - ``names``: the Compose project names that it sets.
    - ``tests_mounts``: whether one of its commands tests that something is mounted.
    """

    file: str
    containers: tuple[str, ...]
    projects: tuple[str, ...]
    names: tuple[str, ...] = ()
    tests_mounts: bool = False
