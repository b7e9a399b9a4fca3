"""Every finding of an address book: red with both sources, green without, a gap when unread."""

from typing import Any

import pytest

from blackstart.model.network.address_findings import AddressCheckResults
from blackstart.model.network.dhcp_facts import DhcpAddressRange, DhcpFailoverState
from blackstart.model.network.maas_facts import MaasDynamicRange, MaasRackController, MaasSubnet
from blackstart.model.results.verdict import Verdict
from blackstart.model.snapshots.facts import SiteFacts
from tests.support.invariants.drill_evidence import lost, seen
from tests.support.sites.guest_addresses import (
    BOX,
    BOX_AT,
    CONF,
    LOG,
    NETWORK,
    STRANGER,
    agreeing,
    dhcp,
    entry,
    judged,
    lease,
    maas,
    record,
    reservation,
    with_guest,
)

NOWHERE: dict[str, Any] = {"reservations": seen(())}


def texts(found: AddressCheckResults, kind: str) -> list[str]:
    return [str(item) for item in found.findings if item.kind == kind]


def gaps(found: AddressCheckResults, kind: str) -> list[str]:
    return [item.text for item in found.gaps if item.kind == kind]


def served(maas_changes: dict[str, Any] | None = None, **changes: Any) -> SiteFacts:
    return agreeing(dhcp={"far": dhcp(**changes)}, maas=maas(**(maas_changes or {})))


def test_ip_address_audit_passes_when_inventory_dhcp_dns_and_guests_agree() -> None:
    found = judged()
    assert (found.findings, found.gaps, found.verdict) == ((), (), Verdict.PASS)


def test_ip_address_mismatch_fails_and_names_both_addresses_and_their_sources() -> None:
    facts = with_guest("box", interfaces=seen({BOX: ("192.0.2.7",)}, "api agent"))
    found = judged(facts)
    assert texts(found, "disagrees") == [
        f"box is declared at {BOX_AT} for {BOX} (inventory), but 'seen' shows 192.0.2.7 (api agent)"
    ]
    assert found.verdict is Verdict.FAIL


def test_ip_address_audit_is_unproven_when_the_guest_agent_is_unreadable() -> None:
    found = judged(with_guest("box", interfaces=lost("api agent", "no agent")))
    assert gaps(found, "disagrees") == ["box: 'seen' could not be read: no agent (api agent)"]
    assert found.verdict is Verdict.UNPROVEN


def test_ip_address_mismatch_fails_the_audit_even_when_another_source_is_unreadable() -> None:
    facts = with_guest("box", interfaces=seen({BOX: ("192.0.2.7",)}), config=lost())
    assert judged(facts).verdict is Verdict.FAIL


def test_ip_address_audit_without_guests_is_unproven_unless_a_node_has_its_address() -> None:
    only_nodes = {"guests": {}, "compose": {}, "services": {}, "mounts": {}, "certificates": {}}
    assert judged(**only_nodes, dns=None, maas=None).verdict is Verdict.PASS
    assert judged(agreeing(hosts={}), **only_nodes, dns=None, maas=None).verdict is Verdict.UNPROVEN


DYNAMIC = entry(dynamic=True, line=12)


@pytest.mark.parametrize(
    ("facts", "rests"),
    [
        (
            served(
                NOWHERE,
                configured_host_entries=seen(()),
                lease_file_host_entries=seen((DYNAMIC,), LOG),
            ),
            f"{BOX_AT} is held only by a dynamic host entry ({LOG} line 12)",
        ),
        (
            served(NOWHERE, configured_host_entries=seen(()), leases=seen((lease(),), LOG)),
            f"{BOX_AT} is held only by a lease ({LOG})",
        ),
        (served(NOWHERE, configured_host_entries=seen(())), f"nothing reserves {BOX_AT} for {BOX}"),
    ],
)
def test_guest_whose_address_will_change_at_dhcpd_restart_is_reported(
    facts: SiteFacts, rests: str
) -> None:
    assert texts(judged(facts), "moves") == [
        f"box will change its address when dhcpd next starts: {rests}, "
        "so the guest will get an address from "
        f"192.0.2.100-192.0.2.150; reserve {BOX_AT} for {BOX} in MAAS, "
        "or configure a static address in the guest"
    ]


