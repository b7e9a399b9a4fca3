"""The only module that depends on private parts of pytest.

pytest has no public way to ask which definition of a fixture a test will get. If a release of
pytest changes the private one, a run ends at its start, before anything is armed.
"""

import logging
import sys
from collections.abc import Callable, Sequence, Set
from dataclasses import dataclass
from functools import partial
from importlib.machinery import ModuleSpec, PathFinder
from types import LazyImportType

import pytest
lazy from _pytest._io.saferepr import SafeRepr, saferepr_unlimited
lazy from _pytest.mark import KeywordMatcher
lazy from _pytest.mark.expression import Expression

PYTEST_MODULES = "_pytest."
"""The prefix of the modules that implement pytest's own hooks and fixtures."""
_LONGEST_REPR = 20_000
"""Of a longer ``repr``, such as that of a site, only the beginning is converted and shown."""
UNSUPPORTED = (
    "blackstart cannot look up fixtures in pytest {version} ({reason}), so nothing was run or "
    "changed; upgrade blackstart, or install a tested pytest: pip install 'pytest>=9.2,<9.3'"
)


@dataclass(frozen=True, slots=True)
class FixtureDefinition:
    """One definition of a fixture, with the names of the fixtures that it requests."""

    function: Callable[..., object]
    requests: tuple[str, ...]
    is_parametrized: bool

    @property
    def is_built_in(self) -> bool:
        """Whether blackstart defines it."""
        return self.function.__module__.startswith("blackstart.")


def fixture_definitions(node: pytest.Item | pytest.Collector, name: str) -> list[FixtureDefinition]:
    """Return the definitions of a fixture that a node can see. The last overrides the others.

    Raises ``pytest.UsageError`` if this version of pytest is not supported.
    """
    try:
        found = node.session._fixturemanager.getfixturedefs(name, node) or ()
        return [
            FixtureDefinition(each.func, tuple(each.argnames), bool(each.params)) for each in found
        ]
    except (AttributeError, TypeError) as error:
        raise _unsupported(str(error)) from error


def is_replaced(node: pytest.Item | pytest.Collector, name: str) -> bool:
    """Return whether the project has a fixture of this name that does not extend blackstart's."""
    definitions = fixture_definitions(node, name)
    return any(not each.is_built_in and name not in each.requests for each in definitions)


def is_requested_by_drill(metafunc: pytest.Metafunc, name: str) -> bool:
    """Return whether a drill requests one of blackstart's fixtures, without supplying its value."""
    test = metafunc.definition
    if name not in metafunc.fixturenames or test.get_closest_marker("drill") is None:
        return False
    for mark in test.iter_markers("parametrize"):
        names = mark.args[0] if mark.args else mark.kwargs["argnames"]
        if name in (names.replace(",", " ").split() if isinstance(names, str) else names):
            return False
    return not is_replaced(test, name)


def hide_lazy_imports(namespace: dict[str, object]) -> Callable[[], list[str]]:
    """Return a ``__dir__`` for a plugin module, which omits the imports that are still lazy.

    pytest searches a plugin for fixtures by reading every attribute, which would import them all.
    """
    return lambda: [name for name, value in namespace.items() if type(value) is not LazyImportType]


def matches_keywords(expression: str, keywords: Set[str]) -> bool:
    """Return whether a ``-k`` expression selects a test with these keywords; true if unknown."""
    try:
        return Expression.compile(expression).evaluate(KeywordMatcher(keywords))
    except Exception:  # pytest itself reports an invalid expression, with a private error class
        return True


def convert_before_shortening(convert: Callable[[str], str]) -> Callable[[], None]:
    """Apply a function to each ``repr`` in a failure before pytest cuts out its middle.

    Returns a function that undoes this.
    """
    original = SafeRepr.repr

    def converted_repr(self: SafeRepr, value: object) -> str:
        complete = saferepr_unlimited(value)
        converted = convert(complete[:_LONGEST_REPR])
        if converted == complete:
            return original(self, value)
        is_short = self.maxsize is None or len(converted) <= self.maxsize
        return converted if is_short else f"{converted[: self.maxsize]}..."

    SafeRepr.repr = converted_repr  # type: ignore[method-assign,assignment]
    return partial(setattr, SafeRepr, "repr", original)


def log_file_handler(config: pytest.Config) -> logging.Handler | None:
    """Return the handler behind ``--log-file``, unless pytest's logging plugin is disabled."""
    return getattr(config.pluginmanager.get_plugin("logging-plugin"), "log_file_handler", None)


def require_supported_pytest(session: pytest.Session) -> None:
    """Raise ``pytest.UsageError`` unless the lookup correctly describes a known fixture."""
    definitions = fixture_definitions(session, "drill")
    if not any(each.is_built_in and "site" in each.requests for each in definitions):
        raise _unsupported("the `drill` fixture was not found")


def _unsupported(reason: str) -> pytest.UsageError:
    return pytest.UsageError(UNSUPPORTED.format(version=pytest.__version__, reason=reason))


class _UnrewrittenPackageFinder:
    """Import finder that loads blackstart's modules from ordinary bytecode.

    pytest rewrites every module of a package that has a plugin, on each run if it cannot write its
    cache. Only the scenarios need that, because their assertions explain a failed drill.
    """

    def find_spec(
        self, name: str, path: Sequence[str] | None, _: object = None
    ) -> ModuleSpec | None:
        """Find a module of blackstart that is not a scenario."""
        is_plain = name.startswith("blackstart.") and not name.startswith("blackstart.scenarios.")
        return PathFinder.find_spec(name, path) if is_plain else None


def skip_assertion_rewriting() -> None:
    """Keep pytest from rewriting the modules of blackstart that are imported from now on."""
    others = (finder for finder in sys.meta_path if type(finder) is not _UnrewrittenPackageFinder)
    sys.meta_path[:] = [_UnrewrittenPackageFinder(), *others]
