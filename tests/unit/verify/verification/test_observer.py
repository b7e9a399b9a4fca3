"""How one host's reboot is awaited, judged and remembered, on a virtual clock."""

from datetime import timedelta

import pytest

from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.model import (
    LONGEST_BOOT_S,
    ContainerState,
    HostState,
    ListeningPorts,
)
from blackstart.runtime.redaction import quote_log
from blackstart.verify.verification.previous_boot import PreviousBoot
from blackstart.verify.verification.reboots import UNREAD_FOR, HostObserver, boot_budget_s
from blackstart.verify.verification.stored_states import NeighbourReboot, PreRebootBaseline
from tests.support.common.matchers import Ending
from tests.support.invariants.drill_evidence import site
from tests.support.states.host_states import state
from tests.support.states.subject_cases import unit, units
from tests.support.verify.rebooting_host import (
    BUDGET_S,
    INVENTORY,
    NOW,
    PORT,
    SECOND,
    SETTLE_S,
    STARTUP_S,
    UNATTENDED_S,
    UNREAD,
    WELL,
    A,
    B,
    Host,
    host_state,
    snapshot,
)
from tests.support.verify.scripted_host import SITE

STOPPED, FAILED, STARTING = (host_state(it) for it in ("inactive", "failed", "activating"))


@pytest.fixture
def host(monkeypatch):
    return Host(monkeypatch)


def test_maximum_allowed_boot_time_comes_from_the_inventory_entry_of_the_node_or_guest():
    assert [boot_budget_s(site(), it) for it in ("nas", "box")] == [10, 60]


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(
    ("found", "options", "waited_s", "verdict"),
    [
        (WELL, {}, 0, "pass"),
        (FAILED, {}, SETTLE_S, "fail"),
        (STOPPED, {}, STARTUP_S, "fail"),
        (host_state("failed", "inactive"), {}, STARTUP_S, "fail"),
        (STOPPED, {"is_unattended": True}, UNATTENDED_S, "fail"),
        (STOPPED, {"is_awaited": True}, BUDGET_S, "fail"),
        (STARTING, {}, STARTUP_S, "unproven"),
        (STARTING, {"is_unattended": True}, BUDGET_S, "fail"),
        (UNREAD, {}, STARTUP_S, "unproven"),
    ],
)
def test_reboot_observer_waits_for_starting_services_and_then_reads_the_host_again(
    host, found, options, waited_s, verdict
):
    seen = host.observe(found, age_s=0, **options)
    assert {it.verdict for it in seen.findings} == {verdict}
    assert host.slept_s == pytest.approx(waited_s)
    assert host.reads.count(True) == (found is not WELL)


@pytest.mark.parametrize(
    ("age_s", "is_judged"), [(BUDGET_S - SETTLE_S - 2, False), (BUDGET_S - SETTLE_S, True)]
)
def test_reboot_gets_no_verdict_while_a_service_is_starting_within_the_boot_budget(
    host, age_s, is_judged
):
    seen = host.observe(STARTING, age_s)
    assert (seen.memory.boot is not None, len(seen.memory.good)) == (is_judged, 1)
    assert seen.findings[0].problem == Ending(f"{A} is still activating")
    assert [*dict.fromkeys(host.lines)] == [Ending(f"{A} is still activating")]


def test_service_still_down_since_an_earlier_reboot_is_reported_as_failed_without_waiting(host):
    good = PreRebootBaseline(snapshot=snapshot(), judged_at=NOW, missing=(f"units/{A}",))
    seen = host.observe(host_state("activating", "failed"), 0, [good], snapshot(boot_id="new"))
    assert [(it.verdict, it.items) for it in seen.findings] == [("fail", (A,))]
    assert (host.slept_s, host.asked, seen.memory.boot, seen.memory.good) == (0, [], None, (good,))
    assert host.reads.count(True) == 1, "refused requests are repeated once, to notice a repair"


@pytest.mark.parametrize(("is_awaited", "severity"), [(True, "critical"), (False, "warning")])
def test_unreadable_host_state_is_critical_in_verify_after_reboot_and_otherwise_a_warning(
    host, is_awaited, severity
):
    unread = UNREAD.model_copy(update={"mounts": UNREAD.ports})
    seen = host.observe(unread, latest=snapshot(host_state(mounts={})), is_awaited=is_awaited)
    assert [it.severity for it in seen.findings] == [severity]


@pytest.mark.parametrize(
    ("missing", "age", "found", "left"),
    [
        (None, None, UNREAD, [("ports",)]),
        (
            None,
            None,
            host_state("failed", ports=ListeningPorts(listeners={})),
            [("ports/80/tcp", f"units/{A}")],
        ),
        (("ports",), UNREAD_FOR - SECOND, UNREAD, [("ports",)]),
        (("ports",), UNREAD_FOR, UNREAD, []),
        (("ports",), SECOND, WELL, []),
        (("ports",), SECOND, host_state(ports=ListeningPorts(listeners={})), [("ports/80/tcp",)]),
        (("ports/80/tcp",), 2 * UNREAD_FOR, UNREAD, [("ports/80/tcp",)]),
        ((f"units/{A}",), SECOND, UNREAD, []),
    ],
)
def test_pre_reboot_baseline_is_kept_while_a_regression_or_recent_read_error_persists(
    host, missing, age, found, left
):
    good = PreRebootBaseline(snapshot=snapshot(), judged_at=age and NOW - age, missing=missing)
    seen = host.observe(found, good=[good], latest=None)
    assert [it.missing for it in seen.memory.good] == left
    assert {it.verdict == "pass" for it in seen.findings} == {not left and age != UNREAD_FOR}


