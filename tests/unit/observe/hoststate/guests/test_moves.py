"""A guest that has moved to another node is not lost, and is compared there."""

import json
from datetime import UTC, datetime
from fnmatch import fnmatchcase
from types import SimpleNamespace

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.errors import Unreachable
from blackstart.loader.inventory import parse
from blackstart.model.repairs.guests import clear_ha_error
from blackstart.model.results.guest_findings import reconcile_guest_findings
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.guests.model import GuestEvent
from blackstart.observe.hoststate.guests.scope import GuestInspectionScope
from blackstart.observe.hoststate.reading import agent_runner
from blackstart.observe.hoststate.reading.guest_reader import HypervisorReader
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.verify.verification.losses import loss_findings
from blackstart.verify.verification.moved_guests import with_departed_guests, with_former_guests
from blackstart.verify.verification.observation import HostObservationRequest, came_back_finding
from blackstart.verify.verification.stored_states import (
    HostStateSnapshot,
    PreRebootBaseline,
    StoredHostRecord,
)
from tests.support.states.guest_cases import BROKEN, SERVING
from tests.support.states.hypervisor_states import BIOS, container, node, outcome, rebooted, vm

BEFORE = node(container(), inside=SERVING)
STARTED = container(process="9@9")
FAILED = GuestEvent(kind="failed", text="task vzstart: startup for container '200' failed")
WEB_ON_B = '{web: {vmid: 200, kind: lxc, node: b, address: 192.0.2.9, mac: "bc:24:11:00:00:09"}}'


def site(ssh="{}", guests="{}"):
    a, b = "address: 192.0.2.1, api: proxmox", f"address: 192.0.2.2, api: proxmox, ssh: {ssh}"
    nodes = f"{{a: {{{a}}}, b: {{{b}}}}}"
    text = f"{{site: lab, domain: lab.test, proxmox: {{}}, nodes: {nodes}, guests: {guests}}}"
    return parse(text, "the test's inventory")


class Cluster:
    """Node a reports that its guest is on b, and b reports ``on_b``."""

    def __init__(self, on_b, event=None):
        self.on_b, self.hosts = on_b, []
        guest = container() if isinstance(on_b, Exception) else on_b
        self.on_a = guest.model_copy(update={"node": "b", "process": "", "event": event})

    def run(self, host, command, *, timeout_s, stdin=None):
        self.hosts.append(host)
        guest = self.on_a if host == "a" else self.on_b
        if isinstance(guest, Exception):
            raise guest
        if command == agent_runner.COMMAND:
            report = {"guests": {guest.key: guest.model_dump()}}
            return CommandResult(0, "@@report " + json.dumps(report), "")
        assert host == "b"
        return CommandResult(0, "Linux\n", "blackstart-exit-status:0\n")

    def forget(self, host):
        pass

    def read(self, before=BEFORE, inventory=None):
        reader = HypervisorReader(self, GuestInspectionScope(inventory or site(), "a", True))
        return reader.add_guests(rebooted(), baseline=before)


@pytest.fixture
def inside(monkeypatch):
    """Return a function that sets the state which is read inside any guest."""
    return lambda state: monkeypatch.setattr(HostStateReader, "read", lambda *_, **__: state)


def test_healthy_guest_is_compared_on_its_new_node(inside):
    inside(SERVING)
    changes = compare(BEFORE, Cluster(STARTED).read())
    assert changes.moves == ("guest web moved to b",)
    assert (changes.lost, changes.unread, changes.pending) == ((), (), ())
    assert changes.compared == compare(BEFORE, rebooted(STARTED, inside=SERVING)).compared


def test_service_that_a_moved_container_lost_is_one_loss_with_a_fix_for_the_new_node(inside):
    inside(BROKEN)
    (loss,) = assess("a", BEFORE, Cluster(STARTED).read()).losses
    assert loss.reason.startswith("in the container web (200) on b, nginx")
    assert loss.problem.fix_on("a").startswith("on b: pct exec 200 -- ")
    assert outcome(node(), node(STARTED, inside=BROKEN)) == "ok"


