"""The package shows its stages, imports run one way, and each docstring names its modules."""

import ast
import re
from pathlib import Path

import pytest

from blackstart.observe import hoststate
from tests.support.common.import_statements import statements
from tests.support.paths import ROOT

PACKAGE = Path(hoststate.__file__).parent
SHARED = "shared"
"""The loose modules and the topics."""
ORDER = ("agent", SHARED, "comparing", "reading", "diagnosing", "waiting")
MAX_LOOSE_MODULES = 8


def rank(name):
    return ORDER.index(name if name in ORDER else SHARED)


def imported_parts(file):
    """Return the modules and packages directly below ``hoststate`` that a file imports."""
    prefix, paths = f"{hoststate.__name__}.", []
    for node in statements(file):
        module = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
        paths += [module + alias.name for alias in node.names]
    return {path.removeprefix(prefix).split(".")[0] for path in paths if path.startswith(prefix)}


def forbidden_imports(file, part):
    return {name for name in imported_parts(file) if rank(name) > rank(part)}


def test_no_stage_imports_a_later_one():
    violations = {
        str(file.relative_to(PACKAGE)): names
        for file in PACKAGE.rglob("*.py")
        if (names := forbidden_imports(file, file.relative_to(PACKAGE).parts[0]))
    }

    assert violations == {}


@pytest.mark.parametrize(
    ("part", "statement", "forbidden"),
    [
        ("reading", "from {}.diagnosing.assessment import assess", {"diagnosing"}),
        ("comparing", "def wait():\n    from {} import waiting", {"waiting"}),
        ("subjects", "import {}.reading.host_reader", {"reading"}),
        ("agent", "from {}.model import HostState", {"model"}),
        ("waiting", "from {}.diagnosing.assessment import assess", set()),
    ],
)
def test_import_of_a_later_stage_is_detected(tmp_path, part, statement, forbidden):
    file = tmp_path / "module.py"
    file.write_text(statement.format(hoststate.__name__))

    assert forbidden_imports(file, part) == forbidden


def test_few_modules_are_loose():
    assert len([*PACKAGE.glob("*.py")]) <= MAX_LOOSE_MODULES


@pytest.mark.parametrize(
    "package",
    sorted(file.parent for file in PACKAGE.rglob("__init__.py")),
    ids=lambda package: str(package.relative_to(PACKAGE.parent)),
)
def test_docstring_of_a_package_names_its_modules(package):
    docstring = ast.get_docstring(ast.parse((package / "__init__.py").read_text()))
    modules = {file.stem for file in package.glob("[!_]*.py")}
    packages = {file.parent.name for file in package.glob("*/__init__.py")}

    assert (modules | packages) - {*re.findall(r"``(\w+)``", docstring)} == set()


def test_architecture_page_names_only_existing_files():
    page = (ROOT / "docs/development/architecture.md").read_text()
    section = page.partition("## One lost service")[2].partition("\n## ")[0]
    paths = re.findall(r"`([a-z_]+/[a-z_/.]*)`", section)
    roots = (PACKAGE, ROOT / "blackstart", ROOT)

    assert "diagnosing/boot_causes.py" in paths
    assert [path for path in paths if not any((root / path).exists() for root in roots)] == []
