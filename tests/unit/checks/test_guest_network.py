"""The check of guests' bridges shown green, red, unproven, and not applicable."""

from typing import Any

import pytest

from blackstart.errors import Found, Unproven
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.values.observed import unknown_record
from tests.support.checks.check_runner import call, checks_in
from tests.support.checks.guest_network_cases import RED, TAGGED, given
from tests.support.checks.host_boots import rewritten, well
from tests.support.checks.proxmox_cases import nothing_seen

CHECK = checks_in("test_guest_network")["guest_has_its_bridges"]


@pytest.mark.parametrize("card", [TAGGED, TAGGED.replace("tag=3", "tag=10"), TAGGED[:-6]])
def test_guest_bridge_check_passes_when_the_bridge_carries_the_vlan(card: str) -> None:
    call(CHECK, given(net0=card))


def test_guest_bridge_check_accepts_any_tag_on_a_non_vlan_aware_bridge() -> None:
    plain = rewritten("files", "bridge-vlan-aware yes", "bridge-fd 0")
    call(CHECK, given(plain, net0=TAGGED.replace("tag=3", "tag=77")))


@pytest.mark.parametrize(("case", "told"), RED, ids=[told for _, told in RED])
def test_guest_bridge_check_cites_etc_network_interfaces_when_a_bridge_is_misconfigured(
    case: dict[str, Any], told: str
) -> None:
    with pytest.raises(Found, match=told) as found:
        call(CHECK, case)
    assert "ssh a1: /etc/network/interfaces" in found.value.evidence


def test_guest_bridge_check_is_skipped_for_a_guest_without_a_bridge() -> None:
    with pytest.raises(pytest.skip.Exception, match="box is not connected to a bridge"):
        call(CHECK, given())


def unwritten() -> HostBootFacts:
    """A node whose network is written where nobody looked."""
    facts = well()
    nothing = facts.ifupdown_interfaces.model_copy(update={"value": ()})
    return facts.model_copy(update={"ifupdown_interfaces": nothing})


@pytest.mark.parametrize(
    "case",
    [
        given(unwritten(), net0=TAGGED),
        given(unknown_record(HostBootFacts, "ssh a1", "No route to host"), net0=TAGGED),
        {**given(net0=TAGGED), "host_boot_facts": {}},
        {**nothing_seen(), "host_boot_facts": {"a1": well()}},
    ],
    ids=["written elsewhere", "silent", "not asked", "no api"],
)
def test_guest_bridge_check_is_unproven_when_the_host_is_unreadable(case: dict[str, Any]) -> None:
    with pytest.raises(Unproven):
        call(CHECK, case)
