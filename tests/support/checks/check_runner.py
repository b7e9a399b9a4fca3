"""Calls a check as pytest would, with facts of the caller's own."""

import importlib.util
import inspect
from collections.abc import Callable, Container, Mapping
from functools import cache
from types import ModuleType
from typing import Any

from blackstart.errors import Found
from blackstart.model.results.fixes import Fix, FixEffect
from tests.support.paths import ROOT

CHECKS = ROOT / "checks"


@cache
def module(name: str) -> ModuleType:
    """A file of ``checks/``, loaded."""
    spec = importlib.util.spec_from_file_location(f"checks_{name}", CHECKS / f"{name}.py")
    assert spec is not None
    assert spec.loader is not None
    loaded = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(loaded)
    return loaded


def checks_in(*files: str) -> dict[str, Callable[..., None]]:
    """Every check of these files, by its name without ``test_``."""
    return {
        name.removeprefix("test_"): function
        for file in files
        for name, function in vars(module(file)).items()
        if name.startswith("test_")
    }


@cache
def _asked(function: Callable[..., Any]) -> tuple[str, ...]:
    return tuple(inspect.signature(function).parameters)


def asked_by(check: Callable[..., Any], known: Container[str]) -> frozenset[str]:
    """What of ``known`` it asks for, itself or through the fixtures of its file."""
    asked: frozenset[str] = frozenset()
    for name in _asked(check):
        if name in known:
            asked |= {name}
        else:
            asked |= asked_by(check.__globals__[name]._get_wrapped_function(), known)
    return asked


def call(check: Callable[..., Any], given: Mapping[str, Any]) -> Any:
    """Run it with what it asks for; a fixture of its own file is called for its value."""
    values = {}
    for name in _asked(check):
        if name in given:
            values[name] = given[name]
        else:
            fixture = check.__globals__[name]
            values[name] = call(fixture._get_wrapped_function(), given)
    try:
        return check(**values)
    except Found as error:
        assert_fix_has_kind(error.fix)
        raise


def assert_fix_has_kind(fix: str) -> None:
    """Fail if a suggestion is labelled ``fix:`` only because of its text."""
    data = Fix.parse(fix).data
    assert data.kinds or data.effect is FixEffect.ADVICE, f"not built from a FixKind: {fix}"
