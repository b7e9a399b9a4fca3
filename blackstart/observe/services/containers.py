"""Describe the containers of Docker and Podman as services."""

import json
import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from blackstart.model.faults.service_target import Manager, Namespace, service_key
from blackstart.model.hosts.docker import DockerContainer
from blackstart.observe.collect.host.docker import absolute_compose_files
from blackstart.observe.hoststate.agent.containers import RANDOM_NAME, key_by_image
from blackstart.observe.services.model import HostService

_FIELDS = (
    *("Id", "Name", "Config.Image", "Config.Labels", "HostConfig.AutoRemove"),
    *("HostConfig.Privileged", "HostConfig.Devices", "HostConfig.CapAdd", "HostConfig.NetworkMode"),
    *("HostConfig.PidMode", "HostConfig.IpcMode", "State.Status", "State.StartedAt"),
)
_COMPOSE_LABELS = ("project", "service", "project.config_files", "project.working_dir", "oneoff")
_ORCHESTRATORS = {
    "com.docker.swarm.": "Swarm",
    "io.kubernetes.": "Kubernetes",
    "com.hashicorp.nomad.": "Nomad",
}


class ContainerInspectRow(NamedTuple):
    """One row of ``inspect_template``. Only Podman reports the PID of a ``conmon``."""

    id: str
    path: str
    image: str
    labels: Mapping[str, str] | None
    is_removed_at_stop: bool
    is_privileged: bool
    devices: Sequence[Mapping[str, str]] | None
    capabilities: Sequence[str] | None
    network_mode: str
    pid_mode: str = ""
    ipc_mode: str = ""
    status: str = "running"
    started_at: str = ""
    conmon: int | None = None

    @property
    def name(self) -> str:
        """The name without Docker's leading slash."""
        return self.path.removeprefix("/")

    @property
    def engine(self) -> Manager:
        """The engine that runs the container."""
        return "docker" if self.conmon is None else "podman"

    @property
    def key(self) -> str:
        """The name that is unique among the services of the host."""
        return service_key(self.name, self.engine)

    def is_called(self, reference: str, engine: str) -> bool:
        """Return whether a name, an ID or a short ID on an engine's command line means this one."""
        return engine == self.engine and reference in (self.name, self.id, self.id[:12])

    def as_compose_container(self) -> DockerContainer:
        """Return the container with the fields that identify it in Compose, named by its key."""
        project, service, files, directory, one_off = (
            (self.labels or {}).get(f"com.docker.compose.{key}", "") for key in _COMPOSE_LABELS
        )
        return DockerContainer(
            name=self.key,
            state=self.status,
            restart_policy="",
            project=project,
            service=service,
            files=absolute_compose_files(tuple(filter(None, files.split(","))), directory),
            one_off=one_off == "True",
            swarm=False,
        )


def inspect_template(engine: Manager) -> str:
    """Return the template with which ``inspect`` prints a container as one line of JSON."""
    fields = _FIELDS if engine == "docker" else ("ID", *_FIELDS[1:], "State.ConmonPid")
    return "[" + ",".join(f"{{{{json .{name}}}}}" for name in fields) + "]"


def parse_containers(lines: Sequence[str]) -> list[ContainerInspectRow]:
    """Return the containers in the order in which they started. Raises ``ValueError``."""
    containers, text, decoder = [], "".join(lines).strip(), json.JSONDecoder()
    while text:  # some versions of Podman end each value with a newline
        row, end = decoder.raw_decode(text)
        try:
            containers.append(ContainerInspectRow(*row))
        except TypeError:
            raise ValueError("a container engine printed unexpected output") from None
        text = text[end:].lstrip()
    return sorted(containers, key=lambda container: container.started_at)


def _other_names(
    container: ContainerInspectRow, others: Sequence[ContainerInspectRow]
) -> tuple[str, ...]:
    """Return the names from Compose and Swarm, and those that results use for a random name."""
    labels = container.labels or {}
    project, service, number = (
        labels.get(f"com.docker.compose.{key}", "")
        for key in ("project", "service", "container-number")
    )
    names = [project, service, labels.get("com.docker.swarm.service.name", "")]
    if project and service:
        names += (f"{project}/{service}", f"{project}/{service}/{number}")
    elif RANDOM_NAME.fullmatch(container.name):
        for _ in others:  # its number depends on the order of a listing
            names.append(key_by_image(container.image, names))
    return tuple(filter(None, names))


def describe_container(
    container: ContainerInspectRow, others: Sequence[ContainerInspectRow]
) -> HostService:
    """Return a container as a service, without its processes."""
    labels = container.labels or {}
    capabilities = " ".join(container.capabilities or ())
    is_admin = container.is_privileged or re.search("NET_ADMIN|ALL", capabilities) is not None
    modes: dict[Namespace, str] = {
        "net": container.network_mode,
        "pid": container.pid_mode,
        "ipc": container.ipc_mode,
    }
    controllers = (
        name
        for prefix, name in _ORCHESTRATORS.items()
        if any(label.startswith(prefix) for label in labels)
    )
    return HostService(
        name=container.name,
        other_names=_other_names(container, others),
        manager=container.engine,
        state="active" if container.status == "running" else container.status,
        image=container.image,
        files=frozenset(device["PathOnHost"] for device in container.devices or ()),
        joins=tuple(
            (namespace, other.name)
            for namespace, mode in modes.items()
            for other in others
            if other.is_called(mode.partition("container:")[2], container.engine)
        ),
        is_temporary=container.is_removed_at_stop,
        is_job=labels.get("com.docker.compose.oneoff") == "True",
        is_privileged=container.is_privileged,
        controller=next(controllers, ""),
        administers_network=is_admin and container.network_mode == "host",
        uses_host_network=container.network_mode == "host",
    )
