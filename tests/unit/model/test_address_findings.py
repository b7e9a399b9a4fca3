"""Every finding of an address book: red with both sources, green without, a gap when unread."""

from __future__ import annotations

from typing import Any

import pytest

from blackstart.model.address_findings import Judged
from blackstart.model.dhcp_facts import AddressRange, FailoverState
from blackstart.model.facts import SiteFacts
from blackstart.model.maas_facts import DynamicRange, RackController, Subnet
from blackstart.model.verdict import Verdict
from tests.unit.guest_addresses import (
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
from tests.unit.invariants.site import lost, seen

NOWHERE: dict[str, Any] = {"reservations": seen(())}


def texts(found: Judged, kind: str) -> list[str]:
    return [str(item) for item in found.findings if item.kind == kind]


def gaps(found: Judged, kind: str) -> list[str]:
    return [item.text for item in found.gaps if item.kind == kind]


def served(maas_changes: dict[str, Any] | None = None, **changes: Any) -> SiteFacts:
    return agreeing(dhcp={"far": dhcp(**changes)}, maas=maas(**(maas_changes or {})))


def test_a_site_in_which_all_agree_has_no_finding_and_no_gap() -> None:
    found = judged()
    assert (found.findings, found.gaps, found.verdict) == ((), (), Verdict.PASS)


def test_a_disagreement_names_both_sides_and_their_sources() -> None:
    facts = with_guest("box", interfaces=seen({BOX: ("192.0.2.7",)}, "api agent"))
    found = judged(facts)
    assert texts(found, "disagrees") == [
        f"box is declared at {BOX_AT} for {BOX} (inventory), but 'seen' shows 192.0.2.7 (api agent)"
    ]
    assert found.verdict is Verdict.FAIL


def test_what_was_not_read_is_a_gap_and_no_pass() -> None:
    found = judged(with_guest("box", interfaces=lost("api agent", "no agent")))
    assert gaps(found, "disagrees") == ["box: 'seen' could not be read: no agent (api agent)"]
    assert found.verdict is Verdict.UNPROVEN


def test_a_finding_outranks_a_gap() -> None:
    facts = with_guest("box", interfaces=seen({BOX: ("192.0.2.7",)}), config=lost())
    assert judged(facts).verdict is Verdict.FAIL


def test_no_guest_is_no_proof() -> None:
    found = judged(
        guests={}, dns=None, compose={}, services={}, mounts={}, certificates={}, maas=None
    )
    assert found.verdict is Verdict.UNPROVEN


DYNAMIC = entry(dynamic=True, line=12)


@pytest.mark.parametrize(
    ("facts", "rests"),
    [
        (
            served(NOWHERE, declared=seen(()), recorded=seen((DYNAMIC,), LOG)),
            f"{BOX_AT} is held only by a dynamic host entry ({LOG} line 12)",
        ),
        (
            served(NOWHERE, declared=seen(()), leases=seen((lease(),), LOG)),
            f"{BOX_AT} is held only by a lease ({LOG})",
        ),
        (served(NOWHERE, declared=seen(())), f"nothing reserves {BOX_AT} for {BOX}"),
    ],
)
def test_a_guest_that_will_move_is_told_before_it_does(facts: SiteFacts, rests: str) -> None:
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
        served(recorded=seen((DYNAMIC,))),
        served(recorded=lost()),
        with_guest("box", config=lost()),
    ],
    ids=["both", "a dynamic one beside it", "lease file unread", "unread"],
)
def test_a_guest_whose_address_outlives_a_restart_is_not_told_to_move(facts: SiteFacts) -> None:
    found = judged(facts)
    assert texts(found, "moves") == []
    assert gaps(found, "moves") == []


def held(kind: str, mac: str | None, ip: str = BOX_AT) -> dict[str, Any]:
    found = reservation(mac, ip).model_copy(update={"kind": kind})
    return {"reservations": seen((found,), "maas")}


