"""Read the images, ports and volumes of the running Docker and Podman containers."""

from __future__ import annotations

import http.client
import itertools
import json
import os
import pwd
import re
import socket
import subprocess
from collections.abc import Callable, Collection, Container, Iterable, Mapping, Sequence
from contextlib import closing
from functools import cache, partial
from ipaddress import ip_address, ip_network
from typing import Any, TypedDict

from blackstart.observe.hoststate.agent.actions import upstream_of
from blackstart.observe.hoststate.agent.jobs import Job, Json
from blackstart.observe.hoststate.agent.processes import HostProcess

DOCKER_SOCKET = "/var/run/docker.sock"
RANDOM_NAME = re.compile(r"[a-z]+_[a-z]+\d?")
_TRAEFIK_TARGET = re.compile(r"traefik\.http\.services\.(.+)\.loadbalancer\.server\.(port|url)")


class ContainerRecord(TypedDict):
    """A running container of Docker, Podman or Kubernetes.

    It is a dictionary because jobs return JSON. ``RunningContainer`` describes the reported keys.

    Attributes:
        addresses: The gateway for each of its addresses.
        is_internal: Whether all of its networks are internal Docker networks.
        volumes: The host's path for each mount point.
        routes: The rule of each Traefik router in its labels, with the upstreams.
        disposable: The mount points of a pod's ``emptyDir`` volumes.
        logs: The directory in which the kubelet keeps its logs.
        anonymous_volumes: The mount points at which a new container gets a new volume.
    """

    engine: str
    id: str
    name: str
    image: str
    pid: int
    user: str
    restart: str
    health: str
    one_off: bool
    on_demand: bool
    published: dict[str, list[tuple[str, int]]]
    addresses: dict[str, str]
    prefix_lengths: dict[str, int | None]
    networks: list[str]
    is_internal: bool
    aliases: list[str]
    dns: list[str]
    peers: list[str]
    volumes: dict[str, str]
    routes: list[tuple[str, list[str]]]
    disposable: Sequence[str]
    logs: str
    devices: Sequence[str]
    fixed_addresses: Sequence[str]
    contested_addresses: Sequence[str]
    image_id: str
    starts_as_root: bool
    created: str
    anonymous_volumes: Sequence[str]


def engine_jobs(processes: Sequence[HostProcess], keys: Mapping[str, str]) -> dict[str, Job]:
    """Return a job for each running engine. ``keys`` maps Docker's names to their stable keys.

    An engine without a running container is not queried, because that could start it.
    """
    jobs: dict[str, Job] = {"docker": partial(_inspect_docker, keys)} if keys else {}
    monitors: dict[tuple[int, int], set[str]] = {}
    for process in processes:
        if process.name == "conmon" and "podman" in process.option("--exit-command"):
            monitors.setdefault(process.owner_ids, set()).add(process.option("-c", "--cid"))
    for owner, ids in monitors.items():
        jobs[f"podman {owner[0]}"] = partial(_inspect_podman, owner, sorted(ids))
    return jobs


def _inspect_docker(keys: Mapping[str, str]) -> dict[str, ContainerRecord]:
    with closing(http.client.HTTPConnection("docker")) as connection:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.connect(DOCKER_SOCKET)
        found = {}
        for name, key in keys.items():
            connection.request("GET", f"/containers/{name}/json")
            response = connection.getresponse()
            document = json.load(response)
            if response.status == 200 and document["State"]["Running"]:
                found[key] = _describe(document, "docker")

        @cache
        def networks() -> list[Json]:
            connection.request("GET", "/networks")
            response = connection.getresponse()
            return [*json.load(response)] if response.status == 200 else []

        _mark_internal(networks, found.values())
        _mark_contested(networks, found.values())
        return found


