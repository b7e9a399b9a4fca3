"""Test how markers divide the tests between the fast and the extended suite."""

from pathlib import Path

import pytest

from tests import suites

INI = "[pytest]\nmarkers =\n    extended\n    integration\n"
TABLE = """
import pytest

{marker}
@pytest.mark.parametrize("word", ["a", "b", "cc", "dd"])
def test_word(word): ...
"""


def selected_words(items: list[pytest.Item], suite: str) -> list[str]:
    return [item.callspec.id for item in suites.select(items, suite)]


@pytest.mark.parametrize(
    ("marker", "fast", "extended"),
    [
        ("", ["a", "b", "cc", "dd"], []),
        ("@pytest.mark.extended", [], ["a", "b", "cc", "dd"]),
        ("@pytest.mark.extended(keep=1)", ["a"], ["b", "cc", "dd"]),
        ("@pytest.mark.extended(keep=['b', 'dd'])", ["b", "dd"], ["a", "cc"]),
        ("@pytest.mark.extended(keep=1, per=lambda word: len(word))", ["a", "cc"], ["b", "dd"]),
        ("@pytest.mark.extended(keep=1)\n@pytest.mark.integration", [], []),
    ],
)
def test_marker_divides_the_cases(pytester, marker, fast, extended):
    pytester.makeini(INI)
    items = pytester.getitems(TABLE.format(marker=marker))
    assert selected_words(items, "fast") == fast
    assert selected_words(items, "extended") == extended


def test_marker_from_another_file_is_an_error(pytester):
    pytester.makeini(INI)
    items = pytester.getitems(TABLE.format(marker=""))
    items[0].add_marker("extended")
    with pytest.raises(pytest.UsageError, match="in the test file itself"):
        suites.select(items, "fast")


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("pytest.mark.extended", True),
        ("[pytest.mark.extended, needs('ip')]", True),
        ("pytest.mark.integration", True),
        ("pytest.mark.extended(keep=1)", False),
        ("pytest.mark.anyio", False),
    ],
)
def test_file_is_ignored_only_if_it_has_no_fast_tests(tmp_path: Path, value, expected):
    path = tmp_path / "test_example.py"
    path.write_text(f"import pytest\n\npytestmark = {value}\n")
    assert suites.is_ignored(path, "fast") is expected
