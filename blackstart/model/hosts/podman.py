"""Running containers of Podman, and what starts them at boot."""

from blackstart.model.values.observed import Record, stored_keys


class PodmanContainer(Record):
    """A running Podman container of the user with the id ``owner``.

    Attributes:
        is_temporary: Whether it is temporary, and ends with the job that it was started for.
        by: The unit or file that starts it.
        lingers: Whether the user's units start at boot.
        started_again: The restart policies that ``podman-restart.service`` covers; empty if that is
        not enabled.
        surviving_state: Podman's temporary directory, if a reboot does not clear it.
        removed: Whether it is removed when it stops (``--rm``).
    """

    model_config = stored_keys(is_temporary="passing")

    name: str
    owner: int
    restart_policy: str
    is_temporary: bool
    by: str
    lingers: bool
    started_again: tuple[str, ...]
    surviving_state: str = ""
    removed: bool = False
