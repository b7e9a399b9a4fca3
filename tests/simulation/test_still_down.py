"""What a drill broke works again, or its verdict and notification say that it is still down."""

from dataclasses import replace
from datetime import date
from itertools import pairwise

import pytest

from blackstart import cut_off_internet, reboot, reboot_guest, restart_service
from blackstart.drills.faults.internet.steps import EXPIRY_S
from blackstart.drills.safety.halt import halt
from blackstart.drivers.base import CommandResult
from blackstart.model.site.consent_entry import Consent
from blackstart.model.site.inventory import Tolerance
from blackstart.model.snapshots.cluster import Cluster, FailoverResource, HostClusters
from blackstart.observe.hoststate.model import (
    ListeningPort,
    ListeningPorts,
    MountedFilesystemState,
    SystemdState,
    SystemdUnit,
)
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.key_points import key_points_of
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.drill.terminal import brief_result_lines
from blackstart.reports.findings.drill_runs import run_of_drill
from blackstart.verify.automation.message import compose_drill_message
from tests.support.drills.fault_families import DISRUPTIVE, fault_of, shared_site, site_for
from tests.support.drills.harness import Harness
from tests.support.hosts.stock_host import Host
from tests.support.states.host_states import state

CUT = cut_off_internet("box")
REPLICATION = Cluster(
    kind="postgresql",
    title="PostgreSQL",
    noun="PostgreSQL on",
    members=(),
    resources=(FailoverResource(name="primary", title="the primary"),),
)


class FragileHost:
    """A host whose units fail when the fault begins, and run again only after a restart."""

    def __init__(self, harness, host, units, *, is_curable=True, loses_mount=False, clusters=()):
        self.harness, self.host, self.runner, self.units = harness, host, self, units
        self.is_curable, self.loses_mount, self.clusters = is_curable, loses_mount, clusters
        self.restarts, self.failed_state = [], {"active": "failed", "sub": "failed"}
        self.has_begun = lambda: bool(harness.world.bitten)
        self.serves = False

    def read(self, baseline=None, **_):
        is_broken = baseline is not None and self.has_begun()
        units = {}
        for name, requires in self.units.items():
            is_up = not is_broken or (self.is_curable and name in self.restarts)
            status = {"active": "active", "sub": "running"} if is_up else self.failed_state
            units[name] = SystemdUnit(**status, file="enabled", age_s=999, requires=requires)
        mounts = {"/srv": MountedFilesystemState(source="/dev/sdb", type="ext4")}
        listener = ListeningPort(program="notes", unit="notes.service", addresses=("0.0.0.0",))
        listens = self.serves and units["notes.service"].active == "active"
        return state(
            ports=ListeningPorts(listeners={"8100/tcp": listener} if listens else {}),
            units=SystemdState(state="running", units=units),
            mounts={} if is_broken and self.loses_mount else mounts,
            clusters=HostClusters(machines=(self.host,), clusters=self.clusters),
        )

    def read_baseline(self, first):
        return first

    def run(self, host, command, **_):
        if "systemctl restart" in command:
            assert (self.harness.drills / "one/facts-after.json").exists()
            self.restarts.append(command.split()[-1].strip("'"))
        return CommandResult(0, "", "")

    def forget(self, host):
        pass


@pytest.fixture
def prepare(tmp_path, monkeypatch):
    """Return a function that makes a harness with one fragile host."""

    def make(services=None, inventory=None, name="box", units=None, **behaviour):
        services = services or Host().unit("notes", "python3")
        monkeypatch.setattr(
            "blackstart.drills.engine.measurements.offline.observer.read_services",
            lambda _, host: replace(services.services, host=host),
        )
        harness = Harness(tmp_path, SimulatedSiteState(inventory or shared_site()))
        host = FragileHost(harness, name, units or {"notes.service": ()}, **behaviour)
        kind = "state_readers" if harness.site.inventory.ssh_of(name) else "guest_readers"
        return replace(harness, given=replace(harness.site, **{kind: {name: host}})), host

    return make


def views(harness):
    """Return the terminal's lines, the notification, and the report's list of what to do."""
    recorded = read_directory(harness.drills / "one")
    summary = summary_of(recorded)
    terminal = "\n".join(brief_result_lines(summary, recorded.directory))
    message = compose_drill_message("lab", [recorded])
    points = key_points_of(recorded, summary)
    return terminal, message, "\n".join(map(" ".join, (*points.to_do, *points.repairs)))


def still_down(harness):
    return {item.name: item.fix for item in read_directory(harness.drills / "one").still_down}


def with_consent(guest, fault, **fields):
    site = shared_site()
    may_break = {**site.guests[guest].may_break, fault: Consent(until=date.max, **fields)}
    guests = {**site.guests, guest: site.guests[guest].model_copy(update={"may_break": may_break})}
    return site.model_copy(update={"guests": guests})


