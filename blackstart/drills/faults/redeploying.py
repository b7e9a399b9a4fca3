"""Work out how to redeploy a Compose project exactly as it runs now, with its data.

A directory can contain several projects, and a project's name comes from ``-p``, the environment,
``name:`` or the directory (docker-compose(1)). A redeployment with another name or other files
would start on new, empty volumes and still look healthy.
"""

import json
import posixpath
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from pydantic import ValidationError
from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults.undo import RedeployComposeProjectStep
from blackstart.model.hosts.docker import compose_inspect_script
from blackstart.model.site.inventory import ComposeProject
from blackstart.model.values.text import join_first
from blackstart.pace import paced
from blackstart.runtime.redaction import mask_output

# --- Reading the containers of all Compose projects with one command.
#
# Compose labels each container with its project and service, and with how it was deployed.

LOOK_TIMEOUT_S = paced(60.0)
_FIELDS = (
    *(".Id", ".State.Running", ".State.Pid", ".State.ExitCode", ".Created", ".State.StartedAt"),
    *(".HostConfig.RestartPolicy.Name", ".Config.Labels", ".Config.Env", ".Mounts", ".Image"),
)
_ANONYMOUS = re.compile(r"[0-9a-f]{64}")


@dataclass(frozen=True, slots=True)
class InspectedContainer:
    """One container as ``docker inspect`` reports it; times are seconds since the epoch."""

    id: str
    running: bool
    pid: int
    exit_code: int
    created: float
    started: float
    restarts: str
    labels: Mapping[str, str]
    environment: tuple[str, ...]
    mounts: tuple[Mapping[str, Any], ...]
    image_id: str

    def label(self, name: str) -> str:
        """Return the label ``com.docker.compose.NAME``, or an empty string."""
        return self.labels.get(f"com.docker.compose.{name}") or ""

    @property
    def service(self) -> str:
        """The Compose service that the container belongs to."""
        return self.label("service")

    @property
    def is_finished_job(self) -> bool:
        """Whether this is a one-time job that exited successfully; a redeployment reruns it."""
        return not self.running and self.exit_code == 0 and self.restarts in {"", "no"}

    @property
    def anonymous_volumes(self) -> dict[str, str]:
        """Maps the container path of each anonymous volume to its path on the host."""
        return {
            str(mount["Destination"]): str(mount["Source"])
            for mount in self.mounts
            if mount.get("Type") == "volume" and _ANONYMOUS.fullmatch(str(mount.get("Name")))
        }


def list_containers_command(directory: str) -> str:
    """Return the command that prints the directory's real path and all Compose containers.

    It queries Docker only if it is already running, because a query would start it.
    """
    return compose_inspect_script(shlex.quote(directory), _FIELDS)


def parse_container(line: str) -> InspectedContainer:
    """Parse one line of ``docker inspect`` output. Raises ``Rejected`` if it is malformed."""
    try:
        id_, running, pid, code, created, started, restarts, labels, environment, mounts, image = (
            json.loads(line)
        )
        return InspectedContainer(
            id=str(id_),
            running=bool(running),
            pid=int(pid),
            exit_code=int(code),
            created=datetime.fromisoformat(created).timestamp(),
            started=datetime.fromisoformat(started).timestamp(),
            restarts=str(restarts or ""),
            labels=labels or {},
            environment=tuple(environment or ()),
            mounts=tuple(mounts or ()),
            image_id=str(image),
        )
    except (ValueError, TypeError) as error:
        raise Rejected(f"the output of docker inspect could not be parsed: {error}") from error


def run_on_guest(site: SiteDrivers, guest: str, question: str, what: str) -> str:
    """Run a command on a guest and return its output. Raises ``Rejected`` if it fails."""
    result = site.runner.run(guest, question, timeout_s=LOOK_TIMEOUT_S)
    if not result.ok:
        reason = result.describe_failure()
        raise Rejected(f"{guest}: could not determine {what}: {reason}")
    return result.stdout


