"""Helpers for checks of the boot graph."""

from blackstart.errors import Unproven
from blackstart.model.outages.boot_graph import BootGraph
from blackstart.model.results.cause import first_cause_if_all_known


def require_graph_parts_known(graph: BootGraph, parts: frozenset[str]) -> None:
    """Raise ``Unproven`` if anything about these parts of the boot graph could not be read."""
    gaps = [gap for gap in graph.unknown if gap.part in parts]
    if gaps:
        raise Unproven(
            "; ".join(map(str, gaps)), because=first_cause_if_all_known(gap.because for gap in gaps)
        )
