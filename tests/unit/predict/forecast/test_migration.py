"""A guest that HA migrates does not wait for its node's reboot."""

from dataclasses import replace

import pytest

from blackstart.model.snapshots.precondition_facts import HaManagedGuest, HaManagerState
from blackstart.predict.forecast.collect import calculate_expectation
from blackstart.predict.forecast.predict import RESTARTED_ELSEWHERE
from tests.support.sites.graph_sites import seen
from tests.support.sites.outages import COLD_START, REBOOT, SITE, drill


def expectation(kind="qemu", occasion=REBOOT, drills=(), **status):
    maas = SITE.inventory.guests["maas"].model_copy(update={"kind": kind})
    inventory = SITE.inventory.model_copy(update={"guests": SITE.inventory.guests | {"maas": maas}})
    sid = f"{'vm' if kind == 'qemu' else 'ct'}:{maas.vmid}"
    ha = HaManagerState(
        managed=(HaManagedGuest(sid=sid, node="pve1", state="started"),),
        **{"maintenance": (), "disarmed": False, "shutdown_policy": "migrate"} | status,
    )
    given = replace(SITE, inventory=inventory, high_availability=seen(ha))
    expected = calculate_expectation(given, occasion, lambda: drills, {})
    assert expected.error is None
    return expected


def returns(*arguments, **options):
    return {item.subject: item for item in expectation(*arguments, **options).forecast.returns}


def test_virtual_machine_that_migrates_live_stays_up_with_its_services():
    assert {"guest/maas", "dns/maas"}.isdisjoint(returns())


def test_container_is_restarted_on_another_node():
    container = returns("lxc")["guest/maas"]
    assert (container.back, container.source) == (None, RESTARTED_ELSEWHERE)


@pytest.mark.parametrize("kind", ["qemu", "lxc"])
def test_measured_outage_of_a_migrating_guest_is_kept(kind):
    assert returns(kind, drills=[drill(REBOOT)])["guest/maas"].back is not None


@pytest.mark.parametrize(
    "options",
    [
        {"shutdown_policy": "conditional"},
        {"maintenance": ("pve2",)},
        {"disarmed": True},
        {"occasion": COLD_START},
    ],
)
def test_guest_that_cannot_migrate_waits_for_its_node(options):
    assert "guest/maas" in returns(**options)
