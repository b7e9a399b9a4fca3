"""The summary of a comparison that every method prints: what came back, and what is unknown."""

from typing import Any

from pydantic import Field, SerializerFunctionWrapHandler, model_serializer

from blackstart.model.results.questions import PriorFailure, UnrecoveredItem, VerdictCategory
from blackstart.model.values.observed import Record
lazy from blackstart.model.values.text import join_with_and

_PLURALS = {"directory": "directories", "address": "addresses"}
_ORDER = ("guest", "unit", "port", "container", "workload", "mount", "address", "route", "answer")
"""The kinds that are listed first. A drill's journal does not keep the order of a mapping."""
_OPTIONAL = (
    "missing",
    "prior_failures",
    "dns_servers",
    "dns_clients",
    "unjudged_guests",
    "clusters",
)


class ComparisonCoverage(Record):
    """The numbers of items by kind, with guests first, and the gaps with their reasons.

    Results of earlier versions lack the following fields.

    Attributes:
        missing: What did not come back.
        prior_failures: What did not work in the earlier state.
        dns_servers: The services and resolvers whose DNS answers were compared.
        dns_clients: The clients whose lookups work again.
        unjudged_guests: The guests whose boot was not compared.
        clusters: A sentence about the redundancy of each cluster, by its title.
    """

    compared: dict[str, int] = Field(default_factory=dict)
    came_back: dict[str, int] = Field(default_factory=dict)
    not_compared: tuple[str, ...] = ()
    missing: tuple[UnrecoveredItem, ...] = ()
    prior_failures: tuple[PriorFailure, ...] = ()
    dns_servers: tuple[str, ...] = ()
    dns_clients: tuple[str, ...] = ()
    unjudged_guests: tuple[str, ...] = ()
    clusters: dict[str, str] = Field(default_factory=dict)

    @model_serializer(mode="wrap")
    def _omit_unused_fields(self, serialize: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Keep the JSON of older drills as it is, because their evidence packs have its digest."""
        fields = serialize(self).items()
        return {key: value for key, value in fields if value or key not in _OPTIONAL}

    @property
    def dns_items(self) -> set[str]:
        """The DNS servers and clients that were judged, whatever the result."""
        failed = (
            f"{entry.name} in {entry.guest}" if entry.guest else entry.name
            for entry in self.missing
            if entry.question is VerdictCategory.DNS and entry.name
        )
        return {*self.dns_servers, *self.dns_clients, *failed}

    def describe(self) -> str:
        """Return the counts, as in "2 of 3 guests, 41 units and 14 answers came back"."""
        counts = []
        first = {kind: self.compared[kind] for kind in _ORDER if kind in self.compared}
        for kind, total in (first | self.compared).items():
            back, text = self.came_back.get(kind, 0), count_items(kind, total)
            counts.append(text if back == total else f"{back} of {text}")
        return f"{join_with_and(counts)} came back" if counts else "nothing was compared"

    def describe_gaps(self, *, everything: bool = False) -> list[str]:
        """Return a line for each gap, or one line that names them all without their reasons."""
        if everything or len(self.not_compared) < 2:
            return [f"not compared: {gap}" for gap in self.not_compared]
        names = dict.fromkeys(gap.partition(": ")[0] for gap in self.not_compared)
        return [f"only partly checked: {'; '.join(names)}"]


def count_items(kind: str, number: int) -> str:
    """Return a number with its noun, as in "3 directories"."""
    return f"{number} {kind if number == 1 else _PLURALS.get(kind, f'{kind}s')}"
