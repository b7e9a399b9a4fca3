"""The ``linux`` package runs on hosts, and no other package has a copy of its facts."""

import ast
import re
import sys
from functools import cache
from pathlib import Path

import pytest

from blackstart import linux

PACKAGE = Path(linux.__file__).parent
SIGNS_OF_A_COPY = {
    "databases": r"\b(mongod|sqlservr|duckdb)\b|SQLite format",
    "mounts": r"\[0-7\]\{3\}|\b(beegfs|smb3)\b",
    "resolvers": r"resolve/resolv\.conf|no-stub-resolv|[\^\"]nameserver(\"|\\s|\[| ')",
    "systemd": r"""partition\("="\)\[::2\] for line in block|strip\('"'\)\.replace""",
    "virtualisation": r"\.dockerenv|\.containerenv|/run/systemd/container|systemd-detect-virt",
}


@cache
def other_sources():
    """Return the source of the other packages. The rack's stand-ins imitate other programs."""
    return {
        str(path.relative_to(PACKAGE.parent)): path.read_text()
        for package in PACKAGE.parent.iterdir()
        if package.name != "linux" and not package.is_symlink()
        for pattern in ("*.py", "*.sh")
        for path in package.rglob(pattern)
        if "rack" not in path.relative_to(package).parts
    }


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("module", SIGNS_OF_A_COPY)
def test_fact_is_defined_only_in_its_module(module):
    sign = re.compile(SIGNS_OF_A_COPY[module])
    assert sign.search((PACKAGE / f"{module}.py").read_text())
    copies = [name for name, source in other_sources().items() if sign.search(source)]
    assert copies == [], f"use blackstart.linux.{module}"


@pytest.mark.parametrize("path", sorted(PACKAGE.glob("*.py")), ids=lambda path: path.stem)
def test_module_has_the_syntax_of_python_3_9_and_imports_no_library(path):
    ast.parse(path.read_text(), feature_version=(3, 9))
    imported = re.findall(r"(?m)^(?:from|import) (?!blackstart\.linux\.)(\w+)", path.read_text())
    assert {*imported} <= sys.stdlib_module_names
