"""boot-order-as-predicted: a prediction is held against what came back, stage by stage."""

from dataclasses import replace

import pytest

from blackstart.drills.invariants import boot_order_as_predicted
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.outages.boot_schedule import BootPredictionInputs
from blackstart.model.results.verdict import Judgement, Verdict
from tests.support.invariants.boot_order_as_predicted import (
    BACK_S,
    ENDED,
    came,
    drill,
    prediction,
)
from tests.support.invariants.drill_evidence import series, with_series
from tests.support.sites import graph_sites
from tests.support.sites.graph_sites import by_name, inputs, with_fstab

FAIL, UNPROVEN, PASS = Verdict.FAIL, Verdict.UNPROVEN, Verdict.PASS
STAGES = [f"stage {number}" for number in (1, 2, 3, 4, 5)]


def judged(
    evidence: DrillEvidence, predicted: BootPredictionInputs | None = None
) -> dict[str, Judgement]:
    found = boot_order_as_predicted(predicted or prediction()).judge(evidence)
    return {item.target: item for item in found}


def test_boot_order_check_passes_when_everything_starts_in_the_predicted_order() -> None:
    found = judged(drill())
    assert list(found) == STAGES
    assert {item.verdict for item in found.values()} == {PASS}
    assert found["stage 3"].reason == (
        "2 came back after their dependencies, as predicted: guest/dns2, guest/maas"
    )
    assert "guest/maas: predicted 70s, came back after 69s to 70s" in found["stage 3"].evidence


def test_boot_order_check_fails_when_a_guest_responds_before_its_dependency() -> None:
    found = judged(drill(guest__docker1=60.0))["stage 5"]
    assert found.verdict is FAIL
    assert found.reason.startswith(
        "guest/docker1 responded 60s after power returned, while lease/lab was down until at "
        "least 76s; this contradicts the boot graph, which says that it gets its "
        "address by DHCP: api GET nodes/pve1/qemu/102/config: ipconfig0: ip=dhcp"
    )


def test_boot_order_check_passes_when_the_order_is_off_by_one_sampling_interval() -> None:
    assert judged(drill(dns__maas=68.0))["stage 4"].verdict is PASS


def test_boot_order_check_fails_when_a_guest_recovers_far_later_than_predicted() -> None:
    found = judged(drill(guest__maas=230.0, dns__maas=231.0))
    assert found["stage 3"].verdict is FAIL
    assert found["stage 3"].reason == (
        "guest/maas was predicted to be back 70s after power returned, but was still down after "
        "3m49s"
    )
    assert judged(drill(guest__maas=201.0))["stage 3"].verdict is PASS


def test_boot_order_check_passes_a_late_guest_when_the_prediction_is_only_a_lower_bound() -> None:
    found = judged(drill(guest__maas=230.0), prediction(measured=False))["stage 3"]
    assert found.verdict is PASS
    assert "guest/maas: predicted at least 0.0s, came back after 3m49s to 3m50s" in found.evidence


def test_boot_order_check_fails_when_a_guest_predicted_to_recover_stays_down() -> None:
    found = judged(drill(guest__dns2=9999.0))["stage 3"]
    assert (found.verdict, found.reason) == (
        FAIL,
        "guest/dns2 was predicted to come back, and did not",
    )


def test_boot_order_check_passes_when_a_node_is_late_because_it_was_powered_on_later() -> None:
    late = {"node/nas1": 120.0, "mount/pve1-vms": 120.0, "mount/pve2-vms": 120.0}
    evidence = replace(
        drill(node__nas1=150.0, mount__pve1_vms=165.0, mount__pve2_vms=170.0), extra_downtime_s=late
    )
    assert {item.verdict for item in judged(evidence).values()} == {PASS}


def test_boot_prediction_check_fails_when_a_service_predicted_to_deadlock_starts() -> None:
    found = judged(drill(), prediction(by_name(inputs(3), "pve1", "pve2")))["never"]
    assert found.verdict is FAIL
    assert "dns/maas was predicted never to start, but came back after 75s" in found.evidence


def test_boot_prediction_check_passes_when_a_predicted_deadlock_really_occurs() -> None:
    dark = {part: 9999.0 for part in BACK_S if not part.startswith("node/")}
    evidence = with_series(drill(), *(came(part, at) for part, at in dark.items()))
    found = judged(evidence, prediction(by_name(inputs(3), "pve1", "pve2")))
    assert {name: item.verdict for name, item in found.items()} == {"stage 1": PASS, "never": PASS}


