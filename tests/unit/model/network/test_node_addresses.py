"""A node has address findings only if a DHCP server that was read assigns its address."""

from typing import Any

import pytest

from blackstart.errors import Found
from blackstart.model.network.address_findings import evaluate_address_book
from blackstart.model.network.address_rows import address_book
from blackstart.model.network.dhcp_facts import DhcpAddressRange, DhcpFacts
from blackstart.model.network.node_address_rows import node_address_book_row
from blackstart.model.network.site_network import SiteNetwork
from blackstart.model.results.fixes import label_of
from blackstart.model.site.census import UndeclaredHostWorkloads, UndeclaredSiteWorkloads
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.observed import Observed, unknown_record
from tests.support.checks.check_runner import call, checks_in
from tests.support.invariants.drill_evidence import seen
from tests.support.sites.guest_addresses import STRANGER, entry, lease, record, reservation
from tests.support.sites.node_addresses import NAS_AT, NAS_MAC, inventory, network, served

OUTLIVES = checks_in("test_addresses")["address_outlives_a_dhcp_restart"]
RESERVED: dict[str, Any] = {
    "configured": (entry(NAS_MAC, NAS_AT),),
    "reserved": (reservation(NAS_MAC, NAS_AT),),
}
NO_LOGIN = SiteNetwork()


def problems(facts: SiteFacts, site: Inventory | None = None) -> list[tuple[str, str]]:
    """Return the kind and text of each finding, then of each gap."""
    results = evaluate_address_book(address_book(site or inventory(), facts))
    gaps = [(f"unproven {gap.kind}", gap.text) for gap in results.gaps]
    return [(finding.kind, finding.text) for finding in results.findings] + gaps


@pytest.mark.parametrize(
    ("facts", "observed", "cause"),
    [
        (served(), network(), "held only by a dynamic host entry"),
        (served(), NO_LOGIN, "held only by a dynamic host entry"),
        (served(dynamic=(), leases=(lease(NAS_MAC, NAS_AT),)), network(), "held only by a lease"),
        (served(dynamic=()), network(), f"nothing reserves {NAS_AT} for {NAS_MAC}"),
    ],
    ids=["dynamic entry", "no login", "lease", "entry already lost"],
)
def test_node_without_a_reservation_moves(
    facts: SiteFacts, observed: SiteNetwork, cause: str
) -> None:
    ((kind, text),) = problems(facts, inventory(observed))
    assert kind == "moves"
    assert text.startswith("nas will change its address")
    assert cause in text


def test_check_blocks_a_reboot_of_the_node_and_of_the_node_of_maas() -> None:
    with pytest.raises(Found) as error:
        call(OUTLIVES, {"node_or_guest": "nas", "facts": served(), "inventory": inventory()})
    assert error.value.harms == ("cold-start", "reboot:a2", "reboot:nas")
    assert error.value.touches == ("a2", "nas")  # or a reboot of a2 would count it as unrelated
    assert label_of(error.value.fix) == "fix"


def test_check_skips_a_static_node() -> None:
    site = inventory(network(leased=()))
    with pytest.raises(pytest.skip.Exception, match="static address"):
        call(OUTLIVES, {"node_or_guest": "nas", "facts": served(), "inventory": site})


POOL = "192.0.2.201"
AGREES = checks_in("test_addresses")["every_source_agrees"]
DENIED = Observed[bool](source="ssh", error="no permission to read /etc/netplan/01.yaml")


def beside_lease(is_saved: Observed[bool], nic: str = "eth0", leased=(POOL,)) -> Inventory:
    addresses = {NAS_AT: "eth0", POOL: nic}
    return inventory(network(addresses=addresses, leased=leased, is_address_saved=is_saved))


@pytest.mark.parametrize("leased", [(POOL,), ()], ids=["with a lifetime", "without"])
def test_unsaved_address_beside_another_lease_blocks_the_reboot(leased: tuple[str, ...]) -> None:
    site = beside_lease(seen(False), leased=leased)
    facts = served(dynamic=(), leases=() if leased else (lease(NAS_MAC, POOL),))
    assert [kind for kind, _ in problems(facts, site)] == ["disagrees"]
    with pytest.raises(Found, match=f"only until its next boot: DHCP has leased {POOL}") as error:
        call(AGREES, {"node_or_guest": "nas", "facts": facts, "inventory": site})
    assert error.value.harms == ("cold-start", "reboot:nas")
    assert label_of(error.value.fix) == "fix"
    assert f"ip_address={NAS_AT}" in error.value.fix


