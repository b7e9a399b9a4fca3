"""A reboot drill distinguishes late from lost, and names what delayed the shutdown or the boot."""

from contextlib import suppress

import pytest

from blackstart.drills.engine import DrillFailed
from blackstart.drills.engine.host_states import DrillHostStates
from blackstart.drills.engine.measurements import reboots
from blackstart.drills.engine.reboot_delays import find_boot_delays, find_shutdown_delays
from blackstart.drills.engine.service_timer import ServiceOutageTimer
from blackstart.drills.faults.reboot import reboot
from blackstart.model.outages.service_outages import HostOutages, ServiceOutage
from blackstart.model.repairs.display import fix_lines
from blackstart.model.results.questions import VerdictCategory
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.guests.model import GuestState
from blackstart.observe.hoststate.model import HostState
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.predict.forecast.past_boots import BootTimings, PastBoots, ShutdownTimings, TimeSpan
from blackstart.reports.drill.summary import summarise
from blackstart.reports.drill.terminal import brief_result_lines
from blackstart.reports.findings.drill_runs import finding_ids
from blackstart.reports.questions import FailedReportItem, RecoveryMeasurements
from tests.support.sites.power_outage_site import Bench, whole

BOX = GuestState(manager="proxmox", id="101", is_vm=True, declared_as="box", status="running")
FILES = GuestState(manager="proxmox", id="201", is_vm=False, name="files", status="running")
STOP_LOG = "Stopping CT 201 (timeout = 180 seconds)\nStopping VM 101 (timeout = 180 seconds)"


def spans(seconds):
    return {name: TimeSpan(begun_s=2, done_s=2 + length) for name, length in seconds.items()}


def shutdown(took_s, guests=None, units=None):
    return ShutdownTimings(took_s=took_s, guests=spans(guests or {}), units=spans(units or {}))


FORCED = shutdown(190, {"box": 183, "201": 4}, {"pve-guests.service": 185})


@pytest.fixture
def run_drill(tmp_path, monkeypatch):
    """Return a function that reboots a1, which is away for 30 s plus ``delay_s``."""

    def run(delay_s, logged=None, budget_s=120, **failures):
        class SlowNode(SimulatedSiteState):
            def schedule_boot(self, name, begins_at):
                super().schedule_boot(name, begins_at + delay_s)

        inventory = whole()
        a1 = inventory.nodes["a1"].model_copy(update={"boot_budget": 300.0})
        update = {"budget": float(budget_s)}
        guests = {name: guest.model_copy(update=update) for name, guest in inventory.guests.items()}
        inventory = inventory.model_copy(
            update={"nodes": {**inventory.nodes, "a1": a1}, "guests": guests}
        )
        if logged is not None:
            boots = (BootTimings(began_at=0, shutdown=logged), BootTimings(began_at=1))
            journal = Observed(source="journalctl", value=PastBoots(boots=boots))
            monkeypatch.setattr(DrillHostStates, "baselines", {"a1": HostState()})
            monkeypatch.setattr(reboots, "past_boots", lambda *_: {"a1": journal})
            monkeypatch.setattr(reboots, "guests_of", lambda _: {BOX.key: BOX})
            monkeypatch.setattr(reboots, "read_stop_log", lambda *_: STOP_LOG)
        bench = Bench(tmp_path, SimulatedFailures(**failures), inventory, make=SlowNode)
        with suppress(DrillFailed):
            bench.run(reboot("a1"))
        directory = tmp_path / "drills" / "one"
        summary = summarise(directory)
        return summary, " ".join(" ".join(brief_result_lines(summary, directory)).split())

    return run


def failures_of(summary):
    return {
        (failure.name, failure.target): failure for failure in summary.judgements_with(Verdict.FAIL)
    }


def test_guest_that_delays_the_shutdown_is_the_only_cause_of_the_late_guests(run_drill):
    summary, output = run_drill(190, FORCED)
    assert summary.verdict == "fail"
    assert len(finding_ids(summary)) == 1
    assert failures_of(summary)["guests-boot", "box"].is_late
    assert "a1 took 3m10s to shut down, and 3" in output
    assert "box (101) was stopped by force after 3m03s" in output
    assert "inspect: qm config 101" in output
    assert "!! guests boot 4 of 4 late: dns1, box" in output
    assert "guests-boot [" not in output


@pytest.mark.extended
def test_guest_that_never_returns_is_lost_beside_the_late_ones(run_drill):
    summary, output = run_drill(190, FORCED, never_returns={"box"})
    box = failures_of(summary)["guests-boot", "box"]
    assert not box.is_late
    assert not box.caused_by
    assert "3 of 4 failed: box; late: dns1" in output
    assert "late: box" not in failures_of(summary)["reboot-time", "a1"].evidence


