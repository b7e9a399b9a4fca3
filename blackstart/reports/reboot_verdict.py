"""Shorten the verdict of ``verify --after``, without omitting a blocker or a warning."""

from collections.abc import Iterator, Sequence
from itertools import dropwhile

from blackstart.model.repairs.display import ASSUMES
from blackstart.model.results.fixes import FIX, INSPECT
from blackstart.model.results.verdict import Verdict
from blackstart.ui.terminal import Line, count_rows

WIDTH = 100
GO_HEIGHT, OTHER_HEIGHT = 12, 16
_OPTIONAL = ("unrelated", "history", "neighbour", "gaps", "services")
"""The labels of the lines that are omitted if there is no room, the least important first."""
_SUGGESTIONS = (f"  {FIX}: ", f"  {INSPECT}: ", f"  {ASSUMES}: ")


def fit_verdict(lines: Sequence[Line], verdict: Verdict) -> tuple[Line, ...]:
    """Omit optional lines until the verdict fits its height; ``--all`` and the JSON have them.

    The fixes of the checks' warnings are omitted last; after a GO, only if the verdict then fits.
    """
    limit = GO_HEIGHT if verdict is Verdict.PASS else OTHER_HEIGHT
    kept = tuple(lines)
    for label in _OPTIONAL:
        if _height(kept) > limit:
            kept = tuple(line for line in kept if line[0] != label)
    shortest = tuple(_without_fixes_of_warnings(kept))
    is_useful = verdict is not Verdict.PASS or _height(shortest) <= limit
    return shortest if is_useful and _height(kept) > limit else kept


def _height(lines: Sequence[Line]) -> int:
    return sum(count_rows(text, WIDTH) for _, text, _ in lines)


def _without_fixes_of_warnings(lines: Sequence[Line]) -> Iterator[Line]:
    remaining = list(lines)
    while remaining:
        label, text, style = remaining.pop(0)
        if label == "warning" and remaining and remaining[0][1].startswith(_SUGGESTIONS):
            remaining = list(dropwhile(lambda line: line[1].startswith(_SUGGESTIONS), remaining))
            text += " (see --all)"
        yield label, text, style
