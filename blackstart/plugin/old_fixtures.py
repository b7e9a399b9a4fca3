"""Keeps the old names of fixtures working; ``_compat/renamed.txt`` lists them.

No old fixture depends on its current name, because a project may have an unrelated fixture called
``target_host`` or ``raw_facts``. A drill would then get the wrong target.
"""

import inspect
from typing import Any

import pytest

from blackstart._compat.deprecation import warn_renamed
from blackstart._compat.table import FIXTURES
from blackstart.plugin.pytest_private import fixture_definitions
from blackstart.runtime.shipped import shipped_module_name

_OLD_NAMES = {new: old for old, new in FIXTURES.items()}


def current_name(fixture: str) -> str:
    """Return the current name of a fixture."""
    return FIXTURES.get(fixture, fixture)


def current_parameters(item: pytest.Item) -> dict[str, Any]:
    """Return the parameters of a test, by the current names of their fixtures."""
    given = item.callspec.params if hasattr(item, "callspec") else {}
    return {**given, **{new: given[old] for old, new in FIXTURES.items() if old in given}}


def name_in_use(metafunc: pytest.Metafunc, fixture: str) -> str | None:
    """Return the name, current or old, by which a drill requests one of blackstart's fixtures."""
    old = _OLD_NAMES.get(fixture)
    if fixture in metafunc.fixturenames and (old is None or _is_built_in(metafunc, fixture)):
        return fixture
    return old if old in metafunc.fixturenames else None


def _is_built_in(metafunc: pytest.Metafunc, fixture: str) -> bool:
    test = metafunc.definition
    for mark in test.iter_markers("parametrize"):
        names = mark.args[0] if mark.args else mark.kwargs["argnames"]
        if fixture in (names.replace(",", " ").split() if isinstance(names, str) else names):
            return False
    return test.get_closest_marker("drill") is not None and not is_replaced(test, fixture)


def is_replaced(node: pytest.Item | pytest.Collector, fixture: str) -> bool:
    """Return whether the project has a fixture of this name that does not extend blackstart's."""
    definitions = fixture_definitions(node, fixture)
    return any(not each.is_built_in and fixture not in each.requests for each in definitions)


def warn_about_old_fixtures(metafunc: pytest.Metafunc) -> None:
    """Warn at each test or fixture of the project that requests a fixture by its old name."""
    test, old_names = metafunc.definition, FIXTURES.keys() & set(metafunc.fixturenames)
    if not old_names or shipped_module_name(test.path) is not None:
        return
    used = [name for mark in test.iter_markers("usefixtures") for name in mark.args]
    requests = {metafunc.function: (*inspect.signature(metafunc.function).parameters, *used)}
    for name in metafunc.fixturenames:
        definitions = fixture_definitions(test, name)
        requests |= {each.function: each.requests for each in definitions if not each.is_built_in}
    for function, names in requests.items():
        code = getattr(inspect.unwrap(function), "__code__", None)
        for old in sorted(old_names.intersection(names)):
            if code is not None and not is_replaced(test, old):
                location = (code.co_filename, code.co_firstlineno)
                warn_renamed(f"the fixture {old}", FIXTURES[old], location)


@pytest.fixture
def rehearsal_turn(request: pytest.FixtureRequest) -> Any:
    """Deprecated; use ``restore_batch``. Only a test that requests both names gets here."""
    return request.getfixturevalue("restore_batch")
