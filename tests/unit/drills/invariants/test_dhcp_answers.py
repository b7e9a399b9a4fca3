"""dhcp-answers: the declared server offers again in its budget, and no other does."""

from dataclasses import replace
from itertools import combinations
from typing import Any

import pytest

from blackstart.drills.invariants import dhcp_answers
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.network.dhcp_facts import DhcpLeaseTestResult
from blackstart.model.outages.subjects import guest_hosting_subject, subjects_of
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.snapshots.differences import compare, describe_uncompared_facts
from blackstart.model.snapshots.facts import Observed
from tests.support.invariants.dhcp_answers import (
    ALONE,
    BROKEN,
    DHCP,
    INVENTORY,
    NOT_READ,
    SERVER,
    TWO,
    drill,
)
from tests.support.invariants.drill_evidence import (
    When,
    good,
    lost,
    seen,
    series,
    site,
    with_series,
)

FAIL, UNPROVEN, PASS = Verdict.FAIL, Verdict.UNPROVEN, Verdict.PASS


def maas(evidence: DrillEvidence) -> Judgement:
    (judged,) = dhcp_answers().judge(evidence)
    assert judged.target == "maas"
    return judged


def test_dhcp_check_passes_when_the_server_makes_offers_again_before_the_recovery_timeout() -> None:
    judged = maas(drill())
    assert judged.verdict is PASS
    assert judged.reason == (
        "the server offers addresses, and no undeclared server does; recovered after 30s to 31s"
    )


def test_dhcp_check_passes_with_two_declared_servers_on_one_network() -> None:
    pair = site(dhcp={"maas": SERVER, "spare": {**SERVER, "address": "192.0.2.9"}})
    evidence = replace(drill(before=TWO, after=TWO), inventory=pair)
    evidence = replace(evidence, probe_series=(*evidence.probe_series, series("dhcp/spare")))
    assert {item.verdict for item in dhcp_answers().judge(evidence)} == {PASS}


def test_dhcp_check_is_unproven_for_a_failover_server_when_only_its_peer_makes_offers() -> None:
    """One that is gone is told by its own probe."""
    pair = site(dhcp={"maas": SERVER, "spare": {**SERVER, "address": "192.0.2.9"}})
    evidence = replace(drill(before=TWO, after=ALONE), inventory=pair)
    evidence = replace(evidence, probe_series=(*evidence.probe_series, series("dhcp/spare")))
    maas, spare = dhcp_answers().judge(evidence)
    assert (maas.verdict, spare.verdict) == (PASS, UNPROVEN)
    assert "may be leaving that to its partner 192.0.2.61" in spare.reason


@pytest.mark.parametrize("name", BROKEN)
def test_dhcp_check_fails_when_offers_are_missing_or_unexpected(name: str) -> None:
    evidence, said = BROKEN[name]
    judged = maas(evidence)
    assert (judged.verdict, judged.reason) == (FAIL, said)


UNKNOWN = {
    "this machine cannot ask": (
        drill(after=lost("dhcp eno1", "Operation not permitted")),
        "the DHCP offers on eno1 could not be read: Operation not permitted (dhcp eno1)",
    ),
    "not read": (
        drill(after=None),
        "the DHCP offers on eno1 could not be read: no data was collected",
    ),
    "not read before": (
        drill(before=lost("dhcp eno1")),
        "the DHCP offers on eno1 before the fault could not be read: no answer (dhcp eno1)",
    ),
    "silent before": (
        drill(before=NOT_READ),
        "DHCP server 192.0.2.61 offered no address before the fault",
    ),
    "two before": (
        drill(before=TWO, after=TWO),
        "the undeclared DHCP server 192.0.2.9 offered addresses before the fault",
    ),
    "not asked": (
        with_series(drill(), series(DHCP).model_copy(update={"samples": (), "asked": 0})),
        None,
    ),
}


@pytest.mark.parametrize("name", UNKNOWN)
def test_dhcp_check_is_unproven_when_data_on_offers_is_missing(name: str) -> None:
    evidence, said = UNKNOWN[name]
    judged = maas(evidence)
    assert judged.verdict is UNPROVEN
    assert said is None or judged.reason == said


GIVEN = DhcpLeaseTestResult(address="192.0.2.220", lease_s=600)
NOT_GIVEN = DhcpLeaseTestResult(
    refused="offered, and gave no lease: 192.0.2.61 did not answer within 6 s"
)
WITH_LEASE = site(dhcp={"maas": {**SERVER, "lease": True}})
Trial = Observed[DhcpLeaseTestResult] | None


