"""Select a seeded sample of the tests that have a ``sweep`` marker."""

from collections import defaultdict
from collections.abc import Iterable
from hashlib import sha256

import pytest


def omitted_cases(items: Iterable[pytest.Item], seed: str) -> list[pytest.Item]:
    """Return the cases that are not in the sample of their sweep.

    A sweep consists of the cases of a marked test, or of the tests of a marked file.
    """
    sweeps: dict[tuple[str, int], list[pytest.Item]] = defaultdict(list)
    for item in items:
        if closest := next(item.iter_markers_with_node("sweep"), None):
            node, marker = closest
            sweeps[node.nodeid.partition("[")[0], marker.args[0]].append(item)

    def rank(item: pytest.Item) -> bytes:
        return sha256(f"{seed} {item.nodeid}".encode()).digest()

    return [item for (_, size), cases in sweeps.items() for item in sorted(cases, key=rank)[size:]]