# --- Finding data that would be lost with a project's containers.
#
# A container's writable layer is deleted with it, and new containers do not reuse its anonymous
# volumes.

START_S = paced(120.0)
"""Files written this soon after a start are assumed to be recreated by a new container."""
# Recreated by every start, or not needed by it.
_TEMPORARY = re.compile(r"/(tmp|run|dev|proc|sys|var/(run|tmp|cache|log|lock)|root/\.cache)(/|$)")
_LIST_DATA = """\
export LC_ALL=C
layer() {
    changed=$(docker diff "$1") && stat "/proc/$2/root/" >/dev/null || exit 1
    echo "$changed" | sed -n "s|^[AC] |/proc/$2/root|p" |
        xargs -r -d '\\n' stat -c "$1 %Y %Z %F:%n" 2>/dev/null
}
ended() { changed=$(docker diff "$1") || exit 1; echo "$changed" | sed -n "s|^[AC] |$1 |p"; }
kept() { inside=$(ls -A "$2") || exit 1; [ -z "$inside" ] || echo "$1 volume $2"; }
"""


def list_container_data_command(containers: Iterable[InspectedContainer]) -> str:
    """Return the command that lists files in containers' writable layers and anonymous volumes."""
    lines = []
    for item in containers:
        if item.running:
            lines.append(f"layer {item.id} {item.pid}")
        elif not item.is_finished_job:
            lines.append(f"ended {item.id}")
        lines += [f"kept {item.id} {shlex.quote(path)}" for path in item.anonymous_volumes.values()]
    return _LIST_DATA + "\n".join([*lines, "true"])


def require_no_data_in_containers(
    site: SiteDrivers, guest: str, name: str, containers: tuple[InspectedContainer, ...]
) -> None:
    """Raise ``Rejected`` if removing the containers would lose files."""
    what = f"whether {name} keeps data in its containers"
    asked = run_on_guest(site, guest, list_container_data_command(containers), what)
    said: dict[str, list[str]] = {item.id: [] for item in containers}
    for line in asked.splitlines():
        id_, _, rest = line.partition(" ")
        said[id_].append(rest)
    found = {
        item.service: join_first(sorted(paths), 3)
        for item in containers
        if (paths := _paths_at_risk(item, said[item.id]))
    }
    if found:
        where = "; ".join(f"{service}: {paths}" for service, paths in found.items())
        raise Rejected(
            f"{guest}: removing the containers of {name} would lose data ({where}); keep that "
            "data in a named volume or a host directory (`volumes:`), and disposable files in "
            "`tmpfs:`"
        )


def _paths_at_risk(item: InspectedContainer, said: list[str]) -> tuple[str, ...]:
    """Return the paths that would be lost with a container, given its lines of the listing."""
    full = {line.removeprefix("volume ") for line in said if line.startswith("volume ")}
    inside = [line for line in said if not line.startswith("volume ")]
    written = _files_written_after_startup(item, inside) if item.running else _leaf_paths(inside)
    return (
        *(target for target, source in item.anonymous_volumes.items() if source in full),
        *(path for path in written if _is_persistent_layer_path(item, path)),
    )


def _files_written_after_startup(item: InspectedContainer, said: Iterable[str]) -> Iterator[str]:
    """Yield the files that a container wrote after its startup, from a timed listing."""
    for line in said:
        modified, changed, rest = line.split(" ", 2)
        kind, _, path = rest.partition(":")
        path = path.removeprefix(f"/proc/{item.pid}/root")
        if kind == "regular file" and not _was_written_during_startup(
            item, float(modified), float(changed), path
        ):
            yield path


def _leaf_paths(paths: list[str]) -> Iterator[str]:
    """Yield the paths without children; ``docker diff`` also lists their parent directories."""
    above = {path.rpartition("/")[0] for path in paths}
    return (path for path in paths if path not in above)


