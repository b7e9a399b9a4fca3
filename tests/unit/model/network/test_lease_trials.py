"""A drill tries leases before the fault and after it; a plan, and one without effect, do not."""

from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from blackstart.drills.engine import DrillUnproven
from blackstart.drills.faults.service import restart_service
from blackstart.drills.safety.halt import halt
from blackstart.errors import Refusal
from blackstart.loader.inventory import load
from blackstart.model.network.dhcp_facts import DhcpLeaseTestResult
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.observed import Observed
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.fault_families import CASES, promises
from tests.support.drills.harness import Harness
from tests.support.sites.simulated import site_of

ALLOWED, FORBIDDEN = "dhcp-lease-renewed", "dhcp-restart"
"""Cases whose inventories allow leases to be tried, and forbid it."""
FAULT = restart_service("dns2", "isc-dhcp-server.service")
GIVEN = Observed(source="dhcp eno1", value=DhcpLeaseTestResult(address="10.0.0.200", lease_s=600))


@cache
def inventory_of(case: str) -> Inventory:
    """That of a case."""
    return load(CASES / case / "inventory.yaml")


class Bench:
    """One drill on a site that counts how often leases were tried."""

    def __init__(
        self, root: Path, case: str = ALLOWED, *, lies: SimulatedFailures | None = None
    ) -> None:
        self.tried = 0
        world = SimulatedSiteState(inventory_of(case), lies or SimulatedFailures())
        self.harness = Harness(root, world, replace(site_of(world), leases=self._try))

    def _try(self) -> dict[str, Observed[DhcpLeaseTestResult]]:
        self.tried += 1
        return {"lan": GIVEN}

    def drill(self, *, plan_only: bool = False) -> None:
        drill = self.harness.drill(plan_only=plan_only)
        with drill.fault(FAULT):
            drill.recovers(*promises(self.harness.site, FAULT))

    def facts(self, when: str) -> SiteFacts:
        path = self.harness.drills / "one" / f"facts-{when}.json"
        return SiteFacts.model_validate_json(path.read_text())


def test_drill_requests_a_test_dhcp_lease_once_before_and_once_after_the_fault(
    tmp_path: Path,
) -> None:
    bench = Bench(tmp_path)
    bench.drill()
    assert bench.tried == 2, "a snapshot that is repeated until it settles takes no lease"
    assert bench.facts("before").trial_leases == bench.facts("after").trial_leases == {"lan": GIVEN}
    said = [entry.data["said"] for entry in bench.harness.journal("one").of("leases.tried")]
    assert said == [{"lan": "granted and renewed"}] * 2


def test_drill_requests_no_test_dhcp_lease_unless_the_inventory_allows_it(tmp_path: Path) -> None:
    bench = Bench(tmp_path, FORBIDDEN)
    bench.drill()
    assert bench.tried == 0
    assert bench.facts("after").trial_leases == {}
    assert bench.harness.journal("one").of("leases.trying") == ()


def test_plan_only_drill_requests_no_test_dhcp_lease(tmp_path: Path) -> None:
    bench = Bench(tmp_path)
    bench.drill(plan_only=True)
    assert bench.tried == 0


def test_refused_drill_requests_no_test_dhcp_lease(tmp_path: Path) -> None:
    bench = Bench(tmp_path)
    halt(bench.harness.leases, inventory_of(ALLOWED).site, "the owner said stop")
    with pytest.raises(Refusal, match="resume"):
        bench.drill()
    assert bench.tried == 0


@pytest.mark.extended
def test_drill_requests_no_second_test_dhcp_lease_when_the_fault_had_no_effect(
    tmp_path: Path,
) -> None:
    bench = Bench(tmp_path, lies=SimulatedFailures(swallowed=frozenset({"restart-unit"})))
    with pytest.raises(DrillUnproven):
        bench.drill()
    assert bench.tried == 1
