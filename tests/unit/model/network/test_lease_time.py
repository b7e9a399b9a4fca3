"""How long a lease lasts: from dhcpd's own file to the time that a drill holds, or unproven."""

import pytest

from blackstart.checking import longest_lease_s
from blackstart.drivers.dhcpd.conf import read_configuration
from blackstart.errors import Malformed, Unproven
from blackstart.model.snapshots.facts import SiteFacts
from tests.support.invariants.drill_evidence import good, lost, seen
from tests.support.sites.guest_addresses import dhcp

SUBNET = "subnet 192.0.2.0 netmask 255.255.255.0 {{ {inner} }}"


def facts(lease_s: object) -> SiteFacts:
    return good().before.model_copy(update={"dhcp": {"far": dhcp(lease_s=lease_s)}})


@pytest.mark.parametrize(
    ("text", "lease_s"),
    [
        ("default-lease-time 600;", 600),
        ("default-lease-time 600; max-lease-time 600; default-lease-time 60;", 60),
        ("default-lease-time 600; max-lease-time 7200;", 600),
        ("default-lease-time 60; " + SUBNET.format(inner="default-lease-time 900;"), 900),
        ("default-lease-time 600; group { default-lease-time 30; }", 600),
        ("max-lease-time 7200;", 7200),
        ("", 43200),
        (SUBNET.format(inner="pool { range 192.0.2.5 192.0.2.9; } default-lease-time 90;"), 90),
        ("group { default-lease-time 30; }" + SUBNET.format(inner="range 192.0.2.5;"), 43200),
        ("group { max-lease-time 30; }", 43200),
    ],
)
def test_default_lease_time_is_read_from_dhcpd_conf(text: str, lease_s: int) -> None:
    assert read_configuration(text).lease_s == lease_s


@pytest.mark.parametrize("words", ["", "0", "60s", "600 600", "06", "{ }"])
def test_invalid_lease_time_in_dhcpd_conf_raises_an_error_with_its_line_number(words: str) -> None:
    with pytest.raises(Malformed, match=r"^line 2: "):
        read_configuration(f"#\ndefault-lease-time {words};")


def test_longest_dhcp_lease_time_is_taken_from_the_dhcp_servers_configuration() -> None:
    assert longest_lease_s(facts(seen(120)), "far") == 120


@pytest.mark.parametrize(
    ("known", "guest", "said"),
    [
        (lost(error="line 3: no statement"), "far", "line 3"),
        (seen(120), "box", "the DHCP server in box was not inspected"),
        (seen(86_400), "far", "blocks DHCP for at most"),
    ],
)
def test_longest_dhcp_lease_time_is_unproven_when_the_server_config_was_not_read(
    known: object, guest: str, said: str
) -> None:
    with pytest.raises(Unproven, match=said):
        longest_lease_s(facts(known), guest)