@pytest.mark.extended
def test_slow_boot_is_not_blamed_on_the_shutdown(run_drill):
    summary, output = run_drill(190, shutdown(8, {"box": 5}))
    assert "a1 took 8.0s to shut down, and 3m3" in output
    assert "box (101)" not in output
    assert "systemd-analyze" in failures_of(summary)["reboot-time", "a1"].fix


@pytest.mark.extended
def test_late_guests_are_awaited_without_a_journal(run_drill):
    summary, output = run_drill(190)
    assert len(finding_ids(summary)) == 1
    assert "to come back" in output


@pytest.mark.extended
def test_node_that_misses_its_boot_budget_names_the_delay(run_drill):
    summary, _ = run_drill(370, shutdown(370, {"box": 183}))
    failure = failures_of(summary)["reboot-time", "a1"]
    assert failure.evidence == ("late: a1",)
    assert "stopped by force" in failure.reason


def test_forced_stop_within_the_budgets_is_a_warning(run_drill):
    summary, output = run_drill(0, FORCED)
    assert summary.verdict == "pass"
    assert "warning a1: the virtual machine box (101) was stopped by force" in output


@pytest.mark.extended
def test_guest_that_is_slow_by_itself_is_late_without_another_cause(run_drill):
    summary, _ = run_drill(0, shutdown(8), slow={"box": 93})
    box = failures_of(summary)["guests-boot", "box"]
    assert box.is_late
    assert not box.caused_by
    assert ("reboot-time", "a1") not in failures_of(summary)


def test_undeclared_service_that_the_delay_makes_late_fails_the_drill(run_drill, monkeypatch):
    outage = ServiceOutage(service="guest files", down_s=3, lower_s=320, upper_s=321)
    host = HostOutages(host="a1", budget_s=300, services=(outage,))
    monkeypatch.setattr(ServiceOutageTimer, "outages", lambda *_, **__: [host])
    summary, output = run_drill(0, FORCED)
    assert failures_of(summary)["reboot-time", "a1"].evidence == ("late: files",)
    assert "late: files; last: files" in output
    assert "over its host's budget" not in output


@pytest.mark.parametrize(
    ("logged", "stop_log", "expected"),
    [
        (FORCED, STOP_LOG, ["the virtual machine box (101) was stopped by force after 3m03s"]),
        (FORCED, "", ["the virtual machine box (101) took 3m03s to shut down"]),
        (
            shutdown(200, {"201": 180}),
            STOP_LOG,
            ["the container files (201) was stopped by force after 3m00s"],
        ),
        (
            shutdown(200, {"box": 100}, {"pve-guests.service": 101, "nas.mount": 90}),
            STOP_LOG,
            [
                "the virtual machine box (101) took 1m40s to shut down",
                "nas.mount took 90s to stop",
            ],
        ),
        (shutdown(200, {"box": 10}, {"cron.service": 10}), STOP_LOG, []),
    ],
)
def test_delays_of_a_proxmox_shutdown(logged, stop_log, expected):
    assert [
        delay.text for delay in find_shutdown_delays(logged, [BOX, FILES], stop_log)
    ] == expected


@pytest.mark.parametrize(
    ("ending", "culprit"),
    [
        ("Shutdown of guest web failed to complete in time.", "the virtual machine web was"),
        ("Timeout expired while shutting down domains", "the virtual machine web was"),
        ("Shutdown of guest web complete.", "libvirt-guests.service took 5m00s"),
    ],
)
def test_delays_of_a_libvirt_shutdown(ending, culprit):
    guests = [
        GuestState(manager="libvirt", id=name, is_vm=True, status="running")
        for name in ("db", "web")
    ]
    stop_log = (
        "Starting shutdown on guest: db\nStarting shutdown on guest: web\n"
        f"Shutdown of guest db complete.\n{ending}"
    )
    logged = shutdown(310, units={"libvirt-guests.service": 300})
    (delay,) = find_shutdown_delays(logged, guests, stop_log)
    assert delay.text.startswith(culprit)
    assert fix_lines(delay.fix)[0].startswith("  inspect: journalctl -b -1 -n 50 -u libvirt-guests")


def test_delays_of_a_boot():
    boot = BootTimings(began_at=0, gap_s=100, units=spans({"nas.mount": 90, "ssh.service": 1}))
    assert [delay.text for delay in find_boot_delays(boot, 200)] == [
        "nas.mount took 90s to start",
        "1m40s passed before the kernel started",
    ]


def test_guest_that_is_both_late_and_unproven_counts_once():
    measured = RecoveryMeasurements()
    measured.add_late("guest web")
    measured.add_late("guest db")
    measured.items.append(FailedReportItem(VerdictCategory.GUESTS, Verdict.UNPROVEN, "web"))
    (row,) = measured.rows()
    assert row.count == "1 of 2"