@pytest.mark.parametrize(
    ("on_b", "expected"),
    [
        (vm(BIOS | {"resumed": True}, process="9@9"), "ok"),
        (vm(BIOS, process="9@9", age_s=5), "pending: *nas (101) on b runs, but has not booted*"),
        (vm(BIOS, process="9@9"), "lost: *has not booted*| on b: *"),
        (vm(status="stopped", autostart=False), "lost: *on b no longer runs | on b: qm start 101"),
        (vm(status="stopped", is_highly_available=True), "pending: *HA manager*"),
        (vm(status="stopped", node="c"), "lost: *has moved to b, and is stopped there*"),
        (vm(node="c"), "unread: *has left that node again*"),
    ],
    ids=["live", "booting", "stuck", "stopped", "HA starts it", "gone and off", "moves on"],
)
def test_moved_machine_is_awaited_like_any_other(on_b, expected):
    result = outcome(node(vm()), Cluster(on_b).read(node(vm())))
    assert fnmatchcase(result, expected), result


def test_guest_that_was_shut_down_and_then_moved_is_a_warning():
    stop = GuestEvent(kind="stopped", text="task vzshutdown by root@pam", is_of_this_boot=False)
    after = Cluster(container(status="stopped"), stop).read()
    assert outcome(BEFORE, after, allows_stops=True).startswith("warnings: ")


def test_ha_error_names_the_state_and_the_bridge():
    broken = {"has_ha_error": True, "missing_bridges": ("vmbr1",), "event": FAILED}
    assert outcome(BEFORE, Cluster(container(status="stopped", **broken)).read()) == (
        "final lost: the container web (200) on b is stopped in the HA state error: the node has "
        f"no bridge vmbr1; “{FAILED.text}” | on b: create the bridge vmbr1, then: "
        + clear_ha_error("ct:200")
    )


def test_new_node_that_does_not_answer_makes_the_guest_unproven():
    result = outcome(BEFORE, Cluster(Unreachable("b: no route")).read())
    assert result.startswith("unread: ")
    assert "has moved to b, where it could not be read: no route" in result


def test_new_node_without_a_login_is_not_contacted():
    cluster = Cluster(STARTED)
    changes = compare(BEFORE, cluster.read(inventory=site(ssh="none")))
    assert cluster.hosts == ["a"]
    assert "the boot of guest web: it has moved to b, which has no ssh login" in changes.uncompared


def test_check_does_not_repeat_that_a_moved_guest_is_down():
    now = datetime.now(UTC)
    result = assess("a", BEFORE, Cluster(container(status="stopped")).read())
    good = PreRebootBaseline(snapshot=HostStateSnapshot(at=now, boot_id="first", state=BEFORE))
    (lost,) = loss_findings(result, good, now, is_awaited=True)
    stopped = came_back_finding("web", Verdict.FAIL, "off").model_copy(
        update={"check": "guest_is_running"}
    )
    inventory = site(guests=WEB_ON_B)
    assert not [*reconcile_guest_findings([stopped], [lost], inventory, is_discovered=False)]


def test_state_between_the_gates_keeps_a_guest_that_has_left(inside):
    inside(BROKEN)
    after = Cluster(STARTED).read()
    kept = with_departed_guests(node(), BEFORE, SimpleNamespace(read=lambda _: after))
    assert len(assess("a", kept, after).losses) == 1
    stopped = SimpleNamespace(read=lambda _: node(container(status="stopped")))
    assert with_departed_guests(node(), BEFORE, stopped) == node()


def test_reboot_concerns_the_guests_that_ran_on_the_node():
    memory = StoredHostRecord(
        latest=HostStateSnapshot(at=datetime.now(UTC), boot_id="first", state=BEFORE)
    )
    request = HostObservationRequest(memories={"a": memory})
    assert "web" in with_former_guests(site(guests=WEB_ON_B), "a", request).guests_of("a")