@pytest.mark.parametrize(
    "facts",
    [
        agreeing(),
        served(lease_file_host_entries=seen((DYNAMIC,))),
        served(lease_file_host_entries=lost()),
        with_guest("box", config=lost()),
    ],
    ids=["both", "a dynamic one beside it", "lease file unread", "unread"],
)
def test_guest_with_a_persistent_address_gets_no_warning_that_its_address_will_change(
    facts: SiteFacts,
) -> None:
    found = judged(facts)
    assert texts(found, "moves") == []
    assert gaps(found, "moves") == []


def held(kind: str, mac: str | None, ip: str = BOX_AT) -> dict[str, Any]:
    found = reservation(mac, ip).model_copy(update={"kind": kind})
    return {"reservations": seen((found,), "maas")}


POOL = seen((DhcpAddressRange(first=BOX_AT, last="192.0.2.70"),), CONF)
ELSEWHERE = seen(
    (
        MaasSubnet(
            id=1,
            name="far",
            cidr="198.51.100.0/24",
            managed=True,
            dhcp_on=True,
            racks=("r1", "r2"),
            gateway=None,
            dns_servers=(),
        ),
    )
)


@pytest.mark.parametrize(
    ("facts", "first"),
    [
        (
            served(held("ipaddress", None), configured_host_entries=seen(())),
            f"release the reservation of {BOX_AT} that has no MAC",
        ),
        (
            served(held("reservedip", BOX, "192.0.2.90"), configured_host_entries=seen(())),
            "delete the reserved IP 192.0.2.90 of this MAC",
        ),
        (
            served(held("static-link", STRANGER), configured_host_entries=seen(())),
            f"have MAAS release the static-link for {STRANGER} if nothing there uses the address",
        ),
        (
            served(NOWHERE, configured_host_entries=seen(()), ranges=POOL),
            f"shrink the dynamic range {BOX_AT}-192.0.2.70 to exclude it",
        ),
        (
            served({**NOWHERE, "subnets": ELSEWHERE}, configured_host_entries=seen(())),
            "add the address's subnet to MAAS",
        ),
    ],
)
def test_suggested_fix_removes_the_conflicting_maas_record_before_reserving_the_address(
    facts: SiteFacts, first: str
) -> None:
    """Each is answered with 400 (recorded of 3.6.5)."""
    (text,) = texts(judged(facts), "moves")
    fix = f"; {first}, then reserve {BOX_AT} for {BOX} in MAAS"
    fix += ", or configure a static address in the guest"
    assert text.endswith(fix)


def test_dhcp_pool_lease_is_not_reported_as_lost_at_a_dhcpd_restart() -> None:
    """MAAS takes host entries out of the lease file, and leaves the leases."""
    found = judged(
        served(NOWHERE, configured_host_entries=seen(()), leases=seen((lease(),)), ranges=POOL)
    )
    assert texts(found, "moves") == []
    assert texts(found, "in a range")


def test_reservation_in_a_subnet_without_maas_dhcp_is_unproven() -> None:
    found = judged(served(subnet("r1", on=False), configured_host_entries=seen(())))
    assert texts(found, "disagrees") == []
    (gap,) = gaps(found, "moves")
    assert f"MAAS reserves the address, but serves no DHCP in {NETWORK}; if the guest sets" in gap
    assert "not_applicable: [{check: address_outlives_a_dhcp_restart, targets: [box]" in gap


LINK = {"kind": "static-link"}


