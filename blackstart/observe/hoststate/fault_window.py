"""What a comparison knows about a drill's fault."""

from dataclasses import dataclass

CLOCK_ERROR_S = 2.0
"""How far the fault's times may be from those of the host."""
RECOVERY_S = 15.0


@dataclass(frozen=True, slots=True)
class FaultWindow:
    """A fault as one host saw it. Times are Unix times on that host's clock.

    Attributes:
        ended_at: When its revert was confirmed.
        machines: The names and addresses of the other machines that it took down.
        is_local: Whether this host was its target.
        units: The units that it stopped on this host.
        was_held: Whether the drill kept it active and then reverted it.
        context: A text that puts its length into proportion, such as "nas takes 95s to reboot".
        failed_shares: The mount points on this host at which it made reads fail.
    """

    began_at: float
    ended_at: float
    machines: frozenset[str] = frozenset()
    is_local: bool = False
    units: frozenset[str] = frozenset()
    was_held: bool = True
    context: str = ""
    failed_shares: tuple[str, ...] = ()

    @property
    def recovered_at(self) -> float:
        """Return the time by which a client should have noticed that the fault has ended."""
        return self.ended_at + RECOVERY_S