POOL = seen((AddressRange(first=BOX_AT, last="192.0.2.70"),), CONF)
ELSEWHERE = seen(
    (
        Subnet(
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
            served(held("ipaddress", None), declared=seen(())),
            "release the reservation that has no MAC "
            f"(maas ADMIN ipaddresses release ip={BOX_AT} force=true)",
        ),
        (
            served(held("reservedip", BOX, "192.0.2.90"), declared=seen(())),
            "delete the reserved IP 192.0.2.90 of this MAC",
        ),
        (
            served(held("static-link", STRANGER), declared=seen(())),
            f"have MAAS release the static-link for {STRANGER} if nothing there uses the address",
        ),
        (
            served(NOWHERE, declared=seen(()), ranges=POOL),
            f"shrink the dynamic range {BOX_AT}-192.0.2.70 to exclude it",
        ),
        (
            served({**NOWHERE, "subnets": ELSEWHERE}, declared=seen(())),
            "add the address's subnet to MAAS",
        ),
    ],
)
def test_what_maas_would_refuse_is_put_right_first(facts: SiteFacts, first: str) -> None:
    """Each is answered with 400 (recorded of 3.6.5)."""
    (text,) = texts(judged(facts), "moves")
    fix = f"; {first}, then reserve {BOX_AT} for {BOX} in MAAS"
    fix += ", or configure a static address in the guest"
    assert text.endswith(fix)


def test_a_lease_of_a_pool_outlives_a_restart() -> None:
    """MAAS takes host entries out of the lease file, and leaves the leases."""
    found = judged(served(NOWHERE, declared=seen(()), leases=seen((lease(),)), ranges=POOL))
    assert texts(found, "moves") == []
    assert texts(found, "in a range")


def test_a_reservation_where_maas_serves_no_dhcp_gives_nothing() -> None:
    found = judged(served(subnet("r1", on=False), declared=seen(())))
    assert texts(found, "disagrees") == []
    (gap,) = gaps(found, "moves")
    assert f"MAAS reserves the address, but serves no DHCP in {NETWORK}; if the guest sets" in gap
    assert "not_applicable: [{check: address_outlives_a_dhcp_restart, targets: [box]" in gap


LINK = {"kind": "static-link"}


def test_what_maas_itself_uses_is_no_orphan() -> None:
    """A controller has a link, its management controller one without a card."""
    held = (
        reservation(),
        reservation(STRANGER, "192.0.2.90").model_copy(update=LINK),
        reservation(None, "192.0.2.91").model_copy(update=LINK),
        reservation(None, "192.0.2.92").model_copy(update={"kind": "ipaddress"}),
    )
    named = {"dns_records": seen((record("photos.lab.test", "192.0.2.92"),))}
    conf = seen((entry(), entry(STRANGER, "192.0.2.90")), CONF)
    found = judged(served({"reservations": seen(held, "maas"), **named}, declared=conf))
    assert (texts(found, "orphan"), gaps(found, "orphan")) == ([], [])
    found = judged(served({"reservations": seen(held, "maas"), "dns_records": seen(())}))
    assert [text.partition(" has ")[0] for text in texts(found, "orphan")] == ["192.0.2.92"]


def test_host_entries_are_no_orphans_where_maas_hides_whose_they_are() -> None:
    conf = seen((entry(), entry(STRANGER, "192.0.2.90")), CONF)
    found = judged(served({"reservations": lost("maas", "no privilege")}, declared=conf))
    assert (texts(found, "orphan"), len(gaps(found, "orphan"))) == ([], 1)


def two_links(**box: Any) -> SiteFacts:
    """MAAS has two addresses for the card of box; DHCP gives the first, the other is declared."""
    held = tuple(reservation(ip=ip).model_copy(update=LINK) for ip in ("192.0.2.60", BOX_AT))
    facts = with_guest("box", **box)
    parts = {
        "dhcp": {"far": dhcp(declared=seen((entry(at="192.0.2.60"),), CONF))},
        "maas": maas(reservations=seen(held, "maas")),
    }
    return facts.model_copy(update=parts)


def test_a_card_with_two_links_comes_back_unless_it_is_a_dhcp_client() -> None:
    inside = seen({"net0": f"virtio={BOX}"})
    assert judged(two_links(config=inside)).verdict is Verdict.PASS
    (text,) = texts(judged(two_links()), "disagrees")
    assert "'host entry (dhcpd.conf)' shows 192.0.2.60" in text
    hidden = judged(two_links(config=inside, interfaces=lost()))
    assert hidden.findings == ()
    assert "DHCP assigns 192.0.2.60 to its NIC" in gaps(hidden, "moves")[0]


def test_an_address_is_in_a_range_once_however_many_name_it() -> None:
    pool = seen((DynamicRange(subnet=1, first=BOX_AT, last="192.0.2.61"),), "maas ipranges")
    conf = seen((AddressRange(first=BOX_AT, last="192.0.2.61"),), CONF)
    (text,) = texts(judged(served({"dynamic_ranges": pool}, ranges=conf)), "in a range")
    assert f"{BOX_AT}-192.0.2.61 ({CONF}; maas ipranges)" in text


