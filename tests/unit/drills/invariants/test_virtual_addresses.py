"""Virtual addresses: compared by themselves, wherever they are; held by one of their holders."""

from dataclasses import replace
from datetime import date

import pytest

from blackstart.drills.invariants import (
    addresses_stable,
    nothing_else_changed,
    virtual_addresses_held,
)
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.virtual_addresses import without_virtual
from tests.support.invariants.drill_evidence import ADDRESSES, MACS, good, lost, put, seen, site
from tests.support.invariants.virtual_addresses import (
    BROKEN,
    FAIL,
    PASS,
    UNPROVEN,
    VIP,
    held,
    moved,
    shown,
)

GROUP = "00:00:5E:00:01:33"
TODAY = date(2026, 6, 15)


def verdicts(evidence: DrillEvidence) -> dict[str, Verdict]:
    judged = (*addresses_stable().judge(evidence), *nothing_else_changed(TODAY).judge(evidence))
    return {item.target: item.verdict for item in judged}


ALL_WELL = {"box": PASS, "far": PASS, "home": PASS}


def test_virtual_ip_check_passes_when_the_ip_moves_between_its_declared_hosts() -> None:
    assert verdicts(moved()) == ALL_WELL
    assert held(moved()).verdict is PASS
    assert held(moved()).reason == f"{VIP} is held by far; before the fault it was held by box"


def test_virtual_ip_check_names_the_current_host_when_the_ip_did_not_move() -> None:
    assert held(moved(after=("box",))).reason == f"{VIP} is held by box"


def test_address_check_fails_for_both_guests_when_an_undeclared_virtual_ip_moves() -> None:
    assert verdicts(moved({})) == {"box": FAIL, "far": FAIL, "home": FAIL}


def test_address_check_fails_when_a_virtual_ip_moves_to_a_host_not_declared_for_it() -> None:
    own = {"names": {"address": VIP, "held_by": ["box"]}}
    assert verdicts(moved(own)) == {"box": PASS, "far": FAIL, "home": FAIL}


def test_virtual_ip_without_declared_hosts_may_move_to_any_host() -> None:
    evidence = moved({"ingress": {"address": VIP}})
    assert verdicts(evidence) == ALL_WELL
    (judged,) = virtual_addresses_held().judge(evidence)
    assert (judged.verdict, judged.target) == (UNPROVEN, "home")


def test_address_check_passes_when_a_vrrp_virtual_mac_moves_with_its_virtual_ip() -> None:
    own = {MACS["box"]: (ADDRESSES["box"],), GROUP: (VIP,)}
    evidence = put(moved(), "before", "guests.box.interfaces", seen(own))
    assert verdicts(evidence) == ALL_WELL
    assert verdicts(put(evidence, "after", "guests.far.interfaces", lost()))["far"] is UNPROVEN


def test_virtual_ip_check_finds_an_ip_that_moved_to_a_different_interface_of_another_node() -> None:
    evidence = put(good(), "before", "hosts.a1.addresses", seen({"vmbr0": ("192.0.2.11", VIP)}))
    two = {"vmbr0": ("192.0.2.12",), "vrrp.51": (VIP,)}
    evidence = put(evidence, "after", "hosts.a2.addresses", seen(two))
    virtual = {"names": {"address": VIP, "held_by": ["a1", "a2"]}}
    evidence = replace(evidence, inventory=site(virtual_addresses=virtual))
    assert verdicts(evidence) == ALL_WELL
    assert held(evidence).reason == f"{VIP} is held by a2; before the fault it was held by a1"


@pytest.mark.parametrize(
    ("card", "compared"),
    [("00:00:5E:00:02:33", False), ("vrrp6.51", False), ("vrrp6-2-1", False), ("eth1", True)],
)
def test_ipv6_vrrp_interfaces_are_excluded_from_the_before_and_after_comparison(
    card: str, compared: bool
) -> None:
    evidence = put(good(), "after", "hosts.a2.addresses", seen({card: ("2001:db8::53",)}))
    inventory = site(virtual_addresses={"names": {"address": "2001:db8::53"}})
    cards = without_virtual(inventory, evidence.after).hosts["a2"].addresses.value
    assert cards == ({card: ()} if compared else {})


@pytest.mark.parametrize("name", BROKEN)
def test_virtual_ip_check_fails_unless_exactly_one_host_has_the_ip(name: str) -> None:
    evidence, said = BROKEN[name]
    assert (held(evidence).verdict, held(evidence).reason) == (FAIL, said)


UNKNOWN = {
    "its only holder was not seen": (
        put(moved(after=()), "after", "guests.far.interfaces", lost("agent of far", "off")),
        "the addresses of far could not be read: off (agent of far)",
    ),
    "who else has it was not seen": (
        put(moved(), "after", "guests.box", None),
        "the addresses of box could not be read: no data was collected",
    ),
    "nobody had it before": (
        put(moved(), "before", "guests.box.interfaces", shown("box")),
        f"{VIP} was held by no host before the fault; exactly one host must have it",
    ),
    "two had it before": (
        put(moved(), "before", "guests.far.interfaces", shown("far", VIP)),
        f"{VIP} was held by box and far before the fault; exactly one host must have it",
    ),
}


@pytest.mark.parametrize("name", UNKNOWN)
def test_virtual_ip_check_is_unproven_when_interface_data_is_missing(name: str) -> None:
    evidence, said = UNKNOWN[name]
    assert (held(evidence).verdict, held(evidence).reason) == (UNPROVEN, said)
