"""Keep the old attributes of classes and the old keywords of functions working."""

from collections.abc import Callable, Mapping
from functools import wraps
from types import ModuleType
from typing import Any

from blackstart._compat.deprecation import warn_renamed
from blackstart._compat.table import FIELDS, KEYWORDS, Renames


class DeprecatedAttributeAlias(property):
    """A property that forwards an old name to the current attribute."""

    def __init__(self, owner: str, old: str, new: str) -> None:
        def read(instance: object) -> object:
            warn_renamed(f"{owner}.{old}", new)
            return getattr(instance, new)

        def write(instance: object, value: object) -> None:
            warn_renamed(f"{owner}.{old}", new)
            setattr(instance, new, value)

        super().__init__(read, write)


def add_old_members(module: ModuleType) -> None:
    """Add the old attributes and keywords that the table lists for a module."""
    for name, renames in FIELDS.get(module.__name__, {}).items():
        _add_old_fields(getattr(module, name), renames)
    for name, renames in KEYWORDS.get(module.__name__, {}).items():
        class_name, _, function = name.rpartition(".")
        owner = getattr(module, class_name) if class_name else module
        setattr(owner, function, _accepting_old_keywords(getattr(owner, function), name, renames))


def current_keyword(function: Callable[..., object], keyword: str) -> str:
    """Return the current name of a function's keyword, which may be an old one."""
    renames = KEYWORDS.get(function.__module__, {}).get(function.__qualname__, {})
    return renames.get(keyword, keyword)


def _add_old_fields(cls: Any, renames: Renames) -> None:
    for old, new in renames.items():
        setattr(cls, old, DeprecatedAttributeAlias(cls.__name__, old, new))
    cls.__init__ = _accepting_old_keywords(cls.__init__, cls.__name__, renames)
    if copy := getattr(cls, "model_copy", None):  # pydantic would ignore an old name silently

        @wraps(copy)
        def model_copy(self: Any, *, update: Any = None, deep: bool = False) -> Any:
            return copy(self, update=_translate(update or {}, cls.__name__, renames), deep=deep)

        cls.model_copy = model_copy


def _accepting_old_keywords(
    function: Callable[..., Any], name: str, renames: Renames
) -> Callable[..., Any]:
    @wraps(function)
    def call(*args: Any, **keywords: Any) -> Any:
        __tracebackhide__ = True
        return function(*args, **_translate(keywords, name, renames))

    return call


def _translate(keywords: Mapping[str, Any], name: str, renames: Renames) -> dict[str, Any]:
    """Replace old keywords. They win, because ``dataclasses.replace`` adds every current one."""
    current = dict(keywords)
    for old in renames.keys() & keywords.keys():
        warn_renamed(f"{name}({old}=...)", renames[old])
        current[renames[old]] = current.pop(old)
    return current
