"""guests-boot: running, booted, in time."""

from dataclasses import replace
from datetime import date

import pytest

from blackstart.drills.invariants import guests_boot
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.outages.samples import ProbeSample, ProbeSeries
from blackstart.model.results.verdict import Verdict
from blackstart.model.snapshots.differences import compare, unexpected_differences
from tests.support.invariants.drill_evidence import (
    BEGAN,
    ENDED,
    good,
    lost,
    put,
    seen,
    series,
    with_series,
)
from tests.support.invariants.guests_boot import BROKEN

PASS, FAIL, UNPROVEN = Verdict.PASS, Verdict.FAIL, Verdict.UNPROVEN


def box(evidence: DrillEvidence) -> tuple[Verdict, str]:
    judged = {item.target: item for item in guests_boot("a1").judge(evidence)}
    assert set(judged) == {"box"}
    return judged["box"].verdict, judged["box"].reason


def test_guest_boot_check_passes_when_the_guest_is_up_before_the_recovery_deadline() -> None:
    verdict, reason = box(good())
    assert verdict is PASS
    assert reason == "the guest is running and has booted; recovered after 30s to 31s"


def test_guest_boot_check_gives_a_verdict_for_all_guests_except_those_declared_off() -> None:
    judged = {item.target: item for item in guests_boot().judge(good())}
    assert set(judged) == {"box", "far"}
    assert judged["far"].reason == "the guest is running and has booted; no probe failed"


def test_guest_boot_check_is_unproven_for_a_node_without_guests() -> None:
    (judged,) = guests_boot("a3").judge(good())
    assert (judged.verdict, judged.target) == (UNPROVEN, "a3")
    assert judged.reason == "no running guest is declared on a3"


def test_guest_that_moved_passes_even_without_an_outage() -> None:
    live = with_series(good(), series("guest/box"))
    assert box(live)[0] is UNPROVEN
    assert box(replace(live, migrated_guests=frozenset({"box"})))[0] is PASS
    moved = put(live, "after", "guests.box.node", seen("a2"))
    verdict, reason = box(moved)
    assert verdict is PASS
    assert "it moved from a1 to a2" in reason
    assert not unexpected_differences(
        compare(moved.before, moved.after, rebooted={"a1"}), (), date.min
    )


@pytest.mark.parametrize("name", BROKEN)
def test_guest_boot_check_fails_when_a_guest_does_not_recover(name: str) -> None:
    evidence, said = BROKEN[name]
    verdict, reason = box(evidence)
    assert verdict is FAIL
    assert reason.startswith(said)


def without(at: float, series: ProbeSeries) -> ProbeSeries:
    kept = tuple(sample for sample in series.samples if sample.at != at)
    return series.model_copy(update={"samples": kept})