def test_addresses_used_by_maas_itself_are_not_reported_as_stale_records() -> None:
    """A controller has a link, its management controller one without a card."""
    held = (
        reservation(),
        reservation(STRANGER, "192.0.2.90").model_copy(update=LINK),
        reservation(None, "192.0.2.91").model_copy(update=LINK),
        reservation(None, "192.0.2.92").model_copy(update={"kind": "ipaddress"}),
    )
    named = {"dns_records": seen((record("photos.lab.test", "192.0.2.92"),))}
    conf = seen((entry(), entry(STRANGER, "192.0.2.90")), CONF)
    found = judged(
        served({"reservations": seen(held, "maas"), **named}, configured_host_entries=conf)
    )
    assert (texts(found, "orphan"), gaps(found, "orphan")) == ([], [])
    found = judged(served({"reservations": seen(held, "maas"), "dns_records": seen(())}))
    assert [text.partition(" has ")[0] for text in texts(found, "orphan")] == ["192.0.2.92"]


def test_dhcp_host_entries_are_not_reported_as_stale_when_maas_reservations_are_unreadable() -> (
    None
):
    conf = seen((entry(), entry(STRANGER, "192.0.2.90")), CONF)
    found = judged(
        served({"reservations": lost("maas", "no privilege")}, configured_host_entries=conf)
    )
    assert (texts(found, "orphan"), len(gaps(found, "orphan"))) == ([], 1)


def two_links(**box: Any) -> SiteFacts:
    """MAAS has two addresses for the card of box; DHCP gives the first, the other is declared."""
    held = tuple(reservation(ip=ip).model_copy(update=LINK) for ip in ("192.0.2.60", BOX_AT))
    facts = with_guest("box", **box)
    parts = {
        "dhcp": {"far": dhcp(configured_host_entries=seen((entry(at="192.0.2.60"),), CONF))},
        "maas": maas(reservations=seen(held, "maas")),
    }
    return facts.model_copy(update=parts)


def test_nic_with_two_maas_addresses_fails_the_audit_only_when_the_guest_uses_dhcp() -> None:
    inside = seen({"net0": f"virtio={BOX}"})
    assert judged(two_links(config=inside)).verdict is Verdict.PASS
    (text,) = texts(judged(two_links()), "disagrees")
    assert "'host entry (dhcpd.conf)' shows 192.0.2.60" in text
    hidden = judged(two_links(config=inside, interfaces=lost()))
    assert hidden.findings == ()
    assert "DHCP assigns 192.0.2.60 to its NIC" in gaps(hidden, "moves")[0]


def test_address_in_a_dynamic_range_is_reported_once_with_all_sources() -> None:
    pool = seen((MaasDynamicRange(subnet=1, first=BOX_AT, last="192.0.2.61"),), "maas ipranges")
    conf = seen((DhcpAddressRange(first=BOX_AT, last="192.0.2.61"),), CONF)
    (text,) = texts(judged(served({"dynamic_ranges": pool}, ranges=conf)), "in a range")
    assert f"{BOX_AT}-192.0.2.61 ({CONF}; maas ipranges)" in text


def test_single_dhcp_server_warning_names_the_ipv4_subnet_rather_than_the_ipv6_one() -> None:
    (lan,) = subnet("r1")["subnets"].value
    other = lan.model_copy(update={"cidr": "2001:db8::/64"})
    (text,) = texts(judged(served({"subnets": seen((other, lan))})), "one server")
    assert text.startswith(f"r1 is the only DHCP server of {NETWORK}")


def test_guest_with_a_static_address_passes_without_a_dhcp_reservation() -> None:
    assert not [item for item in judged(served(NOWHERE)).findings if item.subject == "far"]


@pytest.mark.parametrize(
    ("facts", "why"),
    [
        (
            served(
                {"reservations": lost("maas", "no privilege")}, configured_host_entries=seen(())
            ),
            "no privilege",
        ),
        (served(NOWHERE, configured_host_entries=lost(CONF, "line 3: damaged")), "line 3: damaged"),
        (agreeing(dhcp={}, maas=maas(**NOWHERE)), "not read"),
        (agreeing(dhcp={}, maas=None), "not read"),
    ],
)
def test_address_persistence_is_unproven_when_its_sources_are_unreadable(
    facts: SiteFacts, why: str
) -> None:
    found = judged(facts)
    assert texts(found, "moves") == []
    assert any(why in text for text in gaps(found, "moves"))


