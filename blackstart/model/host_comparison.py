"""What a drill found when it compared a host before and after the fault, as reports show it."""

from __future__ import annotations

from typing import Literal

from blackstart.model.observed import Record

STEP = "hosts.compared"
"""The journal entry that holds these records."""
COLUMNS = ("host", "result", "item", "before", "after", "details")


class Row(Record):
    """One difference. ``path`` names it in ``tolerate:``, and ``details`` explain it."""

    result: Literal["lost", "consequence", "warning", "tolerated"]
    path: str
    before: str
    after: str
    details: str


class HostComparison(Record):
    """One host's differences. ``compared`` counts what was compared, as text."""

    host: str
    compared: str = ""
    rows: tuple[Row, ...] = ()
    uncompared: tuple[str, ...] = ()

    @property
    def table(self) -> list[tuple[str, ...]]:
        """Return the cells of each row, in the order of ``COLUMNS``."""
        start = f"hosts/{self.host}/"
        return [
            (self.host, it.result, it.path.removeprefix(start), it.before, it.after, it.details)
            for it in self.rows
        ]
