"""names-resolve: every server, every name, exactly the declared addresses."""

import pytest

from blackstart.drills.invariants import names_resolve
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.results.verdict import Judgement, Verdict
from tests.support.invariants.drill_evidence import good, lost, put, seen, site
from tests.support.invariants.names_resolve import BOX, BROKEN, WWW

FAIL, UNPROVEN = Verdict.FAIL, Verdict.UNPROVEN


def ns(evidence: DrillEvidence) -> Judgement:
    (judged,) = names_resolve().judge(evidence)
    return judged


def test_dns_check_passes_when_all_declared_names_resolve() -> None:
    judged = ns(good())
    assert (judged.name, judged.target, judged.verdict) == ("names-resolve", "ns", Verdict.PASS)
    assert judged.reason == "3 names resolve; no probe failed"


def test_dns_check_passes_when_addresses_are_returned_in_another_order() -> None:
    assert ns(put(good(), "after", WWW, seen(("192.0.2.62", "192.0.2.61")))).verdict is Verdict.PASS


@pytest.mark.parametrize("name", BROKEN)
def test_dns_check_fails_on_a_wrong_or_missing_answer(name: str) -> None:
    evidence, said = BROKEN[name]
    judged = ns(evidence)
    assert (judged.verdict, judged.reason) == (FAIL, said)


UNKNOWN = {
    "no answer": (
        put(good(), "after", BOX, lost("dns ns", "timeout")),
        "the answer of DNS server ns for box.lab.test could not be read: timeout (dns ns)",
    ),
    "not asked": (
        put(good(), "after", BOX, None),
        "the answer of DNS server ns for box.lab.test could not be read: no data was collected",
    ),
    "no answer before": (
        put(good(), "before", BOX, lost("dns ns", "timeout")),
        "the answer of DNS server ns for box.lab.test before the fault could not be read: timeout",
    ),
    "not asked before": (
        put(good(), "before", BOX, None),
        "the answer of DNS server ns for box.lab.test before the fault could not be read: not "
        "queried",
    ),
    "wrong before already": (
        put(put(good(), "before", BOX, seen(())), "after", BOX, seen(())),
        "ns already resolved box.lab.test to no address before the fault; the inventory declares "
        "192.0.2.61",
    ),
    "no samples": (good(probe_series=()), "dns/ns was not probed during the drill"),
}


@pytest.mark.parametrize("name", UNKNOWN)
def test_dns_check_is_unproven_when_query_results_are_missing(name: str) -> None:
    evidence, said = UNKNOWN[name]
    judged = ns(evidence)
    assert (judged.verdict, judged.reason) == (UNPROVEN, said)


def test_dns_check_fails_for_a_newly_broken_name_even_if_another_was_broken_before() -> None:
    evidence = put(good(), "before", BOX, seen(()))
    judged = ns(put(evidence, "after", WWW, seen((), "dns")))
    assert judged.verdict is FAIL
    assert judged.reason.startswith("ns resolves www.lab.test to no address (dns)")


def test_dns_check_gives_a_separate_verdict_for_each_dns_server() -> None:
    servers = {
        "ns": {"address": "192.0.2.62"},
        "second": {"address": "192.0.2.63"},
    }
    names = {"box.lab.test": {"addresses": ["192.0.2.61"]}}
    inventory = site(dns={"servers": servers, "names": names})
    judged = names_resolve().judge(good(inventory=inventory))
    assert [(item.target, item.verdict) for item in judged] == [
        ("ns", Verdict.PASS),
        ("second", UNPROVEN),
    ]


@pytest.mark.parametrize("dns", [None, {"servers": {}, "names": {}}])
def test_dns_check_is_unproven_without_declared_servers_or_names(dns: object) -> None:
    judged = ns(good(inventory=site(dns=dns)))
    assert judged.verdict is UNPROVEN
    assert judged.reason == "the inventory declares no DNS server, or no name to resolve"