def _is_persistent_layer_path(item: InspectedContainer, path: str) -> bool:
    """Return whether a path is in the container's writable layer and is not temporary."""
    mounted = [str(mount.get("Destination")) for mount in item.mounts]
    over = any(path == it or it.startswith(f"{path}/") for it in mounted)
    under = any(path.startswith(f"{it}/") for it in mounted)
    return not (over or under or _TEMPORARY.match(path))


def _was_written_during_startup(
    item: InspectedContainer, modified: float, changed: float, path: str
) -> bool:
    """Return whether a file in a container was written at startup, and so is safe to lose.

    A new container would write such a file again. A file in /etc may be from any start; other files
    must be from the container's first start. A file that is older than the container came with the
    image, and counts if at most its metadata was changed during a start.
    """
    begun = item.started - 1 <= changed <= item.started + START_S  # file times are whole seconds
    if modified < item.created:
        return begun or changed <= item.created + START_S
    return modified <= item.created + START_S or (begun and path.startswith("/etc/"))


# --- Building and validating the redeployment.

ONLY_FIRST = "! docker compose version >/dev/null 2>&1 && docker-compose version --short"
"""A test that only Compose 1 is installed, as with Debian's and Ubuntu's own packages."""
_LOCAL_PULL_POLICIES = ("missing", "if_not_present", "never")
"""The values of ``pull_policy`` with which ``compose up`` uses an image that the host has."""


def compose_config_command(again: RedeployComposeProjectStep) -> str:
    """Return the command that prints the project's resolved definition, or fails if invalid.

    Compose 1 has no JSON output, and includes services with a profile by default.
    """
    if again.program == "docker-compose":
        return f"{again.compose} config"
    return f"{again.compose} --profile '*' config --format json"


def plan_redeployment(
    site: SiteDrivers, name: str, declared: ComposeProject
) -> RedeployComposeProjectStep:
    """Return the action that redeploys a declared project as it runs now, with its data.

    Raises ``Rejected``, with a fix, if the project is not running, is ambiguous, cannot be
    redeployed, would get another image, or would lose data with its containers.
    """
    containers = _find_project_containers(site, name, declared)
    again = _redeploy_from_labels(name, declared, containers)
    again, definition = _read_definition(site, name, again)
    _require_same_definition(name, again, containers, definition)
    _require_same_images(site, name, again, containers, definition.get("services") or {})
    require_no_data_in_containers(site, declared.host, name, containers)
    return again


def _find_project_containers(
    site: SiteDrivers, name: str, declared: ComposeProject
) -> tuple[InspectedContainer, ...]:
    """Return the containers of the one project in the directory that runs the declared services."""
    question = list_containers_command(declared.directory)
    asked = run_on_guest(site, declared.host, question, f"which containers belong to {name}")
    real, *lines = asked.splitlines()
    projects: dict[str, list[InspectedContainer]] = {}
    for item in map(parse_container, lines):
        here = posixpath.normpath(item.label("project.working_dir") or "/")
        if (
            here in {posixpath.normpath(declared.directory), real}
            and item.label("oneoff") != "True"
        ):
            projects.setdefault(item.label("project"), []).append(item)
    fitting = {
        project: items
        for project, items in projects.items()
        if {*declared.services} <= {item.service for item in items if item.running}
    }
    if not fitting:
        wanted = ", ".join(declared.services)
        raise Rejected(
            f"{declared.host}: the project {name} is not running: no Compose project "
            f"in {declared.directory} "
            f"has a running container for each of the services {wanted}"
        )
    if len(fitting) > 1 and name not in fitting:
        raise Rejected(
            f"{declared.host}: {name} is ambiguous, because {declared.directory} has the Compose "
            f"projects {', '.join(sorted(fitting))}; use the project's exact name under `compose:`"
        )
    return tuple(fitting.get(name) or next(iter(fitting.values())))


