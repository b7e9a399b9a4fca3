"""Keep the old names in modules working, with a ``DeprecationWarning``.

``renamed.txt`` lists them. A listed module gets a ``__getattr__`` (PEP 562) when the import system
binds it to its parent package. An import hook would not do, because pytest's hook loads some of
blackstart's modules.
"""

import sys
from importlib import import_module
from types import ModuleType

from blackstart._compat.deprecation import is_unused_star_import, warn_renamed
from blackstart._compat.modules import current_path, moved_modules
from blackstart._compat.table import FIELDS, KEYWORDS, NAMES

_PARENTS = {
    path.rsplit(".", up)[0]
    for path in (*NAMES, *FIELDS, *KEYWORDS, *moved_modules())
    for up in range(1, path.count(".") + 1)
}
_PREPARED = "__has_old_names__"


class _DeprecatedAliasPackage(ModuleType):
    """A package that has a module with old names somewhere below it."""

    def __getattr__(self, name: str) -> object:
        old_path = f"{self.__name__}.{name}"
        if current_path(old_path) == old_path:
            message = f"module {self.__name__!r} has no attribute {name!r}"
            raise AttributeError(message, name=name, obj=self)
        return import_module(current_path(old_path))

    def __setattr__(self, name: str, value: object) -> None:
        if isinstance(value, ModuleType):
            _prepare(value)
            if name in NAMES.get(self.__name__, ()):
                return  # the old path of a module must not hide the function of the same name
        super().__setattr__(name, value)


def _prepare(module: ModuleType) -> None:
    path, members = module.__name__, vars(module)
    if path in _PARENTS and not isinstance(module, _DeprecatedAliasPackage):
        module.__class__ = _DeprecatedAliasPackage
        # Its __init__ may have imported submodules already, and hidden them behind functions.
        for name in list(members):
            child = sys.modules.get(f"{path}.{name}")
            if isinstance(child, ModuleType) and child.__name__ == f"{path}.{name}":
                _prepare(child)
    if _PREPARED in members or not any(path in table for table in (NAMES, FIELDS, KEYWORDS)):
        return
    members[_PREPARED] = True
    # Not at the top: ``python -m blackstart`` would import ``typing`` from the working directory.
    from blackstart._compat.members import add_old_members  # noqa: PLC0415

    add_old_members(module)
    if path in NAMES:
        members.setdefault("__getattr__", lambda name: _old_attribute(module, name))
        if "__all__" in members:
            members["__all__"] = [*members["__all__"], *NAMES[path]]


def _old_attribute(module: ModuleType, name: str) -> object:
    path = module.__name__
    renamed = NAMES[path]
    if name == "__all__":  # ``import *`` included the old names
        return [member for member in (*vars(module), *renamed) if not member.startswith("_")]
    if name not in renamed:
        raise AttributeError(f"module {path!r} has no attribute {name!r}", name=name, obj=module)
    if not is_unused_star_import(name):
        warn_renamed(_as_imported(f"{path}.{name}"), _as_imported(renamed[name]))
    home, _, current = renamed[name].rpartition(".")
    return getattr(import_module(home), current)


def _as_imported(name: str) -> str:
    """Shorten the name of something that users import from the top-level package."""
    return name.replace("blackstart.api.", "blackstart.")


def install() -> None:
    """Give every listed module its old names from the moment that it is imported."""
    _prepare(sys.modules["blackstart"])
