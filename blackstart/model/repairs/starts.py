"""The rule that no fix starts anything while a mount, volume or unit that it needs is lost.

A service that starts without its data may create an empty database, or mirror an empty directory.
"""

from collections.abc import Iterable

from blackstart.model.repairs.catalogue import kinds_of
from blackstart.model.results.fixes import Fix
from blackstart.model.values.text import join_first

_MAX_CAUSES = 3


def starts_something(fix: str) -> bool:
    """Return whether a fix, or a command in advice, starts something now or at the next boot."""
    return any(kind.starts for kind in kinds_of(fix))


def withhold_start(fix: str, causes: Iterable[str]) -> str:
    """Return a fix unchanged, or advice that names the ``causes`` if it would start something.

    Each cause is a clause, such as "/srv/data is not mounted".
    """
    distinct = list(dict.fromkeys(causes))
    if not (distinct and starts_something(fix)):
        return fix
    return Fix.advice(
        f"do not start it yet, because it may need this: {join_first(distinct, _MAX_CAUSES)}; "
        "correct that first, then run verify again"
    )
