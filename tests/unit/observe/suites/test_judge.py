"""The verdicts that two runs of a testinfra suite lead to, and the hosts that it may name."""

import pytest

from blackstart.model.site.inventory import Inventory
from blackstart.observe.suites.judge import judge_recovery, steady_state_problems
from blackstart.observe.suites.model import (
    PytestSuiteHosts,
    PytestSuiteResult,
    SuiteTestOutcome,
    SuiteTestResult,
)


def run_of(*outcomes, error=""):
    results = (
        SuiteTestResult(f"test_{n}", SuiteTestOutcome(it), "why")
        for n, it in enumerate(outcomes)
        if it
    )
    return PytestSuiteResult("tests", tuple(results), error)


@pytest.mark.parametrize(
    ("run", "problem"),
    [
        (run_of("passed", "failed"), "test_1 does not pass: why"),
        (run_of("passed", "unproven"), "test_1 does not pass: why"),
        (run_of("skipped"), "tests: every test was skipped, so the suite proves nothing"),
        (run_of(), "tests: no test was collected, so the suite proves nothing"),
        (run_of("passed", error="pytest crashed"), "tests: pytest crashed"),
    ],
)
def test_steady_state_is_rejected_with_the_reason(run, problem):
    assert steady_state_problems(run) == [problem]


def test_steady_state_allows_skipped_tests_beside_a_pass():
    assert steady_state_problems(run_of("passed", "skipped")) == []


@pytest.mark.parametrize(
    ("before", "after", "verdicts"),
    [
        ("passed", "passed", ["pass"]),
        ("passed", "failed", ["fail"]),
        ("passed", "skipped", ["unproven"]),
        ("passed", "unproven", ["unproven"]),
        ("passed", None, ["unproven"]),
        ("skipped", "skipped", []),
        ("skipped", None, []),
        ("skipped", "failed", ["fail"]),
        (None, "failed", ["fail"]),
    ],
)
def test_recovery_verdict_follows_from_both_outcomes(before, after, verdicts):
    judged = judge_recovery(run_of(before), run_of(after))
    assert [(it.target, it.verdict) for it in judged] == [("test_0", it) for it in verdicts]


def test_only_a_failure_has_the_options_that_select_its_suite_as_evidence():
    judged = judge_recovery(run_of("passed", "passed"), run_of("passed", "failed"), ("--suite",))
    assert [it.evidence for it in judged] == [(), ("--suite",)]


@pytest.mark.parametrize(("before", "is_regression"), [("passed", True), ("skipped", False)])
def test_failure_is_called_a_regression_only_if_the_test_passed_before(before, is_regression):
    (judged,) = judge_recovery(run_of(before), run_of("failed"))
    assert ("no longer" in judged.reason) is is_regression


def test_incomplete_run_is_unproven_although_its_tests_passed():
    judged = judge_recovery(run_of("passed"), run_of("passed", error="pytest crashed"))
    assert [(it.target, it.verdict) for it in judged] == [("tests", "unproven"), ("test_0", "pass")]


def test_hosts_with_a_login_are_known_by_name_and_address():
    nodes = {
        "a": {"address": "192.0.2.1"},
        "b": {"address": "192.0.2.2", "ssh": {"port": 2222}},
        "nas": {"address": "192.0.2.3", "role": "nas", "ssh": "none"},
    }
    inventory = Inventory.model_validate({"site": "home", "domain": "home.arpa", "nodes": nodes})
    hosts = PytestSuiteHosts.from_inventory(inventory, ["b", "nas"])
    assert hosts.defaults == ("b",)
    assert {hosts.aliases[it] for it in ("b", "b.home.arpa", "192.0.2.2", "192.0.2.2:2222")} == {
        "b"
    }
    assert set(hosts.aliases.values()) == {"a", "b"}
