"""``--together``: runs a shipped check for all of its targets in one pytest item.

``blackstart verify`` needs only the findings, and pytest's overhead for an item is ten times the
cost of a check. The findings and their order stay the same. Each target keeps its own item if a
user's hook, an unknown plugin or an option such as ``-k`` depends on individual items.
"""

import gc
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from typing import Any

import pytest

from blackstart.errors import BlackstartError
from blackstart.plugin.pytest_private import PYTEST_MODULES, fixture_definitions
from blackstart.runtime.shipped import shipped_module_name

ITEM_HOOKS = (
    *("generate_tests", "itemcollected", "collection_modifyitems", "collection_finish"),
    *("runtestloop", "runtest_protocol", "runtest_setup", "runtest_call", "runtest_teardown"),
    *("pyfunc_call", "fixture_setup", "runtest_makereport", "runtest_logreport"),
    *("runtest_logstart", "runtest_logfinish", "exception_interact", "terminal_summary"),
    "sessionfinish",
)
"""The hooks through which a plugin or a conftest.py sees or changes single items."""
AROUND_CALL = pytest.StashKey[Callable[[str | None], AbstractContextManager[object]]]()
"""Returns the context in which an item's check runs for one of its targets."""
INDIFFERENT = (
    *(PYTEST_MODULES, "blackstart.", "allure_pytest.plugin.", "testinfra.plugin."),
    *("pytest_timeout.", "anyio.", "_hypothesis_pytestplugin."),
)
"""The modules whose hooks behave the same for every target of a check."""
YOUNG = 100_000
"""Allocations between garbage collections. It is high, because nearly all objects stay in use."""

Ending = tuple[str | None, BaseException | None]
"""A target and the error that its check raised, if any. The target ``None`` is the item's own."""
EXPECTED_TARGETS = pytest.StashKey[dict[str, Sequence[str]]]()
"""The targets of each shipped check, by the name of its function."""
_ALLOWED = pytest.StashKey[bool]()
_ENDINGS = pytest.StashKey[list[Ending]]()


@dataclass(frozen=True, slots=True)
class _MultiTargetTestParameter:
    """The parameter of one pytest item that covers several targets."""

    fixture: str
    names: tuple[str, ...]


def target_parameters(
    metafunc: pytest.Metafunc, fixture: str, names: Sequence[str], target_fixtures: frozenset[str]
) -> Sequence[object]:
    """Return the pytest parameters for a check: one per target, or one for all if that is safe."""
    if shipped_module_name(metafunc.definition.path) is not None:
        metafunc.config.stash.setdefault(EXPECTED_TARGETS, {})[metafunc.definition.name] = names
    if len(names) < 2 or not _can_combine_targets(metafunc, fixture, target_fixtures):
        return names
    return [pytest.param(_MultiTargetTestParameter(fixture, tuple(names)), id="all")]


def _can_combine_targets(
    metafunc: pytest.Metafunc, fixture: str, target_fixtures: frozenset[str]
) -> bool:
    """Return whether one item can cover all targets: the check must be shipped, and use only known
    fixtures that do not depend on the target.
    """
    config, definition = metafunc.config, metafunc.definition
    if not config.getoption("together") or shipped_module_name(definition.path) is None:
        return False
    if _ALLOWED not in config.stash:
        config.stash[_ALLOWED] = not _needs_separate_items(config)
    if not config.stash[_ALLOWED]:
        return False
    # The `host` of testinfra is replaced by the parameter.
    names = (name for name in metafunc.fixturenames if name != fixture or fixture == "guest")
    used = [last for name in names for last in fixture_definitions(definition, name)[-1:]]
    return (
        target_fixtures.intersection(metafunc.fixturenames) == {fixture}
        and definition.get_closest_marker("parametrize") is None
        and all(_is_target_independent(each.function) for each in used)
        and not any(fixture in each.requests or each.is_parametrized for each in used)
    )


def _needs_separate_items(config: pytest.Config) -> bool:
    """Return whether an option or an unknown plugin depends on individual pytest items."""
    options = ("keyword", "deselect", "xmlpath", "maxfail")
    hooks = (getattr(config.hook, f"pytest_{name}") for name in ITEM_HOOKS)
    return any(config.getoption(name, None) for name in options) or not all(
        _is_target_independent(it.function) for hook in hooks for it in hook.get_hookimpls()
    )


def _is_target_independent(function: object) -> bool:
    return f"{getattr(function, '__module__', '')}.".startswith(INDIFFERENT)


def _targets_of(item: pytest.Item) -> _MultiTargetTestParameter | None:
    given = item.callspec.params.values() if hasattr(item, "callspec") else ()
    return next((it for it in given if isinstance(it, _MultiTargetTestParameter)), None)


def parameter_names(function: Callable[..., Any]) -> tuple[str, ...]:
    """Return the names of a function's positional parameters."""
    return function.__code__.co_varnames[: function.__code__.co_argcount]


def call_check(item: pytest.Function) -> None:
    """Call a shipped check for each target of its item, and record the results for
    ``results_by_target``.

    Raises the error that decides the exit code.
    """
    function = getattr(item.module, item.originalname)
    given = {name: item.funcargs[name] for name in parameter_names(function)}
    targets = _targets_of(item)
    calls: Mapping[str | None, Mapping[str, object]] = (
        {name: given | {targets.fixture: name} for name in targets.names}
        if targets is not None
        else {None: given}
    )
    ended = item.stash[_ENDINGS] = []
    for name, values in calls.items():
        try:
            with item.stash.get(AROUND_CALL, nullcontext)(name):
                function(**values)
        except (Exception, pytest.skip.Exception) as error:
            ended.append((name, error))
        else:
            ended.append((name, None))
    if wrong := [error for _, error in ended if isinstance(error, Exception)]:
        raise min(wrong, key=lambda it: it.exit_code if isinstance(it, BlackstartError) else 1)
    if targets is None and (skip := ended[0][1]) is not None:
        raise skip


def results_by_target(item: pytest.Item, error: BaseException) -> Iterator[Ending]:
    """Yield what ``call_check`` recorded, and ``error`` for each target that it did not reach."""
    targets = _targets_of(item)
    names = (None,) if targets is None else targets.names
    ended = item.stash.get(_ENDINGS, [])
    yield from ended
    yield from ((name, error) for name in names[len(ended) :])
    ended.clear()  # their tracebacks hold a lot of memory


class FastExitPlugin:
    """A pytest plugin that speeds up the exit of a run with ``--together``."""

    def pytest_unconfigure(self) -> None:
        """Exclude all objects from garbage collection, because the process is about to end."""
        gc.freeze()