@pytest.mark.extended(keep=["reboot", "internet-cut-off"])
@pytest.mark.parametrize("family", DISRUPTIVE)
def test_every_fault_names_what_is_still_down_with_its_command(prepare, family):
    harness, host = prepare(inventory=site_for(family), name="nas1", is_curable=False)
    host.has_begun = lambda: "fault.injected" in harness.steps()

    assert harness.run(fault_of(family)) == "fail"

    terminal, message, to_do = views(harness)
    assert "still down: notes on nas1" in terminal.splitlines()[0]
    assert "still down: notes on nas1" in message.title
    for text in (terminal, message.body, to_do):
        assert "still down" in text.lower()
        assert "systemctl restart notes.service" in text
    assert not host.restarts


def test_healthy_site_has_nothing_still_down(prepare):
    harness, host = prepare()
    host.has_begun = lambda: False
    assert harness.run(CUT) == "pass"
    assert not still_down(harness)
    assert not host.restarts


def test_stopped_guest_is_named_without_its_services(tmp_path):
    failures = SimulatedFailures(never_returns={"box"})
    harness = Harness(tmp_path, SimulatedSiteState(shared_site(), failures))
    assert harness.run(reboot("a1")) == "fail"
    assert still_down(harness) == {"guest/box": "on a1: qm start 101"}


def test_halted_drill_names_what_is_down_and_restarts_nothing(prepare):
    harness, host = prepare()
    harness.run(CUT, body=lambda drill: (halt(harness.leases, "lab", "test"), drill.hold(5)))
    assert still_down(harness).keys() == {"notes on box"}
    assert not host.restarts


@pytest.mark.parametrize("is_curable", [True, False])
def test_undo_restarts_a_broken_service_once_and_the_drill_still_fails(prepare, is_curable):
    harness, host = prepare(is_curable=is_curable)
    assert harness.run(CUT) == "fail"
    assert host.restarts == ["notes.service"]
    terminal, message, _ = views(harness)
    assert "restarted notes.service on box" in terminal
    assert "restarted notes.service on box" in message.body
    assert ("still down" in terminal) is not is_curable


@pytest.mark.parametrize(
    ("serves", "is_curable", "start"),
    [
        (True, True, "works-offline [box]: notes needs the internet, and does not retry: "),
        (False, True, "came-back [box]: notes needs the internet, and does not retry: "),
        (True, False, "came-back [box]: notes.service has failed"),
    ],
)
def test_cut_is_the_reason_only_if_the_service_starts_with_the_internet(
    prepare, serves, is_curable, start
):
    harness, host = prepare(is_curable=is_curable)
    host.serves = serves
    harness.run(CUT)
    directory = harness.drills / "one"
    summary = summary_of(read_directory(directory))
    terminal, message, to_do = views(harness)
    assert summary.reason.startswith(start)
    shown = start.replace("came-back", "recovery")
    assert all(shown in text for text in (terminal, message.title, message.body, to_do))
    results = run_of_drill(summary, directory, None).said
    assert [name for (name, _), result in results.items() if result.causes] == [start.split()[0]]


def test_loss_that_has_used_its_budget_during_the_cut_is_not_awaited_again(prepare):
    harness, host = prepare()
    host.serves, host.failed_state = True, {"active": "activating", "sub": "start"}
    harness.run(CUT)
    began, reverted, judged = (
        harness.journal().of(step)[0].at for step in ("fault.active", "fault.held", "differences")
    )
    inventory = harness.site.inventory
    assert reverted - began >= inventory.guests["box"].budget - 5
    assert judged - reverted <= inventory.hold + 3 * inventory.settle


@pytest.mark.extended
def test_dependent_is_restarted_after_its_requirement(prepare):
    services = Host().unit("notes", "python3").unit("queue", "beam")
    harness, host = prepare(
        services, units={"notes.service": ("queue.service",), "queue.service": ()}
    )
    harness.run(CUT)
    assert host.restarts == ["queue.service", "notes.service"]
    assert not still_down(harness)


@pytest.mark.extended
def test_service_that_may_need_the_internet_is_restarted_too(prepare):
    path = "offline/hosts/box/units/notes.service"
    entry = Tolerance(path=path, reason="it can wait", until=date.max)
    harness, host = prepare(inventory=shared_site().model_copy(update={"tolerate": (entry,)}))
    assert harness.run(CUT) == "fail"
    assert host.restarts == ["notes.service"]


@pytest.mark.extended
@pytest.mark.parametrize("is_curable", [True, False])
def test_guest_without_a_login_is_handled_through_its_node(prepare, is_curable):
    site = with_consent("dns2", "internet-cut-off")
    node = site.nodes["a2"].model_copy(update={"may_break": site.nodes["a1"].may_break})
    site = site.model_copy(update={"nodes": {**site.nodes, "a2": node}})
    harness, host = prepare(inventory=site, name="dns2", is_curable=is_curable)
    harness.run(cut_off_internet("dns2"))
    assert host.restarts == ["notes.service"]
    fixes = [] if is_curable else ["on a2: pct exec 103 -- systemctl restart notes.service"]
    assert [*still_down(harness).values()] == fixes


