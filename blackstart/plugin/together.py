"""``--together``: one item of pytest asks a shipped check about all its targets.

``blackstart verify`` reads findings and no report of pytest, and an item costs ten times as much as
its check. The findings and their order are the same. Each target keeps its own item if an owner's
hook, an unknown plugin or an option such as ``-k`` works on single items.
"""

from __future__ import annotations

import gc
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pytest

from blackstart.errors import BlackstartError
from blackstart.shipped import module_of

ITEM_HOOKS = (
    *("generate_tests", "itemcollected", "collection_modifyitems", "collection_finish"),
    *("runtestloop", "runtest_protocol", "runtest_setup", "runtest_call", "runtest_teardown"),
    *("pyfunc_call", "fixture_setup", "runtest_makereport", "runtest_logreport"),
    *("runtest_logstart", "runtest_logfinish", "exception_interact", "terminal_summary"),
    "sessionfinish",
)
"""The hooks through which a plugin or a conftest.py sees or changes single items."""
INDIFFERENT = (
    *("_pytest.", "blackstart.", "allure_pytest.plugin.", "testinfra.plugin.", "pytest_timeout."),
    *("anyio.", "_hypothesis_pytestplugin."),
)
"""Modules whose hooks do the same for a check, whatever its target."""
YOUNG = 50_000
"""New objects before Python looks for garbage: nearly all are imports and facts, and stay."""

Ending = tuple[str | None, BaseException | None]
"""A target, and what its check raised. Without a target it is the item's own."""
EXPECTED_TARGETS = pytest.StashKey[dict[str, Sequence[str]]]()
"""The targets of each shipped check, by the name of its function."""
_ALLOWED = pytest.StashKey[bool]()
_ENDINGS = pytest.StashKey[list[Ending]]()


@dataclass(frozen=True, slots=True)
class _Targets:
    """The parameter of an item that stands for several."""

    fixture: str
    names: tuple[str, ...]


def parameters(
    metafunc: pytest.Metafunc, fixture: str, names: Sequence[str], target_fixtures: frozenset[str]
) -> Sequence[object]:
    """The parameters of a check for these targets: one for each, or one for all."""
    if module_of(metafunc.definition.path) is not None:
        metafunc.config.stash.setdefault(EXPECTED_TARGETS, {})[metafunc.definition.name] = names
    if len(names) < 2 or not _may_join(metafunc, fixture, target_fixtures):
        return names
    return [pytest.param(_Targets(fixture, tuple(names)), id="all")]


def _may_join(metafunc: pytest.Metafunc, fixture: str, target_fixtures: frozenset[str]) -> bool:
    """Whether it is a shipped check, with fixtures of ours that do not depend on its target."""
    config, definition = metafunc.config, metafunc.definition
    if not config.getoption("together") or module_of(definition.path) is None:
        return False
    if _ALLOWED not in config.stash:
        config.stash[_ALLOWED] = not _is_watched(config)
    defined = getattr(metafunc, "_arg2fixturedefs", None)
    if not config.stash[_ALLOWED] or defined is None:
        return False
    used = [each[-1] for name, each in defined.items() if each and name in metafunc.fixturenames]
    # The `host` of testinfra is replaced by the parameter.
    used = [it for it in used if it.argname != fixture or fixture == "guest"]
    return (
        target_fixtures.intersection(metafunc.fixturenames) == {fixture}
        and definition.get_closest_marker("parametrize") is None
        and all(_is_indifferent(it.func) for it in used)
        and not any(fixture in it.argnames or it.params for it in used)
    )


def _is_watched(config: pytest.Config) -> bool:
    """Whether items are selected, reported, or shown to a plugin that is not known here."""
    options = ("keyword", "deselect", "xmlpath", "maxfail")
    hooks = (getattr(config.hook, f"pytest_{name}") for name in ITEM_HOOKS)
    return any(config.getoption(name, None) for name in options) or not all(
        _is_indifferent(it.function) for hook in hooks for it in hook.get_hookimpls()
    )


def _is_indifferent(function: object) -> bool:
    return f"{getattr(function, '__module__', '')}.".startswith(INDIFFERENT)


def _targets_of(item: pytest.Item) -> _Targets | None:
    given = item.callspec.params.values() if hasattr(item, "callspec") else ()
    return next((it for it in given if isinstance(it, _Targets)), None)


def arguments(function: Callable[..., Any]) -> tuple[str, ...]:
    """Return the names of a function's positional parameters."""
    return function.__code__.co_varnames[: function.__code__.co_argcount]


def call_check(item: pytest.Function) -> None:
    """Call a shipped check for each target of its item, and record the results for ``endings``.

    Raises the error that decides the exit code.
    """
    function = getattr(item.module, item.originalname)
    given = {name: item.funcargs[name] for name in arguments(function)}
    targets = _targets_of(item)
    calls: Mapping[str | None, Mapping[str, object]] = (
        {name: given | {targets.fixture: name} for name in targets.names}
        if targets is not None
        else {None: given}
    )
    ended = item.stash[_ENDINGS] = []
    for name, values in calls.items():
        try:
            function(**values)
        except (Exception, pytest.skip.Exception) as error:
            ended.append((name, error))
        else:
            ended.append((name, None))
    if wrong := [error for _, error in ended if isinstance(error, Exception)]:
        raise min(wrong, key=lambda it: it.exit_code if isinstance(it, BlackstartError) else 1)
    if targets is None and (skip := ended[0][1]) is not None:
        raise skip


def endings(item: pytest.Item, error: BaseException) -> Iterator[Ending]:
    """Yield what ``call_check`` recorded, and ``error`` for each target that it did not reach."""
    targets = _targets_of(item)
    names = (None,) if targets is None else targets.names
    ended = item.stash.get(_ENDINGS, [])
    yield from ended
    yield from ((name, error) for name in names[len(ended) :])
    ended.clear()  # their tracebacks keep much alive


class AllTargets:
    """Registered with ``--together``."""

    def pytest_unconfigure(self) -> None:
        """The process ends: neither pytest nor Python needs to look for garbage any more."""
        gc.freeze()
