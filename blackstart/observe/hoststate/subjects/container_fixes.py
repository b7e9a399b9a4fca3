"""The commands that start a stopped container, and make it start at boot."""

from __future__ import annotations

import shlex

from blackstart.model.results.fixes import COMMENT
from blackstart.observe.hoststate.model import ContainerState, HostState, RunningContainer
from blackstart.observe.hoststate.subject import as_user

PODMAN_RESTART = "podman-restart.service"


def restart_policy_fix(
    key: str, container: ContainerState, before: HostState, policy: str = "unless-stopped"
) -> str:
    """Return the fix for Docker. Recreating the container would discard the files inside it."""
    name = shlex.quote(container.name)
    fix = f"docker update --restart {policy} {name} && docker start {name}"
    described = (before.engines.value or {}).get(key)
    if described is not None and described.compose_edit:
        return f"{described.compose_edit} && {fix}"
    return f"{fix}{COMMENT}also set that policy in its Compose file" if "/" in key else fix


def podman_cause_and_fix(
    container: RunningContainer, service: str, after: HostState
) -> tuple[str, str]:
    """Return why a boot does not start a container, and the fix; either may be unknown.

    ``service`` is the unit in which it ran, if any.
    """
    name, user = shlex.quote(container.name), shlex.quote(container.user)
    managers = {"": after.units.value, **(after.user_units.value or {})}
    manager = managers.get(container.user)
    restarter = manager.units.get(PODMAN_RESTART) if manager else None
    if service:
        if manager is not None or not container.user:
            return "", ""  # the loss of that unit has the cause
        cause = f"the user {container.user} does not linger"
        fix = f"systemctl start {shlex.quote(service)}"
    elif container.restart == "always":
        if restarter is not None and restarter.file == "enabled":
            return "", ""
        cause = f"its restart policy needs {PODMAN_RESTART}, which is not enabled"
        fix = f"systemctl enable {PODMAN_RESTART} && podman start {name}"
    elif container.restart == "remove":
        return "no systemd unit starts it", ""
    else:
        cause = f"no systemd unit starts it, and its restart policy is `{container.restart}`"
        directory = "~/.config/systemd/user" if container.user else "/etc/systemd/system"
        unit = shlex.quote(f"container-{container.name}.service")
        if manager is not None and manager.is_installed(unit):
            return cause, ""
        fix = f"mkdir -p {directory} && podman generate systemd --name {name} >{directory}/{unit}"
        fix += f" && systemctl enable --now {unit}"
    if container.user:
        linger = f"loginctl enable-linger {user} && systemctl start user@$(id -u {user})"
        fix = f"{linger} && {as_user(user, f'cd && {fix}')}"
    return cause, fix