def without(evidence: DrillEvidence, part: str) -> DrillEvidence:
    return replace(
        evidence, probe_series=tuple(x for x in evidence.probe_series if x.subject != part)
    )


UNKNOWN = {
    "not asked": (
        without(drill(), "guest/maas"),
        "guest/maas was not probed during the drill",
    ),
    "never dark": (
        with_series(drill(), series("guest/maas", ended=ENDED)),
        "probe icmp guest/maas was not failing when power returned, so its boot could not be timed",
    ),
    "the probe broke": (
        with_series(drill(), came("guest/maas", 70.0).model_copy(update={"broken": "no socket"})),
        "probe icmp guest/maas could not run: no socket",
    ),
}


@pytest.mark.parametrize("name", UNKNOWN)
def test_boot_order_check_is_unproven_when_a_guest_recovery_was_not_observed(name: str) -> None:
    evidence, reason = UNKNOWN[name]
    found = judged(evidence)["stage 3"]
    assert (found.verdict, found.reason) == (UNPROVEN, reason)


def test_boot_order_check_is_unproven_when_fstab_or_a_guest_config_is_unreadable() -> None:
    all_of_it = judged(drill(), prediction(with_fstab(inputs(3), pve1=None)))
    assert all_of_it["stage 1"].verdict is PASS, "a machine boots whatever it mounts"
    found = all_of_it["stage 3"]
    assert found.verdict is UNPROVEN
    assert found.reason.startswith(
        "the boot graph is incomplete for boot/pve1: could not read what it mounts"
    )
    of_guest = judged(drill(), prediction(graph_sites.unreadable(inputs(3), "maas")))
    assert of_guest["stage 3"].verdict is UNPROVEN
    assert of_guest["stage 4"].verdict is PASS, "its services are compared with its observed boot"


def test_boot_order_check_passes_when_a_mount_responds_later_than_the_guests_on_it() -> None:
    given = graph_sites.with_guest(inputs(3), "docker1", scsi0="nas-vms:1/x.raw")
    found = judged(drill(mount__pve1_vms=250.0), prediction(given, measured=False))
    assert {item.verdict for item in found.values()} == {PASS}


def test_boot_order_check_passes_a_mount_by_hostname_once_any_dns_server_is_up() -> None:
    given = by_name(inputs(3), "pve1")
    late_maas = drill(guest__maas=200.0, dns__maas=210.0, mount__pve1_vms=90.0, dhcp__maas=205.0)
    late_maas = with_series(late_maas, came("guest/docker1", 240.0))
    found = judged(late_maas, prediction(given, measured=False))
    assert {item.verdict for item in found.values()} == {PASS}
    no_resolver = drill(dns__maas=210.0, dns__dns2=210.0, guest__maas=80.0, mount__pve1_vms=75.0)
    early = judged(no_resolver, prediction(given, measured=False))
    assert [name for name, item in early.items() if item.verdict is FAIL] == ["stage 5"]
    assert "name/nas1.lab.test for pve1 was down until at least 3m26s" in early["stage 5"].reason


def test_boot_order_check_is_unproven_when_no_host_or_service_is_probed() -> None:
    empty = prediction().model_copy(update={"probed": frozenset()})
    (found,) = boot_order_as_predicted(empty).judge(drill())
    assert (found.verdict, found.reason) == (
        UNPROVEN,
        "no part of the boot graph is probed, so the boot order cannot be checked",
    )


@pytest.mark.parametrize(("back_s", "verdict"), [(75.0, PASS), (72.0, FAIL)])
def test_boot_order_check_adds_the_probe_latency_to_the_upper_bound_of_the_recovery_time(
    back_s, verdict
):
    probe = came("guest/docker1", back_s - 3)
    slow = tuple(it.model_copy(update={"latency_s": 1.0}) for it in probe.samples)
    evidence = with_series(drill(), probe.model_copy(update={"samples": slow}))
    assert judged(evidence)["stage 5"].verdict is verdict


@pytest.mark.parametrize(("back_s", "text"), [(1.0, "0.0s to 1.0s"), (290.0, "4m49s to 4m50s")])
def test_boot_order_check_reports_boot_time_as_the_range_between_two_probe_samples(back_s, text):
    found = judged(drill(node__nas1=back_s))["stage 1"]
    assert any(it.startswith("node/nas1: predicted") and it.endswith(text) for it in found.evidence)
