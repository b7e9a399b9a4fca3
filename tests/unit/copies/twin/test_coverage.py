"""The summary of a twin counts its guests, and names them as a drill does."""

from dataclasses import replace
from datetime import datetime
from types import SimpleNamespace

import pytest

from blackstart.copies.twin.change import findings as change_findings
from blackstart.copies.twin.coverage import assess_modified_twin, assess_twin
from blackstart.copies.twin.findings import describe
from blackstart.copies.twin.guests.containers import LiveContainer
from blackstart.copies.twin.hosted import running_guests, split_tolerated
from blackstart.copies.twin.loss import (
    GUESTS,
    NO_NAS,
    UPGRADE_INSTALLS,
    UPGRADE_KEEPS,
    TwinRegression,
)
from blackstart.copies.twin.upgrade import findings as upgrade_findings
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.guests.model import GuestState, HypervisorState
from tests.support.copies import twin_states
from tests.support.copies.twin_findings import BASELINE, EQUAL, trial

VM = GuestState(id="100", name="ha", is_vm=True, status="running", manager="proxmox")
WEB = GuestState(id="200", name="web", is_vm=False, status="running", manager="proxmox")
HEALTHY = twin_states.snapshot()
BROKEN = twin_states.snapshot(units=twin_states.UNITS | {"cron.service": twin_states.FAILED})
NOT_STARTED = TwinRegression(GUESTS, "100", "it does not start")


def node(*guests, inside=HEALTHY):
    listed = {guest.key: guest for guest in guests}
    state = twin_states.snapshot(guests=(*listed,), hypervisor=HypervisorState(guests=listed))
    return state.model_copy(update={"guest_states": {WEB.key: inside}})


def loss_in_container():
    inside = replace(BASELINE, name="200")
    (loss,) = inside.compare(BROKEN)[0]
    return LiveContainer("pct", "nas", inside, (), None).qualify(loss)


def hypervisor_trial(*losses, booted=("ha",), tolerate=(), **more):
    entries = [{"path": path, "reason": "known", "until": "2999-01-01"} for path in tolerate]
    baseline = twin_states.baseline(node(VM, WEB), tolerate=entries)
    reported, tolerated = split_tolerated(losses, baseline)
    return trial(
        *reported,
        tolerated=tolerated,
        assessment=baseline.compare(node(WEB))[1],
        expected=SimpleNamespace(baseline=baseline),
        guests=SimpleNamespace(vms=[SimpleNamespace(id="100", label="ha")]),
        booted_guests=booted,
        **more,
    )


@pytest.mark.parametrize(
    ("losses", "booted", "count"),
    [
        ((), ["ha"], "2 guests"),
        ((), [], "1 of 2 guests"),
        ((NOT_STARTED,), ["ha"], "1 of 2 guests"),
        ((NOT_STARTED, loss_in_container()), [], "0 of 2 guests"),
    ],
)
def test_guest_counts_as_recovered_only_if_it_booted_without_any_regression(losses, booted, count):
    coverage = assess_twin(hypervisor_trial(*losses, booted=booted)).coverage
    assert coverage.describe().startswith(f"{count}, 2 units")
    assert coverage.not_compared == ()


def test_twin_summary_lists_what_was_not_compared_on_one_line_per_guest():
    tried = hypervisor_trial(replace(NOT_STARTED, lack=NO_NAS), guest_gaps={"200": ["a", "b"]})
    assert assess_twin(tried).coverage.not_compared == (
        f"part of guest ha: {NO_NAS.reason}",
        "part of guest web: a; b",
    )


