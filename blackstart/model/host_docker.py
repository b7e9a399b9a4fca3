"""Containers of one Docker engine, and the Compose definitions that would recreate them."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Mapping
from typing import Literal

from blackstart.model.observed import Record


def inspect_format(fields: Iterable[str]) -> str:
    """The shell word for ``docker inspect --format`` that prints these fields as a JSON array."""
    return shlex.quote("[" + ",".join(f"{{{{json ({field})}}}}" for field in fields) + "]")


def compose_question(directory: str, fields: Iterable[str]) -> str:
    """Shell text that prints a directory's real path, then the fields of every Compose container.

    ``directory`` is a shell word. A stopped engine is an error and is not asked: any ``docker``
    command would start it through its socket unit.
    """
    steps = (
        "systemctl is-active --quiet docker.service snap.docker.dockerd.service || "
        "{ echo 'docker.service is not active' >&2; exit 1; }",
        f"(cd -- {directory} 2>/dev/null && pwd -P) || echo {directory}",
        "ids=$(docker ps -aq --no-trunc --filter label=com.docker.compose.project) || exit",
        f'[ -z "$ids" ] || docker inspect --type container --format {inspect_format(fields)} $ids',
    )
    return "; ".join(steps)


class EngineContainer(Record):
    """One container; fields without a label are empty.

    ``files``: its Compose files. ``one_off``: made by ``compose run``. ``swarm``: started by an
    orchestrator. ``paths``: host paths mounted into it, ``follows`` those below which it sees what
    is mounted later. ``devices``: host devices passed to it. ``addresses``: host addresses that a
    port is published at, other than all of them. ``network_of``: the container whose network
    namespace it joins. ``healthy_first``: services that ``depends_on`` wants healthy before it
    starts. ``made_of``: Compose's hash of its definition. ``passing``: a command that a person or a
    job runs in it, and that ends with them. ``ports`` are those of the host, as ``80/tcp``.
    ``places``: where each host path is mounted in it. ``lead_s``: how long before
    its engine was ready it began, negative for one that was started later. ``read_only``: host
    paths that it cannot write to. ``old_compose``: made by Compose 1. ``removed``: when it stops
    (``--rm``). ``listens``: its dynamic addresses at which a server listens, each ``written`` in
    its arguments, environment or configuration, ``resolved`` at run time, or ``unknown``.
    """

    name: str
    state: str
    restart_policy: str
    project: str
    service: str
    files: tuple[str, ...]
    one_off: bool
    swarm: bool
    paths: tuple[str, ...] = ()
    follows: tuple[str, ...] = ()
    devices: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()
    network_of: str = ""
    healthy_first: tuple[str, ...] = ()
    made_of: str = ""
    passing: bool = False
    ports: tuple[str, ...] = ()
    places: Mapping[str, str] = {}
    lead_s: float | None = None
    read_only: tuple[str, ...] = ()
    old_compose: bool = False
    removed: bool = False
    listens: Mapping[str, Literal["written", "resolved", "unknown"]] = {}


class Definition(Record):
    """What the Compose files of a project define now; ``None`` when they cannot be read.

    ``missing``: files that no longer exist. ``unset``: variables without a value. ``hashes``:
    Compose's hash of each service's definition.
    """

    project: str
    services: tuple[str, ...] | None
    missing: tuple[str, ...]
    unset: tuple[str, ...] = ()
    hashes: Mapping[str, str] = {}


class DockerFacts(Record):
    """``absent``: not installed; ``down``: not asked, because asking would start it.

    ``home``: its data directory, ``next_home`` the one that ``daemon.json`` names, if it does.
    ``version`` is read only where containers share a network.
    ``locked``: a swarm whose managers want a key after each start of the engine.
    ``volatile``: what each mounted path below /run, /tmp and /dev/shm is: ``directory``,
    ``socket``, ``file``, or ``early`` for a file that is older than the running engine.
    """

    engine: Literal["active", "down", "absent"]
    containers: tuple[EngineContainer, ...] = ()
    volumes: tuple[str, ...] = ()
    definitions: tuple[Definition, ...] = ()
    home: str = ""
    version: str = ""
    locked: bool = False
    next_home: str = ""
    volatile: Mapping[str, str] = {}


class Starter(Record):
    """Containers that a unit of the owner starts.

    ``file``: the unit file. ``containers``: their names. ``projects``: directories or files of
    Compose projects, ``names`` the names that it gives them. ``tests_mounts``: one of its commands
    tests whether something is mounted.
    """

    file: str
    containers: tuple[str, ...]
    projects: tuple[str, ...]
    names: tuple[str, ...] = ()
    tests_mounts: bool = False
