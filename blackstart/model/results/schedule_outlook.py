"""What is known now about the next run of a scheduled drill."""

from blackstart.model.values.observed import Record


class RunRefusalReason(Record):
    """A reason why the run would be refused. ``key`` stays the same while its ``text`` changes.

    ``missing_option`` is an option of the drill that would remove this reason.
    """

    key: str
    text: str
    missing_option: str = ""


class DrillPrecheckResult(Record):
    """The obstacles to a run, and notes about the drills that it selects.

    Attributes:
        later_obstacles: What admits this run, but would refuse one soon after it.
        consents: The host and fault of each consent that the drills need.
        takes_host_down: Whether a drill is known to reboot, stop or switch off a node or guest.
    """

    obstacles: tuple[RunRefusalReason, ...] = ()
    notes: tuple[str, ...] = ()
    later_obstacles: tuple[RunRefusalReason, ...] = ()
    consents: tuple[tuple[str, str], ...] = ()
    takes_host_down: bool = False
