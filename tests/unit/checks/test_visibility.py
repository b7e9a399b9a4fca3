"""The check that machines are looked at: green, red, unproven."""

import json
from pathlib import Path

import pytest

from blackstart.model.snapshots.facts import HostFacts, Observed, unknown_record
from tests.support.checks.k3s_cases import CONFTEST
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import inventory_text
from tests.support.paths import ROOT

FIRST, SECOND = "c1f9a1c0-0000-4000-8000-000000000001", "c1f9a1c0-0000-4000-8000-000000000002"
CLOSED = "a2: `ssh: none` in the inventory"


def booted(boot_id: str) -> HostFacts:
    lost = unknown_record(HostFacts, "ssh", "not asked")
    return lost.model_copy(
        update={"boot_id": Observed[str](source="ssh a: boot_id", value=boot_id)}
    )


def check(pytester: pytest.Pytester, **hosts: HostFacts) -> pytest.RunResult:
    pytester.makefile(".yaml", lab=inventory_text())
    told = {name: host.model_dump(mode="json") for name, host in hosts.items()}
    pytester.makeconftest(CONFTEST.format(text=json.dumps({"taken_at": 0.0, "hosts": told})))
    source = Path(ROOT / "checks" / "test_visibility.py").read_text()
    pytester.path.joinpath("test_visibility.py").write_text(source)
    return inline_pytest.run(pytester, "--inventory", "lab.yaml", "-rs")


def test_host_identity_check_passes_for_two_distinct_reachable_machines(
    pytester: pytest.Pytester,
) -> None:
    result = check(pytester, a1=booted(FIRST), a2=booted(SECOND))
    result.assert_outcomes(passed=2)
    assert result.ret == 0


@pytest.mark.extended
def test_host_identity_check_fails_when_two_nodes_are_the_same_machine(
    pytester: pytest.Pytester,
) -> None:
    result = check(pytester, a1=booted(FIRST), a2=booted(FIRST))
    result.assert_outcomes(failed=2)
    assert result.ret == 1
    result.stdout.fnmatch_lines(["*a1 and a2 are the same machine*"])


@pytest.mark.extended
def test_host_identity_check_is_unproven_for_unreachable_or_uninspected_hosts(
    pytester: pytest.Pytester,
) -> None:
    result = check(pytester, a2=unknown_record(HostFacts, "ssh a2", CLOSED))
    result.assert_outcomes(failed=2)
    assert result.ret == 3
    result.stdout.fnmatch_lines([f"*{CLOSED}*"])
    result.stdout.fnmatch_lines(["*a1 was not inspected*"])
