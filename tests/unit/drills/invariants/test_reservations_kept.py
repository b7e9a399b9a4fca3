"""Tests that drills compare the address each DHCP client would get, not the entries behind it."""

from datetime import date

import pytest

from blackstart.drills.invariants import addresses_stable, nothing_else_changed, reservations_kept
from blackstart.model.network.dhcp_facts import DhcpFacts, DhcpHostEntry
from blackstart.model.snapshots.differences import compare
from tests.support.invariants.drill_evidence import MACS
from tests.support.invariants.reservations_kept import (
    CONFIGURED,
    DYNAMIC,
    UNREADABLE,
    drill,
    server,
)


def test_dhcp_reservation_check_passes_when_only_a_duplicate_omapi_entry_disappears() -> None:
    evidence = drill(server((CONFIGURED,), (DYNAMIC,)), server((CONFIGURED,)))
    assert [it.verdict for it in reservations_kept().judge(evidence)] == ["pass"]
    changes = (it for it in compare(evidence.before, evidence.after) if it.path.startswith("dhcp/"))
    assert {it.klass for it in changes if not it.unread} == {"volatile"}


@pytest.mark.parametrize(
    ("before", "after", "cause"),
    [
        (server((), (DYNAMIC,)), server(), "added over OMAPI"),
        (server((CONFIGURED,)), server(), "dhcpd.conf line 7"),
        (
            server((CONFIGURED,)),
            server((CONFIGURED,), (DhcpHostEntry(name="box-eth0", deleted=True, line=1),)),
            "reserves none",
        ),
        (
            server((), (DYNAMIC,)),
            server((CONFIGURED.model_copy(update={"addresses": ("192.0.2.9",)}),)),
            "gives it 192.0.2.9",
        ),
    ],
    ids=["omapi-only", "hand-edit", "deleted", "other-address"],
)
def test_lost_dhcp_reservation_fails_even_though_the_guest_still_has_the_address(
    before: DhcpFacts, after: DhcpFacts, cause: str
) -> None:
    for invariant in (reservations_kept(), addresses_stable()):
        (failed,) = (it for it in invariant.judge(drill(before, after)) if it.verdict == "fail")
        assert f"box ({MACS['box']}) loses the address 192.0.2.61" in failed.reason
        assert cause in failed.reason


def test_lost_dhcp_reservation_of_an_undeclared_client_fails_unless_allowlisted() -> None:
    mac = "52:54:00:00:00:99"
    before = server((), (DYNAMIC.model_copy(update={"mac": mac, "addresses": ("192.0.2.99",)}),))
    (judged,) = reservations_kept().judge(drill(before, server()))
    assert (judged.verdict, judged.reason.split()[0]) == ("fail", mac)
    tolerate = [{"path": f"dhcp/a2/addresses/{mac}", "reason": "retired", "until": "2099-01-01"}]
    (judged,) = reservations_kept().judge(drill(before, server(), tolerate=tolerate))
    assert judged.verdict == "pass"


@pytest.mark.parametrize(
    ("path", "before", "verdict"),
    [
        ("dhcp/a2/recorded", server((), (DYNAMIC,)), "pass"),
        ("dhcp/*/recorded/nh*", server((), (DYNAMIC,)), "pass"),
        ("dhcp/a2/declared/box-eth0", server((CONFIGURED,)), "pass"),
        ("dhcp/a2/declared/other", server((CONFIGURED,)), "fail"),
        ("dhcp/a1/recorded", server((), (DYNAMIC,)), "fail"),
        ("dhcp/a2/recorded", server((CONFIGURED,), (DYNAMIC,)), "fail"),
    ],
)
def test_checks_fail_for_a_missing_dhcp_reservation_unless_it_is_allowlisted(
    path: str, before: DhcpFacts, verdict: str
) -> None:
    tolerate = [{"path": path, "reason": "retired", "until": "2099-01-01"}]
    evidence = drill(before, server(), tolerate=tolerate)
    for invariant in (reservations_kept(), addresses_stable(), nothing_else_changed(date.min)):
        failed = [it for it in invariant.judge(evidence) if it.verdict == "fail"]
        assert bool(failed) == (verdict == "fail"), (invariant.name, failed)


def test_dhcp_reservation_check_is_unproven_when_the_server_is_unreadable() -> None:
    (judged,) = reservations_kept().judge(drill(server((CONFIGURED,)), UNREADABLE))
    assert judged.verdict == "unproven"
