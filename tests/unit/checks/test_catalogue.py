"""``docs/reference/checks-catalogue.md`` is made from the marks and docstrings of ``checks/``."""

import ast
import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.model.results.finding import FindingImpact, Severity
from tests.support.paths import ROOT

CATALOGUE = ROOT / "docs/reference/checks-catalogue.md"
MODULES = {path.stem: ast.parse(path.read_text()) for path in sorted(ROOT.glob("checks/test_*.py"))}
HEAD = """\
<!-- Generated: BLACKSTART_WRITE_GOLDEN=1 pytest tests/unit/checks/test_catalogue.py -->

# What each check looks for

    python -m pydoc blackstart.checks.test_fstab   # sources, reasons and limits of these checks

Each heading is a file of `checks/`. Critical checks are **bold**, and the others are warnings.
[How `verify` decides](../explanation/checks.md) says which findings block an operation.
"""


def checks_of(module: ast.Module) -> Iterator[ast.FunctionDef]:
    for node in module.body:
        if isinstance(node, ast.FunctionDef) and node.name.startswith("test_"):
            yield node


def claim_of(check: ast.FunctionDef) -> dict[str | None, ast.expr]:
    """The keywords of its mark ``claim``."""
    (mark,) = (
        mark
        for mark in check.decorator_list
        if isinstance(mark, ast.Call) and ast.unparse(mark.func) == "pytest.mark.claim"
    )
    return {keyword.arg: keyword.value for keyword in mark.keywords}


def severity_of(check: ast.FunctionDef) -> Severity:
    return Severity(ast.literal_eval(claim_of(check)["severity"]))


def summary(docstring: str) -> str:
    """Its text up to the first full stop, colon or semicolon outside code, without parentheses."""
    text = re.sub(r" \((?:[^()]|\([^()]*\))*\)", "", " ".join(docstring.split()))
    first = re.split(r"[.:;](?: |$)(?=[^`]*(?:`[^`]*`[^`]*)*$)", text.replace("``", "`"))[0]
    return first.replace("|", r"\|")


def catalogue() -> str:
    lines = []
    for name, module in MODULES.items():
        lines += ["", f"## `{name}`", "", "| check | claim |", "|---|---|"]
        for check in checks_of(module):
            claim = summary(ast.get_docstring(check) or "")
            emphasis = {"critical": "**", "warning": ""}[severity_of(check)]
            lines.append(f"| {emphasis}`{check.name.removeprefix('test_')}`{emphasis} | {claim} |")
    return HEAD + "\n".join(lines) + "\n"


CHECKS = {check.name: check for module in MODULES.values() for check in checks_of(module)}


def test_every_check_has_a_severity_an_impact_and_a_docstring() -> None:
    for name, check in CHECKS.items():
        try:
            severity_of(check)
            FindingImpact(ast.literal_eval(claim_of(check)["breaks"]))
        except (KeyError, ValueError) as error:
            pytest.fail(f"{name}: its mark claim is missing or wrong: {error!r}")
        assert ast.get_docstring(check), name


def test_list_of_checks_in_the_docs_matches_the_checks_in_the_code() -> None:
    if os.environ.get("BLACKSTART_WRITE_GOLDEN"):
        CATALOGUE.write_text(catalogue())
    assert CATALOGUE.read_text() == catalogue(), "its first line says how to renew it"


@pytest.mark.parametrize(
    ("docstring", "row"),
    [
        ("``mdadm.conf`` is\n    read (mdadm(8), Files). Why.", "`mdadm.conf` is read"),
        ("It has ``restart: always``; Docker starts it.", "It has `restart: always`"),
        ("No disk is /dev/sdb:\n\nit may change.", "No disk is /dev/sdb"),
    ],
)
def test_check_summary_in_the_docs_is_the_first_sentence_of_its_docstring(
    docstring: str, row: str
) -> None:
    assert summary(docstring) == row


@pytest.mark.parametrize("page", sorted(ROOT.glob("docs/*/*.md")), ids=lambda page: page.name)
def test_severity_in_the_docs_matches_the_check(page: Path) -> None:
    rows = re.findall(r"^\| `(\w+)`.*?\| (critical|warning)\b", page.read_text(), re.MULTILINE)
    for name, severity in rows:
        if f"test_{name}" in CHECKS:
            assert severity == severity_of(CHECKS[f"test_{name}"]), name
