"""Go, no-go, unproven: what findings decide, for which act."""

from datetime import date

import pytest

from blackstart.model.outages.operation import PlannedOperation, parse_act
from blackstart.model.results.finding import (
    FindingImpact,
    Severity,
    decide,
    expired_acceptance_findings,
)
from blackstart.model.results.verdict import Verdict
from tests.support.sites.inventories import small_site
from tests.support.verify.sample_findings import GUEST, INVENTORY, NODE, OTHER, TODAY, finding


def test_decision_is_go_when_all_checks_pass() -> None:
    decision = decide([finding(GUEST)], None, INVENTORY, TODAY)
    assert (decision.word, decision.good) == ("go", 1)


def test_verdict_is_unproven_when_no_check_was_applicable() -> None:
    assert decide([], None, INVENTORY, TODAY).word == "unproven"
    absent = finding(GUEST, not_applicable="there is none")
    assert decide([absent], None, INVENTORY, TODAY).word == "unproven"


def test_reboot_verdict_is_unproven_when_only_unrelated_hosts_were_checked() -> None:
    act = parse_act(f"reboot:{NODE}", INVENTORY)
    assert decide([finding(OTHER)], act, INVENTORY, TODAY).word == "unproven"


def test_one_critical_failure_makes_the_decision_no_go() -> None:
    found = [finding(GUEST, Verdict.FAIL), finding(OTHER)]
    decision = decide(found, parse_act(f"reboot:{NODE}", INVENTORY), INVENTORY, TODAY)
    assert (decision.word, [item.target for item in decision.blockers]) == ("no-go", [GUEST])


def test_failed_check_of_warning_severity_is_listed_but_the_verdict_stays_go() -> None:
    found = [finding(GUEST, Verdict.FAIL, severity=Severity.WARNING), finding(OTHER)]
    decision = decide(found, None, INVENTORY, TODAY)
    assert (decision.word, len(decision.warnings)) == ("go", 1)


def test_unproven_check_on_one_node_blocks_rebooting_that_node_but_not_another() -> None:
    found = [finding(OTHER, Verdict.UNPROVEN), finding(GUEST)]
    here = decide(found, parse_act(f"reboot:{NODE}", INVENTORY), INVENTORY, TODAY)
    there = decide(found, parse_act(f"reboot:{OTHER}", INVENTORY), INVENTORY, TODAY)
    assert (here.word, there.word) == ("go", "unproven")
    assert [item.target for item in here.elsewhere] == [OTHER]


def test_unproven_check_of_warning_severity_is_listed_but_the_verdict_stays_go() -> None:
    advice = finding(GUEST, Verdict.UNPROVEN, severity=Severity.WARNING)
    decision = decide([advice, finding(OTHER)], None, INVENTORY, TODAY)
    assert (decision.word, decision.unread, decision.unseen) == ("go", (advice,), ())
    assert decision.verdict.exit_code == 0


def test_verdict_is_unproven_when_both_a_critical_check_and_a_warning_are_unproven() -> None:
    found = [
        finding(GUEST, Verdict.UNPROVEN, severity=Severity.WARNING, check="advice"),
        finding(GUEST, Verdict.UNPROVEN),
        finding(OTHER),
    ]
    act = parse_act(f"reboot:{NODE}", INVENTORY)
    decision = decide(found, act, INVENTORY, TODAY)
    assert (decision.word, len(decision.unseen), len(decision.unread)) == ("unproven", 1, 1)


def test_verdict_is_unproven_when_the_only_result_is_an_unproven_warning() -> None:
    advice = finding(GUEST, Verdict.UNPROVEN, severity=Severity.WARNING)
    assert decide([advice], None, INVENTORY, TODAY).word == "unproven"


def test_verdict_is_no_go_when_one_critical_check_fails_and_another_is_unproven() -> None:
    found = [finding(OTHER, Verdict.UNPROVEN), finding(GUEST, Verdict.FAIL)]
    assert decide(found, None, INVENTORY, TODAY).word == "no-go"


@pytest.mark.parametrize("act", ["cold-start", "upgrade"])
def test_cold_start_or_upgrade_is_no_go_when_a_check_fails_on_any_host(act: str) -> None:
    found = [finding(OTHER, Verdict.FAIL)]
    assert decide(found, parse_act(act, INVENTORY), INVENTORY, TODAY).word == "no-go"


def test_reboot_is_no_go_for_a_site_wide_failure_or_one_that_affects_a_guest_of_the_node() -> None:
    act = PlannedOperation(kind="reboot", node=NODE)
    whole = finding(INVENTORY.site, Verdict.FAIL)
    along = finding(OTHER, Verdict.FAIL, touches=(GUEST,))
    assert decide([whole], act, INVENTORY, TODAY).word == "no-go"
    assert decide([along], act, INVENTORY, TODAY).word == "no-go"


ACCEPT = {"check": "guest_starts_with_its_node", "target": GUEST, "reason": "ticket 12"}


@pytest.mark.parametrize("verdict", [Verdict.FAIL, Verdict.UNPROVEN])
def test_accepted_failure_leaves_the_verdict_go_until_its_acceptance_expires(
    verdict: Verdict,
) -> None:
    accepting = small_site(accept=[ACCEPT | {"until": "2026-06-15"}])
    found = [finding(GUEST, verdict), finding(OTHER)]
    decision = decide(found, None, accepting, TODAY)
    assert (decision.word, decision.accepted[0].reason) == ("go", "ticket 12")
    assert expired_acceptance_findings(accepting, TODAY) == ()
    tomorrow = date(2026, 6, 16)
    assert decide(found, None, accepting, tomorrow).word != "go"
    (late,) = expired_acceptance_findings(accepting, tomorrow)
    assert (late.verdict, late.target) == (Verdict.FAIL, GUEST)
    assert "expired after 2026-06-15" in late.problem


def test_failures_that_prevent_booting_are_listed_before_failures_that_risk_data() -> None:
    found = [
        finding("a", Verdict.FAIL, breaks=FindingImpact.DATA),
        finding("b", Verdict.FAIL),
    ]
    decision = decide(found, None, INVENTORY, TODAY)
    assert [item.target for item in decision.blockers] == ["b", "a"]


@pytest.mark.parametrize("text", ["reboot", "reboot:", "reboot:nobody", "shutdown", "upgrade:x"])
def test_invalid_planned_operation_such_as_reboot_without_a_node_is_rejected_with_a_hint(
    text: str,
) -> None:
    with pytest.raises(ValueError, match="write"):
        parse_act(text, INVENTORY)