def test_reservation_on_a_non_maas_dhcp_server_counts_as_a_persistent_address() -> None:
    server = {"address": "192.0.2.63", "interface": "eth0", "guest": "lab"}
    nowhere = dhcp(configured_host_entries=seen((), CONF), leases=seen((), LOG))
    for entries, kinds in (((entry(),), []), ((), ["moves"])):
        served = {
            "far": nowhere,
            "lab": nowhere.model_copy(update={"configured_host_entries": seen(entries)}),
        }
        facts = agreeing(dhcp=served, maas=maas(reservations=seen(())))
        found = judged(facts, dhcp={"lan": server}).findings
        assert [item.kind for item in found if item.subject == "box"] == kinds


def test_address_persistence_is_unproven_without_maas_or_a_dhcp_server() -> None:
    found = judged(maas=None)
    (gap,) = gaps(found, "moves")
    assert "the inventory declares neither MAAS nor a DHCP server" in gap
    assert "not_applicable: [{check: address_outlives_a_dhcp_restart, targets: [box]" in gap
    assert {item.kind for item in found.gaps} == {"moves"}


@pytest.mark.parametrize("config", [seen({"net0": f"virtio={BOX}"}), lost()])
def test_unreserved_address_set_in_the_guest_is_unproven_and_fails_if_it_is_a_dhcp_lease(
    config: Any,
) -> None:
    nothing = {"dhcp": {"far": dhcp(configured_host_entries=seen(()))}, "maas": maas(**NOWHERE)}
    leased = {
        **nothing,
        "dhcp": {"far": dhcp(configured_host_entries=seen(()), leases=seen((lease(),)))},
    }
    inside = with_guest("box", config=config)
    assert "cannot confirm" in gaps(judged(inside.model_copy(update=nothing)), "moves")[0]
    assert len(texts(judged(inside.model_copy(update=leased)), "moves")) == 1


def test_maas_reservation_missing_from_dhcpd_is_reported() -> None:
    found = judged(served(configured_host_entries=seen(())))
    assert texts(found, "moves") == []
    (text,) = texts(found, "disagrees")
    assert text.startswith(f"box is reserved at {BOX_AT} in MAAS (GET reservedips/), but the DHCP")


@pytest.mark.parametrize(
    ("facts", "subjects"),
    [
        (
            served(ranges=seen((DhcpAddressRange(first=BOX_AT, last="192.0.2.70"),), CONF)),
            ["box is declared", "far is declared"],
        ),
        (
            served(
                {"dynamic_ranges": seen((MaasDynamicRange(subnet=1, first=BOX_AT, last=BOX_AT),))}
            ),
            ["box is declared"],
        ),
        (
            served(ranges=seen((DhcpAddressRange(first="192.0.2.11", last="192.0.2.20"),), CONF)),
            ["nas is", "a1 is", "a2 is"],
        ),
    ],
)
def test_declared_address_inside_a_dynamic_range_is_reported(
    facts: SiteFacts, subjects: list[str]
) -> None:
    found = texts(judged(facts), "in a range")
    assert len(found) == len(subjects)
    assert all(any(text.startswith(subject) for text in found) for subject in subjects)
    assert all("inside the dynamic range" in text for text in found)


def test_bmc_declared_by_name_is_not_checked_against_dynamic_ranges() -> None:
    controller = {"url": "https://bmc.lab.test", "system": "1", "user": "u", "password": "env:P"}
    nodes = {
        "a1": {"address": "192.0.2.11", "api": "proxmox", "out_of_band": controller},
        "a2": {"address": "192.0.2.12", "api": "proxmox"},
        "nas": {"address": "192.0.2.20", "role": "nas"},
    }
    assert judged(nodes=nodes).verdict is Verdict.PASS


