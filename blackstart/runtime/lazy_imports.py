"""Resolve lazy imports ahead of their use."""

import sys
from types import LazyImportType


def resolve_lazy_imports(*prefixes: str) -> None:
    """Import all that the loaded modules with these prefixes import lazily, and so on."""
    resolved: set[str] = set()
    while pending := {name for name in [*sys.modules] if name.startswith(prefixes)} - resolved:
        for module in (sys.modules[name] for name in sorted(pending)):
            for name, value in [*vars(module).items()]:
                if type(value) is LazyImportType:
                    getattr(module, name)
        resolved |= pending
