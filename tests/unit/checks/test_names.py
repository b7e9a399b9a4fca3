"""The check of name servers shown green, red and unproven; a blocked name is a declared one."""

from typing import Any

import pytest

from blackstart.errors import Found, Unproven
from blackstart.model.snapshots.facts import SiteFacts
from tests.support.checks.check_runner import checks_in
from tests.support.checks.dns_cases import WELL, answering, lab
from tests.support.invariants.drill_evidence import lost, seen, site

CHECK = checks_in("test_names")["name_server_gives_every_declared_name"]


def test_dns_check_passes_when_answers_match_the_inventory() -> None:
    CHECK("one", answering(**WELL), lab())


@pytest.mark.parametrize("said", ["NXDOMAIN", "NODATA", "REFUSED"])
def test_dns_check_accepts_an_empty_answer_for_a_blocked_name(said: str) -> None:
    blocked = seen((), f"dns @192.0.2.61: ads.example.net A: {said}")
    CHECK("one", answering(**{**WELL, "ads": blocked}), lab())


@pytest.mark.parametrize(
    ("change", "told"),
    [
        ({"ads": seen((), "dns: SERVFAIL")}, "ads.example.net to no address"),
        (
            {"web": seen(("192.0.2.9",), "dns")},
            "one resolves web.lab.test to 192.0.2.9 instead of 192.0.2",
        ),
        ({"web": seen((), "dns: NXDOMAIN")}, r"web.lab.test to no address .*\(dns: NXDOMAIN\)"),
        (
            {"ads": seen(("198.51.100.7",), "dns")},
            "ads.example.net to 198.51.100.7 instead of 0.0.0.",
        ),
        ({"web": seen((), "dns"), "ads": lost("dns")}, "web.lab.test to no address"),
    ],
)
def test_dns_check_fails_on_a_wrong_answer_and_names_the_guest_running_the_server(
    change: dict[str, Any], told: str
) -> None:
    with pytest.raises(Found, match=told) as found:
        CHECK("one", answering(**{**WELL, **change}), lab())
    assert found.value.touches == ("box",)


@pytest.mark.parametrize(
    ("given", "told"),
    [
        (answering(**{**WELL, "web": lost("dns @192.0.2.61", "timeout")}), "61: timeout"),
        (answering(web=WELL["web"]), "one was not queried for ads.example.net"),
    ],
)
def test_dns_check_is_unproven_when_a_query_gets_no_answer(given: SiteFacts, told: str) -> None:
    with pytest.raises(Unproven, match=told):
        CHECK("one", given, lab())


def test_dns_check_is_unproven_without_declared_names() -> None:
    with pytest.raises(Unproven, match="declares no DNS name"):
        CHECK("one", answering(**WELL), site(dns=None))