@pytest.mark.parametrize(
    ("facts", "said"),
    [
        (
            served({"reservations": seen((reservation(), reservation(STRANGER, "192.0.2.90")))}),
            f"192.0.2.90 has a reservation for {STRANGER} (GET reservedips/)",
        ),
        (
            served(configured_host_entries=seen((entry(), entry(STRANGER, "192.0.2.90")), CONF)),
            f"192.0.2.90 has a host entry for {STRANGER} ({CONF} line 7)",
        ),
        (
            served(leases=seen((lease(STRANGER, "192.0.2.90"),), LOG)),
            f"192.0.2.90 has a lease for {STRANGER} ({LOG})",
        ),
        (
            served({"dns_records": seen((record("old.lab.test", "192.0.2.90"),), "maas dns")}),
            "192.0.2.90 has a DNS record for old.lab.test (maas dns)",
        ),
    ],
)
def test_dhcp_or_dns_record_of_an_undeclared_machine_is_reported_as_possibly_stale(
    facts: SiteFacts, said: str
) -> None:
    (text,) = texts(judged(facts), "orphan")
    assert text.startswith(f"{said}, but neither is in the inventory, so the record may be stale")


@pytest.mark.parametrize(
    "facts",
    [
        agreeing(),
        served({"reservations": seen((reservation(), reservation(STRANGER, "192.0.2.20")))}),
        served(leases=seen((lease(STRANGER, "192.0.2.90", ends=-1.0),))),
        served({"dns_records": seen((record("old.lab.test", BOX_AT),))}),
        served({"dns_records": seen((record("laptop.lab.test", "192.0.2.100"),))}),
        served(lease_file_host_entries=seen((entry(STRANGER, addresses=(), deleted=True),))),
    ],
    ids=["a client's lease", "a node's", "a lease that is over", "alias", "client's name", "gone"],
)
def test_dhcp_leases_and_records_of_declared_machines_are_not_reported_as_stale(
    facts: SiteFacts,
) -> None:
    assert texts(judged(facts), "orphan") == []


def test_dhcp_reservation_of_a_declared_virtual_ip_is_not_reported_as_stale() -> None:
    facts = served({"reservations": seen((reservation(), reservation(STRANGER, "192.0.2.90")))})
    virtual = {"names": {"address": "192.0.2.90"}}
    assert texts(judged(facts, virtual_addresses=virtual), "orphan") == []
    assert len(texts(judged(facts), "orphan")) == 1


def test_stale_maas_reservation_and_its_dhcpd_host_entry_are_reported_once() -> None:
    facts = served(
        {"reservations": seen((reservation(), reservation(STRANGER, "192.0.2.90")))},
        configured_host_entries=seen((entry(), entry(STRANGER, "192.0.2.90"))),
    )
    assert len(texts(judged(facts), "orphan")) == 1


def subnet(*racks: str, on: bool = True) -> dict[str, Any]:
    found = MaasSubnet(
        id=1,
        name="lan",
        cidr=NETWORK,
        managed=True,
        dhcp_on=on,
        racks=racks,
        gateway=None,
        dns_servers=(),
    )
    return {"subnets": seen((found,), "maas subnets")}


def test_network_with_only_one_dhcp_server_gets_exactly_one_warning() -> None:
    (text,) = texts(judged(served(subnet("r1"), failover_partners=seen(()))), "one server")
    assert text.startswith(f"r1 is the only DHCP server of {NETWORK} (maas subnets)")


def test_dhcp_server_without_a_failover_peer_is_reported_as_the_only_one_despite_maas() -> None:
    (text,) = texts(judged(served(failover_partners=seen((), CONF))), "one server")
    assert text.startswith(f"far is the only DHCP server of the network of far ({CONF})")


@pytest.mark.parametrize(
    ("mine", "partner", "verdict"),
    [
        ("normal", "normal", Verdict.PASS),
        ("recover", "unknown-state", Verdict.FAIL),
        ("communications-interrupted", "normal", Verdict.FAIL),
        ("partner-down", "normal", Verdict.FAIL),
        ("normal", "shutdown", Verdict.FAIL),
        ("recover-wait", "recover", Verdict.UNPROVEN),
    ],
)
def test_dhcp_redundancy_passes_only_when_the_failover_peers_are_in_a_healthy_state(
    mine: str, partner: str, verdict: Verdict
) -> None:
    states = {"two": DhcpFailoverState(mine=mine, partner=partner)}
    found = judged(served(failover=seen(states, LOG)))
    assert found.verdict is verdict
    said = [item.text for item in (*found.findings, *found.gaps)]
    assert all(f"partner state {partner}, my state {mine}" in text for text in said)


