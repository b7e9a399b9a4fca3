"""``blackstart recover``: revert every fault that a crashed drill left open, newest first."""

from blackstart.drill.rollback import Recovered, Recovering

__all__ = ["Recovered", "Recovering"]
