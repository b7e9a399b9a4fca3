"""Read the containers and the sentinel file of a Compose project, in one round trip.

The Docker engine is queried, not the Compose file: the running containers count, and an invalid
file must not hide them.
"""

import json

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import run, shell_section
from blackstart.drivers.timeouts import observe
from blackstart.errors import DriverError
from blackstart.model.hosts.docker import compose_inspect_script
from blackstart.model.site.inventory import ComposeProject
from blackstart.model.snapshots.facts import ABSENT, ComposeContainer, ComposeFacts, unknown_record

ENGINE_S = 25

_LABEL = "com.docker.compose"
_FIELDS = (
    f'index .Config.Labels "{_LABEL}.project.working_dir"',
    f'index .Config.Labels "{_LABEL}.oneoff"',
    f'index .Config.Labels "{_LABEL}.service"',
    ".State.Status",
    ".Config.Image",
    ".HostConfig.RestartPolicy.Name",
)
_SENTINEL = """\
cd -- "$1" 2>/dev/null
if [ -e "$2" ]; then sha256sum -- "$2"; else echo absent; fi
"""
SECTIONS = (
    shell_section("containers", ENGINE_S, compose_inspect_script('"$1"', _FIELDS)),
    shell_section("sentinel", 5, _SENTINEL),
)

Lines = tuple[str, ...]


def collect_compose_project(
    runner: CommandRunner, project: ComposeProject, *, timeout_s: float
) -> ComposeFacts:
    """Read a Compose project's facts within ``timeout_s`` seconds. Never raises ``DriverError``."""
    arguments = (project.directory, project.sentinel or "")
    try:
        answers = run(runner, project.host, SECTIONS, arguments=arguments, timeout_s=timeout_s)
    except DriverError as error:
        return unknown_record(ComposeFacts, f"ssh {project.host}", error)
    source = f"ssh {project.host}:"
    return ComposeFacts(
        containers=observe(
            f"{source} docker inspect, project {project.directory}",
            lambda: _parse_containers(answers["containers"].output(), project.directory),
        ),
        sentinel_sha256=observe(
            f"{source} sha256sum {project.sentinel or '(no sentinel is declared)'}",
            lambda: _parse_sha256(answers["sentinel"].output()),
        ),
    )


def _parse_containers(lines: Lines, directory: str) -> tuple[ComposeContainer, ...]:
    """Parse a project's containers, omitting those left behind by ``docker compose run``."""
    real, *records = lines
    wanted = {directory.rstrip("/"), real}
    found = []
    for line in records:
        home, oneoff, service, state, image, policy = json.loads(line)
        if home in wanted and oneoff != "True":
            found.append(
                ComposeContainer(
                    service=service, state=state, image=image, restart_policy=policy or "no"
                )
            )
    return tuple(sorted(found, key=lambda item: (item.service, item.state)))


def _parse_sha256(lines: Lines) -> str:
    (line,) = lines
    if line == "absent":
        return ABSENT
    digest = line.removeprefix("\\").split()[0]
    if len(digest) != 64:
        raise ValueError(repr(line))
    return digest
