"""Addresses and routes of a dual-stack host, from the JSON of ip(8) to the comparison."""

import json

import pytest

from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.losses.grouping import group_by_cause
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subjects.addresses import (
    IPV6_DEFAULT,
    _parse_addresses,
    _parse_routes,
)

SLAAC, RENUMBERED = "2001:db8:1::a/64 dynamic", "2001:db8:2::b/64 dynamic"
DHCPV6 = "2001:db8:1::53/128 dynamic"


def state(*addresses):
    """Build a state from entries of the form ``ADDRESS/LENGTH FLAG...``."""
    entries = [
        {"local": local, "prefixlen": int(length), "scope": "global", **dict.fromkeys(flags, True)}
        for local, length, *flags in (it.replace("/", " ").split() for it in addresses)
    ]
    entries.append({"local": "192.0.2.10", "prefixlen": 24, "scope": "global"})
    output = json.dumps([{"ifname": "eth0", "addr_info": entries}])
    return HostState(addresses=Observed(source="test", value=_parse_addresses([output])))


LOST = {
    "static": (["fd00::53/64", SLAAC], [SLAAC]),
    "no router advertisement": ([SLAAC], []),
    "new interface id": ([SLAAC], ["2001:db8:1::b/64 dynamic"]),
    "new interface id and a second prefix": ([SLAAC], [RENUMBERED, "2001:db8:1::b/64 dynamic"]),
    "only temporary": ([SLAAC], [f"{RENUMBERED} temporary"]),
    "only unique local": ([SLAAC], ["fd00::a/64 dynamic"]),
    "tentative": ([SLAAC], [f"{SLAAC} tentative"]),
    "lease beside a second prefix": ([DHCPV6, SLAAC], [SLAAC, RENUMBERED]),
}


@pytest.mark.parametrize(("before", "after"), LOST.values(), ids=LOST)
def test_stable_ip_address_missing_after_a_reboot_is_reported_as_a_regression(before, after):
    (loss,) = compare(state(*before), state(*after)).lost
    assert f"address {before[0].split()[0]} on eth0 is missing" in loss.text


def test_new_temporary_ipv6_address_is_not_reported_as_a_change():
    changes = compare(*(state(SLAAC, f"2001:db8:1::{it}/64 dynamic temporary") for it in "cd"))
    assert (changes.lost, changes.warnings) == ((), ())


@pytest.mark.parametrize("remains", [[], [f"{SLAAC} deprecated"]])
def test_new_delegated_ipv6_prefix_gives_a_warning_for_each_renumbered_address(remains):
    after = state("2001:db8:2::53/128 dynamic", RENUMBERED, *remains)
    changes = compare(state(SLAAC, DHCPV6), after)
    assert changes.lost == ()
    assert [it.text.partition(" is now ")[2] for it in changes.warnings] == [
        "2001:db8:2::b/64: a new prefix was delegated",
        "2001:db8:2::53/128: a new prefix was delegated",
    ]


def test_ipv6_default_route_with_two_next_hops_is_parsed_as_one_default_route():
    hops = [{"gateway": f"fe80::{it}", "dev": "eth0"} for it in "12"]
    routes = json.dumps([{"dst": "default", "protocol": "ra", "nexthops": hops}])
    assert _parse_routes(["", routes, "", ""]) == {IPV6_DEFAULT: "eth0"}


def test_two_missing_ip_addresses_are_reported_as_separate_problems():
    before = state("fd00::53/64", SLAAC)
    assert len(group_by_cause(compare(before, state()).lost, before)) == 2


def test_missing_route_that_banned_a_single_ip_is_only_a_warning():
    routes = {"unreachable 203.0.113.7": "", "blackhole 10.0.0.0/8": ""}
    changes = compare(*(HostState(routes=Observed(source="test", value=it)) for it in (routes, {})))
    assert [it.before for it in changes.warnings] == ["unreachable 203.0.113.7"]
    assert [it.before for it in changes.lost] == ["blackhole 10.0.0.0/8"]


def test_addresses_are_parsed_from_the_output_of_busybox():
    addresses = _parse_addresses(
        (
            r"1: lo    inet 127.0.0.1/8 scope host lo\  valid_lft forever",
            r"2: eth0    inet 192.0.2.10/24 brd 192.0.2.255 scope global eth0\  valid_lft",
            r"2: eth0    inet 192.0.2.11/24 scope global secondary eth0\  valid_lft forever",
            r"2: eth0    inet6 2001:db8::1/64 scope global secondary dynamic \  valid_lft 9sec",
            r"2: eth0    inet6 2001:db8::2/64 scope global dynamic \  valid_lft 9sec",
            r"3: tun0    inet 198.51.100.1 peer 198.51.100.2/32 scope global tun0\  valid_lft",
        )
    )
    assert {address: (link.name, link.dynamic) for address, link in addresses.items()} == {
        "192.0.2.10/24": ("eth0", False),
        "192.0.2.11/24": ("eth0", False),
        "2001:db8::2/64": ("eth0", True),
        "198.51.100.1/32": ("tun0", False),
    }
