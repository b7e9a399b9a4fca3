"""The checks of DHCP shown green, red, unproven, and not applicable."""

import json
from pathlib import Path

import pytest

from blackstart.model.snapshots.facts import Observed
from tests.support.checks.k3s_cases import CONFTEST
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import inventory_text
from tests.support.paths import ROOT

Offers = dict[str, Observed[tuple[str, ...]]]


def seen(*servers: str) -> Observed[tuple[str, ...]]:
    return Observed(source="dhcp", value=servers)


def check(
    pytester: pytest.Pytester, offers: Offers, servers: dict[str, tuple[str, str]]
) -> pytest.RunResult:
    document = json.loads(inventory_text())
    document["dhcp"] = {
        name: {"address": address, "interface": interface}
        for name, (address, interface) in servers.items()
    }
    pytester.makefile(".yaml", lab=json.dumps(document))
    told = {name: item.model_dump(mode="json") for name, item in offers.items()}
    text = json.dumps({"taken_at": 0.0, "offers": told})
    pytester.makeconftest(CONFTEST.format(text=text))
    source = Path(ROOT / "checks" / "test_dhcp.py").read_text()
    pytester.path.joinpath("test_dhcp.py").write_text(source)
    return inline_pytest.run(pytester, "--inventory", "lab.yaml", "-rs")


def test_dhcp_checks_pass_for_declared_single_and_paired_servers(pytester: pytest.Pytester) -> None:
    offers = {"eno1": seen("10.0.0.1"), "eno2": seen("10.1.0.1", "10.1.0.2")}
    servers = {"one": ("10.0.0.1", "eno1"), "a": ("10.1.0.1", "eno2"), "b": ("10.1.0.2", "eno2")}
    result = check(pytester, offers, servers)
    result.assert_outcomes(passed=6, skipped=3)
    assert result.ret == 0


def test_dhcp_check_is_unproven_when_only_the_failover_partner_offers(
    pytester: pytest.Pytester,
) -> None:
    """A failover partner may leave every new client to the other."""
    servers = {"one": ("10.0.0.1", "eno1"), "two": ("10.0.0.2", "eno1")}
    result = check(pytester, {"eno1": seen("10.0.0.1")}, servers)
    result.assert_outcomes(passed=3, failed=1, skipped=2)
    assert result.ret == 3
    result.stdout.fnmatch_lines(["*10.0.0.2 left the request to 10.0.0.1*"])


@pytest.mark.extended
def test_dhcp_checks_fail_on_silent_or_rogue_servers_and_are_unproven_without_a_request(
    pytester: pytest.Pytester,
) -> None:
    offers = {
        "eno1": seen(),
        "eno2": seen("10.1.0.1", "10.1.0.9"),
        "eno3": Observed[tuple[str, ...]](source="dhcp eno3", error="not permitted"),
    }
    servers = {
        "silent": ("10.0.0.1", "eno1"),
        "beset": ("10.1.0.1", "eno2"),
        "dark": ("10.2.0.1", "eno3"),
        "unasked": ("10.3.0.1", "eno4"),
    }
    result = check(pytester, offers, servers)
    result.assert_outcomes(passed=2, failed=8, skipped=2)
    assert result.ret == 1
    result.stdout.fnmatch_lines_random(
        [
            "*silent (10.0.0.1) offers no address (dhcp); inspect: check that the DHCP*",
            "*also offers addresses: 10.1.0.9 (dhcp); inspect: turn off that DHCP server*",
            "*dhcp eno3: not permitted*",
            "*no DHCP request was sent on eno4*",
        ]
    )
    dark = {name: servers[name] for name in ("dark", "unasked")}
    assert check(pytester, offers, dark).ret == 3


@pytest.mark.extended
def test_dhcp_checks_are_skipped_without_a_dhcp_server(pytester: pytest.Pytester) -> None:
    result = check(pytester, {}, {})
    result.assert_outcomes(skipped=3)
    result.stdout.fnmatch_lines(["*declares no DHCP server*"])
