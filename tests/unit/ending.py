"""Compare only the part of a message that carries a fact, so that its wording may change."""

import re


class Ending(str):
    """Equals any text that ends like this one, where ``...`` stands for anything."""

    def __eq__(self, other):
        return bool(re.search(".*".join(map(re.escape, self.split("..."))) + "$", other))

    __hash__ = str.__hash__
