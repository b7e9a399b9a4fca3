"""A silent node is at another address only if a lease that began after the fault shows it."""

from typing import Any

import pytest

from blackstart.drills.invariants import addresses_stable, default_invariants
from blackstart.model.network.dhcp_facts import DhcpLease
from blackstart.model.network.moved_nodes import (
    MovedNode,
    address_baseline,
    find_moved_node,
    other_address,
)
from blackstart.model.network.site_network import SiteNetwork
from blackstart.model.results.verdict import Judgement
from blackstart.model.snapshots.facts import GuestFacts, HostFacts, SiteFacts
from blackstart.model.values.observed import unknown_record
from tests.support.invariants.drill_evidence import good, seen
from tests.support.sites.guest_addresses import LOG, STRANGER, lease
from tests.support.sites.node_addresses import (
    DYNAMIC_ENTRY,
    NAS_AT,
    NAS_MAC,
    inventory,
    network,
    served,
)

NEW = "192.0.2.150"
LEASE = lease(NAS_MAC, NEW, starts=20.0)
NAMED = lease(STRANGER, NEW, starts=20.0, hostname="NAS")


def with_nas(facts: SiteFacts, host: HostFacts) -> SiteFacts:
    return facts.model_copy(update={"hosts": {**facts.hosts, "nas": host}, "taken_at": 50.0})


def silent(*leases: DhcpLease, dynamic: Any = ()) -> SiteFacts:
    return with_nas(
        served(dynamic=dynamic, leases=leases), unknown_record(HostFacts, "ssh", "down")
    )


def moved(facts: SiteFacts, observed: SiteNetwork | None = None) -> MovedNode | None:
    site = inventory(observed)
    return find_moved_node(site, facts, "nas", address_baseline(site, "nas", 10.0))


@pytest.mark.parametrize(
    ("facts", "observed", "because"),
    [
        (silent(LEASE), network(), ", because its reservation is gone"),
        (silent(LEASE, dynamic=(DYNAMIC_ENTRY,)), network(), ""),
        (silent(NAMED), network(), ""),
        (silent(NAMED), SiteNetwork(), ""),
        (silent(LEASE.model_copy(update={"hostname": "nas"})), network(leased=()), ""),
        (silent(lease(NAS_MAC, NEW, ends=620.0)), network(), ", because its reservation is gone"),
    ],
    ids=["no entry", "entry exists", "other MAC", "no census", "was static", "only the end"],
)
def test_new_lease_shows_the_address(facts: SiteFacts, observed: SiteNetwork, because: str) -> None:
    assert str(moved(facts, observed)) == f"nas is up at another address, {NEW}{because} ({LOG})"


@pytest.mark.parametrize(
    ("facts", "observed"),
    [
        (silent(lease(NAS_MAC, NEW, starts=5.0)), network()),
        (silent(lease(NAS_MAC, NEW, starts=20.0, ends=30.0)), network()),
        (silent(lease(STRANGER, NEW, starts=20.0)), network()),
        (silent(LEASE, lease(NAS_MAC, NAS_AT, starts=30.0)), network()),
        (silent(LEASE), network(leased=())),
        (silent(NAMED), network(addresses={NAS_AT: "eth0", NEW: "eth1"})),
        (served(leases=(LEASE,)), network()),
    ],
    ids=["old", "ended", "stranger", "declared again", "network boot", "second NIC", "answers"],
)
def test_other_leases_show_nothing(facts: SiteFacts, observed: SiteNetwork) -> None:
    assert moved(facts, observed) is None


def judge_nas(after: SiteFacts, observed: SiteNetwork | None = None) -> list[Judgement]:
    evidence = good(inventory=inventory(observed), before=served(), after=after)
    return [result for result in addresses_stable().judge(evidence) if result.target == "nas"]


ELSEWHERE = served().hosts["nas"].model_copy(update={"addresses": seen({"eth0": (NEW,)})})


@pytest.mark.parametrize(
    ("after", "verdict", "reason"),
    [
        (served(), "pass", f"{NAS_MAC} has {NAS_AT}"),
        (served(dynamic=()), "fail", f"loses the address {NAS_AT} when its lease ends"),
        (silent(LEASE), "fail", f"nas is up at another address, {NEW}, because"),
        (with_nas(served(), ELSEWHERE), "fail", f"nas has {NEW}; the inventory declares"),
        (silent(dynamic=(DYNAMIC_ENTRY,)), "unproven", "the addresses of nas could not be read"),
    ],
    ids=["kept", "entry lost", "moved", "other address", "silent"],
)
def test_addresses_stable_judges_a_leased_node(after: SiteFacts, verdict: str, reason: str) -> None:
    (result,) = judge_nas(after)
    assert result.verdict == verdict
    assert reason in result.reason


def test_addresses_stable_leaves_a_static_node_to_the_comparison_of_hosts() -> None:
    assert judge_nas(served(dynamic=()), network(leased=())) == []


def test_addresses_stable_is_a_default_for_a_site_of_leased_nodes() -> None:
    site = inventory()
    maas = site.maas and site.maas.model_copy(update={"host": "a1"})
    site = site.model_copy(update={"guests": {}, "maas": maas})
    assert addresses_stable() in default_invariants(site)


def guest_with(*addresses: str) -> GuestFacts:
    guest = unknown_record(GuestFacts, "api", "not read")
    return guest.model_copy(update={"interfaces": seen({NAS_MAC: addresses})})


@pytest.mark.parametrize(
    ("addresses", "expected"),
    [
        ((NEW,), NEW),
        (("192.0.2.99", NEW), NEW),
        ((NAS_AT, NEW), ""),
        (("192.0.2.99",), ""),
        (("169.254.0.7", "2001:db8::7"), ""),
    ],
    ids=["moved", "moved beside an alias", "kept", "only its alias", "no lease yet"],
)
def test_guest_has_moved_only_to_an_address_that_is_new(addresses, expected) -> None:
    before = guest_with(NAS_AT, "192.0.2.99")
    assert other_address(guest_with(*addresses), NAS_MAC, NAS_AT, before) == expected