@pytest.mark.parametrize("states", [seen({}, LOG), lost(LOG, "line 3: damaged")])
def test_dhcp_redundancy_is_unproven_when_the_failover_state_is_unknown(states: Any) -> None:
    assert judged(served(failover=states)).verdict is Verdict.UNPROVEN


def test_single_dhcp_server_warning_names_the_maas_rack_controller_by_hostname() -> None:
    rack = MaasRackController(system_id="r1", hostname="maas-1", services={})
    facts = served({**subnet("r1"), "racks": seen((rack,), "maas racks")})
    (text,) = texts(judged(facts), "one server")
    assert text.startswith(f"maas-1 is the only DHCP server of {NETWORK} (maas subnets)")


def test_subnet_with_dhcp_disabled_gets_no_single_dhcp_server_warning() -> None:
    assert texts(judged(served(subnet(on=False))), "one server") == []


LEAVE = {
    "check": "dhcp_has_a_second_server",
    "target": "home",
    "reason": "the second arrives in spring",
    "until": "1970-01-01",
}
"""The facts are of that day."""


def with_leave(facts: SiteFacts, **changes: str) -> AddressCheckResults:
    return judged(facts, accept=[{**LEAVE, **changes}])


def test_single_dhcp_server_accepted_in_the_inventory_is_listed_and_passes() -> None:
    found = with_leave(served(subnet("r1"), failover_partners=seen(())))
    assert (found.findings, found.gaps, found.verdict) == ((), (), Verdict.PASS)
    assert [str(item) for item in found.waived] == [
        f"r1 is the only DHCP server of {NETWORK} (maas subnets); "
        "accepted until 1970-01-01: the second arrives in spring"
    ]


def test_single_dhcp_server_is_a_warning_again_after_its_acceptance_expires() -> None:
    found = with_leave(served(subnet("r1"), failover_partners=seen(())), until="1969-12-31")
    (text,) = texts(found, "one server")
    assert "; this was accepted only until 1969-12-31 (the second arrives in spring)" in text
    assert (found.waived, found.verdict) == ((), Verdict.PASS)


def test_accepting_a_single_dhcp_server_hides_no_other_finding() -> None:
    """Neither what was not read, nor another finding; and with two servers there is nothing."""
    unread = with_leave(served(failover_partners=lost(CONF, "line 3: damaged")))
    assert (unread.waived, unread.verdict) == ((), Verdict.UNPROVEN)
    moving = with_leave(
        agreeing(dhcp={"far": dhcp(configured_host_entries=seen(()))}, maas=maas(**NOWHERE))
    )
    assert moving.verdict is Verdict.FAIL
    assert with_leave(agreeing()).waived == ()


@pytest.mark.parametrize(
    ("kind", "facts"),
    [
        ("in a range", served(ranges=lost(CONF, "line 3: damaged"))),
        ("in a range", served({"dynamic_ranges": lost("maas", "no privilege")})),
        ("orphan", served(leases=lost(LOG, "line 3: damaged"))),
        ("orphan", served({"dns_records": lost("maas", "no privilege")})),
        ("one server", served({"subnets": lost("maas", "no privilege")})),
        ("one server", served(failover_partners=lost(CONF, "line 3: damaged"))),
        ("orphan", agreeing(maas=None)),
        ("one server", agreeing(dhcp={})),
    ],
)
def test_unreadable_dhcp_or_maas_data_is_unproven(kind: str, facts: SiteFacts) -> None:
    found = judged(facts)
    assert len(gaps(found, kind)) == 1
    assert found.verdict is Verdict.UNPROVEN
