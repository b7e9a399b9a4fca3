"""Fixes that start and stop containers, and set their restart policies."""

from __future__ import annotations

from shlex import join

from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix, FixEffect

CONTROL_CONTAINER = FixKind("control-container", Proof.EXEMPT, FixEffect.TEMPORARY)
RESTART_POLICY = FixKind("restart-policy", Proof.EXEMPT)


def control_containers(verb: str, *names: str, engine: str = "docker") -> Fix:
    """Return the fix that applies ``start``, ``restart``, ``unpause`` or ``stop`` to containers."""
    return CONTROL_CONTAINER.fix(join([engine, verb, *names]))


def set_restart_policy(*names: str, policy: str = "unless-stopped") -> Fix:
    """Return the fix for Docker's restart policy. Recreating a container would lose its files."""
    return RESTART_POLICY.fix(join(["docker", "update", "--restart", policy, *names]))
