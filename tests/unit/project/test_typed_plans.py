"""Guards and the engine read a plan through its typed properties."""

import ast

import pytest

from tests.support.paths import ROOT

FILES = [
    path
    for package in ("safety", "engine")
    for path in sorted((ROOT / "blackstart/drills" / package).rglob("*.py"))
]
UNTYPED_FIELDS = {"parameters", "state_before"}


def untyped_reads(source):
    """Return the lines that use an untyped field. A call's result, such as a fault's kind, has
    typed ``parameters``.
    """
    return [
        node.lineno
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Attribute) and node.attr in UNTYPED_FIELDS
        if not isinstance(node.value, ast.Call)
    ]


def test_guards_and_engine_use_no_untyped_field_of_a_plan():
    reads = {path.name: lines for path in FILES if (lines := untyped_reads(path.read_text()))}
    assert FILES
    assert reads == {}, "add a property to FaultPlan"


@pytest.mark.parametrize(
    "source", ["plan.parameters['a']", "KEY in request.plan.parameters", "plan.state_before.get(A)"]
)
def test_untyped_read_is_detected(source):
    assert untyped_reads(source) == [1]
