"""Each cause that a comparison can name has a prediction, or the reason why it has none."""

import ast
from collections import Counter
from pathlib import Path

from blackstart.observe import hoststate
from blackstart.observe.hoststate.predictions import CAUSES, checks_predicting
from blackstart.observe.hoststate.subjects import SUBJECTS

PACKAGE = Path(hoststate.__file__).parent
DESCRIPTIVE_PARTS = frozenset({"files", "snaps", "edited", "edit_times", "cluster_view"})
"""The parts that explain other losses, and report none of their own."""
CHECKS = PACKAGE.parents[1] / "checks"
REPORTING_CALLS = {
    *("add_loss", "add_missing", "add_restart_loop", "add_warning", "add_unless_maintained"),
    *("ServiceBehaviourChange", "_ServiceFailureDiagnosis"),
}
PLUMBING = ("comparison:", "diagnosis:_diagnosis_of")
REPORTS = 148
"""The number of reporting calls. Before raising it, add the new cause to ``CAUSES``."""


def count_reports(node):
    """Count the reporting calls below a node, except those of inner functions."""
    callee = getattr(node, "func", None)
    is_report = getattr(callee, "attr", getattr(callee, "id", "")) in REPORTING_CALLS
    children = (it for it in ast.iter_child_nodes(node) if not isinstance(it, ast.FunctionDef))
    return is_report + sum(map(count_reports, children))


def reports_by_function():
    """Count the reporting calls in each function of the package."""
    counts = Counter()
    for path in PACKAGE.rglob("*.py"):
        module = ".".join(path.relative_to(PACKAGE).with_suffix("").parts)
        if module.startswith("agent."):
            continue
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.FunctionDef):
                counts[f"{module}:{node.name}"] += count_reports(node)
    return {name: count for name, count in counts.items() if not name.startswith(PLUMBING)}


def test_every_function_that_reports_a_loss_has_a_cause():
    listed = {reporter for cause in CAUSES for reporter in cause.reporters}
    reports = reports_by_function()
    assert {name for name, count in reports.items() if count} - listed == set()
    assert listed - reports.keys() == set()
    assert sum(reports.values()) == REPORTS


def test_every_topic_has_a_cause():
    parts = {cause.part for cause in CAUSES} - {"clusters", "custom"}
    assert parts | DESCRIPTIVE_PARTS == {subject.name for subject in SUBJECTS}


def test_every_cause_has_an_existing_check_or_a_reason():
    source = "".join(path.read_text() for path in CHECKS.glob("test_*.py"))
    assert [name for name in checks_predicting() if f"\ndef test_{name}(" not in source] == []
    assert [cause.description for cause in CAUSES if not (cause.checks or cause.limit)] == []