def _redeploy_from_labels(
    name: str, declared: ComposeProject, containers: tuple[InspectedContainer, ...]
) -> RedeployComposeProjectStep:
    """Build the redeploy action from the Compose labels of the running containers."""
    first = next(item for item in containers if item.running)
    directory = first.label("project.working_dir")

    def paths_in_label(label: str) -> tuple[str, ...]:
        written = filter(None, first.label(label).split(","))
        return tuple(posixpath.join(directory, path) for path in written)

    services = dict.fromkeys(item.service for item in containers if item.running)
    try:
        return RedeployComposeProjectStep(
            guest=declared.host,
            directory=directory,
            services=tuple(sorted(services)),
            project=first.label("project"),
            files=paths_in_label("project.config_files"),
            environment=paths_in_label("project.environment_file"),
        )
    except ValidationError as error:
        wrong = ", ".join(str(item["loc"][0]) for item in error.errors())
        raise Rejected(
            f"{declared.host}: the deployment of {name} cannot be repeated (unusable "
            f"settings: {wrong}); "
            "deploy it from Compose files"
        ) from error


def _read_definition(
    site: SiteDrivers, name: str, again: RedeployComposeProjectStep
) -> tuple[RedeployComposeProjectStep, Mapping[str, Any]]:
    """Return the redeploy action adapted to the host's Compose version, and its definition."""
    result = site.runner.run(again.guest, compose_config_command(again), timeout_s=LOOK_TIMEOUT_S)
    if not result.ok and site.runner.run(again.guest, ONLY_FIRST, timeout_s=LOOK_TIMEOUT_S).ok:
        again = again.model_copy(update={"program": "docker-compose"})
        result = site.runner.run(
            again.guest, compose_config_command(again), timeout_s=LOOK_TIMEOUT_S
        )
    if not result.ok:
        said = (mask_output(result.stderr).strip().splitlines() or [f"exit {result.exit_code}"])[-1]
        raise Rejected(
            f"{again.guest}: {name} could not be redeployed, because Compose rejects its "
            f"definition: {said}; fix the definition until this prints nothing: {again.compose} "
            "config --quiet"
        )
    try:
        definition = _parse_definition(again, result.stdout.replace("$$", "$"))
    except (ValueError, YAMLError) as error:
        raise Rejected(
            f"{again.guest}: the output of docker compose config could not be parsed"
        ) from error
    return again, definition if isinstance(definition, dict) else {}


def _parse_definition(again: RedeployComposeProjectStep, text: str) -> Any:
    return YAML(typ="safe", pure=True).load(text) if "-" in again.program else json.loads(text)


def _require_same_definition(
    name: str,
    again: RedeployComposeProjectStep,
    containers: tuple[InspectedContainer, ...],
    definition: Mapping[str, Any],
) -> None:
    """Raise ``Rejected`` if a redeployment would use different volumes or environment variables."""
    services: Mapping[str, Any] = definition.get("services") or {}
    volumes: Mapping[str, Any] = definition.get("volumes") or {}
    would_have = {
        (str(mount.get("target")), _mount_source(mount, volumes, again.project or ""))
        for service in services.values()
        for mount in map(_normalize_volume_entry, service.get("volumes") or ())
    }
    for item in containers:
        if not item.running:
            continue
        other = [
            f"{source} at {target}"
            for target, source in _persistent_mounts(item)
            if (target, source) not in would_have
        ]
        settings = (services.get(item.service) or {}).get("environment") or {}
        other += [
            f"the variable {key}"
            for key, value in settings.items()
            if value is not None and f"{key}={value}" not in item.environment
        ]
        if item.service not in services or other:
            what = ", ".join(other) or "the service is missing"
            raise Rejected(
                f"{again.guest}: redeploying {name} would change it: the running service "
                f"{item.service} differs from its current definition ({what}); correct the "
                f"definition, then apply it: {again.command()}"
            )


