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


def common(causes: Iterable[Cause | None]) -> Cause | None:
    """The cause that explains all of several gaps: ``None`` when one of them has another reason.

    Where several endpoints are away together, the first one counts.
    """
    found = list(causes)
    return found[0] if found and None not in found else None


def inactive(store: str) -> Cause:
    """A store that is enabled, and that no node can use as it is."""
    return Cause(
        f"store {store}",
        f"store {store} is not active",
        "pvesm status on its node; then mount or import what it is on",
    )


def offline(node: str) -> Cause:
    """A node that the others of its cluster do not see."""
    return Cause(node, f"{node} is offline, say the others of its cluster", f"switch {node} on")


def only_root(host: str) -> Cause:
    """What a login without root's rights does not see."""
    problem = f"{host} shows some of it only to root"
    fix = (
        "let the user run sudo (a password goes into `sudo_password:` in `ssh:`), or "
        "log in there as root: `ssh: {user: root}`"
    )
    return Cause(f"root on {host}", problem, fix)


def not_booted(host: str, container: str = "") -> Cause:
    """A host without systemd, which alone tells what a boot starts; often a container."""
    name = f"boot of {host}"
    if container:
        what = (
            f"{host} is a container ({container}) and does not boot by itself: its host starts it"
        )
        return Cause(name, what, "ask that host: blackstart verify root@HOST")
    what = f"{host} does not run systemd, so what it starts at a boot is not seen"
    return Cause(name, what, "if it is a container, ask its host: blackstart verify root@HOST")
