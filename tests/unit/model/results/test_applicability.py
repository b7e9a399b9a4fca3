"""What the owner declares not applicable: shown, asked all the same, told when not needed."""

import pytest
from pydantic import ValidationError

from blackstart.drivers.ssh.connection import unreachable_cause
from blackstart.model.results.applicability import DECLARED, apply_not_applicable
from blackstart.model.results.finding import decide
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory, NotApplicable
from blackstart.model.site.without_ssh import BY_CLIENTS, ssh_none_cause, ssh_none_hint
from blackstart.reports.verify import VerifyReport, lines
from tests.support.invariants.drill_evidence import document, site
from tests.support.verify.sample_findings import GUEST, INVENTORY, NODE, TODAY, finding

CHECK = "clock_is_in_sync"


def saying(*targets: str, check: str = CHECK) -> Inventory:
    entry = NotApplicable(check=check, targets=targets, reason="it has no clock of its own")
    return INVENTORY.model_copy(update={"not_applicable": (entry,)})


@pytest.mark.parametrize("verdict", [Verdict.FAIL, Verdict.UNPROVEN])
def test_failed_check_declared_not_applicable_passes_and_keeps_the_declared_reason(
    verdict: Verdict,
) -> None:
    found = [finding(NODE, verdict, check=CHECK, problem="no"), finding(GUEST)]
    inventory = saying(NODE)
    (told, _) = apply_not_applicable(found, inventory)
    assert told.verdict is Verdict.PASS
    assert told.not_applicable == "it has no clock of its own"
    assert (told.problem, told.evidence) == ("no", (DECLARED,))
    decision = decide(apply_not_applicable(found, inventory), None, inventory, TODAY)
    assert (decision.word, decision.good) == ("go", 1)
    assert decision.not_applicable == (told,)


def test_not_applicable_entry_exempts_only_the_named_check_on_the_named_target() -> None:
    found = [
        finding(NODE, Verdict.FAIL, check=CHECK),
        finding(GUEST, Verdict.FAIL, check=CHECK),
        finding(NODE, Verdict.FAIL, check="own_name"),
    ]
    verdicts = [item.verdict for item in apply_not_applicable(found, saying(NODE))]
    assert verdicts == [Verdict.PASS, Verdict.FAIL, Verdict.FAIL]


def test_not_applicable_entry_for_a_check_that_passes_anyway_is_reported_as_a_failure() -> None:
    holds = [finding(NODE, check=CHECK)]
    first, needless = apply_not_applicable(holds, saying(NODE))
    assert first == holds[0]
    assert (needless.check, needless.target) == ("declaration_is_needed", NODE)
    assert needless.verdict is Verdict.FAIL


def test_not_applicable_entry_for_an_unknown_check_is_reported_as_a_problem() -> None:
    (_, needless) = apply_not_applicable(
        [finding(NODE, check=CHECK)], saying(NODE, check="clok_is_in_sync")
    )
    assert "clok_is_in_sync is declared not applicable" in needless.problem


def test_report_lists_checks_skipped_by_the_user_always_and_auto_skipped_ones_only_with_all() -> (
    None
):
    found = [finding(NODE, Verdict.FAIL, check=CHECK), finding(GUEST, not_applicable="no Ceph")]
    inventory = saying(NODE)
    findings = apply_not_applicable([*found, finding("other")], inventory)
    decision = decide(findings, None, inventory, TODAY)
    told = VerifyReport(decision, findings, "lab", None, None)
    short = [text for label, text, _ in lines(told) if label == "n/a"]
    whole = [text for label, text, _ in lines(told, everything=True) if label == "n/a"]
    assert short == [f"{CHECK} [{NODE}]: it has no clock of its own"]
    assert len(whole) == 2


@pytest.mark.parametrize("change", [{"reason": ""}, {"targets": ()}, {"until": "2026-01-01"}])
def test_not_applicable_entry_is_rejected_without_reason_or_targets_or_with_an_expiry_date(
    change: dict[str, object],
) -> None:
    body = {"check": CHECK, "targets": ("a1",), "reason": "none"}
    with pytest.raises(ValidationError):
        NotApplicable.model_validate(body | change)


CLOSED_NAS = {"address": "192.0.2.20", "role": "nas", "ssh": "none"}


def home(**nas: object) -> Inventory:
    """A site with this NAS, and a hypervisor into which nobody logs in either."""
    nodes = document()["nodes"]
    return site(mounts={}, nodes={**nodes, "a2": {**nodes["a2"], "ssh": "none"}, "nas": nas})


def test_ssh_checks_are_skipped_for_a_nas_without_ssh_but_stay_unproven_for_a_hypervisor() -> None:
    hidden = [
        finding(name, Verdict.UNPROVEN, because=ssh_none_cause(name)) for name in ("nas", "a2")
    ]
    nas, hypervisor = apply_not_applicable(hidden, home(**CLOSED_NAS))
    assert (nas.verdict, nas.not_applicable) == (Verdict.PASS, BY_CLIENTS)
    assert nas.evidence == ("inventory: nodes.nas.ssh",)
    assert hypervisor == hidden[1]


def test_failures_and_unrelated_unproven_checks_of_a_nas_without_ssh_are_not_skipped() -> None:
    other = [
        finding("nas", Verdict.UNPROVEN, problem="no controller says it"),
        finding("nas", Verdict.FAIL, because=ssh_none_cause("nas")),
        finding("a1", Verdict.UNPROVEN, because=ssh_none_cause("nas")),
    ]
    assert apply_not_applicable(other, home(**CLOSED_NAS)) == tuple(other)


def test_fix_for_an_unreachable_nas_suggests_ssh_none() -> None:
    """One that has none keeps its site unproven until its owner says so."""
    refused = [
        finding(
            name,
            Verdict.UNPROVEN,
            because=unreachable_cause(name, "Connection refused", "start ssh"),
        )
        for name in ("nas", "a1")
    ]
    nas, hypervisor = apply_not_applicable(refused, home(address="192.0.2.20", role="nas"))
    assert nas.because is not None
    assert nas.because.fix == f"start ssh; {ssh_none_hint('nas')}"
    assert "write `ssh: none` below nodes.nas" in nas.because.fix
    assert hypervisor == refused[1]
