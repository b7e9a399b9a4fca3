"""One guest in two states, and the problems that are recorded about it."""

from dataclasses import dataclass
from typing import Any

from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.guests.model import GuestState
lazy from blackstart.observe.hoststate.guests.commands import on_its_node

PART = "guests"


@dataclass(frozen=True, slots=True)
class GuestBeforeAfter:
    """A guest that ran in the earlier state. ``name`` is unique among the guests of its host.

    The keyword arguments of the methods are fields of ``StateRegression``.
    """

    comparison: HostStateChangesBuilder
    name: str
    old: GuestState
    new: GuestState

    @property
    def label(self) -> str:
        """Return the guest's name for messages."""
        return (self.new if self.new.name else self.old).label

    @property
    def has_restarted(self) -> bool:
        """Return whether the guest was started anew between the two states."""
        processes = {self.old.process, self.new.process} - {""}
        return self.comparison.rebooted or self.new.is_followed or len(processes) > 1

    def is_younger_than(self, seconds: float) -> bool:
        """Return whether the guest has restarted less than this long ago."""
        return self.has_restarted and self.new.age_s is not None and self.new.age_s < seconds

    def identify(self, item: str = "") -> dict[str, Any]:
        """Return the fields that assign a problem to this guest, or to an item in it."""
        return {
            "part": PART,
            "subject": f"{self.name}/{item}" if item else self.name,
            "guest_names": tuple(filter(None, (self.old.id, self.new.declared_as))),
            "node": self.new.node,
        }

    def problem(self, predicate: str, item: str = "", **more: Any) -> StateRegression:
        """Return a problem whose text begins with the guest's label."""
        event = None if self.new.is_seen_running else self.new.event
        ended_s = event.age_s if event and event.kind in ("stopped", "ended") else None
        fields = {"before": "running", "ended_s": ended_s, **self.identify(item), **more}
        fields["fix"] = on_its_node(self.new, fields.get("fix", ""))
        return StateRegression(text=f"{self.label} {predicate}", **fields)

    def add_missing(self, problem: StateRegression, *, is_pending: bool) -> None:
        """Record a loss, unless the guest is still starting."""
        if is_pending:
            self.comparison.pending.append(problem.model_copy(update={"final": False}))
        else:
            self.comparison.lost.append(problem)

    def add_due(self, problem: StateRegression, start_s: float) -> None:
        """Record a loss, which is pending for the first ``start_s`` seconds of the guest."""
        if self.is_younger_than(start_s):
            problem = problem.model_copy(update={"due_s": start_s - (self.new.age_s or 0)})
        self.add_missing(problem, is_pending=self.is_younger_than(start_s))

    def add_gap(self, what: str, reason: str) -> None:
        """Record the guest's one line about ``what`` of it was not compared."""
        self.comparison.uncompared.append(f"{what} of guest {self.name}: {reason}")

    def add_unjudged_boot(self, reason: str) -> None:
        """Record that the guest's boot was not compared, so that it does not count as back."""
        self.add_gap("the boot", reason)
        self.comparison.fields.setdefault("unjudged_guests", []).append(self.name)
