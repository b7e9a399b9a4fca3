"""Imports the user's custom faults from installed packages and from a ``faults/`` folder.

This happens before the inventory is validated, because its consents must name existing faults.
"""

import sys
from collections.abc import Iterator
from functools import cache
from importlib import import_module
from importlib.metadata import EntryPoint, entry_points
from pathlib import Path

from blackstart.errors import InventoryError
from blackstart.model.faults.table import UNKNOWN, add, faults
from blackstart.model.site.document import entries, section
from blackstart.runtime.processes import prepare_for_user_code
from blackstart.runtime.shipped import PACKAGE

GROUP = "blackstart.faults"
FOLDER, BESIDE = "faults", "scenarios"


def import_custom_faults(inventory: Path) -> None:
    """Import the custom faults of the ``blackstart.faults`` entry points and of ``faults/``.

    That folder must be next to ``scenarios/``, in the current directory, the inventory's directory
    or its parent. Raises ``InventoryError``, listing each module that cannot be imported.
    """
    wrong: list[str] = []
    for entry in _installed_entry_points(tuple(sys.path)):
        prepare_for_user_code()
        try:
            entry.load()
        except Exception as error:
            problem = f"cannot load the entry point {entry.name} = {entry.value}"
            wrong.append(f"{problem}: {_format_exception(error)}; fix or uninstall its package")
    for file in _custom_fault_files(inventory):
        prepare_for_user_code()
        parent = str(file.parent.parent)
        if parent not in sys.path:
            sys.path.append(parent)  # last, so that it shadows no other module
        try:
            module = import_module(f"{FOLDER}.{file.stem}")
        except Exception as error:
            place = f"{file}:{_failing_line_number(error, file)}"
            wrong.append(f"{place}: {_format_exception(error)}; fix this custom fault")
            continue
        if module.__file__ is None or Path(module.__file__).resolve() != file:
            problem = f"{module.__file__} has the same module name"
            wrong.append(f"{file}:1: {problem}; rename one of the two files")
    if wrong:
        raise InventoryError(wrong)


@cache
def _installed_entry_points(_: tuple[str, ...]) -> tuple[EntryPoint, ...]:
    """Return the fault entry points, cached by search path: a lookup reads a file per package."""
    return tuple(entry_points(group=GROUP))


def accept_unknown_faults(document: object) -> None:
    """Register a placeholder for each unknown fault in ``may_break``; import no user code."""
    for kind in ("nodes", "guests"):
        for _, body in entries(document, kind):
            for name in section(body, "may_break"):
                if name not in faults():
                    add(name, UNKNOWN)


def _custom_fault_files(inventory: Path) -> Iterator[Path]:
    here = inventory.absolute().parent
    for folder in dict.fromkeys(path.resolve() for path in (Path(), here, here.parent)):
        if folder != PACKAGE.resolve() and (folder / BESIDE).is_dir():
            yield from sorted((folder / FOLDER).glob("[!_]*.py"))


def _format_exception(error: Exception) -> str:
    return f"{type(error).__name__}: {error}"


def _failing_line_number(error: Exception, file: Path) -> int:
    """Return the line of ``file`` at which its import failed."""
    if isinstance(error, SyntaxError) and error.filename == str(file):
        return error.lineno or 1
    line, trace = 1, error.__traceback__
    while trace is not None:
        if trace.tb_frame.f_code.co_filename == str(file):
            line = trace.tb_lineno
        trace = trace.tb_next
    return line
