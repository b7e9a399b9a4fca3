"""Decide whether a pytest run uses blackstart, without importing any of the project's code."""

import ast
import re
import warnings
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import pytest

from blackstart.runtime.shipped import TESTS, resolve_shipped
lazy from blackstart.loader.document import UnreadableYamlError, read_yaml

_USAGE = re.compile(
    rb"^[ \t]*(from blackstart(\.[\w.]+)? import|import ([\w.]+, *)*blackstart\b"
    rb"|pytest_plugins\b.*[\"']blackstart\.plugin)",
    re.MULTILINE,
)
_SOURCES = ("conftest.py", "test*.py", "test*/*.py", "scenarios/*.py", "checks/*.py")
_REQUIRED_KEYS = ("site", "domain", "nodes")


def uses_blackstart(config: pytest.Config, args: Sequence[str]) -> bool:
    """Return whether the run loads the plugin by name, selects a site or has blackstart's files."""
    plugins = config.known_args_namespace.plugins
    return (
        any(name.strip().partition(".")[0] == "blackstart" for name in plugins)
        or is_blackstart_source(config.rootpath / "conftest.py")
        or any(map(_has_blackstart_files, _test_paths(config)))
        or any(True for _ in site_arguments(args))
    )


def site_arguments(args: Sequence[str]) -> Iterator[int]:
    """Yield the index of each ``--inventory`` that names a blackstart inventory."""
    for index, argument in enumerate(args):
        option, separator, file = argument.partition("=")
        if option == "--inventory":
            file = file if separator else "".join(args[index + 1 : index + 2])
            with suppress(OSError):  # another plugin's value may be too long for a path
                if _is_inventory(resolve_shipped(file)):
                    yield index


def is_blackstart_source(file: Path) -> bool:
    """Return whether a Python file imports blackstart."""
    content = _read(file)
    if b"blackstart" not in content or _USAGE.search(content) is None:
        return False
    try:  # the match may be in a docstring
        with warnings.catch_warnings(action="ignore"):
            statements = ast.walk(ast.parse(content))
        kinds = ast.Import | ast.ImportFrom | ast.Assign | ast.AnnAssign | ast.AugAssign
        lines = (ast.unparse(node) for node in statements if isinstance(node, kinds))
        return any(_USAGE.match(line.encode()) for line in lines)
    except SyntaxError, ValueError:
        return True


def _test_paths(config: pytest.Config) -> list[Path]:
    """Return the paths to collect, and the project of each in ``checks/`` or ``scenarios/``."""
    directory = config.invocation_params.dir
    paths = []
    for argument in config.known_args_namespace.file_or_dir:  # has the values of unknown options
        path = directory / argument.partition("::")[0]
        with suppress(OSError):
            if path.suffix == ".py" or path.is_dir():
                paths.append(path)
    paths = paths or [directory, *(directory / name for name in config.getini("testpaths"))]
    folders = (folder for path in paths for folder in (path, path.parent))
    return [*paths, *{folder.parent for folder in folders if folder.name in TESTS}]


def _has_blackstart_files(path: Path) -> bool:
    with suppress(OSError):
        if not path.is_dir():
            return is_blackstart_source(path)
        sources = (file for pattern in _SOURCES for file in path.glob(pattern))
        inventories = path.glob("inventory/*.y*ml")
        return any(map(is_blackstart_source, sources)) or any(map(_is_inventory, inventories))
    return False


def _is_inventory(file: Path) -> bool:
    text = _read(file).decode("utf-8-sig", "replace")
    if not all(key in text for key in _REQUIRED_KEYS):
        return False
    try:
        data = read_yaml(text).data
    except UnreadableYamlError:
        return False
    if not isinstance(data, dict) or not data.keys() >= set(_REQUIRED_KEYS):
        return False
    return not isinstance(data["site"], dict)  # that is an Ansible group


def _read(file: Path) -> bytes:
    """Return a file's content, or nothing if it is unreadable or a pipe that a read would drain."""
    try:
        return file.read_bytes() if file.is_file() else b""
    except OSError:
        return b""
