"""Imports run one way: from each package only to those before it in ``ORDER``."""

import ast
import re
import sys
import tomllib
from collections.abc import Iterator
from graphlib import TopologicalSorter
from importlib.metadata import packages_distributions
from itertools import chain
from pathlib import Path

import pytest

from tests.support.common.import_statements import statements
from tests.support.paths import ROOT

pytestmark = pytest.mark.extended

PACKAGE = ROOT / "blackstart"

GROUPS = {
    "linux": "",
    "pace": "",
    "runtime": "",
    "model": "",
    "errors": "",
    "secrets": "",
    "loader": "",
    "ui": "",
    "drivers": "",
    "observe": "clusters hoststate suites monitors probes collect services discover doctor",
    "predict": "graph upgrades forecast power",
    "drills": "preconditions faults invariants safety workloads engine",
    "checking": "",
    "reports": "",
    "verify": "verification automation",
    "copies": "rehearsal twin",
    "connect": "",
    "practice": "replay simulation rack",
    "locate": "",
}
"""The groups and the support packages between them, with the packages of each group."""
ORDER = [
    part
    for group, packages in GROUPS.items()
    for part in (group, *(f"{group}.{package}" for package in packages.split()))
]
"""Each package or module may import only those before it."""
PURE = {"model", "drills.preconditions", "predict.graph", "drills.invariants", "checking"}
"""These do no I/O, so they import no driver."""
RACK = "practice.rack"
ONLY_BY = {RACK: {"locate"}, "practice.simulation": set(), "copies.twin": {RACK}}
"""Packages that only these may import, besides the entry points."""
ABOVE_ALL = {"facts", "helpers", "plugin", "cli", "__init__", "__main__"}
"""These import any part but the rack, which is an application of the product."""
NAMES_THE_RACK = {"cli/main.py", "practice/replay/rack_control.py"}
"""By a text: the command ``rack``, and processes of their own for replays on the rack."""


def part_of(module: str) -> str:
    if module == "blackstart.connect.locate":  # it imports the rack, so it has its own place
        return "locate"
    names = module.removesuffix(".__init__").split(".")[1:] or ["__init__"]
    return ".".join(names[:2]) if GROUPS.get(names[0]) else names[0]


def imports(path: Path) -> set[str]:
    package = ["blackstart", *path.relative_to(PACKAGE).parts[:-1]]
    found: set[str] = set()
    for node in statements(path):
        if isinstance(node, ast.Import):
            found |= {name.name for name in node.names}
        elif node.level:
            base = package[: len(package) - node.level + 1]
            found.add(".".join([*base, node.module] if node.module else base))
        else:
            found |= {f"{node.module}.{name.name}" for name in node.names}
    return {part_of(name) for name in found if name.startswith("blackstart.")}


# What comes with the package and is no part of it: what an owner begins with, what pytest runs.
FILES = sorted(
    path
    for path in PACKAGE.rglob("*.py")
    if not {"starter", "scenarios", "checks", "incidents"} & {*path.relative_to(PACKAGE).parts}
)


def allowed(part: str) -> set[str]:
    earlier = {it for it in ORDER[: ORDER.index(part)] if part in ONLY_BY.get(it, {part})}
    return {part, *earlier} - ({"drivers"} if part in PURE else set())


def mistakes(path: Path) -> Iterator[str]:
    part = part_of(".".join(path.relative_to(PACKAGE.parent).with_suffix("").parts))
    if part in ABOVE_ALL:
        wrong = imports(path) & {RACK}
    elif part in ORDER:
        wrong = imports(path) - allowed(part)
    else:
        yield f"{part} has no place in the order yet; give it one here"
        return
    if wrong:
        yield f"{path.relative_to(PACKAGE)} must not import {sorted(wrong)}"


def test_a_part_imports_only_what_is_below_it() -> None:
    assert FILES
    found = sorted({mistake for path in FILES for mistake in mistakes(path)})
    assert not found, "\n".join(found)


def test_twins_import_nothing_from_rehearsals() -> None:
    imported = set().union(*map(imports, (PACKAGE / "copies/twin").rglob("*.py")))
    assert "copies.twin" in imported
    assert "copies.rehearsal" not in imported


def test_package_has_few_enough_directories_to_survey() -> None:
    assert len(list(PACKAGE.glob("*/__init__.py"))) <= 22


