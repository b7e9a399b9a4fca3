"""Checks of a cluster through pytest: one finding a target, and exit codes that tell."""

import json
from pathlib import Path
from typing import Any

import pytest

from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from tests.support.checks.proxmox_cases import guest_facts, nothing_seen
from tests.support.common import inline_pytest
from tests.support.invariants.drill_evidence import seen
from tests.support.paths import ROOT
from tests.support.sites import proxmox_site as well

FILES = (
    *("guest_boot", "guest_volumes", "storage", "memory_headroom"),
    *("cluster", "backups", "power"),
)
CONFTEST = """
import pytest
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts

@pytest.fixture(scope="session")
def facts():
    return SiteFacts.model_validate_json({facts!r})

@pytest.fixture(scope="session")
def host_boot_facts():
    return {{}}

@pytest.fixture(scope="session")
def hypervisor_and_bmc_facts():
    return HypervisorAndBmcFacts.model_validate_json({readiness!r})
"""


def check(
    pytester: pytest.Pytester,
    *words: str,
    facts: SiteFacts | None = None,
    readiness: HypervisorAndBmcFacts | None = None,
    **changes: Any,
) -> pytest.RunResult:
    """The checks, on a site of which these are the facts."""
    pytester.makefile(".yaml", lab=json.dumps(well.document(**changes)))
    snapshot, ready = facts or well.facts(), readiness or well.readiness()
    pytester.makeconftest(
        CONFTEST.format(facts=snapshot.model_dump_json(), readiness=ready.model_dump_json())
    )
    for name in FILES:
        source = Path(ROOT / "checks" / f"test_{name}.py").read_text()
        pytester.path.joinpath(f"test_{name}.py").write_text(source)
    return inline_pytest.run(pytester, "--inventory", "lab.yaml", "-v", *words)


def test_cluster_checks_pass_for_every_target_of_a_healthy_site(pytester: pytest.Pytester) -> None:
    result = check(pytester)
    assert result.ret == 0
    outcomes = result.parseoutcomes()
    assert set(outcomes) == {"passed", "skipped"}
    assert outcomes["passed"] > 60
    result.stdout.fnmatch_lines_random(
        [
            "*test_guest_starts_with_its_node?box? PASSED*",
            "*test_guest_starts_with_its_node?far? PASSED*",
            "*test_guests_fit_their_host?a2? PASSED*",
            "*test_power_returns_by_itself?nas? PASSED*",
        ]
    )
    result.stdout.no_fnmatch_line("*[[]lab[]]*")  # a guest that is meant to be off


@pytest.mark.extended
def test_guest_without_onboot_produces_exactly_one_finding(pytester: pytest.Pytester) -> None:
    off = guest_facts(onboot=seen(False, "api config"))
    result = check(pytester, "--findings", "found.json", facts=off)
    assert result.ret == 1
    assert result.parseoutcomes()["failed"] == 1
    found = json.loads(pytester.path.joinpath("found.json").read_text())
    (wrong,) = [item for item in found if item["verdict"] == "fail"]
    assert (wrong["check"], wrong["target"]) == ("guest_starts_with_its_node", "box")
    assert (wrong["severity"], wrong["breaks"]) == ("critical", "boot")
    assert wrong["fix"] == "qm set 101 --onboot 1"


OWN = """
import pytest

pytestmark = pytest.mark.check

def test_mains_are_guarded():
    supplies = {"ups": "absent"}
    assert supplies["ups"] == "online", "no supply guards the mains (upsc ups@nas)"

def test_that_breaks():
    return {}["ups"]
"""


@pytest.mark.extended
@pytest.mark.parametrize("how", ["auto", "long", "short"])
def test_failed_check_prints_its_message_without_a_traceback(
    pytester: pytest.Pytester, how: str
) -> None:
    pytester.makepyfile(test_own=OWN)
    off = guest_facts(onboot=seen(False, "api config"))
    words = (f"--tb={how}", "-k", "starts_with_its_node or mains", "-rN")
    result = check(pytester, *words, facts=off)
    assert result.parseoutcomes()["failed"] == 2
    lines = result.outlines
    said = lines[next(at for at, line in enumerate(lines) if " FAILURES " in line) + 1 : -1]
    assert [line for line in said if not line.startswith("___")] == [
        "box would stay off after its node reboots: onboot is not set (api config); the fix "
        "assumes that the setting is not deliberate, and the guest is not a standby or a spare; "
        "fix: qm set 101 --onboot 1",
        "no supply guards the mains (upsc ups@nas)",
        "assert 'absent' == 'online'",
        "  ",
        "  - online",
        "  + absent",
    ]


@pytest.mark.extended
def test_crashing_check_prints_its_traceback(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(test_own=OWN)
    result = check(pytester, "-k", "that_breaks")
    result.stdout.fnmatch_lines([">*return {}?*ups*", "*KeyError: 'ups'"])


@pytest.mark.extended
def test_checks_are_unproven_and_none_fails_when_nothing_is_readable(
    pytester: pytest.Pytester,
) -> None:
    dark = nothing_seen()
    result = check(
        pytester,
        "--findings",
        "found.json",
        facts=dark["facts"],
        readiness=dark["hypervisor_and_bmc_facts"],
    )
    assert result.ret == 3
    found = json.loads(pytester.path.joinpath("found.json").read_text())
    seen_here = {"configuration_copy_is_off_the_cluster", "power_returns_by_itself"}
    good = {it["check"] for it in found if it["verdict"] == "pass" and not it["not_applicable"]}
    assert good <= seen_here  # what the inventory alone declares
    assert [it for it in found if it["verdict"] == "fail"] == []


@pytest.mark.extended
def test_cluster_checks_are_skipped_without_a_proxmox_api(pytester: pytest.Pytester) -> None:
    nodes = well.document()["nodes"]
    plain = {name: {k: v for k, v in it.items() if k != "api"} for name, it in nodes.items()}
    result = check(pytester, "-rs", "-k", "cluster or volumes", proxmox=None, nodes=plain)
    result.stdout.fnmatch_lines(["*the inventory declares no Proxmox VE API*"])
    assert "failed" not in result.parseoutcomes()


@pytest.mark.extended
def test_guest_checks_are_unproven_without_guests(pytester: pytest.Pytester) -> None:
    result = check(pytester, "-k", "guest_boot", guests={}, dns=None)
    assert result.ret == 3
