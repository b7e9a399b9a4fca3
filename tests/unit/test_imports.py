"""Imports run one way: model <- drivers <- faults, invariants, safety <- drill <- the rest."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2] / "blackstart"

# What each part may import of ours, besides itself. Parts are folders or single modules.
MAY_IMPORT: dict[str, set[str]] = {
    "redaction": set(),
    "errors": {"installation", "redaction", "model"},
    "installation": set(),
    "invocation": {"shipped"},
    "pace": set(),
    "shipped": set(),
    "signals": set(),
    "model": set(),
    "secrets": {"errors", "model", "redaction"},
    "reading": {"errors", "model", "shipped"},
    "drivers": {"errors", "model", "redaction"},
    "collect": {"errors", "model", "drivers", "graph", "redaction", "checking_guests"},
    "probes": {"errors", "model", "drivers"},
    "faults": {"errors", "model", "drivers", "power"},
    "invariants": {"errors", "model"},
    "graph": {"model", "invocation"},
    "power": {"model", "invocation"},
    "checking": {"errors", "model", "power"},
    "checking_graph": {"errors", "model"},
    "checking_guests": {"errors", "model", "checking"},
    "safety": {"errors", "model", "drivers", "faults", "redaction"},
    "incident": {"errors", "model", "reading", "invariants", "safety", "shipped", "signals"},
    "reports": {"errors", "installation", "model", "safety", "graph", "incident", "power"},
    "drill": {
        *{"errors", "redaction", "model", "drivers", "faults", "invariants", "safety", "reports"},
    },
    "discover": {"errors", "model", "shipped"},
    "doctor": {"errors", "model", "drivers", "collect"},
    "wiring": {
        *{"errors", "model", "secrets", "drivers", "collect", "probes", "safety", "doctor"},
    },
    "simulation": {"errors", "model", "reading", "drivers", "faults", "safety", "power"},
    "location": {"signals"},
    "rack": {"errors", "model", "location", "signals", "drivers"},
    "locate": {"model", "location", "rack"},
}
for allowed in MAY_IMPORT.values():
    if "errors" in allowed:  # what can fail has a bound that follows the computer, and a remedy
        allowed |= {"pace", "invocation"}
ABOVE_ALL = {"face", "plugin", "cli", "__init__", "__main__"}
"""These import any part but the rack, which is an application of the product."""
NAMES_THE_RACK = {"cli/main.py", "incident/bench.py"}
"""By a text: the command ``rack``, and processes of their own for replays on the rack."""


def part_of(module: str) -> str:
    if re.fullmatch(r"blackstart\.drivers\.\w+\.model", module):
        return "model"  # what the model knows of a hypervisor is in that hypervisor's folder
    return module.split(".")[1] if module.count(".") else "__init__"


def imports(path: Path) -> set[str]:
    package = ["blackstart", *path.relative_to(ROOT).parts[:-1]]
    found: set[str] = set()
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            found |= {name.name for name in node.names}
        elif isinstance(node, ast.ImportFrom) and node.level:
            base = package[: len(package) - node.level + 1]
            found.add(".".join([*base, node.module] if node.module else base))
        elif isinstance(node, ast.ImportFrom) and node.module == "blackstart":
            found |= {f"blackstart.{name.name}" for name in node.names}
        elif isinstance(node, ast.ImportFrom):
            found.add(node.module or "")
    return {part_of(name) for name in found if name.startswith("blackstart.")}


# What comes with the package and is no part of it: what an owner begins with, what pytest runs.
FILES = sorted(
    path
    for path in ROOT.rglob("*.py")
    if path.relative_to(ROOT).parts[0] not in {"starter", "scenarios", "checks", "incidents"}
)


@pytest.mark.parametrize("path", FILES, ids=[str(path.relative_to(ROOT)) for path in FILES])
def test_a_part_imports_only_what_is_below_it(path: Path) -> None:
    part = part_of(".".join(path.relative_to(ROOT.parent).with_suffix("").parts))
    if part in ABOVE_ALL:
        wrong = imports(path) & {"rack"}
    else:
        assert part in MAY_IMPORT, f"{part} has no place in the order yet; give it one here"
        wrong = imports(path) - MAY_IMPORT[part] - {part}
    assert not wrong, f"{path.relative_to(ROOT)} must not import {sorted(wrong)}"


def test_the_model_of_a_hypervisor_loads_no_driver() -> None:
    """Python runs the ``__init__.py`` of every package above it."""
    models = list(ROOT.glob("drivers/*/model.py"))
    assert models
    for package in {ROOT / "drivers", *(path.parent for path in models)}:
        assert imports(package / "__init__.py") == set()


def test_an_import_the_wrong_way_would_be_seen() -> None:
    assert "rack" in imports(ROOT / "locate.py")
    assert [part for part, allowed in MAY_IMPORT.items() if "rack" in allowed] == ["locate"]


def test_nobody_imports_the_rack_by_its_name_as_a_text() -> None:
    naming = {
        str(path.relative_to(ROOT))
        for path in FILES
        if "rack" not in path.relative_to(ROOT).parts
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Constant) and str(node.value).startswith("blackstart.rack")
    }
    assert naming == NAMES_THE_RACK


def test_the_parts_are_few() -> None:
    assert len(MAY_IMPORT) <= 31
