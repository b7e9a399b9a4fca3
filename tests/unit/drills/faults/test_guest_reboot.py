"""A guest rebooted by its hypervisor: a later start proves it, and nothing else does."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace

import pytest

from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.drills.faults.guest_reboot import reboot_guest
from blackstart.drills.faults.registry import reverter_of
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Rejected, Unreachable
from blackstart.model.snapshots.facts import GuestFacts, Observed
from blackstart.model.snapshots.precondition_facts import GuestRuntimeStatus
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.invariants.drill_evidence import lost, seen
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

Seen = GuestRuntimeStatus | DriverError


def runs(uptime_s: float) -> GuestRuntimeStatus:
    return GuestRuntimeStatus(running=True, uptime_s=uptime_s, memory=1 << 30)


OFF = GuestRuntimeStatus(running=False, uptime_s=0.0, memory=0)


@dataclass
class Api:
    """A hypervisor's API that shows one guest as a test says, the last for ever."""

    shown: Iterator[Seen]
    status_: Observed[str] = field(default_factory=lambda: seen("running"))
    booted: Observed[bool] = field(default_factory=lambda: seen(True))
    refused: DriverError | None = None
    rebooted: list[str] = field(default_factory=list)
    _last: Seen = OFF

    def uptime_and_memory(self, guest: str) -> GuestRuntimeStatus:
        self._last = next(self.shown, self._last)
        if isinstance(self._last, DriverError):
            raise self._last
        return self._last

    def reboot(self, guest: str, *, timeout_s: float) -> str:
        if self.refused is not None:
            raise self.refused
        self.rebooted.append(guest)
        return "OK"

    def observe(self) -> Mapping[str, GuestFacts]:
        nothing = lost()
        facts = GuestFacts(
            node=nothing,
            status=self.status_,
            onboot=nothing,
            config=nothing,
            booted=self.booted,
            interfaces=nothing,
        )
        return {"box": facts}

    def status(self, guest: str) -> str:
        raise AssertionError("not asked")

    def has_finished_autostart(self, node: str, since_wall: float) -> bool:
        raise AssertionError("not asked")


def at(*shown: Seen) -> tuple[SiteDrivers, Api]:
    api = Api(iter(shown))
    return replace(site_of(SimulatedSiteState(small_site())), guests=api), api


def planned(*shown: Seen) -> tuple[SiteDrivers, Api, FaultPlan]:
    site, api = at(runs(5000.0), *shown)
    return site, api, reboot_guest("box").plan(site)


def test_guest_reboot_plan_has_no_undo_and_a_manual_start_command() -> None:
    _, _, plan = planned()
    assert plan.reversibility is FaultReversibility.SELF_HEALING
    assert plan.undo == ()
    assert plan.blast_radius == ("box",)
    assert any("qm start 102" in line for line in plan.manual_undo_commands)


def test_guest_reboot_rejects_a_stopped_guest() -> None:
    site, _ = at(OFF)
    with pytest.raises(Rejected, match="is not running"):
        reboot_guest("box").plan(site)


def test_guest_reboot_raises_the_error_when_the_hypervisor_api_refuses_it() -> None:
    site, api, plan = planned()
    api.refused = Rejected("box: reboot failed: got timeout")
    with pytest.raises(Rejected, match="got timeout"):
        reboot_guest("box").inject(site, plan)


def test_guest_reboot_counts_as_done_when_the_guest_uptime_has_reset() -> None:
    site, api, plan = planned(runs(5001.0), Unreachable("595"), OFF, runs(1.0))
    reboot_guest("box").inject(site, plan)
    proof = reboot_guest("box").prove_active(site, plan)
    assert (proof.holds, proof.detail) == (True, "box was started 1 s ago")
    assert api.rebooted == ["box"]


def test_guest_reboot_is_not_confirmed_when_the_guest_uptime_keeps_growing() -> None:
    site, _, plan = planned()
    began = site.clock.monotonic()

    def running() -> Iterator[Seen]:
        while True:
            yield runs(float(int(5000 + site.clock.monotonic() - began)))

    site = replace(site, guests=Api(running()))
    proof = reboot_guest("box").prove_active(site, plan)
    assert not proof.holds
    assert "did not restart within 120 s: the guest has been running for" in proof.detail


def test_guest_that_stays_off_after_reboot_is_reported_as_not_recovered() -> None:
    site, api, plan = planned(OFF)
    assert reboot_guest("box").prove_active(site, plan).detail == (
        "box was shut down and is still off 120 s later"
    )
    api.status_ = seen("stopped")
    proof = reboot_guest("box").prove_reverted(site, plan)
    assert not proof.holds
    assert "box did not come back within 120 s: the guest is stopped" in proof.detail


def test_guest_reboot_is_not_confirmed_when_the_api_is_unreachable() -> None:
    site, api, plan = planned(OFF, Unreachable("no route"))
    proof = reboot_guest("box").prove_active(site, plan)
    assert (proof.holds, "no route" in proof.detail) == (False, True)
    api.status_ = lost()
    assert not reboot_guest("box").prove_reverted(site, plan).holds


@pytest.mark.parametrize("booted", [seen(False), lost(error="agent silent")])
def test_rebooted_guest_does_not_count_as_recovered_until_it_has_booted(
    booted: Observed[bool],
) -> None:
    site, api, plan = planned()
    api.booted = booted
    assert not reverter_of(plan).prove_reverted(site, plan).holds
    api.booted = seen(True)
    assert reverter_of(plan).prove_reverted(site, plan).holds
