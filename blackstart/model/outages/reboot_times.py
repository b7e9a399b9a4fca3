"""The time that a node took for each half of a reboot, as a drill records it."""

from blackstart.model.values.durations import format_duration
from blackstart.model.values.observed import Record


class RebootTimes(Record):
    """The duration of a node's shutdown, and of its next boot.

    Attributes:
        shutdown_s: ``None`` after a power cut, or if the journal does not show the shutdown.
            ``boot_s`` then counts from the fault.
        delay_s: The total of the halves that were slow.
        warnings: The guests that were stopped by force, unless a failure names them.
    """

    node: str
    shutdown_s: float | None
    boot_s: float
    delay_s: float
    warnings: tuple[str, ...] = ()

    def describe(self) -> str:
        """Return both durations as a sentence."""
        boot = format_duration(self.boot_s)
        if self.shutdown_s is None:
            return f"{self.node} took {boot} to come back"
        shutdown = format_duration(self.shutdown_s)
        return f"{self.node} took {shutdown} to shut down, and {boot} to boot"

    def explains(self, recovery_s: float, budget_s: float) -> bool:
        """Return whether a recovery missed its budget by no more than the delay."""
        return budget_s < recovery_s <= budget_s + self.delay_s
