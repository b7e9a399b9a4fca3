"""What starts, and what is lost without some of it, against the plain definition."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from blackstart.model.outages.boot_graph import StartabilitySolver

PARTS = tuple("abcdefgh")
NEEDS = st.fixed_dictionaries(
    {part: st.lists(st.sampled_from((*PARTS, "elsewhere")), max_size=4) for part in PARTS}
)
ENOUGH = st.dictionaries(st.sampled_from(PARTS), st.integers(0, 4))


def started(needs, enough, gone=frozenset()) -> set[str]:
    """Round after round, each part with enough of its needs, until there are no more."""
    found: set[str] = set()
    while True:
        fresh = {
            part
            for part, least in enough.items()
            if part not in found | gone and sum(need in found for need in needs[part]) >= least
        }
        if not fresh:
            return found
        found |= fresh


@pytest.mark.extended
@given(NEEDS, ENOUGH, st.frozensets(st.sampled_from(PARTS)))
def test_optimised_boot_dependency_solver_matches_the_naive_implementation(
    needs, enough, gone
) -> None:
    support = StartabilitySolver(needs, enough)
    assert support.parts == started(needs, enough)
    assert support.parts - support.without(gone) == started(needs, enough, gone)
    assert support.without(gone) <= support.parts


def test_mutually_dependent_components_go_down_when_their_shared_dependency_is_lost() -> None:
    needs = {"a": [], "b": ["a", "c"], "c": ["a", "b"]}
    support = StartabilitySolver(needs, {"a": 0, "b": 1, "c": 1})
    assert support.without(["a"]) == {"a", "b", "c"}
    assert support.without(["b"]) == {"b"}