def leased(was: Trial, now: Trial, **changes: Any) -> DrillEvidence:
    """A drill of a site that allows its server to be asked for a lease."""
    evidence = replace(drill(**changes), inventory=WITH_LEASE)
    for when, trial in (("before", was), ("after", now)):
        facts = getattr(evidence, when)
        changed = facts.model_copy(update={"trial_leases": {"maas": trial} if trial else {}})
        evidence = replace(evidence, **{when: changed})
    return evidence


WELL = seen(GIVEN, "dhcp eno1: REQUEST")
ILL = seen(NOT_GIVEN, "dhcp eno1: REQUEST")
LEASES = {
    "given": (
        leased(WELL, WELL),
        PASS,
        "the server offers, grants and renews leases, and no undeclared server does; "
        "recovered after 30s to 31s",
    ),
    "no longer given": (
        leased(WELL, ILL),
        FAIL,
        "the test lease from 192.0.2.61 failed: offered, and gave no lease: 192.0.2.61 did not "
        "answer within 6 s "
        "(dhcp eno1: REQUEST)",
    ),
    "not given before": (
        leased(ILL, ILL),
        UNPROVEN,
        "the test lease from 192.0.2.61 failed before the fault: offered, and gave no lease: "
        "192.0.2.61 did not answer within 6 s",
    ),
    "given only after": (
        leased(ILL, WELL),
        UNPROVEN,
        "the test lease from 192.0.2.61 failed before the fault: offered, and gave no lease: "
        "192.0.2.61 did not answer within 6 s",
    ),
    "not known": (
        leased(WELL, lost("dhcp eno1", "this machine cannot ask: Operation not permitted")),
        UNPROVEN,
        "the test lease from maas could not be read: this machine cannot ask: Operation not "
        "permitted (dhcp eno1)",
    ),
    "not known before": (
        leased(lost("dhcp eno1"), WELL),
        UNPROVEN,
        "the test lease from maas before the fault could not be read: no answer (dhcp eno1)",
    ),
    "nobody tried": (
        leased(WELL, None),
        UNPROVEN,
        "the test lease from maas could not be read: no data was collected",
    ),
    "no longer given, and nobody knows who offers": (
        leased(WELL, ILL, after=lost()),
        FAIL,
        "the test lease from 192.0.2.61 failed: offered, and gave no lease: 192.0.2.61 did not "
        "answer within 6 s "
        "(dhcp eno1: REQUEST)",
    ),
}


@pytest.mark.parametrize("name", LEASES)
def test_dhcp_check_fails_if_leasing_breaks_after_the_fault_and_is_unproven_if_broken_before(
    name: str,
) -> None:
    evidence, verdict, said = LEASES[name]
    judged = maas(evidence)
    assert (judged.verdict, judged.reason) == (verdict, said)


def test_dhcp_check_ignores_failed_test_leases_when_the_inventory_does_not_enable_them() -> None:
    assert maas(replace(leased(ILL, ILL), inventory=INVENTORY)).verdict is PASS


def test_dhcp_check_is_unproven_when_no_dhcp_server_is_declared() -> None:
    (judged,) = dhcp_answers().judge(good())
    assert (judged.target, judged.verdict) == ("home", UNPROVEN)


@pytest.mark.parametrize("name", [*BROKEN, *UNKNOWN])
def test_failed_or_unproven_dhcp_check_never_passes_after_evidence_is_removed(name: str) -> None:
    evidence = {**BROKEN, **UNKNOWN}[name][0]
    whens: tuple[When, When] = ("before", "after")
    for losses in (pair for size in (1, 2) for pair in combinations(whens, size)):
        poorer = evidence
        for when in losses:
            facts = getattr(poorer, when).model_copy(update={"dhcp_offers": {"eno1": lost()}})
            poorer = replace(poorer, **{when: facts})
        assert maas(poorer).verdict is not PASS
    assert maas(replace(evidence, probe_series=good().probe_series)).verdict is not PASS


def test_changed_dhcp_offers_are_reported_as_drift_and_uncollected_offers_as_not_compared() -> None:
    evidence = drill(after=TWO)
    found = compare(evidence.before, evidence.after, rebooted=frozenset({"a1"}))
    (item,) = [item for item in found if item.path.startswith("offers")]
    assert (item.path, item.klass) == ("offers/eno1", "converging")
    evidence = drill(after=None)
    told = describe_uncompared_facts(INVENTORY, evidence.before, evidence.after)
    assert "offers/eno1 after: not read" in told
    (subject,) = [item for item in subjects_of(INVENTORY) if item.name == DHCP]
    assert (subject.under, subject.budget_s) == ("guest/box", 60.0)
    assert guest_hosting_subject(INVENTORY, DHCP) == "box"
