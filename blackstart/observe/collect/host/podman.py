"""Read the running Podman containers of root and of users, and whether a boot restarts them.

Podman has no daemon that starts containers. That takes a unit per container (a quadlet, ``podman
generate systemd``), or ``podman-restart.service``, which ignores ``unless-stopped`` before Podman
5.8. A user's units start at boot only if the user lingers (loginctl(1), enable-linger).
"""

import shlex
from collections.abc import Mapping
from typing import Any

from blackstart.drivers.sections import (
    NO_RIGHT,
    ShellScriptFile,
    UnexpectedOutputError,
    only_if_path_exists,
    shell_section,
)
from blackstart.model.hosts.podman import PodmanContainer
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines

_FIELDS = (
    *(".Name", ".HostConfig.RestartPolicy.Name", ".HostConfig.AutoRemove", ".IsInfra"),
    *('index .Config.Labels "PODMAN_SYSTEMD_UNIT"', 'index .Config.Labels "manager"'),
    'index .Config.Labels "com.github.containers.toolbox"',
)
# Gives "true detached" for a container that `podman run --rm` started in the background.
_DETACHED = (
    "{{range .Config.CreateCommand}}"
    '{{if eq . "-d" "--detach" "-dt" "-td" "-dit" "-itd"}} detached{{end}}{{end}}'
)
_REMOVED = "{{.HostConfig.AutoRemove}}"
_FORMAT = shlex.quote(
    "|".join(f"{{{{{field}}}}}" for field in _FIELDS).replace(_REMOVED, f"{_REMOVED}{_DETACHED}")
)
_SH = ShellScriptFile(__file__)
_SCRIPT = _SH("podman", NO_RIGHT=NO_RIGHT, FORMAT=_FORMAT)
_PROJECT_FORMAT = shlex.quote('{{.Name}}|{{index .Config.Labels "com.docker.compose.project"}}')
_PROJECTS_SCRIPT = _SH("podman", NO_RIGHT=NO_RIGHT, FORMAT=_PROJECT_FORMAT)
_PATHS = ("/usr/bin/podman", "/usr/local/bin/podman")
_AGAIN = {"none": (), "always": ("always",), "both": ("always", "unless-stopped")}


def read_podman(lines: Lines) -> tuple[PodmanContainer, ...]:
    """Parse the running Podman containers of each user. Raises ``ValueError``.

    A user's block begins with ``owner UID LINGERS AGAIN``, where AGAIN says which containers are
    started at boot. An optional ``survives DIRECTORY`` follows, then one line for each container.
    """
    found = []
    number, lingers, again, surviving = "", "", "", ""
    for line in lines:
        if line.startswith("owner "):
            _, number, lingers, again = line.split(" ")
            surviving = ""
            continue
        if line.startswith("survives "):
            surviving = line.removeprefix("survives ")
            continue
        fields = [field.replace("<no value>", "") for field in line.split("|")]
        if len(fields) != len(_FIELDS) + 1 or not number:
            raise UnexpectedOutputError.quoting(line)
        name, policy, removed, infra, unit, manager, toolbox, by = fields
        found.append(
            PodmanContainer(
                name=name,
                owner=int(number),
                restart_policy=policy or "no",
                # A one-off job (units auto-remove theirs too), a pod's infra container, or a
                # toolbox.
                is_temporary=(removed == "true" and not unit)
                or "true" in (infra, toolbox)
                or manager == "distrobox",
                by=unit or by,
                lingers=lingers == "yes",
                started_again=_AGAIN[again],
                surviving_state=surviving,
                removed=removed.startswith("true"),
            )
        )
    return tuple(found)


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {"podman": reader.fact("podman", read_podman)}


def read_compose_projects(lines: Lines) -> dict[str, tuple[str, ...]]:
    """Parse the output of ``COMPOSE_PROJECTS`` into the running containers of each project."""
    projects: dict[str, tuple[str, ...]] = {}
    for line in sorted(lines):
        if line and not line.startswith(("owner ", "survives ")):
            name, project, _ = line.replace("<no value>", "").split("|", 2)
            if project:
                projects[project] = (*projects.get(project, ()), name)
    return projects


PODMAN = HostFactTopic(
    _parse_facts,
    (only_if_path_exists(shell_section("podman", 15, _SCRIPT, source="podman inspect"), *_PATHS),),
)
COMPOSE_PROJECTS = only_if_path_exists(
    shell_section("podman_projects", 15, _PROJECTS_SCRIPT, source="podman inspect"), *_PATHS
)
