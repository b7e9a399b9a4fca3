"""A guest that ran must run again, and have lost nothing inside."""

from dataclasses import replace
from datetime import date
from fnmatch import fnmatchcase
from functools import partial

import pytest

from blackstart.drills.engine.undeclared import compared_guests
from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.drills.invariants.nothing_else_changed import differences_after_drill
from blackstart.model.site.inventory import Tolerance
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.observe.hoststate.comparing.compare import StateComparisonOptions, compare
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.guests.commands import run_inside
from blackstart.observe.hoststate.guests.compare import compared_ids
from blackstart.observe.hoststate.guests.model import (
    GuestActivity,
    GuestEvent,
    RecognisedConsoleScreen,
)
from blackstart.observe.hoststate.model import (
    HostState,
    ListeningPort,
    ListeningPorts,
    StateReadError,
)
from blackstart.observe.hoststate.reading.host_reader import NO_PYTHON
from tests.support.invariants.drill_evidence import good
from tests.support.states.guest_cases import BROKEN, SERVING
from tests.support.states.host_states import nginx, state
from tests.support.states.hypervisor_states import BIOS, container, node, outcome, rebooted, vm
from tests.support.states.subject_cases import boot, unit, units

FAILED = GuestEvent(kind="failed", text="task qmstart: hookscript error")
STOP = GuestEvent(kind="stopped", text="task qmstop by root@pam")
EARLIER_STOP = STOP.model_copy(update={"is_of_this_boot": False})
STOPS = {
    "failed": ({"event": FAILED}, "final lost: *failed to start: *hookscript*: qm start 101"),
    "HA retries": ({"event": FAILED, "is_highly_available": True}, "lost: *"),
    "HA is late": ({"is_highly_available": True}, "pending: *HA manager*"),
    "starting": ({"event": GuestEvent(kind="starting")}, "pending: *"),
    "crashed": ({"event": GuestEvent(kind="started")}, "lost: *stopped again*"),
    "no autostart": ({"autostart": False}, "final lost: *| qm set 101 --onboot 1 && qm start 101"),
    "locked": ({"detail": "snapshot"}, "final lost: *qm unlock 101 && qm start 101"),
    "backup": ({"detail": "backup"}, "pending: *"),
    "stopped": ({"event": STOP}, "warnings: *root@pam) | if it should run: qm start 101"),
    "stopped before": ({"event": EARLIER_STOP, "autostart": False}, "warnings: *"),
    "stopped before, autostart": ({"event": EARLIER_STOP}, "lost: *no longer runs*"),
    "removed": ({"status": "absent", "event": STOP}, "warnings: *was removed*| "),
    "vanished": ({"status": "absent"}, "final lost: *no longer exists*"),
    "disk is full": ({"status": "paused", "detail": "io-error"}, "lost: *| qm resume 101"),
    "asleep": ({"status": "asleep"}, "warnings: *"),
    "moved": ({"node": "b", "status": "running"}, "*unread: *has no ssh login*"),
    "moved by libvirt": ({"event": GuestEvent(kind="moved")}, "ok"),
    "moved, stopped": ({"node": "b"}, "lost: *| on b: qm start 101"),
    "moved, no status": ({"node": "b", "status": "unknown"}, "unread: *"),
}


@pytest.mark.parametrize(("fields", "expected"), STOPS.values(), ids=STOPS)
def test_stopped_guest_fails_if_crashed_is_pending_if_starting_and_warns_if_stopped_by_a_user(
    fields, expected
):
    after = rebooted(vm(**{"status": "stopped"} | fields))
    result = outcome(node(vm()), after, allows_stops=True)
    assert fnmatchcase(result, expected), result


def test_deliberately_stopped_guest_is_still_a_regression_in_a_drill():
    assert outcome(node(vm()), rebooted(vm(status="stopped", event=STOP))).startswith("lost")


def test_stopped_guest_is_reported_as_pending_while_hypervisor_autostart_is_in_progress():
    result = outcome(node(vm()), rebooted(vm(status="stopped"), is_starting=True))
    assert fnmatchcase(result, "pending: *its turn*")


def test_guest_is_reported_as_not_recovered_if_pve_cluster_is_down_after_a_reboot():
    result = outcome(node(vm()), rebooted(errors={"proxmox": "/etc/pve is not mounted"}))
    assert fnmatchcase(result, "lost: *not mounted | systemctl status pve-cluster.service")


