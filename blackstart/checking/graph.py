"""Helpers for checks of the boot graph."""

from __future__ import annotations

from blackstart.errors import Unproven
from blackstart.model.boot_graph import BootGraph
from blackstart.model.cause import common


def all_seen(graph: BootGraph, parts: frozenset[str]) -> None:
    """Raises ``Unproven`` when something about these parts could not be read."""
    gaps = [gap for gap in graph.unknown if gap.part in parts]
    if gaps:
        raise Unproven("; ".join(map(str, gaps)), because=common(gap.because for gap in gaps))
