"""Users start from the built-in scenarios and the examples, so those use only the public API."""

import ast
import re

import pytest

from tests.support.docs.public_api import HELPERS, MODULES, exported_names
from tests.support.paths import ROOT

FOLDERS = ("scenarios", "blackstart/cli/starter")
PAGES = ("README.md", "docs/how-to/write.md")


def internal_names(source: str) -> list[str]:
    """Return the internal names that an example uses."""
    found = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            ours = (alias.name for alias in node.names if alias.name.startswith("blackstart"))
            found += [module for module in ours if module not in MODULES]
        elif isinstance(node, ast.ImportFrom) and str(node.module).startswith("blackstart"):
            public = exported_names(node.module) if node.module in MODULES else []
            if node.module == "blackstart.helpers":
                public = [module.rpartition(".")[2] for module in HELPERS]
            found += [
                f"{node.module}.{name.name}" for name in node.names if name.name not in public
            ]
        elif isinstance(node, ast.Attribute) and node.attr == "plan_only":
            found.append(node.attr)
    return found


def test_examples_use_only_the_public_api() -> None:
    files = [file for folder in FOLDERS for file in (ROOT / folder).rglob("*.py")]
    examples = [(str(file.relative_to(ROOT)), file.read_text()) for file in files]
    for page in PAGES:
        blocks = re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(), re.DOTALL)
        examples += [(page, block) for block in blocks]
    assert len(examples) > 30
    found = [f"{place}: {name}" for place, source in examples for name in internal_names(source)]
    assert found == [], "export the name from blackstart/facts.py or blackstart/helpers/"


@pytest.mark.parametrize(
    "source",
    [
        "from blackstart.model.snapshots.facts import SiteFacts",
        "import blackstart.errors",
        "def test_late():\n    from blackstart import model",
        "from blackstart.checking import Found",
        "drill.options.plan_only",
    ],
)
def test_internal_name_is_reported(source: str) -> None:
    assert len(internal_names(source)) == 1
