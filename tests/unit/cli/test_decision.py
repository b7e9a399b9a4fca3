"""Go, no-go, unproven: what findings decide, for which act."""

from __future__ import annotations

from datetime import date

import pytest

from blackstart.model.act import Act, parse_act
from blackstart.model.finding import Breaks, Finding, Severity, decide, expired_acceptance_findings
from blackstart.model.verdict import Verdict
from tests.simulation.inventories import small_site

TODAY = date(2026, 6, 15)


def finding(target: str, verdict: Verdict = Verdict.PASS, **more: object) -> Finding:
    body = {
        "check": "guest_starts_with_its_node",
        "target": target,
        "verdict": verdict,
        "severity": Severity.CRITICAL,
        "breaks": Breaks.BOOT,
        "claim": "It does.",
    }
    return Finding.model_validate(body | more)


INVENTORY = small_site()
NODE = next(iter(INVENTORY.nodes))
GUEST = next(iter(INVENTORY.guests_of(NODE)))
OTHER = next(name for name in INVENTORY.nodes if name != NODE)


def test_decision_is_go_when_all_checks_pass() -> None:
    decision = decide([finding(GUEST)], None, INVENTORY, TODAY)
    assert (decision.word, decision.good) == ("go", 1)


def test_decision_is_unproven_without_applicable_findings() -> None:
    assert decide([], None, INVENTORY, TODAY).word == "unproven"
    absent = finding(GUEST, not_applicable="there is none")
    assert decide([absent], None, INVENTORY, TODAY).word == "unproven"


def test_decision_is_unproven_when_only_unrelated_targets_were_checked() -> None:
    act = parse_act(f"reboot:{NODE}", INVENTORY)
    assert decide([finding(OTHER)], act, INVENTORY, TODAY).word == "unproven"


def test_one_critical_failure_makes_the_decision_no_go() -> None:
    found = [finding(GUEST, Verdict.FAIL), finding(OTHER)]
    decision = decide(found, parse_act(f"reboot:{NODE}", INVENTORY), INVENTORY, TODAY)
    assert (decision.word, [item.target for item in decision.blockers]) == ("no-go", [GUEST])


def test_failed_warning_is_reported_without_blocking() -> None:
    found = [finding(GUEST, Verdict.FAIL, severity=Severity.WARNING), finding(OTHER)]
    decision = decide(found, None, INVENTORY, TODAY)
    assert (decision.word, len(decision.warnings)) == ("go", 1)


def test_unproven_finding_blocks_only_operations_on_its_target() -> None:
    found = [finding(OTHER, Verdict.UNPROVEN), finding(GUEST)]
    here = decide(found, parse_act(f"reboot:{NODE}", INVENTORY), INVENTORY, TODAY)
    there = decide(found, parse_act(f"reboot:{OTHER}", INVENTORY), INVENTORY, TODAY)
    assert (here.word, there.word) == ("go", "unproven")
    assert [item.target for item in here.elsewhere] == [OTHER]


def test_unproven_warning_is_listed_without_blocking() -> None:
    advice = finding(GUEST, Verdict.UNPROVEN, severity=Severity.WARNING)
    decision = decide([advice, finding(OTHER)], None, INVENTORY, TODAY)
    assert (decision.word, decision.unread, decision.unseen) == ("go", (advice,), ())
    assert decision.verdict.exit_code == 0


def test_unproven_critical_check_blocks_beside_an_unproven_warning() -> None:
    found = [
        finding(GUEST, Verdict.UNPROVEN, severity=Severity.WARNING, check="advice"),
        finding(GUEST, Verdict.UNPROVEN),
        finding(OTHER),
    ]
    act = parse_act(f"reboot:{NODE}", INVENTORY)
    decision = decide(found, act, INVENTORY, TODAY)
    assert (decision.word, len(decision.unseen), len(decision.unread)) == ("unproven", 1, 1)


def test_decision_is_unproven_with_only_unproven_warnings() -> None:
    advice = finding(GUEST, Verdict.UNPROVEN, severity=Severity.WARNING)
    assert decide([advice], None, INVENTORY, TODAY).word == "unproven"


def test_critical_failure_outranks_an_unproven_finding() -> None:
    found = [finding(OTHER, Verdict.UNPROVEN), finding(GUEST, Verdict.FAIL)]
    assert decide(found, None, INVENTORY, TODAY).word == "no-go"


@pytest.mark.parametrize("act", ["cold-start", "upgrade"])
def test_site_wide_operation_is_blocked_by_a_failure_on_any_target(act: str) -> None:
    found = [finding(OTHER, Verdict.FAIL)]
    assert decide(found, parse_act(act, INVENTORY), INVENTORY, TODAY).word == "no-go"


def test_site_finding_or_one_that_touches_an_affected_guest_blocks_a_reboot() -> None:
    act = Act(kind="reboot", node=NODE)
    whole = finding(INVENTORY.site, Verdict.FAIL)
    along = finding(OTHER, Verdict.FAIL, touches=(GUEST,))
    assert decide([whole], act, INVENTORY, TODAY).word == "no-go"
    assert decide([along], act, INVENTORY, TODAY).word == "no-go"


ACCEPT = {"check": "guest_starts_with_its_node", "target": GUEST, "reason": "ticket 12"}


@pytest.mark.parametrize("verdict", [Verdict.FAIL, Verdict.UNPROVEN])
def test_accepted_finding_does_not_block_until_its_acceptance_expires(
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


def test_boot_blockers_are_listed_before_data_blockers() -> None:
    found = [
        finding("a", Verdict.FAIL, breaks=Breaks.DATA),
        finding("b", Verdict.FAIL),
    ]
    decision = decide(found, None, INVENTORY, TODAY)
    assert [item.target for item in decision.blockers] == ["b", "a"]


@pytest.mark.parametrize("text", ["reboot", "reboot:", "reboot:nobody", "shutdown", "upgrade:x"])
def test_invalid_operation_is_rejected_with_the_valid_forms(text: str) -> None:
    with pytest.raises(ValueError, match="write"):
        parse_act(text, INVENTORY)
