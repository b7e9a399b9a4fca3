"""Simulate Docker's responses to the commands that faults send about a Compose project."""

import json
import re
from collections.abc import Mapping
from functools import cache

from blackstart.drills.faults.guest_stop import wipe_command
from blackstart.drills.faults.redeploying import (
    compose_config_command,
    image_ids_command,
    list_container_data_command,
    list_containers_command,
    parse_container,
)
from blackstart.drivers.base import CommandResult
from blackstart.model.faults.undo import RedeployComposeProjectStep
from blackstart.model.site.inventory import ComposeProject
from blackstart.practice.simulation.world import SERVING, SimulatedSiteState

CREATED = "2026-11-01T10:00:00.123456789Z"
IMAGE, IMAGE_ID = "simulated:1", "sha256:1"
OK = CommandResult(0, "", "")
MISSING = CommandResult(127, "", "docker: not found")


def run_docker_command(world: SimulatedSiteState, host: str, line: str) -> CommandResult | None:
    """Run a Docker command on a simulated host; return ``None`` if it concerns no known project."""
    if line == image_ids_command([IMAGE]):
        return CommandResult(0, f"{IMAGE} {IMAGE_ID}\n", "")
    for name, project in world.inventory.compose.items():
        asked = project_commands(name, project).get(line)
        if asked is not None:
            return (
                _run_project_command(world, host, name, asked) if project.host == host else MISSING
            )
    return None


def _run_project_command(
    world: SimulatedSiteState, host: str, name: str, asked: str
) -> CommandResult:
    project, machine = world.inventory.compose[name], world.hosts[host]
    if asked == "wipe":
        machine.wiped.add(project.directory)
        world.bitten.append(f"wipe {host}")
        return OK
    if asked == "redeploy":
        machine.wiped.discard(project.directory)
        return OK
    runs = machine.active(*SERVING["compose"]) and project.directory not in machine.wiped
    if asked == "runs":
        return CommandResult(0 if runs else 1, "", "")
    if asked == "containers":
        seen = "\n".join([project.directory, *(_inspect_lines(name, project) if runs else ())])
        return CommandResult(0, f"{seen}\n", "")
    if asked == "definition":
        services = {service: {"image": IMAGE} for service in project.services}
        return CommandResult(0, json.dumps({"services": services}), "")
    return OK


@cache
def project_commands(name: str, project: ComposeProject) -> Mapping[str, str]:
    """Map each command that a fault may send about a Compose project to the operation's name."""
    again = _redeploy_action(name, project)
    containers = map(parse_container, _inspect_lines(name, project))
    return {
        wipe_command(again): "wipe",
        again.command(): "redeploy",
        again.proof(): "runs",
        list_containers_command(project.directory): "containers",
        compose_config_command(again): "definition",
        list_container_data_command(containers): "data",
    }


def _redeploy_action(name: str, project: ComposeProject) -> RedeployComposeProjectStep:
    return RedeployComposeProjectStep(
        guest=project.host,
        directory=project.directory,
        services=tuple(sorted(project.services)),
        project=re.sub("[^a-z0-9_-]", "-", name.lower()),
        files=(f"{project.directory}/compose.yaml",),
    )


def _inspect_lines(name: str, project: ComposeProject) -> tuple[str, ...]:
    """Return a line of simulated ``docker inspect`` output for each service of a project."""
    again = _redeploy_action(name, project)
    return tuple(_inspect_line(again, service) for service in again.services)


def _inspect_line(again: RedeployComposeProjectStep, service: str) -> str:
    labels = {
        "project": again.project,
        "service": service,
        "oneoff": "False",
        "project.working_dir": again.directory,
        "project.config_files": ",".join(again.files),
    }
    labels = {f"com.docker.compose.{key}": value for key, value in labels.items()}
    state = (f"{again.project}-{service}-1", True, 4242, 0, CREATED, CREATED, "unless-stopped")
    return json.dumps([*state, labels, [], [], IMAGE_ID])
