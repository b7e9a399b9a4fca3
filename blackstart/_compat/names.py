"""Keep the old names of renamed functions working, with a ``DeprecationWarning``.

``renamed.txt`` lists them. A listed module gets a ``__getattr__`` (PEP 562) when the import system
binds it to its parent package. An import hook would not do: pytest puts its own hook first, and
that one loads the modules of plugins such as blackstart.
"""

import os
import sys
import warnings
from importlib import import_module
from types import ModuleType

_TABLE = os.path.join(os.path.dirname(__file__), "renamed.txt")  # noqa: PTH118, PTH120 - see blackstart/__init__

WARNING_PATTERN = r"blackstart\.\S+ is deprecated; use"
"""Matches the start of each warning, for warning filters."""


def renamed_names() -> dict[str, dict[str, str]]:
    """Map each module's import path to its old names, and those to their full current names."""
    modules: dict[str, dict[str, str]] = {}
    with open(_TABLE, encoding="utf-8") as table:  # noqa: PTH123
        for module, old, new in (line.split() for line in table if not line.startswith("#")):
            current = new if "." in new else f"{module}.{new}"
            modules.setdefault(f"blackstart.{module}", {})[old] = f"blackstart.{current}"
    return modules


_RENAMED = renamed_names()
_PARENTS = {path.rsplit(".", up)[0] for path in _RENAMED for up in range(1, path.count(".") + 1)}


class _Parent(ModuleType):
    """A package that has a module with old names somewhere below it."""

    def __setattr__(self, name: str, value: object) -> None:
        if isinstance(value, ModuleType):
            _prepare(value)
        super().__setattr__(name, value)


def _prepare(module: ModuleType) -> None:
    if module.__name__ in _PARENTS and not isinstance(module, _Parent):
        module.__class__ = _Parent
        # Its __init__ may have imported submodules already.
        for name, child in list(vars(module).items()):
            if isinstance(child, ModuleType) and child.__name__ == f"{module.__name__}.{name}":
                _prepare(child)
    if module.__name__ in _RENAMED:
        vars(module).setdefault("__getattr__", lambda name: _old_attribute(module, name))


def _old_attribute(module: ModuleType, name: str) -> object:
    path = module.__name__
    renamed = _RENAMED[path]
    if name == "__all__":  # ``import *`` included the old names
        return [it for it in (*vars(module), *renamed) if not it.startswith("_")]
    if name not in renamed:
        raise AttributeError(f"module {path!r} has no attribute {name!r}", name=name, obj=module)
    message = f"{path}.{name} is deprecated; use {renamed[name]}"
    warnings.warn(message, DeprecationWarning, stacklevel=3)
    home, _, current = renamed[name].rpartition(".")
    return getattr(import_module(home), current)


def install() -> None:
    """Give every listed module its old names from the moment that it is imported."""
    _prepare(sys.modules["blackstart"])