UNKNOWN = {
    "stopped before": (
        put(good(), "before", "guests.box.status", seen("stopped")),
        "box was stopped before the fault",
    ),
    "not booted before": (
        put(good(), "before", "guests.box.booted", seen(False)),
        "box was running but had not booted before the fault",
    ),
    "status not read": (
        put(good(), "after", "guests.box.status", lost("api a1", "595")),
        "the status of box could not be read: 595 (api a1)",
    ),
    "agent not asked": (
        put(good(), "after", "guests.box.booted", lost("api a1", "403")),
        "the boot state of box could not be read: 403 (api a1)",
    ),
    "node not read": (
        put(good(), "after", "guests.box.node", lost()),
        "the node of box could not be read: no answer (read)",
    ),
    "not read before": (
        put(good(), "before", "guests.box.status", lost()),
        "the status of box before the fault could not be read: no answer (read)",
    ),
    "not read": (
        put(good(), "after", "guests.box", None),
        "the status of box could not be read: no data was collected",
    ),
    "not asked": (
        good(probe_series=()),
        "guest/box was not probed during the drill",
    ),
    "no samples": (
        with_series(good(), series("guest/box").model_copy(update={"samples": ()})),
        "probe icmp guest/box lost",
    ),
    "one answer lost": (
        with_series(good(), without(150.0, series("guest/box", (101.0, 131.0)))),
        "probe icmp guest/box lost 1 of its 121 samples",
    ),
    "probe broke": (
        with_series(good(), series("guest/box").model_copy(update={"broken": "no route"})),
        "probe icmp guest/box could not run: no route",
    ),
    "not held": (
        with_series(
            good(recovery_wait_ended_at=140.0), series("guest/box", (101.0, 135.0), ended=140.0)
        ),
        "probe icmp guest/box succeeded for only 5.0s of the 10s hold time that "
        "confirms a recovery",
    ),
    "fell silent": (
        with_series(good(), series("guest/box", ended=180.0)),
        "probe icmp guest/box stopped reporting results before the drill ended",
    ),
    "budget between the bounds": (
        with_series(
            good(),
            series("guest/box", (101.0, 159.0)).model_copy(
                update={
                    "samples": (
                        ProbeSample(at=BEGAN + 1, ok=True),
                        *(ProbeSample(at=BEGAN + turn, ok=False) for turn in range(2, 60)),
                        *(ProbeSample(at=BEGAN + turn, ok=True) for turn in range(61, 101)),
                    ),
                    "asked": None,
                }
            ),
        ),
        "probe icmp guest/box recovered after 59s to 61s, so it may or may not have met its "
        "budget of 60s",
    ),
    "never seen down under a reboot": (
        with_series(good(), series("guest/box")),
        "a1 rebooted, but no probe of its guest failed; the probe must have reached another host",
    ),
    "never seen down, probes skipped": (
        with_series(good(), series("guest/box").model_copy(update={"skipped": 3})),
        "a1 rebooted, but no probe of its guest failed; some probes were skipped",
    ),
    "never seen down, boot not read": (
        put(with_series(good(), series("guest/box")), "after", "hosts.a1.boot_id", lost()),
        "the boot id of a1 could not be read: no answer (read)",
    ),
    "never seen down, boot not read before": (
        put(with_series(good(), series("guest/box")), "before", "hosts.a1.boot_id", lost()),
        "the boot id of a1 before the fault could not be read: no answer (read)",
    ),
}


@pytest.mark.parametrize("name", UNKNOWN)
def test_guest_boot_check_is_unproven_when_guest_state_is_missing(name: str) -> None:
    evidence, said = UNKNOWN[name]
    verdict, reason = box(evidence)
    assert verdict is UNPROVEN
    assert reason.startswith(said)


def test_guest_boot_check_is_unproven_when_the_guest_was_stopped_before_the_fault() -> None:
    ill = put(good(), "before", "guests.box.status", seen("stopped"))
    ill = put(ill, "after", "guests.box.status", seen("stopped"))
    assert box(ill)[0] is UNPROVEN


def test_guest_boot_check_fails_when_any_probe_of_a_guest_recovers_too_late() -> None:
    slow = series("guest/box", (101.0, 181.0)).model_copy(update={"probe": "agent box"})
    evidence = good(probe_series=(*good().probe_series, slow))
    verdict, reason = box(evidence)
    assert verdict is FAIL
    assert reason == "probe agent box recovered late, 80s after the fault; its budget is 60s"


def test_guest_boot_check_truncates_a_long_message_but_keeps_all_evidence_lines() -> None:
    evidence = good(probe_series=())
    for field in ("status", "booted", "node"):
        evidence = put(evidence, "after", f"guests.box.{field}", lost())
    (judged,) = guests_boot("a1").judge(evidence)
    assert judged.reason.endswith("; and 1 more")
    assert len(judged.evidence) == 4


def test_guest_boot_check_does_not_pass_when_probing_stopped_before_the_drill_ended() -> None:
    """Samples that stop before the end prove no hold, however long they were good."""
    late = with_series(good(recovery_wait_ended_at=ENDED + 60), series("guest/box", (101.0, 131.0)))
    assert box(late)[0] is not PASS