@pytest.mark.parametrize("fields", [{"is_temporary": True}, {"status": "paused"}])
def test_temporary_or_paused_guest_is_not_reported_as_missing_after_a_reboot(fields):
    assert outcome(node(vm(**fields)), rebooted()) == "ok"


def test_renamed_libvirt_domain_is_matched_by_uuid():
    assert outcome(node(vm(uuid="u")), rebooted(vm(id="new", uuid="u"))) == "ok"


def test_guests_with_the_same_name_are_reported_by_id():
    changes = compare(node(vm(), vm(id="102")), rebooted())
    assert [problem.subject for problem in changes.lost] == ["101", "102"]


@pytest.mark.parametrize(
    ("error", "kind"), [(StateReadError("timed out"), "unread"), (NO_PYTHON, "final unread")]
)
def test_guest_boot_is_unproven_if_the_hypervisor_cannot_be_queried(error, kind):
    after = rebooted(vm()).model_copy(update={"hypervisor": error.as_part("test")})
    assert outcome(node(vm()), after).startswith(kind)
    assert compared_ids(node(vm()), after) == []
    assert compared_ids(node(vm()), rebooted(vm())) == ["101"]


def test_guest_is_unproven_if_reading_the_baseline_failed():
    unlisted = node(container()).model_copy(update={"hypervisor": unknown_fact("", "timed out")})
    for before in (unlisted, node(container(not_entered="timed out", read_failed=True))):
        assert fnmatchcase(outcome(before, rebooted(container())), "final unread: *timed out*")


def test_drift_check_omits_a_stopped_guest_already_covered_by_the_host_state_comparison():
    before, after = (
        good().before.model_copy(
            update={"undeclared_guest_states": {"a1/101": Observed(source="", value=word)}}
        )
        for word in ("running", "stopped")
    )
    evidence = replace(good(), before=before, after=after)
    compared = compared_guests(
        {"a1": HostStatesAroundFault(node(vm()), rebooted(vm(status="stopped")))}
    )
    for guests, is_reported in ((frozenset(), True), (compared, False)):
        differences = differences_after_drill(replace(evidence, compared_guests=guests))
        assert any(change.path == "undeclared/a1/101" for change in differences) is is_reported


def test_guests_in_the_old_state_format_can_be_compared_with_the_new_format():
    before, after = state(**boot(), guests=("virtual machine 101",)), rebooted(vm(), container())
    assert outcome(before, after) == "ok"
    assert "guest web: the earlier state" in compare(before, after).uncompared[-1]
    assert "hookscript" in outcome(before, rebooted(vm(status="stopped", event=FAILED)))
    assert "lost" in outcome(
        before, rebooted(vm(BIOS, screen=RecognisedConsoleScreen(line="grub rescue>")))
    )


def test_unit_and_console_port_of_a_migrated_guest_are_not_reported_as_missing():
    console = ListeningPort(program="qemu-system-x86", loopback=True)
    own = units({"pve-container@200.service": unit()})
    before = node(
        container(), parts=own | {"ports": ListeningPorts(listeners={"5900/tcp": console})}
    )
    parts = units() | {"ports": ListeningPorts(listeners={})}
    assert outcome(before, rebooted(container(node="b"), parts=parts)) == "ok"


def assess_broken_web(**options):
    guest = container(declared_as="site", logs={"nginx.service": ["nginx: unknown directive"]})
    before = HostState.model_validate_json(node(guest, inside=SERVING).model_dump_json())
    return assess("pve", before, rebooted(guest, inside=BROKEN), **options)


def test_failed_unit_in_a_guest_is_one_finding_with_a_log_excerpt_and_a_pct_exec_fix():
    result = assess_broken_web()
    (loss,) = result.losses
    assert loss.path == "hosts/pve/guests/site/units/nginx.service"
    assert fnmatchcase(loss.reason, "in the container site (200), *unknown directive*port 80*")
    assert loss.problem.fix == "pct exec 200 -- journalctl -b -n 50 -u nginx.service"
    assert result.changes.compared == {"guest": 1, "unit": 1, "port": 1}
    assert result.changes.ages["guests/site"] == 600


@pytest.mark.parametrize(
    ("path", "is_tolerated"),
    [
        ("hosts/pve/guests/site/units/nginx.service", True),
        ("hosts/pve/guests/200", True),
        ("hosts/site/units/nginx.service", True),
        ("hosts/*/failed_units", True),
        ("undeclared/pve/200", True),
        ("hosts/pve/units/nginx.service", False),
        ("hosts/pve/guests/site/boot", False),
    ],
)
def test_failed_unit_in_a_guest_is_ignored_if_the_unit_or_the_guest_is_allowlisted(
    path, is_tolerated
):
    result = assess_broken_web(tolerate=[Tolerance(path=path, reason="retired", until=date.max)])
    assert (not result.losses) is is_tolerated