def test_of_two_networks_the_ipv4_one_is_told() -> None:
    (lan,) = subnet("r1")["subnets"].value
    other = lan.model_copy(update={"cidr": "2001:db8::/64"})
    (text,) = texts(judged(served({"subnets": seen((other, lan))})), "one server")
    assert text.startswith(f"r1 is the only DHCP server of {NETWORK}")


def test_a_static_guest_rests_on_nobody() -> None:
    assert not [item for item in judged(served(NOWHERE)).findings if item.subject == "far"]


@pytest.mark.parametrize(
    ("facts", "why"),
    [
        (served({"reservations": lost("maas", "no privilege")}, declared=seen(())), "no privilege"),
        (served(NOWHERE, declared=lost(CONF, "line 3: damaged")), "line 3: damaged"),
        (agreeing(dhcp={}, maas=maas(**NOWHERE)), "not read"),
        (agreeing(dhcp={}, maas=None), "not read"),
    ],
)
def test_what_keeps_an_address_is_a_gap_when_nobody_could_say(facts: SiteFacts, why: str) -> None:
    found = judged(facts)
    assert texts(found, "moves") == []
    assert any(why in text for text in gaps(found, "moves"))


def test_beside_maas_another_server_may_reserve_an_address() -> None:
    server = {"address": "192.0.2.63", "interface": "eth0", "guest": "lab"}
    nowhere = dhcp(declared=seen((), CONF), leases=seen((), LOG))
    for entries, kinds in (((entry(),), []), ((), ["moves"])):
        served = {"far": nowhere, "lab": nowhere.model_copy(update={"declared": seen(entries)})}
        facts = agreeing(dhcp=served, maas=maas(reservations=seen(())))
        found = judged(facts, dhcp={"lan": server}).findings
        assert [item.kind for item in found if item.subject == "box"] == kinds


def test_without_maas_it_is_a_gap_who_gives_a_guest_its_address() -> None:
    found = judged(maas=None)
    (gap,) = gaps(found, "moves")
    assert "the inventory declares neither MAAS nor a DHCP server" in gap
    assert "not_applicable: [{check: address_outlives_a_dhcp_restart, targets: [box]" in gap
    assert {item.kind for item in found.gaps} == {"moves"}


@pytest.mark.parametrize("config", [seen({"net0": f"virtio={BOX}"}), lost()])
def test_a_guest_that_is_set_inside_is_a_gap_unless_dhcp_knows_it(config: Any) -> None:
    nothing = {"dhcp": {"far": dhcp(declared=seen(()))}, "maas": maas(**NOWHERE)}
    leased = {**nothing, "dhcp": {"far": dhcp(declared=seen(()), leases=seen((lease(),)))}}
    inside = with_guest("box", config=config)
    assert "cannot confirm" in gaps(judged(inside.model_copy(update=nothing)), "moves")[0]
    assert len(texts(judged(inside.model_copy(update=leased)), "moves")) == 1


def test_a_reservation_that_the_server_does_not_give_is_told() -> None:
    found = judged(served(declared=seen(())))
    assert texts(found, "moves") == []
    (text,) = texts(found, "disagrees")
    assert text.startswith(f"box is reserved at {BOX_AT} in MAAS (GET reservedips/), but the DHCP")


@pytest.mark.parametrize(
    ("facts", "subjects"),
    [
        (
            served(ranges=seen((AddressRange(first=BOX_AT, last="192.0.2.70"),), CONF)),
            ["box is declared", "far is declared"],
        ),
        (
            served({"dynamic_ranges": seen((DynamicRange(subnet=1, first=BOX_AT, last=BOX_AT),))}),
            ["box is declared"],
        ),
        (
            served(ranges=seen((AddressRange(first="192.0.2.11", last="192.0.2.20"),), CONF)),
            ["node nas is", "node a1 is", "node a2 is"],
        ),
    ],
)
def test_a_declared_address_inside_a_dynamic_range(facts: SiteFacts, subjects: list[str]) -> None:
    found = texts(judged(facts), "in a range")
    assert len(found) == len(subjects)
    assert all(any(text.startswith(subject) for text in found) for subject in subjects)
    assert all("inside the dynamic range" in text for text in found)


def test_a_controller_that_has_a_name_instead_of_an_address_is_in_no_range() -> None:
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
            served(declared=seen((entry(), entry(STRANGER, "192.0.2.90")), CONF)),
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
def test_a_record_of_nobody_is_an_orphan(facts: SiteFacts, said: str) -> None:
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
        served(recorded=seen((entry(STRANGER, addresses=(), deleted=True),))),
    ],
    ids=["a client's lease", "a node's", "a lease that is over", "alias", "client's name", "gone"],
)
def test_what_is_no_orphan(facts: SiteFacts) -> None:
    assert texts(judged(facts), "orphan") == []


