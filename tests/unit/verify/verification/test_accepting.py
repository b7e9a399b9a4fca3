"""A check goes on after a failure that concerns only accepted items."""

import pytest

from blackstart.checking.accepted_failures import (
    deferring_accepted,
    omit_accepted_unless_all,
    raise_unless_accepted,
)
from blackstart.errors import Found


@pytest.mark.parametrize(
    ("failures", "raised", "reached"),
    [(["a", "b"], "a", 2), (["a", "ac", "b"], "ac", 2), (["", "a"], "", 1), (["c", "a"], "c", 1)],
)
def test_failure_with_a_risk_acceptance_is_deferred_and_any_other_failure_is_raised_immediately(
    failures, raised, reached
):
    tested = []

    def check():
        for items in failures:
            tested.append(items)
            raise_unless_accepted(Found("wrong", evidence="", fix="", items=tuple(items)))

    with pytest.raises(Found) as caught, deferring_accepted({"a", "b"}):
        check()
    assert ("".join(caught.value.items), len(tested)) == (raised, reached)


@pytest.mark.parametrize(("items", "error"), [("", pytest.skip.Exception), ("a", Found)])
def test_skipping_a_check_does_not_hide_its_earlier_accepted_failure(items, error):
    def check():
        for item in items:
            raise_unless_accepted(Found("wrong", evidence="", fix="", items=(item,)))
        pytest.skip("nothing else to check")

    with pytest.raises((pytest.skip.Exception, Found)) as caught, deferring_accepted({"a"}):
        check()
    assert caught.type is error


@pytest.mark.parametrize(("wrong", "listed"), [("ab", ["b"]), ("a", ["a"])])
def test_failures_with_a_risk_acceptance_are_listed_only_if_there_are_no_other_failures(
    wrong, listed
):
    with deferring_accepted({"a"}):
        assert omit_accepted_unless_all(wrong, str) == listed
