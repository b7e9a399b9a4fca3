"""Compare only the part of a message that carries a fact, so that its wording may change."""

import re

from blackstart.model.results.fixes import Fix


class Ending(Fix):
    """Equals any text that ends like this one. ``...`` is any text, and ``^`` the start.

    It derives from ``Fix``, so that Python also prefers its ``__eq__`` to that of a fix.
    """

    __new__ = str.__new__

    def __eq__(self, other):
        pattern = ".*".join(map(re.escape, self.removeprefix("^").split("...")))
        return bool(re.search("^" * self.startswith("^") + f"{pattern}$", other))

    __hash__ = str.__hash__