def image_ids_command(images: Iterable[str]) -> str:
    """Return the command that prints each name with the id of its local image, if there is one."""
    return (
        f"for image in {shlex.join(sorted(set(images)))}; do "
        """echo "$image $(docker image inspect --format '{{.Id}}' -- "$image")"; done"""
    )


def _require_same_images(
    site: SiteDrivers,
    name: str,
    again: RedeployComposeProjectStep,
    containers: tuple[InspectedContainer, ...],
    services: Mapping[str, Any],
) -> None:
    """Raise ``Rejected`` unless each service would get the image that its container has now.

    Another version may migrate the data in the volumes, and no undo reverses that. Stopped
    containers count too, because a redeployment reruns jobs such as migrations.
    """
    refusal = f"{again.guest}: redeploying {name} could run another version on its data"
    deployed = {
        item.service: services[item.service] or {}
        for item in containers
        if item.service in services
    }
    images = {}
    for service, settings in deployed.items():
        policy = settings.get("pull_policy") or "missing"
        if policy not in _LOCAL_PULL_POLICIES:
            raise Rejected(
                f"{refusal}: the service {service} has `pull_policy: {policy}`; remove that "
                "setting for the drill"
            )
        if absent := sorted(_required_services(settings) - {*deployed}):
            raise Rejected(
                f"{refusal}: the service {service} depends on {absent[0]}, which has no container "
                f"to compare its image with; back up the data, then deploy it: {again.command()}"
            )
        separator = "_" if again.program == "docker-compose" else "-"
        images[service] = str(settings.get("image") or f"{again.project}{separator}{service}")
    command = image_ids_command(images.values())
    output = run_on_guest(site, again.guest, command, f"which images {name} would use")
    ids = dict(line.partition(" ")[::2] for line in output.splitlines())
    for item in containers:
        image = images.get(item.service)
        if image is not None and ids.get(image) != item.image_id:
            problem = "is not the one in use" if ids.get(image) else "is not on the host"
            raise Rejected(
                f"{refusal}: the image {image} of the service {item.service} {problem}; set "
                "`image:` to the version in use, or back up the data and upgrade first: "
                f"{again.compose} up --detach {shlex.quote(item.service)}"
            )


def _required_services(settings: Mapping[str, Any]) -> set[str]:
    """Return the services that ``compose up`` starts with this one; Compose 1 may print a list."""
    needed = settings.get("depends_on") or ()
    if isinstance(needed, Mapping):
        return {name for name, how in needed.items() if (how or {}).get("required", True)}
    return set(needed)


def _normalize_volume_entry(entry: Mapping[str, Any] | str) -> Mapping[str, Any]:
    """Convert a ``volumes:`` entry to the long form; Compose 1 keeps ``SOURCE:TARGET:MODE``."""
    if not isinstance(entry, str):
        return entry
    source, colon, rest = entry.partition(":")
    if not colon:
        return {"type": "volume", "target": source}
    kind = "bind" if source.startswith("/") else "volume"
    return {"type": kind, "source": source, "target": rest.partition(":")[0]}


def _mount_source(mount: Mapping[str, Any], volumes: Mapping[str, Any], project: str) -> str:
    """Return a mount's source: Docker's name of the volume, or the path of the directory."""
    source = str(mount.get("source") or "")
    if mount.get("type") != "volume":
        return posixpath.normpath(source)
    return str((volumes.get(source) or {}).get("name") or f"{project}_{source}")


def _persistent_mounts(item: InspectedContainer) -> Iterator[tuple[str, str]]:
    """Yield the target and source of a container's named volumes and writable bind mounts."""
    for mount in item.mounts:
        target = str(mount.get("Destination"))
        if mount.get("Type") == "volume" and target not in item.anonymous_volumes:
            yield target, str(mount.get("Name"))
        elif mount.get("Type") == "bind" and mount.get("RW"):
            yield target, posixpath.normpath(str(mount.get("Source")))