def test_import_against_the_order_is_detected() -> None:
    assert RACK in imports(PACKAGE / "connect/locate.py")
    assert [part for part in ORDER if RACK in allowed(part)] == [RACK, "locate"]
    assert "drills.faults" not in allowed("observe.collect")
    assert "observe.collect" not in allowed("observe.hoststate")
    assert "drivers" not in allowed("checking")


def test_an_import_is_seen_in_any_block(tmp_path: Path) -> None:
    blocks = "try:\n @\nexcept E:\n @\nelse:\n @\nfinally:\n @\nmatch a:\n case 1:\n  @\n"
    text = f"{blocks}class A:\n def f():\n  with a:\n   for b in c:\n    @\n"
    (tmp_path / "it.py").write_text(text.replace("@", "import os"))
    assert len(statements(tmp_path / "it.py")) == text.count("@")


def test_nobody_imports_the_rack_by_its_name_as_a_text() -> None:
    naming = {
        str(path.relative_to(PACKAGE))
        for path in FILES
        if "rack" not in path.relative_to(PACKAGE).parts
        and "blackstart.practice.rack" in path.read_text()
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Constant) and str(node.value).startswith("blackstart.practice.rack")
    }
    assert naming == NAMES_THE_RACK


WITH_ANOTHER = {
    "allure-python-commons": "allure-pytest",
    "pydantic-core": "pydantic",
    "ruamel.yaml.clib": "ruamel.yaml",
}
"""Packages that one of ours requires in the version that fits."""


def test_what_is_imported_is_required_and_nothing_else() -> None:
    """A new environment has what the package requires, and each takes time and space there."""
    project = tomllib.loads((PACKAGE.parent / "pyproject.toml").read_text())["project"]
    optional = chain(*project["optional-dependencies"].values())
    required, extra = map(set, (map(_name, project["dependencies"]), map(_name, optional)))
    distributions = packages_distributions()
    imported = {
        WITH_ANOTHER.get(name, name)
        for path in PACKAGE.rglob("*.py")
        if "starter" not in path.parts
        for module in _modules(path) - sys.stdlib_module_names - {"blackstart"}
        for name in map(_name, distributions.get(module, [module]))
    }
    assert required <= imported, f"nothing imports {sorted(required - imported)}"
    assert imported <= required | extra, f"not required: {sorted(imported - required - extra)}"


def _name(requirement: str) -> str:
    """The name of a package as registries compare it."""
    return re.split(r"[^\w.-]", requirement)[0].lower().replace("_", "-")


def _modules(path: Path) -> set[str]:
    """The top-level names that a file imports."""
    found = set()
    for node in statements(path):
        if isinstance(node, ast.Import):
            found |= {alias.name.partition(".")[0] for alias in node.names}
        elif not node.level:
            found.add((node.module or "").partition(".")[0])
    return found


def module_imports(path: Path, modules: set[str]) -> set[str]:
    """Return our modules that a file imports, also inside functions and for types only."""
    found = set()
    for node in statements(path):
        if isinstance(node, ast.ImportFrom) and not node.level:
            names = (f"{node.module}.{alias.name}" for alias in node.names)
            found |= {name if name in modules else node.module for name in names}
        elif isinstance(node, ast.Import):
            found |= {alias.name for alias in node.names}
    return found & modules


def test_no_module_is_part_of_an_import_cycle() -> None:
    paths = {
        ".".join(path.relative_to(PACKAGE.parent).with_suffix("").parts).removesuffix(
            ".__init__"
        ): path
        for path in FILES
    }
    graph = {name: module_imports(path, set(paths)) - {name} for name, path in paths.items()}
    assert "blackstart.model.site.inventory" in graph["blackstart.connect.wiring"]
    TopologicalSorter(graph).prepare()  # raises CycleError with the cycle


def test_the_architecture_page_names_every_package() -> None:
    page = (PACKAGE.parent / "docs/development/architecture.md").read_text()
    packages = [path.parent.name for path in PACKAGE.glob("*/__init__.py")]
    assert [name for name in packages if f"{name}/" not in page] == []


def test_the_architecture_page_shows_the_groups_in_their_order() -> None:
    page = (ROOT / "docs/development/architecture.md").read_text()
    rows = re.findall(r"(?m)^\| (\w+)/ +\|(.*(?:\n\| +\|.*)*)", page)
    shown = {group: " ".join(re.sub(r"\(.*\)|\|", "", text).split()) for group, text in rows[::-1]}
    expected = [(group, parts) for group, parts in GROUPS.items() if parts or group in shown]
    assert list(shown.items()) == expected
