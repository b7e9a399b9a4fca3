"""Fixes that start containers, and set their restart policies.

A running Compose job looks like a service, and a restart policy would repeat it.
"""

from shlex import join

from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix, FixEffect

CONTROL_CONTAINER = FixKind(
    "control-container",
    Proof.EXEMPT,
    FixEffect.TEMPORARY,
    assumes="The container should run now, and its volumes hold its current data and are not used "
    "by a successor.",
    undo="Stop the container, unless it was running. That does not revert what it has written.",
    starts=True,
)
RESTART_POLICY = FixKind(
    "restart-policy",
    Proof.EXEMPT,
    assumes="The container should always run, nothing else starts and stops it, and Docker starts "
    "only after the disks of its volumes are mounted.",
    undo="Run `docker update --restart POLICY NAME` with the former policy; the default is `no`.",
    starts=True,
)
STARTS_STOPPED_CONTAINERS = "if every container with the policy always should start at boot"
"""The condition for enabling podman-restart.service, which also starts stopped containers."""


def control_containers(verb: str, *names: str, engine: str = "docker") -> Fix:
    """Return the fix that applies ``start``, ``restart`` or ``unpause`` to containers."""
    return CONTROL_CONTAINER.fix(join([engine, verb, *names]))


def set_restart_policy(*names: str, policy: str = "unless-stopped") -> Fix:
    """Return the fix for Docker's restart policy. Recreating a container would lose its files."""
    return RESTART_POLICY.fix(join(["docker", "update", "--restart", policy, *names]))