def docker(status, age_s=None):
    web = ContainerState(name="web-1", image="", image_id="", status=status, age_s=age_s)
    return {"containers": {"web": web, "db": web.model_copy(update={"name": "db-1"})}}


def test_stopped_service_is_only_a_warning_if_the_owner_stopped_it_before_the_reboot(host):
    host.previous = PreviousBoot(True, frozenset({A}), frozenset({"web-1"}))
    before = snapshot(host_state(**docker("running"), mounts={}))
    seen = host.observe(host_state("inactive", "inactive", **docker("exited")), latest=before)
    assert host.asked == [A, B, "db", "web"]
    assert [it.items for it in seen.findings if it.severity == "critical"] == [(B,), ("db",)]
    assert [it.fix for it in seen.findings if it.severity == "warning"] == [
        f"systemctl start {A}",
        "docker start web-1",
    ]
    assert "0 of 2 units, 1 port and 0 of 2 containers came back" in seen.memory.boot.summary


@pytest.mark.parametrize(
    ("before", "found", "verdict", "summary"),
    [
        (
            snapshot(),
            WELL,
            "pass",
            "2 units and 1 port came back (observed; the earlier state was 1 h old)",
        ),
        (snapshot(age=SECOND), WELL, "pass", "was less than a minute old)"),
        (
            snapshot(),
            host_state("failed", ports=ListeningPorts(listeners={})),
            "fail",
            "1 of 2 units and 0 of 1 port came back...",
        ),
        (snapshot(), UNREAD, "unproven", "2 units came back; the listening ports could not..."),
        (snapshot(), host_state("failed", "failed"), "fail", f"lost: {A}, {B} (observed..."),
        (snapshot(HostState()), WELL, "unproven", "nothing was compared..."),
        (
            snapshot(state(**units())),
            FAILED,
            "fail",
            "nothing was compared; a.service has failed...",
        ),
    ],
)
def test_reboot_passes_only_with_a_nonempty_baseline_whose_units_and_ports_all_recover(
    host, before, found, verdict, summary
):
    boot = host.observe(found, latest=before).memory.boot
    assert (boot.verdict, boot.summary) == (verdict, Ending(summary))


def test_reboot_that_resets_a_tuning_sysctl_passes_and_its_summary_has_the_warning(host):
    before, after = (host_state(sysctls={"vm/max_map_count": it}) for it in ("2000000", "65530"))
    boot = host.observe(after, latest=snapshot(before)).memory.boot
    assert boot.verdict == "pass"
    assert "warning: vm.max_map_count was 2000000, and is now 65530" in boot.summary


@pytest.mark.parametrize("clean", [True, False, None])
def test_reboot_is_called_a_power_loss_only_if_the_shutdown_was_unclean(host, clean):
    host.previous = PreviousBoot(clean)
    assert ("power loss" in host.observe(WELL).memory.boot.summary) is (clean is False)


def test_second_reboot_fails_while_a_service_lost_in_the_first_is_still_missing(host):
    good = PreRebootBaseline(snapshot=snapshot(), judged_at=NOW, missing=(f"units/{A}",))
    boot = host.observe(STOPPED, good=[good], latest=snapshot(STOPPED)).memory.boot
    assert (boot.verdict, boot.summary) == (
        "fail",
        Ending("earlier reboot lost is still missing..."),
    )


@pytest.mark.parametrize(("age_s", "late"), [(700, ()), (699, (A, "db-1", "web-1")), (None, ())])
def test_autostart_is_unproven_for_a_service_that_started_over_300_seconds_after_boot(
    host, age_s, late
):
    aged = dict.fromkeys((A, "new.service", "idle.service"), unit(age_s=age_s))
    aged["idle.socket"] = unit(triggers=("idle.service",))
    before = state(**units(dict.fromkeys((A, "idle.service"), unit())), **docker("running"))
    found = state(**units(aged, age_s=1000), **docker("running", age_s))
    boot = host.observe(found, latest=snapshot(before)).memory.boot
    assert (boot.started_later, "not proven" in boot.summary) == (late, bool(late))


def test_reboot_line_names_three_late_services_and_the_stored_summary_all(host):
    found = state(**units({f"{it}.service": unit(age_s=1) for it in "abcd"}, age_s=1000))
    boot = host.observe(found, latest=snapshot(found)).memory.boot
    assert boot.brief == Ending("c.service and 1 more (observed...")
    assert boot.summary == Ending("c.service, d.service (observed...")


def current(found=WELL, age=SECOND):
    return snapshot(found, "new", age)


