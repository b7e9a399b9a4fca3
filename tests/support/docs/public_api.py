"""The public modules of blackstart, and the names that each exports."""

import ast
import inspect
import pkgutil
from functools import cache
from importlib import import_module

from blackstart import helpers

HELPERS = [f"{helpers.__name__}.{module.name}" for module in pkgutil.iter_modules(helpers.__path__)]
MODULES = ["blackstart", "blackstart.checking", "blackstart.facts", *HELPERS]


@cache
def exported_names(path: str) -> list[str]:
    """Return the public names of a public module."""
    module = import_module(path)
    if "__all__" in vars(module):
        return list(module.__all__)
    names = ["BootFactsByHost"]
    for node in ast.parse(inspect.getsource(module)).body:
        if isinstance(node, ast.ImportFrom):
            names += [alias.name for alias in node.names if alias.asname == alias.name]
        elif isinstance(node, ast.FunctionDef | ast.ClassDef) and not node.name.startswith("_"):
            names.append(node.name)
    return sorted(names)
