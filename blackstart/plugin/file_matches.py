"""Limit and name the drills that ``-k`` selects although their names do not match."""

import re
from collections.abc import Iterable, Iterator

import pytest

from blackstart.plugin.pytest_private import matches_keywords
from blackstart.plugin.service_drills import unread_host_of
from blackstart.plugin.targets import lacks_target


def find_other_faults(config: pytest.Config, items: Iterable[pytest.Item]) -> list[pytest.Item]:
    """Return the drills that ``-k`` would select by their paths, although it names other faults.

    A term that is part of a scenario's name matches only the paths of drills with the same fault.
    """
    expression = config.getoption("keyword").strip()
    faults = {
        item: (marker.kwargs.get("fault"), marker.kwargs.get("then"))
        for item in items
        if (marker := item.get_closest_marker("drill"))
    }
    named_faults = {
        term: {faults[item] for item in faults if term in item.name.partition("[")[0].lower()}
        for term in set(re.findall(r"[^\s()]+", expression.lower())) - {"and", "or", "not"}
    }
    others = []
    for item, fault in faults.items():
        terms = [term for term, named in named_faults.items() if named and fault not in named]
        paths = {part for part in item.path.parts if any(term in part.lower() for term in terms)}
        if paths and not matches_keywords(expression, set(item.keywords) - paths):
            others.append(item)
    return others


def describe_file_matches(config: pytest.Config, items: Iterable[pytest.Item]) -> Iterator[str]:
    """Yield a sentence for each such scenario, with the expression that leaves it out."""
    expression = config.getoption("keyword").strip()
    by_scenario: dict[tuple[str, str], list[str]] = {}
    for item in items if expression else ():
        marker = item.get_closest_marker("drill")
        if marker is None or item.get_closest_marker("skip"):
            continue
        if matches_keywords(expression, set(item.keywords) - {item.path.name}):
            continue
        if matches_keywords(expression, set(item.keywords)):
            reason = f"only because it matches the file name {item.path.name}"
        elif unread_host_of(item):
            reason = "because the host's services could not be read, and one of them may match"
        else:  # another plugin has added a keyword
            continue
        function = item.name.partition("[")[0]
        name = function if lacks_target(item) else item.name
        by_scenario.setdefault((function, reason), []).append(name)
    grouped = f"({expression})" if " " in expression else expression
    for (function, reason), names in by_scenario.items():
        yield (
            f"-k selects {', '.join(names)} {reason}; "
            f"to leave that out: -k '{grouped} and not {function}'"
        )
