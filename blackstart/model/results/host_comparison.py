"""What a drill found when it compared a host before and after the fault, as reports show it."""

from typing import Any, Literal

from pydantic import SerializerFunctionWrapHandler, model_serializer

from blackstart.model.results.coverage import ComparisonCoverage
from blackstart.model.values.observed import Record

COPY_OF = "copy of "
"""The start of the ``host`` of a guest's restored copy."""
NOT_RECONNECTED = "not reconnected"
"""The ``after`` of a doubt about a service that has lost its database or broker."""
MAY_BE_BROKEN = "may be broken"
"""How pages describe a service about which there is a doubt."""
COLUMNS = ("host", "result", "item", "before", "after", "details")
type DifferenceResult = Literal["lost", "consequence", "doubt", "warning", "tolerated"]


def service_path(host: str, key: str) -> str:
    """Return the path in ``tolerate:`` of a unit, ``container NAME`` or ``podman NAME``."""
    engine, _, name = key.rpartition(" ")
    topic = {"": "units", "container": "containers"}.get(engine, engine)
    return f"hosts/{host}/{topic}/{name}"


class HostStateDifference(Record):
    """One difference. ``path`` names it in ``tolerate:``, and ``details`` explain it."""

    result: DifferenceResult
    path: str
    before: str
    after: str
    details: str


class HostStateDiff(Record):
    """One host's differences. ``compared`` counts what was compared, as text.

    ``kernels`` are the releases before and after, if they differ.
    """

    host: str
    compared: str = ""
    rows: tuple[HostStateDifference, ...] = ()
    uncompared: tuple[str, ...] = ()
    coverage: ComparisonCoverage | None = None
    kernels: tuple[str, str] | None = None

    @model_serializer(mode="wrap")
    def _omit_missing_fields(self, serialize: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Keep the JSON of older drills as it is, because their evidence packs have its digest."""
        return {key: value for key, value in serialize(self).items() if value is not None}

    @property
    def table(self) -> list[tuple[str, ...]]:
        """Return the cells of each row, in the order of ``COLUMNS``."""
        start = f"hosts/{self.host.removeprefix(COPY_OF)}/"
        return [
            (self.host, it.result, it.path.removeprefix(start), it.before, it.after, it.details)
            for it in self.rows
        ]