@pytest.mark.parametrize(
    ("loss", "after"),
    [(NOT_STARTED, node(WEB)), (loss_in_container(), node(VM, WEB, inside=BROKEN))],
)
def test_twin_and_drill_report_a_failed_guest_under_the_same_name_and_allowlist_key(loss, after):
    (expected,) = assess("nas", node(VM, WEB), after).results()
    (reported,) = hypervisor_trial(loss).losses
    assert (reported.item, reported.path) == (expected.item, expected.path)
    tolerant = hypervisor_trial(loss, tolerate=[expected.path])
    assert (tolerant.losses, assess_twin(tolerant).coverage.came_back["guest"]) == ((), 1)


@pytest.mark.parametrize("module", [upgrade_findings, change_findings])
def test_twin_report_counts_recovered_units_from_the_boot_after_the_upgrade_or_change(module):
    (loss,), last = BASELINE.compare(BROKEN)
    tried = trial(
        replace(loss, check=UPGRADE_KEEPS),
        assessment=EQUAL,
        last=SimpleNamespace(assessment=last),
        compared={UPGRADE_INSTALLS},
        upgrade=SimpleNamespace(is_empty=False, packages=(), removed=["a"], images=()),
        run_of_change=SimpleNamespace(has_reached_twin=True, exit_code=0),
        effects=None,
        **dict.fromkeys(
            ("release", "booted_kernel", "prompts", "repaired", "warnings", "downloaded"), ()
        ),
    )
    assert "; 1 of 2 units, 1 port" in next(module.summary(tried))
    assert module.document(tried)["coverage"]["came_back"]["unit"] == 1
    assert assess_twin(tried).coverage.came_back["unit"] == 2


def test_twin_that_was_not_upgraded_or_modified_has_no_post_change_comparison():
    assert (
        assess_modified_twin(trial(assessment=EQUAL, last=SimpleNamespace(assessment=EQUAL)))
        is None
    )


@pytest.mark.parametrize(
    ("changes", "names"),
    [
        ({}, ["ha", "web"]),
        ({"declared_as": "www"}, ["ha", "www"]),
        ({"name": ""}, ["ha", "200"]),
        ({"name": "ha"}, ["100", "200"]),
        ({"name": "ha", "status": "stopped"}, ["100"]),
        ({"name": "ha", "status": "absent"}, ["ha"]),
        ({"node": "other"}, ["ha"]),
        ({"is_temporary": True}, ["ha"]),
    ],
)
def test_permanent_running_guests_are_listed_by_name_or_by_id_if_the_name_is_ambiguous(
    changes, names
):
    guests = {VM.key: VM, WEB.key: WEB.model_copy(update=changes)}
    assert [
        *running_guests(twin_states.snapshot(hypervisor=HypervisorState(guests=guests)))
    ] == names


@pytest.mark.parametrize("subject", ["300", "2000/cron.service"])
def test_tolerance_for_one_container_does_not_hide_the_loss_of_another_guest(subject):
    loss = replace(NOT_STARTED, subject=subject)
    assert hypervisor_trial(loss, tolerate=["hosts/nas/guests/web"]).losses == (loss,)


@pytest.mark.parametrize(("day", "is_expired"), [(1, False), (2, True)])
def test_loss_of_a_guest_is_tolerated_through_the_expiry_date_and_then_reported_with_that_date(
    monkeypatch, day, is_expired
):
    clock = SimpleNamespace(now=lambda zone: datetime(2030, 1, day, tzinfo=zone))
    monkeypatch.setattr("blackstart.copies.twin.hosted.datetime", clock)
    entry = {"path": "hosts/nas/guests/ha", "reason": "known", "until": "2030-01-01"}
    reported, _ = split_tolerated([NOT_STARTED], twin_states.baseline(node(VM), tolerate=[entry]))
    expected = ["it does not start (tolerated until 2030-01-01)"] if is_expired else []
    assert [*map(describe, reported)] == expected


def test_evidence_of_a_loss_in_a_container_suggests_tolerating_it_under_the_hypervisor():
    (reported,) = hypervisor_trial(loss_in_container()).losses
    assert reported.evidence[-1].endswith("'hosts/nas/guests/web/units/cron.service'")
