"""Compare only the part of a message that carries a fact, so that its wording may change."""

import re


class Ending(str):
    """Equals any text that ends like this one. ``...`` is any text, and ``^`` the start."""

    def __eq__(self, other):
        pattern = ".*".join(map(re.escape, self.removeprefix("^").split("...")))
        return bool(re.search("^" * self.startswith("^") + f"{pattern}$", other))

    __hash__ = str.__hash__
