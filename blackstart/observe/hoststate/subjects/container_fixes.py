"""The commands that start a stopped container, and make it start at boot."""

from blackstart.model.repairs.containers import (
    STARTS_STOPPED_CONTAINERS,
    control_containers,
    set_restart_policy,
)
from blackstart.model.repairs.units import (
    as_user,
    enable_linger,
    enable_units,
    start_units,
    start_user_manager,
)
from blackstart.model.results.fixes import Fix, chain
from blackstart.observe.hoststate.model import ContainerState, HostState, RunningContainer

PODMAN_RESTART = "podman-restart.service"


def restart_policy_fix(key: str, container: ContainerState, policy: str) -> Fix:
    """Return the fix for Docker. It changes only this container, and never a Compose file."""
    name = container.name
    fix = chain(set_restart_policy(name, policy=policy), control_containers("start", name))
    if "/" not in key:
        return fix
    return fix.with_note(
        f"a recreated container needs restart: {policy} in its Compose file, "
        "which services that extend it inherit"
    )


def podman_cause_and_fix(
    container: RunningContainer, service: str, after: HostState
) -> tuple[str, str]:
    """Return why a boot does not start a container, and the fix; either may be unknown.

    ``service`` is the unit in which it ran, if any.
    """
    managers = {"": after.units.value, **(after.user_units.value or {})}
    manager = managers.get(container.user)
    restarter = manager.units.get(PODMAN_RESTART) if manager else None
    if service:
        if manager is not None or not container.user:
            return "", ""  # the loss of that unit has the cause
        cause = f"the user {container.user} does not linger"
        fix = start_units(service)
    elif container.restart == "always":
        if restarter is not None and restarter.file == "enabled":
            return "", ""
        cause = f"its restart policy needs {PODMAN_RESTART}, which is not enabled"
        start = control_containers("start", container.name, engine="podman")
        fix = chain(enable_units(PODMAN_RESTART), start)
    elif container.restart == "remove":
        return "no systemd unit starts it", ""
    else:
        cause = f"no systemd unit starts it, and its restart policy is `{container.restart}`"
        if manager is not None and manager.is_installed(f"container-{container.name}.service"):
            return cause, ""
        place = f" of the user {container.user}, who must linger" if container.user else ""
        return cause, Fix.advice(f"give {container.name} a Quadlet file or a systemd unit{place}")
    if user := container.user:
        fix = chain(enable_linger(user), start_user_manager(user), as_user(user, fix))
    return cause, fix if service else fix.as_advice(STARTS_STOPPED_CONTAINERS)