@pytest.mark.parametrize(
    ("latest", "found", "is_replaced"),
    [
        (None, UNREAD, True),
        (None, host_state(system={"state": "stopping"}), False),
        (None, host_state(system={"state": "starting", "age_s": LONGEST_BOOT_S - 1}), False),
        (None, host_state(system={"state": "starting", "age_s": LONGEST_BOOT_S}), True),
        (current(), WELL, True),
        (current(UNREAD), WELL, True),
        (current(age=UNREAD_FOR), UNREAD, False),
        (current(age=UNREAD_FOR + SECOND), UNREAD, True),
    ],
)
def test_host_state_is_not_saved_during_a_boot_or_if_parts_have_become_unreadable(
    host, latest, found, is_replaced
):
    seen = host.observe(found, latest=latest)
    assert seen.memory.latest == (current(found, timedelta()) if is_replaced else latest)
    assert seen.findings == ()


@pytest.mark.parametrize(
    ("latest", "reads"),
    [
        (None, [None, "again"]),
        (current(), ["held", None]),
        (current(WELL.model_copy(update={"varying": ("ports/1",)})), ["held", None, "again"]),
        (current(host_state(guests=("container 1",))), ["held", None, "again"]),
    ],
)
def test_host_state_is_reread_unless_a_previous_state_has_stable_values_and_the_same_guests(
    host, latest, reads
):
    seen = host.observe(host_state(guests=()), latest=latest)
    assert (host.reads, seen.memory.services) == (reads, {A: NOW - SECOND, B: NOW})


def test_baselines_of_earlier_boots_are_not_discarded_while_the_host_is_still_booting(host):
    seen = host.observe(STARTING, 0, [PreRebootBaseline(snapshot=snapshot(boot_id="older"))])
    assert [it.snapshot.boot_id for it in seen.memory.good] == ["older", "old"]


def test_failed_unit_is_reported_once_when_it_regressed_against_two_stored_baselines(host):
    good = PreRebootBaseline(snapshot=snapshot(), judged_at=NOW, missing=(f"units/{A}",))
    without_port = host_state(ports=ListeningPorts(listeners={}))
    found = host_state("failed", ports=ListeningPorts(listeners={}))
    assert len(host.observe(found, good=[good], latest=snapshot(without_port)).findings) == 1


def test_stop_after_a_reboot_counts_as_deliberate_only_from_the_end_of_the_boot_budget(host):
    booted_at, age_s = 50_000, 1000
    host.observe(FAILED.model_copy(update={"taken_at": booted_at + age_s}), age_s)
    assert host.settled_at == booted_at + BUDGET_S


@pytest.mark.parametrize(
    ("before", "found", "path"), [(WELL, UNREAD, "hosts/nas/ports"), (UNREAD, WELL, None)]
)
def test_unreadable_part_has_a_path_to_accept_only_if_it_stays_open_for_a_later_run(
    host, before, found, path
):
    seen = host.observe(found, age_s=5000, latest=snapshot(before))
    assert [(result.verdict, result.path) for result in seen.findings] == [("unproven", path)]
    assert bool(seen.memory.good) is bool(path)


@pytest.mark.parametrize(("rebooted", "waited_s"), [("app", 60), ("undeclared", BUDGET_S)])
def test_service_lost_in_the_reboot_of_a_peer_is_awaited_for_the_boot_budget_of_that_peer(
    host, rebooted, waited_s
):
    app = {"address": "127.0.0.9", "role": "host", "boot_budget": "60s"}
    host.inventory = Inventory.model_validate(SITE | {"nodes": INVENTORY.nodes | {"app": app}})
    good = PreRebootBaseline(snapshot=current(), beside=NeighbourReboot(host=rebooted, at=NOW))
    host.observe(STOPPED, good=[good], latest=current(), is_awaited=True)
    assert host.slept_s == pytest.approx(waited_s)


def test_reboot_passes_although_a_service_lost_in_the_reboot_of_a_peer_is_still_missing(host):
    beside = NeighbourReboot(host="app", at=NOW - timedelta(hours=1))
    good = PreRebootBaseline(
        snapshot=snapshot(), judged_at=NOW, missing=(f"units/{A}",), beside=beside
    )
    memory = host.observe(STOPPED, good=[good], latest=snapshot(STOPPED)).memory
    assert (memory.boot.verdict, memory.good[0]) == ("pass", good)


@pytest.mark.parametrize(("other", "is_named"), [("active", True), ("failed", False)])
def test_reboot_summary_names_the_last_service_to_return_only_if_nothing_was_lost(
    host, other, is_named
):
    found = state(**units({A: unit(age_s=990), B: unit(other)}, age_s=1000), ports=PORT)
    assert ("10s into the boot" in host.observe(found).memory.boot.summary) is is_named


def test_early_notice_of_a_loss_leaves_its_log_line_to_the_result(host):
    lines = []
    observer = HostObserver(host.inventory, host, report=lines.append)
    observer._announce_loss(f"nginx has failed: {quote_log('no such file')} (edited)", "")
    assert lines[0].endswith("nginx has failed (edited)")
