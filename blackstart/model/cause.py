"""What hides or breaks several claims at once: a host that is away, a store that is not mounted."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Cause:
    """One cause. Findings with the same ``name`` are reported as one.

    ``name`` is the host, the API or the store; ``problem`` says in one sentence what is wrong with
    it, ``fix`` what helps, if that is known.
    """

    name: str
    problem: str
    fix: str = ""
    kind: str = ""


SSH_FAILED = "ssh-failed"
"""The ``kind`` of a cause that is a failed ssh connection or login."""


def common(causes: Iterable[Cause | None]) -> Cause | None:
    """The cause that explains all of several gaps: ``None`` when one of them has another reason.

    Where several endpoints are away together, the first one counts.
    """
    found = list(causes)
    return found[0] if found and None not in found else None


def inactive(store: str) -> Cause:
    """A store that is enabled, and that no node can use as it is."""
    return Cause(
        f"storage {store}",
        f"storage {store} is not active",
        "run pvesm status on the node, then mount or import the device behind the storage",
    )


def offline(node: str) -> Cause:
    """A node that the others of its cluster do not see."""
    return Cause(node, f"the other cluster nodes report {node} as offline", f"switch {node} on")


def only_root(host: str) -> Cause:
    """What a login without root's rights does not see."""
    problem = f"some facts on {host} can be read only by root"
    fix = (
        "let the user run sudo (for a password, set `sudo_password:` in `ssh:`), or "
        "log in as root: `ssh: {user: root}`"
    )
    return Cause(f"root on {host}", problem, fix)


def not_booted(host: str, container: str = "") -> Cause:
    """A host without systemd, which alone tells what a boot starts; often a container."""
    name = f"boot of {host}"
    if container:
        what = (
            f"{host} is a container ({container}) and does not boot by itself: its host starts it"
        )
        return Cause(name, what, "verify that host instead: blackstart verify root@HOST")
    what = f"{host} does not run systemd, so blackstart cannot tell what it starts at boot"
    return Cause(name, what, "if it is a container, verify its host: blackstart verify root@HOST")
