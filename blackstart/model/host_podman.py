"""Running containers of Podman, and what starts them at boot."""

from __future__ import annotations

from blackstart.model.observed import Record


class PodmanContainer(Record):
    """One container of the user with the number ``owner``, 0 for root.

    ``passing``: it ends with the work that it was started for. ``by``: the unit or file that starts
    it. ``lingers``: the owner's units start at boot. ``started_again``: restart policies whose
    containers ``podman-restart.service`` starts, none where it is not enabled.
    ``surviving_state``: Podman's temporary directory, if no boot empties it.
    """

    name: str
    owner: int
    restart_policy: str
    passing: bool
    by: str
    lingers: bool
    started_again: tuple[str, ...]
    surviving_state: str = ""
