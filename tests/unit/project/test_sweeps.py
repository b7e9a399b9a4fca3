"""Test the sampling of the rack's sweeps."""

from tests.support.rack.sweeps import omitted_cases

SOURCE = """\
import pytest

@pytest.mark.sweep(2)
@pytest.mark.parametrize("number", range(20))
def test_sweep(number): ...

@pytest.mark.parametrize("number", range(3))
def test_table(number): ...
"""


def test_sample_has_the_marked_size_and_depends_only_on_the_seed(pytester):
    pytester.makeini("[pytest]\nmarkers = sweep")
    items = pytester.getitems(SOURCE)

    def sample(seed, cases=items):
        return sorted(item.name for item in set(cases) - set(omitted_cases(cases, seed)))

    assert [name.partition("[")[0] for name in sample("1")] == ["test_sweep"] * 2 + [
        "test_table"
    ] * 3
    assert sample("1") == sample("1", items[::-1])
    assert sample("1") != sample("2")


def test_marked_file_is_one_sweep(pytester):
    pytester.makeini("[pytest]\nmarkers = sweep")
    items = pytester.getitems(f"{SOURCE}\ndef test_plain(): ...\npytestmark = pytest.mark.sweep(1)")

    names = [item.originalname for item in set(items) - set(omitted_cases(items, "1"))]

    assert (len(names), names.count("test_sweep")) == (3, 2)
