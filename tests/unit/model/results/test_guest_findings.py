"""A guest that is down is reported once, by the comparison if there is one."""

import pytest

from blackstart.model.results.finding import (
    CAME_BACK,
    LEFT_STOPPED,
    Finding,
    FindingImpact,
    Severity,
)
from blackstart.model.results.guest_findings import reconcile_guest_findings
from blackstart.model.results.verdict import Verdict
from tests.support.checks.proxmox_cases import site


def finding(check, target, verdict=Verdict.FAIL, **fields):
    fields |= {"severity": Severity.CRITICAL, "breaks": FindingImpact.BOOT, "claim": ""}
    return Finding(check=check, target=target, verdict=verdict, **fields)


def loss(item, part="guests", host="a1"):
    return finding(CAME_BACK, host, items=(item,), path=f"hosts/{host}/{part}/{item}")


def reconcile(checked, *compared, is_discovered=False):
    inventory = site()["inventory"]
    return [*reconcile_guest_findings(checked, compared, inventory, is_discovered=is_discovered)]


UNCONFIRMED = finding("every_source_agrees", "box", Verdict.UNPROVEN)
SYMPTOMS = [
    finding("guest_is_running", "box"),
    finding("guests_that_ran_run_again", "a1", items=("box",)),
    UNCONFIRMED,
]


@pytest.mark.parametrize("compared", [loss("Box"), finding(LEFT_STOPPED, "a1", items=("box",))])
def test_symptoms_of_a_reported_guest_are_dropped(compared):
    assert reconcile(SYMPTOMS, compared) == []


@pytest.mark.parametrize(
    "compared", [loss("box/units/nginx.service"), loss("box", "containers"), loss("box", host="a2")]
)
def test_other_losses_drop_nothing(compared):
    assert reconcile(SYMPTOMS, compared) == SYMPTOMS


def test_causes_and_other_guests_are_kept():
    checked = [
        finding("guest_is_not_locked", "box"),
        finding("every_source_agrees", "box"),
        finding("guests_that_ran_run_again", "a1", items=("box", "other")),
    ]
    assert reconcile(checked, loss("box"), is_discovered=True) == checked


def test_unconfirmed_address_is_not_applicable_without_an_inventory():
    (result,) = reconcile([UNCONFIRMED], is_discovered=True)
    assert result.verdict is Verdict.PASS
    assert result.not_applicable


def test_guest_is_matched_by_its_vmid():
    assert reconcile([finding("guest_is_running", "box")], loss("101")) == []