def _mark_contested(
    networks: Callable[[], list[Json]], containers: Collection[ContainerRecord]
) -> None:
    """Mark the fixed addresses among the lowest of a range, which Docker hands out first."""
    started = [item for item in containers if item["restart"] in ("always", "unless-stopped")]
    if not any(container["fixed_addresses"] for container in started):
        return
    dynamic = [
        ip_address(address)
        for container in started
        for address in {*container["addresses"]} - {*container["fixed_addresses"]}
    ]
    first_addresses: set[str] = set()
    for pool in (pool for network in networks() for pool in network["IPAM"].get("Config") or ()):
        subnet, reserved = (
            ip_network(pool["Subnet"], strict=False),
            pool.get("AuxiliaryAddresses") or {},
        )
        hosts = map(str, ip_network(pool.get("IPRange") or subnet, strict=False).hosts())
        taken = {pool.get("Gateway") or str(subnet[1]), *reserved.values()}
        free = (address for address in hosts if address not in taken)
        first_addresses.update(itertools.islice(free, sum(item in subnet for item in dynamic)))
    for container in started:
        container["contested_addresses"] = sorted(first_addresses & {*container["fixed_addresses"]})


def _mark_internal(
    networks: Callable[[], list[Json]], containers: Iterable[ContainerRecord]
) -> None:
    """Mark the containers on internal networks, which have a default route before Docker 25."""
    candidates = [
        container
        for container in containers
        if container["networks"] and not container["published"]
        if {"bridge", "host", "none"}.isdisjoint(container["networks"])
    ]
    if not candidates:
        return
    internal = {network["Name"] for network in networks() if network.get("Internal")}
    for container in candidates:
        container["is_internal"] = internal.issuperset(container["networks"])


def _inspect_podman(owner: tuple[int, int], ids: Sequence[str]) -> dict[str, ContainerRecord]:
    user = pwd.getpwuid(owner[0])
    environment = {"PATH": os.environ["PATH"], "HOME": user.pw_dir}
    if owner[0]:
        environment["XDG_RUNTIME_DIR"] = f"/run/user/{owner[0]}"
    if owner[0] != os.geteuid():
        os.setgid(owner[1])
        os.setuid(owner[0])
    command = ["podman", "container", "inspect", "--", *ids]
    output = subprocess.run(command, capture_output=True, check=False, env=environment, cwd="/")
    documents = json.loads(output.stdout)
    found: dict[str, ContainerRecord] = {}
    for document in (it for it in documents if not it.get("IsInfra")):
        key, given = document["Name"], document["Config"].get("CreateCommand") or ["--name"]
        container = _describe(document, "podman")
        if RANDOM_NAME.fullmatch(key) and not any(it.startswith("--name") for it in given):
            key = key_by_image(container["image"], found)
        is_managed = "PODMAN_SYSTEMD_UNIT" in json.dumps(document["Config"]) or (
            document["HostConfig"].get("RestartPolicy") or {}
        ).get("Name") in ("always", "unless-stopped")
        is_throwaway = key != document["Name"] or document["HostConfig"].get("AutoRemove")
        one_off = is_throwaway and not (is_managed or container["published"])
        found[key] = container | {
            "one_off": bool(one_off),
            "user": user.pw_name if owner[0] else "",
        }
    return found


def key_by_image(image: str, taken: Container[str]) -> str:
    """Return a stable key for a container whose name its engine chooses anew at each start."""
    stem = f"unnamed-{re.split('[:@]', image.rpartition('/')[2])[0]}"
    keys = (f"{stem}-{number}" for number in itertools.count(1))
    return next(it for it in keys if it not in taken)


def _traefik_routes(document: Mapping[str, Any]) -> list[tuple[str, list[str]]]:
    """Return the rule of each Traefik router in a container's labels, with its upstreams."""
    config, name = document["Config"], document["Name"].lstrip("/")
    labels = {key.lower(): value for key, value in (config.get("Labels") or {}).items()}
    targets = {
        match[1]: f"{name}:{value}" if match[2] == "port" else upstream_of(value)
        for key, value in labels.items()
        if (match := _TRAEFIK_TARGET.fullmatch(key))
    }
    # Without a port in the labels, Traefik uses the lowest one that the container exposes.
    exposed = (document.get("NetworkSettings") or {}).get("Ports") or ()
    ports = sorted(int(port.partition("/")[0]) for port in exposed)
    default = [*targets.values()] or [f"{name}:{port}" for port in ports[:1]]
    routes = []
    for key, rule in labels.items():
        if key.startswith("traefik.http.routers.") and key.endswith(".rule"):
            service = labels.get(f"{key.removesuffix('.rule')}.service", "")
            service = service.lower().removesuffix("@docker")
            others = [] if "@" in service else default
            routes.append((rule, [targets[service]] if service in targets else others))
    return routes


