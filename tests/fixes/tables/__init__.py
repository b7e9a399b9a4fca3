"""The cases, one module for each topic. Each module defines ``GROUPS``."""

from importlib import import_module
from pkgutil import iter_modules

from tests.fixes.case import Group


def all_groups() -> list[Group]:
    """Return the groups of every table."""
    tables = (import_module(f"{__name__}.{module.name}") for module in iter_modules(__path__))
    return [group for table in tables for group in table.GROUPS]
