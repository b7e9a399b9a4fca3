"""Find the facts that a driver could not read."""

from collections.abc import Iterator

from blackstart.model.snapshots.facts import Observed, Record


def unknown(path: str, record: Record) -> Iterator[str]:
    """Facts of a record that were not read, and why."""
    for name in type(record).model_fields:
        fact = getattr(record, name)
        if isinstance(fact, Observed) and not fact.known:
            yield f"{path}/{name}: {fact.error} ({fact.source})"