def _describe(document: Mapping[str, Any], engine: str) -> ContainerRecord:
    network = document.get("NetworkSettings") or {}
    labels = document["Config"].get("Labels") or {}
    addresses = {
        it["IPAddress"]: it.get("Gateway", "")
        for it in (network.get("Networks") or {}).values()
        if it.get("IPAddress")
    }
    settings = json.dumps([document["Config"].get(it) for it in ("Env", "Cmd")])
    networks = {it.rpartition(".")[0] for it in addresses}
    # Podman before 4.0 calls it Healthcheck.
    health = document["State"].get("Health") or document["State"].get("Healthcheck") or {}
    given = document["Config"].get("CreateCommand")  # Podman shows a fixed address only there
    # Podman lists anonymous volumes among its binds too.
    requested = json.dumps(
        given or [document["HostConfig"].get(key) for key in ("Binds", "Mounts")]
    )
    policy = (document["HostConfig"].get("RestartPolicy") or {}).get("Name") or "no"
    return {
        "engine": engine,
        "restart": "remove" if document["HostConfig"].get("AutoRemove") else policy,
        "health": health.get("Status", "") if engine == "podman" else "",
        "user": "",
        "id": document["Id"],
        "name": document["Name"].lstrip("/"),
        "image": document["Config"].get("Image") or "",
        "image_id": document.get("Image", "").rpartition(":")[2][:12],
        "pid": document["State"]["Pid"],
        "published": {
            port: [(bind.get("HostIp") or "0.0.0.0", int(bind["HostPort"])) for bind in bindings]  # noqa: S104
            for port, bindings in (network.get("Ports") or {}).items()
            if bindings
        },
        "addresses": addresses,
        "networks": sorted(network.get("Networks") or ()),
        "is_internal": False,
        "aliases": [
            *filter(None, [labels.get("com.docker.compose.service")]),
            document["Name"].lstrip("/"),
        ],
        "dns": document["HostConfig"].get("Dns") or [],
        "prefix_lengths": {
            attachment.get("IPAddress", ""): attachment.get("IPPrefixLen")
            for attachment in (network.get("Networks") or {}).values()
        },
        "peers": [
            it
            for it in re.findall(r"\b\d+\.\d+\.\d+\.\d+\b(?!/\d)", settings)
            if it.rpartition(".")[0] in networks
        ],
        "volumes": {
            it["Destination"]: it.get("Source", "")
            for it in document.get("Mounts") or ()
            if it.get("Type") in ("bind", "volume")
        },
        "created": document.get("Created", ""),
        "anonymous_volumes": [
            mount["Destination"]
            for mount in document.get("Mounts") or ()
            if re.fullmatch(r"[0-9a-f]{64}", mount.get("Name", ""))
            if mount["Name"] not in requested and not document["HostConfig"].get("VolumesFrom")
        ],
        "routes": _traefik_routes(document),
        "one_off": bool(document["HostConfig"].get("AutoRemove"))
        and not document["HostConfig"].get("PortBindings"),
        "on_demand": "sablier" in json.dumps(labels).lower(),
        "disposable": (),
        "logs": "",
        "devices": [it["PathOnHost"] for it in document["HostConfig"].get("Devices") or ()],
        "fixed_addresses": [
            it.get("IPAddress", "")
            for it in (network.get("Networks") or {}).values()
            if it.get("IPAMConfig") or re.search(r'"--ip\b|ip=', json.dumps(given))
        ],
        "contested_addresses": (),
        "starts_as_root": re.match(r"(root|0|)(:|$)", document["Config"].get("User") or "")
        is not None,
    }
