"""Keep the import paths of moved modules working.

Owners copy shipped checks and scenarios, and those import internal modules. An old path yields the
same module object as the new one. ``moved.txt`` lists the pairs; a package moves with its modules.
"""

import os
import sys
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec
from types import CodeType, ModuleType

TYPE_CHECKING = False  # see blackstart/__init__
if TYPE_CHECKING:
    from collections.abc import Sequence

_TABLE = os.path.join(os.path.dirname(__file__), "moved.txt")  # noqa: PTH118, PTH120 - see __init__


def moved_modules() -> dict[str, str]:
    """Map each old import path to its current one, or to "" for a package that no longer exists."""
    with open(_TABLE, encoding="utf-8") as table:  # noqa: PTH123
        rows = [line.split() for line in table if not line.startswith("#")]
    return {f"blackstart.{old}": "".join(f"blackstart.{it}" for it in new) for old, *new in rows}


_MOVED = moved_modules()


def current_path(path: str) -> str:
    """Return the current import path of a module, given any path that it has had."""
    package, _, name = path.rpartition(".")
    if not package:
        return path
    path = f"{current_path(package)}.{name}"
    return _MOVED.get(path) or path


class _ModuleAliasLoader(SourceFileLoader):
    """Loads the module ``name`` under one of its old paths."""

    def get_code(self, _old_path: str) -> CodeType | None:
        """Return the module's code, for ``python -m``."""
        return super().get_code(self.name)

    def exec_module(self, module: ModuleType) -> None:
        """Register the module and its imported submodules under the old path."""
        old_path = module.__name__
        sys.modules[old_path] = import_module(self.name)
        # Importing a submodule again would replace a package's function of the same name.
        for path, submodule in sys.modules.copy().items():
            if path.startswith(f"{self.name}."):
                sys.modules.setdefault(old_path + path.removeprefix(self.name), submodule)


class _ModuleAliasFinder:
    """Finds blackstart's modules, by their old paths and by their current ones.

    pytest rewrites the assertions of every module in a package that has a plugin, on each run if it
    cannot write its cache. ``PYTEST_DONT_REWRITE`` does not prevent the compilation. So only the
    scenarios, whose assertions explain a failed drill, are left to pytest's finder.
    """

    def find_spec(
        self, name: str, directories: Sequence[str] | None, _target: object = None
    ) -> ModuleSpec | None:
        if not name.startswith("blackstart."):
            return None
        path = current_path(name)
        if path in _MOVED:
            return ModuleSpec(name, None, is_package=True)
        if path == name:
            is_scenario = name.startswith("blackstart.scenarios.")
            return None if is_scenario else PathFinder.find_spec(name, directories)
        if (spec := find_spec(path)) is None:
            return None
        is_package = spec.submodule_search_locations is not None
        loader = _ModuleAliasLoader(path, spec.origin or "")
        return ModuleSpec(name, loader, origin=spec.origin, is_package=is_package)


_FINDER = _ModuleAliasFinder()


def install() -> None:
    """Register the old paths ahead of all other finders.

    Any other finder, such as pytest's, would load a second copy of a moved package's modules.
    """
    sys.meta_path[:] = [_FINDER, *(finder for finder in sys.meta_path if finder is not _FINDER)]
