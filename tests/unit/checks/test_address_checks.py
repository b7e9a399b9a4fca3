"""The checks of addresses, each green, red with its fix, and unproven."""

import json
from typing import Any

import pytest

from tests.support.common import inline_pytest
from tests.support.invariants.drill_evidence import document
from tests.support.paths import ROOT
from tests.support.sites.guest_addresses import MAAS

CONFTEST = """
import pytest
from tests.support.sites.guest_addresses import *
from tests.support.invariants.drill_evidence import lost, seen

@pytest.fixture(scope="session")
def facts():
    return {facts}
"""
NOWHERE = "maas=maas(reservations=seen(()))"


def check(pytester: pytest.Pytester, facts: str, name: str, **changes: Any) -> pytest.RunResult:
    site = document(**{"maas": MAAS, "mounts": {}, "compose": {}, **changes})
    pytester.makefile(".yaml", lab=json.dumps(site))
    pytester.makeconftest(CONFTEST.format(facts=facts))
    checks = (ROOT / "checks" / "test_addresses.py").read_text()
    pytester.path.joinpath("test_addresses.py").write_text(checks)
    pytester.syspathinsert(ROOT)
    return inline_pytest.run(pytester, "--inventory", "lab.yaml", "--runxfail", "-k", name)


def test_address_checks_pass_when_dhcp_dns_and_guests_agree_on_every_ip(
    pytester: pytest.Pytester,
) -> None:
    result = check(pytester, "agreeing()", "")
    result.assert_outcomes(passed=7, skipped=6)  # both checks skip the three nodes
    assert result.ret == 0


RED = [
    (
        "every_source",
        "with_guest('box', interfaces=seen({BOX: ('192.0.2.7',)}))",
        "*box is declared at 192.0.2.61*'seen' shows 192.0.2.7 (read)*",
    ),
    (
        "outlives",
        "agreeing(dhcp={'far': dhcp(configured_host_entries=seen(()), "
        "lease_file_host_entries=seen((entry(dynamic=True),)))}, "
        f"{NOWHERE})",
        "*box will change its address when dhcpd next starts*dynamic host entry*reserve "
        "192.0.2.61*",
    ),
    (
        "dynamic_range",
        "agreeing(dhcp={'far': dhcp(ranges=seen((DhcpAddressRange(first=BOX_AT, last=BOX_AT),)))})",
        "*box is declared at 192.0.2.61*inside the dynamic range 192.0.2.61-192.0.2.61*shrink*",
    ),
    (
        "left_over",
        "agreeing(dhcp={'far': dhcp(leases=seen((lease(STRANGER, '192.0.2.90'),)))})",
        "*192.0.2.90 has a lease for bc:24:11:00:00:99*declare the address under dns.names*",
    ),
    (
        "second_server",
        "agreeing(dhcp={'far': dhcp(failover_partners=seen(()))})",
        "*far is the only DHCP server*add a second rack controller*",
    ),
]


@pytest.mark.extended
@pytest.mark.parametrize(("name", "facts", "said"), RED, ids=[item[0] for item in RED])
def test_address_check_fails_and_prints_a_fix_for_each_known_ip_misconfiguration(
    pytester: pytest.Pytester, name: str, facts: str, said: str
) -> None:
    result = check(pytester, facts, name)
    assert result.ret == 1
    assert result.parseoutcomes()["failed"] == 1
    result.stdout.fnmatch_lines([said])


LEAVE = {
    **{"check": "dhcp_has_a_second_server", "target": "home"},
    "reason": "the second arrives in spring",
}
ONE_SERVER = "agreeing(dhcp={'far': dhcp(failover_partners=seen(()))})"


@pytest.mark.extended
def test_second_dhcp_server_check_is_skipped_when_the_owner_accepted_the_risk(
    pytester: pytest.Pytester,
) -> None:
    leave = {**LEAVE, "until": "2099-12-31"}
    result = check(pytester, ONE_SERVER, "second_server", accept=[leave])
    result.assert_outcomes(skipped=1)
    result.stdout.fnmatch_lines(
        [
            "*accepted in the inventory*",
            "*far is the only DHCP server*accepted until 2099-12-31: the second arrives in spring",
        ]
    )


@pytest.mark.extended
def test_second_dhcp_server_check_fails_after_the_risk_acceptance_expires(
    pytester: pytest.Pytester,
) -> None:
    leave = {**LEAVE, "until": "1969-12-31"}
    result = check(pytester, ONE_SERVER, "second_server", accept=[leave])
    result.assert_outcomes(failed=1)
    assert result.ret == 1
    result.stdout.fnmatch_lines(
        ["*only DHCP server*was accepted only until 1969-12-31*add a second*"]
    )
    result.stdout.no_fnmatch_line("*accepted in the inventory*")


UNPROVEN = [
    ("every_source", "with_guest('box', interfaces=lost())"),
    ("outlives", f"agreeing(dhcp={{}}, {NOWHERE})"),
    ("dynamic_range", "agreeing(dhcp={})"),
    ("left_over", "agreeing(maas=None)"),
    ("second_server", "agreeing(maas=None)"),
]


@pytest.mark.extended
@pytest.mark.parametrize(("name", "facts"), UNPROVEN, ids=[item[0] for item in UNPROVEN])
def test_address_checks_are_unproven_when_dhcp_dns_or_guest_data_is_unreadable(
    pytester: pytest.Pytester, name: str, facts: str
) -> None:
    result = check(pytester, facts, name)
    assert result.ret == 3
    assert "failed" in result.parseoutcomes()


@pytest.mark.extended
def test_lease_of_an_undeclared_dhcp_server_is_a_gap(pytester: pytest.Pytester) -> None:
    result = check(pytester, "agreeing()", "", maas=None)
    result.assert_outcomes(passed=2, skipped=10, failed=1)
    result.stdout.fnmatch_lines(["*no DHCP server that was read assigns the address of box*"])
