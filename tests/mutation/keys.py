"""Draw mutants of the agent in which one dictionary key is misspelled."""

import ast
import os
import subprocess
import sys
import tempfile
import zlib
from collections.abc import Iterator

from tests.mutation import mutants
from tests.mutation.mutants import SOURCES, Mutant
from tests.suites import ROOT

_METHODS = ("get", "pop", "setdefault")


def draw(seed: int) -> Iterator[Mutant]:
    """Yield a mutant for each key in the agent's functions, in an order that the seed decides."""
    places = {}
    for file in (file for file, area in SOURCES.items() if area == "agent"):
        for name, function in mutants.functions(ast.parse(file.read_text())):
            for key in (key for node in ast.walk(function) for key in _keys_of(node)):
                position = file.name, name, key.lineno - function.lineno, key.col_offset
                places[position] = file, name, function, key
    for position in sorted(places, key=lambda position: mutants.rank(seed, position)):
        file, name, function, key = places[position]
        lines = file.read_bytes().splitlines(keepends=True)
        line, end = lines[key.lineno - 1], key.end_col_offset - 1
        lines[key.lineno - 1] = line[:end] + b"_typo" + line[end:]
        yield Mutant.at_line(file, name, function, key.lineno, b"".join(lines).decode())


def _keys_of(node: ast.AST) -> list[ast.Constant]:
    """Return the string literals in ``a[KEY]``, ``a.get(KEY)`` and ``{KEY: a}``."""
    match node:
        case ast.Subscript(slice=key):
            keys = [key]
        case ast.Call(func=ast.Attribute(attr=method), args=[key, *_]) if method in _METHODS:
            keys = [key]
        case ast.Dict(keys=keys):
            pass
        case _:
            keys = []
    return [key for key in keys if isinstance(key, ast.Constant) and isinstance(key.value, str)]


def fails_type_check(mutant: Mutant) -> bool:
    """Return whether mypy rejects a mutant, and accepts the original."""
    command = [sys.executable, "-m", "mypy", "--cache-dir=.tox/mutation-cache/mypy", mutant.file]

    def check(*options):
        return subprocess.run([*command, *options], cwd=ROOT, capture_output=True, check=False)

    with tempfile.NamedTemporaryFile("w", suffix=".py") as shadow:
        shadow.write(mutant.source)
        shadow.flush()
        # mypy trusts its cache for a file of the same size that was written in the same second.
        os.utime(shadow.name, (0, zlib.crc32(mutant.source.encode()) // 2))
        is_rejected = check("--shadow-file", mutant.file, shadow.name).returncode == 1
    return is_rejected and check().returncode == 0
