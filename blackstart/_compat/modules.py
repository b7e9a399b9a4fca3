"""Keep the import paths of moved modules working.

Owners copy shipped checks and scenarios, and those import internal modules. An old path yields the
same module object as the new one. ``moved.txt`` lists the pairs.
"""

import os
import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType

_TABLE = os.path.join(os.path.dirname(__file__), "moved.txt")  # noqa: PTH118, PTH120 - see __init__


def moved_modules() -> dict[str, str]:
    """Map each old import path to its current one, or to "" for a package that no longer exists."""
    with open(_TABLE, encoding="utf-8") as table:  # noqa: PTH123
        rows = [line.split() for line in table if not line.startswith("#")]
    return {f"blackstart.{old}": "".join(f"blackstart.{it}" for it in new) for old, *new in rows}


class _Redirect:
    """A finder and loader for the old paths."""

    def __init__(self) -> None:
        self._moved = moved_modules()

    def find_spec(self, name: str, _path: object, _target: object = None) -> ModuleSpec | None:
        if name not in self._moved:
            return None
        return ModuleSpec(name, self, is_package=not self._moved[name])  # type: ignore[arg-type]

    def create_module(self, _spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        if present := self._moved[module.__name__]:
            sys.modules[module.__name__] = import_module(present)


def install() -> None:
    """Register the old paths. The finder comes last, so it never hides an existing module."""
    sys.meta_path.append(_Redirect())