@pytest.mark.parametrize(
    ("path", "covered"),
    [
        ("undeclared/pve/101", ["stopped", "not booted", "failed unit"]),
        ("undeclared/pve/101/inside", ["not booted", "failed unit"]),
        ("guests/files/status", ["stopped"]),
        ("guests/files/booted", ["not booted"]),
    ],
)
def test_legacy_allowlist_path_of_a_guest_covers_only_the_failures_that_it_names(path, covered):
    declared = partial(vm, declared_as="files")
    before = node(declared(), inside=SERVING)
    failures = {
        "stopped": rebooted(declared(status="stopped")),
        "not booted": rebooted(declared(BIOS, screen=RecognisedConsoleScreen(line="grub rescue>"))),
        "failed unit": rebooted(declared(), inside=BROKEN),
    }
    tolerate = [Tolerance(path=path, reason="retired", until=date.max)]
    assert covered == [
        name
        for name, after in failures.items()
        if not assess("pve", before, after, tolerate=tolerate).losses
    ]


def test_regression_is_detected_in_a_container_without_systemd_or_python():
    gaps = {
        "units": unknown_fact("", "no systemd"),
        "runs_systemd": False,
        "answers": NO_PYTHON.as_part(""),
    }
    serving, broken = (inside.model_copy(update=gaps) for inside in (SERVING, BROKEN))
    before = node(container(), inside=serving)
    assert outcome(before, rebooted(container(), inside=serving)) == "ok"
    assert len(compare(before, before).uncompared) == 1
    assert outcome(before, rebooted(container(age_s=5), inside=broken)).startswith("pending")
    assert outcome(before, rebooted(container(), inside=broken)).startswith("lost")


@pytest.mark.parametrize("is_declared", [False, True])
@pytest.mark.parametrize(("ports", "lost"), [((22, 80), []), ((), ["22", "80"])])
def test_machine_without_an_agent_must_open_its_ports_again(ports, lost, is_declared):
    activity = {"frames": 9, "read_bytes": 1 << 30}
    before, after = (
        node(vm(activity=activity | {"ports": own}, age_s=999, has_reader=is_declared))
        for own in ((22, 80), ports)
    )
    assert [problem.subject.split("/")[-2] for problem in compare(before, after).lost] == lost


def test_ports_of_a_container_without_a_shell_are_compared_from_the_hypervisor():
    before, after = (container(activity=GuestActivity(ports=ports)) for ports in ((80,), ()))
    assert "no longer listens on port 80/tcp" in outcome(node(before), rebooted(after))


def test_guest_is_unproven_if_commands_can_no_longer_be_run_inside_it():
    after = rebooted(container(not_entered="timed out", read_failed=True))
    assert outcome(node(container(), inside=SERVING), after).startswith("unread")


@pytest.mark.parametrize(
    ("guest", "fix", "expected"),
    [
        (vm(), "ss -lntup", "qm guest exec 101 -- ss -lntup"),
        (container(), "ip a && ip r", "pct exec 200 -- sh -c 'ip a && ip r'"),
        (vm(manager="incus", id="media_tv"), "ip a", "incus exec tv --project media -- ip a"),
        (container(), "restore it", "in the container web (200): restore it"),
    ],
)
def test_suggested_fix_for_a_problem_in_a_guest_is_a_command_for_the_hypervisor(
    guest, fix, expected
):
    assert run_inside(guest, fix) == expected


def test_summary_lists_guests_first_and_subtracts_a_guest_with_several_regressions_once():
    before, after = (
        node(container(), vm(), inside=inside, parts=nginx("active"))
        for inside in (SERVING, BROKEN)
    )
    came_back = assess("pve", before, after).coverage.came_back
    assert [*came_back.items()] == [("guest", 1), ("unit", 1), ("port", 0)]


def test_deliberately_stopped_guest_is_not_counted_as_recovered():
    after = rebooted(vm(status="stopped", event=STOP))
    result = assess("pve", node(vm()), after, StateComparisonOptions(allows_stops=True))
    assert (result.losses, result.coverage.came_back) == ((), {"guest": 0})
