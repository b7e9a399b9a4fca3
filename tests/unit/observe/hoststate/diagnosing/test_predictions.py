"""Each cause that a comparison can name has a prediction, or the reason why it has none."""

import ast
from collections import Counter
from pathlib import Path

import pytest
import yaml

from blackstart.observe import hoststate
from blackstart.observe.hoststate.diagnosing.predictions import CAUSES
from blackstart.observe.hoststate.subjects import SUBJECTS
from tests.support.checks import (
    check_cases,
    guest_cases,
    host_cases,
    kubernetes_cases,
    libvirt_cases,
)
from tests.support.checks.look_files import Look
from tests.support.paths import ROOT

PACKAGE = Path(hoststate.__file__).parent
DESCRIPTIVE_PARTS = frozenset({"files", "snaps", "edited", "edit_times", "cluster_view"})
"""The parts that explain other losses, and report none of their own."""
EXAMPLES = yaml.safe_load(Path(__file__).with_name("predicted_causes.yaml").read_text())
REPORTING_CALLS = {
    *("add_loss", "add_missing", "add_restart_loop", "add_warning", "add_unless_maintained"),
    "add_doubt",
    *("ServiceBehaviourChange", "_ServiceFailureDiagnosis"),
}
PLUMBING = ("changes_builder:", "diagnosing.boot_causes:_diagnosis_of")
REPORTS = 149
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


def test_every_cause_has_a_check_or_a_limit():
    assert [cause.description for cause in CAUSES if not (cause.checks or cause.limit)] == []


def test_every_listed_check_has_an_example_of_its_cause():
    listed = {f"{c.part}, {c.description}": sorted(c.checks) for c in CAUSES if c.checks}
    assert {cause: sorted(checks) for cause, checks in EXAMPLES.items()} == listed


def table_case(check, text):
    """Return the fixtures of the failing case whose expected message contains ``text``."""
    if check in check_cases.HERE:
        return check_cases.HERE[check][int(text)]
    tables = (
        (host_cases.RED, lambda drift: check_cases.host(drift())),
        (kubernetes_cases.RED, lambda changes: kubernetes_cases.given(**changes)),
        ((*guest_cases.RED, *libvirt_cases.RED), dict),
    )
    for rows, build in tables:
        for name, case, message in rows:
            if name == check and text in message:
                return build(case)
    raise LookupError(f"no failing case of {check} says {text!r}")


@pytest.mark.extended(keep=10)
@pytest.mark.parametrize(
    ("check", "example"), sorted({pair for checks in EXAMPLES.values() for pair in checks.items()})
)
def test_check_fails_on_its_example(check, example):
    source, _, text = example.partition(" / ")
    if source == "table":
        verdict = check_cases.verdict(check_cases.EVERY[check], table_case(check, text))
    else:
        looks = Look.all(ROOT / f"tests/looks/hosts/{source}.look")
        matching = [look for look in looks if look.check == check and look.what.startswith(text)]
        assert matching, f"{source}.look has no such case of {check}"
        verdict = matching[0].right  # tests/looks runs the check on every case
    assert verdict == "fail"
