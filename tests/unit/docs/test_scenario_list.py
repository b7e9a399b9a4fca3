"""``scenarios/README.md`` lists exactly the shipped scenarios."""

import re
from importlib import import_module

import blackstart
from tests.support.paths import ROOT

PAGE = (ROOT / "scenarios/README.md").read_text()


def shipped_scenarios():
    """Yield the name, file and fault of each shipped scenario."""
    for file in (ROOT / "scenarios").glob("test_*.py"):
        for name, test in vars(import_module(f"blackstart.scenarios.{file.stem}")).items():
            if name.startswith("test_"):
                (mark,) = (mark for mark in test.pytestmark if mark.name == "drill")
                yield name, file.name, mark.kwargs["fault"]


def test_page_lists_each_scenario_once_with_its_file_and_consent():
    rows = re.findall(r"\| `(test_\w+)` \| `([^`]+)` \| `([^`]+)`", PAGE)
    assert sorted(rows) == sorted(shipped_scenarios())


def test_listed_assertions_are_public():
    assertions = re.findall(r"(?m)^\| `(\w+)\(\)` \|", PAGE)
    assert len(assertions) == 4
    assert set(assertions) <= set(blackstart.__all__)
