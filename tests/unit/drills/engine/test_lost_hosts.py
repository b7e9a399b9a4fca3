"""A drill stops waiting for a node only if DHCP has given it another address."""

from types import SimpleNamespace

import pytest

from blackstart.drills.engine.lost_hosts import LEASE_POLL_S, LostHostFinder
from blackstart.model.snapshots.facts import HostFacts
from blackstart.model.values.observed import unknown_record
from tests.support.sites.guest_addresses import lease
from tests.support.sites.node_addresses import NAS_AT, NAS_MAC, inventory, network, served

NEW = "192.0.2.150"
MOVED = {"nas": f"nas has moved from {NAS_AT} to {NEW}"}


def make_drill(address=NEW, *, held=None, leased=(NAS_AT,), nodes_down=(), renews=("nas",)):
    facts = served(dynamic=(), leases=(lease(NAS_MAC, address, starts=20.0),))
    hosts = {**facts.hosts, "nas": unknown_record(HostFacts, "ssh", "down")}
    state = SimpleNamespace(now=0.0, held=held, reads=0)

    def read_facts():
        state.reads += 1
        return facts.model_copy(update={"hosts": hosts, "taken_at": 50.0})

    probes = SimpleNamespace(subjects=lambda: {"node/nas"}, held=lambda _: state.held)
    return state, SimpleNamespace(
        site=SimpleNamespace(inventory=inventory(network(leased=leased)), facts=read_facts),
        plan=SimpleNamespace(fault="service-restart", nodes_down=nodes_down),
        follow_ups=SimpleNamespace(dhcp_clients=renews),
        probes=SimpleNamespace(session=probes),
        clock=SimpleNamespace(monotonic=lambda: state.now),
        before=SimpleNamespace(taken_at=10.0),
        began_wall=10.0,
    )


def test_node_with_another_lease_is_lost_until_it_responds():
    state, drill = make_drill()
    find = LostHostFinder(drill)
    assert find() == MOVED
    state.held = 1.0
    assert find() == {}


def test_node_with_its_own_address_is_awaited_and_the_leases_are_read_at_intervals():
    state, drill = make_drill(NAS_AT)
    find = LostHostFinder(drill)
    assert (find(), find(), state.reads) == ({}, {}, 1)
    state.now += LEASE_POLL_S
    assert (find(), state.reads) == ({}, 2)


@pytest.mark.parametrize(
    "changes",
    [{"held": 3.0}, {"leased": ()}, {"nodes_down": ("nas",)}, {"renews": ()}],
    ids=["responds", "static", "reboots", "no new leases"],
)
def test_leases_are_not_read_without_a_reason(changes):
    state, drill = make_drill(**changes)
    assert (LostHostFinder(drill)(), state.reads) == ({}, 0)