def notes(**properties):
    return Host().unit("notes", "python3", **properties)


EXCEPTIONS = {
    "excluded": {"inventory": with_consent("box", "service-kill", exclude_units=("notes",))},
    "takes an excluded unit along": {
        "services": notes(RequiredBy="camera.service").unit("camera", "motion"),
        "inventory": with_consent("box", "service-kill", exclude_units=("camera",)),
    },
    "takes a protected unit along": {
        "services": notes(RequiredBy="ssh.service").unit("ssh", "sshd")
    },
    "scheduled job": {"services": notes(TriggeredBy="notes.timer").unit("notes.timer")},
    "cluster resource": {"services": notes(DropInPaths="/run/systemd/system/50-pacemaker.conf")},
    "lost mount": {"loses_mount": True},
    "former primary": {"services": Host().unit("notes", "postgres"), "clusters": (REPLICATION,)},
    "unknown service": {"services": Host().unit("other", "python3")},
}


@pytest.mark.extended(keep=["excluded", "lost mount"])
@pytest.mark.parametrize("case", EXCEPTIONS)
def test_undo_leaves_these_services_down_and_says_so(prepare, case):
    harness, host = prepare(**EXCEPTIONS[case])
    assert harness.run(CUT) == "fail"
    assert not host.restarts
    fix = still_down(harness)["notes on box"]
    assert ("systemctl restart" in fix) is (case != "lost mount")
    assert ("only if no other member" in fix) is (case == "former primary")


@pytest.mark.extended
@pytest.mark.parametrize("sub", ["start", "auto-restart"])
def test_service_that_is_still_starting_is_left_alone(prepare, sub):
    harness, host = prepare()
    host.failed_state = {"active": "activating", "sub": sub}
    harness.run(CUT)
    assert not host.restarts
    assert still_down(harness).keys() == {"notes on box"}


@pytest.mark.extended
def test_service_that_broke_after_the_cut_is_not_restarted(prepare):
    harness, host = prepare()
    host.has_begun = lambda: "fault.held" in harness.steps()
    assert harness.run(CUT) == "fail"
    assert not host.restarts


@pytest.mark.extended
@pytest.mark.parametrize(
    ("fault", "then"),
    [
        (CUT, restart_service("box", "docker")),
        (cut_off_internet("box", at_hypervisor=True), reboot_guest("box")),
    ],
    ids=["restart", "boot"],
)
def test_restarted_service_that_bypasses_the_cut_is_unproven(prepare, monkeypatch, fault, then):
    harness, host = prepare()
    host.has_begun = lambda: False
    monkeypatch.setattr(
        "blackstart.drills.engine.measurements.offline.observer.find_bypassing",
        lambda *_: ["notes.service"],
    )
    assert harness.run(fault, then=[then]) == "unproven"
    assert "notes.service has a network of its own" in views(harness)[0]


class RecordingRunner:
    """Records when the cut is renewed, and finds its table in a file."""

    def __init__(self, site):
        self.site, self.forget, self.renewed_at = site, site.runner.forget, []

    def run(self, host, command, **options):
        if command.startswith("nft 'delete element"):
            self.renewed_at.append(self.site.clock.monotonic())
            return CommandResult(0, "", "")
        if command.startswith("grep -rls"):
            return CommandResult(0, "/etc/nftables.conf\n", "")
        return self.site.runner.run(host, command, **options)


def test_saved_rules_fail_the_drill_and_hide_no_other_result(tmp_path):
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    harness = replace(harness, given=replace(harness.site, runner=RecordingRunner(harness.site)))
    assert harness.run(CUT, then=[restart_service("box", "docker")]) == "fail"
    terminal, message, _ = views(harness)
    assert terminal.count("were saved in /etc/nftables.conf") == 1
    assert "delete the block `table inet blackstart_internet`" in message.body
    assert "offline.compared" in harness.steps()
    assert not harness.open()


def test_cut_is_renewed_before_it_expires_and_not_after_its_undo(tmp_path):
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    runner = RecordingRunner(harness.site)
    harness = replace(harness, given=replace(harness.site, runner=runner))
    harness.run(CUT, hold_s=2 * EXPIRY_S)
    harness.site.clock.sleep(EXPIRY_S)
    (injected,), (held,) = map(harness.journal().of, ("fault.injected", "fault.held"))
    times = [injected.at, *runner.renewed_at, held.at]
    assert all(-5 < later - earlier < EXPIRY_S / 3 for earlier, later in pairwise(times))


def test_unmatched_exclusion_is_a_warning_in_every_view(tmp_path, monkeypatch):
    text = "`exclude_units:` matches no running service"
    monkeypatch.setattr(
        "blackstart.drills.safety.guards.consent.describe_unmatched_exclusions", lambda *_: text
    )
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    assert harness.run(restart_service("box", "docker")) == "pass"
    terminal, message, to_do = views(harness)
    assert terminal.splitlines()[0].endswith("1 warning")
    assert all(text in view for view in (terminal, message.body, to_do))