def test_a_reservation_of_a_declared_virtual_address_is_no_orphan() -> None:
    facts = served({"reservations": seen((reservation(), reservation(STRANGER, "192.0.2.90")))})
    virtual = {"names": {"address": "192.0.2.90"}}
    assert texts(judged(facts, virtual_addresses=virtual), "orphan") == []
    assert len(texts(judged(facts), "orphan")) == 1


def test_a_reservation_and_its_host_entry_are_one_orphan() -> None:
    facts = served(
        {"reservations": seen((reservation(), reservation(STRANGER, "192.0.2.90")))},
        declared=seen((entry(), entry(STRANGER, "192.0.2.90"))),
    )
    assert len(texts(judged(facts), "orphan")) == 1


def subnet(*racks: str, on: bool = True) -> dict[str, Any]:
    found = Subnet(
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


def test_one_dhcp_server_is_a_finding_and_told_once() -> None:
    (text,) = texts(judged(served(subnet("r1"), partners=seen(()))), "one server")
    assert text.startswith(f"r1 is the only DHCP server of {NETWORK} (maas subnets)")


def test_a_server_without_a_partner_is_one_whatever_maas_says() -> None:
    (text,) = texts(judged(served(partners=seen((), CONF))), "one server")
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
def test_a_partner_counts_while_it_is_there(mine: str, partner: str, verdict: Verdict) -> None:
    states = {"two": FailoverState(mine=mine, partner=partner)}
    found = judged(served(failover=seen(states, LOG)))
    assert found.verdict is verdict
    said = [item.text for item in (*found.findings, *found.gaps)]
    assert all(f"partner state {partner}, my state {mine}" in text for text in said)


@pytest.mark.parametrize("states", [seen({}, LOG), lost(LOG, "line 3: damaged")])
def test_a_partner_of_which_nothing_is_known_is_unproven(states: Any) -> None:
    assert judged(served(failover=states)).verdict is Verdict.UNPROVEN


def test_a_rack_controller_has_its_host_name() -> None:
    rack = RackController(system_id="r1", hostname="maas-1", services={})
    facts = served({**subnet("r1"), "racks": seen((rack,), "maas racks")})
    (text,) = texts(judged(facts), "one server")
    assert text.startswith(f"maas-1 is the only DHCP server of {NETWORK} (maas subnets)")


def test_a_network_without_dhcp_needs_no_server() -> None:
    assert texts(judged(served(subnet(on=False))), "one server") == []


LEAVE = {
    "check": "dhcp_has_a_second_server",
    "target": "home",
    "reason": "the second arrives in spring",
    "until": "1970-01-01",
}
"""The facts are of that day."""


def with_leave(facts: SiteFacts, **changes: str) -> Judged:
    return judged(facts, accept=[{**LEAVE, **changes}])


def test_one_server_that_the_owner_accepts_is_told_and_no_finding() -> None:
    found = with_leave(served(subnet("r1"), partners=seen(())))
    assert (found.findings, found.gaps, found.verdict) == ((), (), Verdict.PASS)
    assert [str(item) for item in found.waived] == [
        f"r1 is the only DHCP server of {NETWORK} (maas subnets); "
        "accepted until 1970-01-01: the second arrives in spring"
    ]


def test_one_server_is_a_finding_again_from_the_day_after() -> None:
    found = with_leave(served(subnet("r1"), partners=seen(())), until="1969-12-31")
    (text,) = texts(found, "one server")
    assert "; this was accepted only until 1969-12-31 (the second arrives in spring)" in text
    assert (found.waived, found.verdict) == ((), Verdict.FAIL)


def test_leave_for_one_server_covers_nothing_else() -> None:
    """Neither what was not read, nor another finding; and with two servers there is nothing."""
    unread = with_leave(served(partners=lost(CONF, "line 3: damaged")))
    assert (unread.waived, unread.verdict) == ((), Verdict.UNPROVEN)
    moving = with_leave(agreeing(dhcp={"far": dhcp(declared=seen(()))}, maas=maas(**NOWHERE)))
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
        ("one server", served(partners=lost(CONF, "line 3: damaged"))),
        ("orphan", agreeing(maas=None)),
        ("one server", agreeing(dhcp={})),
    ],
)
def test_a_part_of_the_site_that_was_not_read_is_a_gap(kind: str, facts: SiteFacts) -> None:
    found = judged(facts)
    assert len(gaps(found, kind)) == 1
    assert found.verdict is Verdict.UNPROVEN