@pytest.mark.parametrize(
    ("site", "shown", "kinds"),
    [
        (beside_lease(seen(True)), ("static",), []),
        (beside_lease(seen(False), nic="eth1"), ("unknown",), []),
        (beside_lease(seen(False), leased=()), ("unknown",), []),
        (beside_lease(DENIED, leased=()), ("unknown",), []),
        (beside_lease(DENIED), (), ["unproven disagrees"]),
    ],
    ids=["saved", "lease on another NIC", "no lifetime", "unreadable", "unreadable beside a lease"],
)
def test_address_is_static_only_if_it_is_saved(site, shown, kinds) -> None:
    facts = served(dynamic=(), leases=(lease(NAS_MAC, NAS_AT),))
    (cell,) = node_address_book_row(site, facts, "nas").of("configured")
    assert (cell.says, [kind for kind, _ in problems(facts, site)]) == (shown, kinds)


def test_saved_address_reaches_other_processes_but_not_the_stored_facts() -> None:
    host = UndeclaredHostWorkloads(network=network(is_address_saved=seen(False)).hosts["nas"])
    census = UndeclaredSiteWorkloads(hosts={"nas": host})
    assert UndeclaredSiteWorkloads.model_validate_json(census.model_dump_json()) == census
    facts = SiteFacts(taken_at=0.0, undeclared_at_start=census)
    assert "is_address_saved" not in facts.model_dump_json()


def test_node_that_dhcp_would_give_another_address_disagrees() -> None:
    facts = served(dynamic=(), configured=(entry(NAS_MAC, "192.0.2.21"),))
    assert [kind for kind, _ in problems(facts)] == ["disagrees", "moves"]


UNREAD = served().model_copy(update={"dhcp": {"far": unknown_record(DhcpFacts, "ssh", "denied")}})


@pytest.mark.parametrize(
    ("facts", "observed"),
    [
        (served(**RESERVED), network()),
        (served(**RESERVED, leases=(lease(NAS_MAC, "192.0.2.100"),)), network()),
        (served(**RESERVED, dynamic=(entry(STRANGER, NAS_AT),)), network()),
        (served(dynamic=(entry(NAS_MAC, "192.0.2.21"),)), network(leased=())),
        (served(), network(leased=())),
        (served(), network(addresses={"10.0.2.15": "eth0"}, leased=("10.0.2.15",))),
        (served(dynamic=()), network(addresses={NAS_AT: "wg0"}, macs={})),
        (served(dynamic=()), NO_LOGIN),
        (served(dynamic=(), subnets=seen(())), network()),
        (served(dynamic=(), configured=(entry(NAS_MAC, "nas.example.org"),)), network()),
        (
            served(dynamic=(), configured=(entry(at=NAS_AT).model_copy(update={"mac": None}),)),
            network(),
        ),
        (UNREAD, network()),
    ],
    ids=[
        *("reserved while dhcpd ran", "old lease", "port of a bond", "static with an old entry"),
        *("static", "NAT", "VPN", "unknown", "leased by a router", "entry with a host name"),
        *("entry by client identifier", "server not read"),
    ],
)
def test_node_raises_no_false_alarm(facts: SiteFacts, observed: SiteNetwork) -> None:
    results = evaluate_address_book(address_book(inventory(observed), facts))
    assert [item for item in (*results.findings, *results.gaps) if item.subject == "nas"] == []


def test_node_in_the_dynamic_range_has_one_finding_with_a_next_step() -> None:
    facts = served(dynamic=(), leases=(lease(NAS_MAC, NAS_AT),))
    pool = seen((DhcpAddressRange(first="192.0.2.20", last="192.0.2.30"),))
    facts.dhcp["far"] = facts.dhcp["far"].model_copy(update={"ranges": pool})
    (finding,) = evaluate_address_book(address_book(inventory(), facts)).findings
    assert (finding.kind, finding.subject) == ("in a range", "nas")
    assert "move the node out of it" in finding.fix


def test_records_of_a_second_nic_of_a_node_are_no_orphans() -> None:
    facts = served(
        configured=RESERVED["configured"],
        reserved=(*RESERVED["reserved"], reservation(STRANGER, "192.0.2.22")),
        dns_records=seen((record("nas.lab.test", "192.0.2.23"),)),
    )
    assert [kind for kind, _ in problems(facts)] == ["orphan"]
    observed = network(
        addresses={NAS_AT: "eth0", "192.0.2.22": "eth1"}, macs={"eth0": NAS_MAC, "eth1": STRANGER}
    )
    assert problems(facts, inventory(observed)) == []
