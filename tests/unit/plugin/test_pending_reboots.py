"""``--if-reboot-pending`` on a simulated site, whose hosts report what each test says."""

import json
import threading
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from blackstart.errors import Unreachable
from blackstart.model.results.pending_reboot import PendingReboot
from blackstart.plugin import pending_reboots
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summarise
from blackstart.verify.automation.message import compose_drill_message
from blackstart.verify.automation.notify import notifying_about_drills
from tests.support.drills.plugin_runner import run
from tests.support.servers.notification_receiver import Receiver
from tests.support.sites.inventories import small_site

pytestmark = [pytest.mark.extended, pytest.mark.filterwarnings("ignore:'imghdr' is deprecated")]
KERNEL = {"kernels": ("6.1.0-40", "6.1.0-41")}
OPTION = "--if-reboot-pending"


@pytest.fixture
def hosts(monkeypatch):
    """The fields of each host's ``PendingReboot``, or its error."""
    reasons = {}

    def read(_runner, host):
        if isinstance(fields := reasons.get(host, {}), Exception):
            raise fields
        return PendingReboot(**{"boot_id": "1"} | fields)

    monkeypatch.setattr(pending_reboots, "read_pending_reboot", read)
    site = SimpleNamespace(runner=None)
    monkeypatch.setattr(pending_reboots, "connect_site", lambda *_: nullcontext(site))
    return reasons


def drill(pytester, *arguments, **options):
    return run(pytester, "--arm=lab", OPTION, *arguments, **options)


def stored(pytester):
    return sorted(pytester.path.glob("reports/drills/*"), key=lambda path: path.stat().st_mtime)


def test_nothing_pending_is_a_success_without_a_drill(pytester, hosts):
    result = drill(pytester)
    assert (result.ret, stored(pytester)) == (0, [])
    result.stdout.fnmatch_lines(["pending*no update awaits a reboot, so no drill ran"])


def test_only_the_waiting_host_is_rebooted_and_the_result_says_why(pytester, hosts):
    hosts["a2"] = {"packages": ("libc6 2.36",)}
    result = drill(pytester, "--tour")
    assert (result.ret, [summarise(path).scenario for path in stored(pytester)]) == (
        0,
        ["test_reboot[a2]"],
    )
    result.stdout.fnmatch_lines(["update*a2 was rebooted for libc6 2.36"])


def test_first_result_that_is_no_pass_stops_the_run(pytester, hosts):
    hosts.update(a1=KERNEL, a2=KERNEL)
    result = run(pytester, OPTION)  # it is not armed
    result.assert_outcomes(failed=1, skipped=1)
    assert (result.ret, "not rebooted, because test_reboot[a1]" in result.stdout.str()) == (3, True)


@pytest.mark.parametrize(
    ("first", "later", "reboots"),
    [
        (KERNEL, KERNEL, 1),
        (KERNEL, {"kernels": ("6.1.0-40", "6.1.0-42")}, 2),
        ({"packages": ("dbus 1",)}, {"packages": ("dbus 1",)}, 1),
        ({"packages": ("dbus 1",)}, {"packages": ("dbus 1", "libc6 2")}, 2),
        ({"has_marker": True}, {"has_marker": True}, 1),
    ],
)
def test_reason_that_has_survived_a_reboot_causes_no_other(pytester, hosts, first, later, reboots):
    hosts["a2"] = first
    drill(pytester)
    hosts["a2"] = later | {"boot_id": "2"}
    result = drill(pytester)
    assert (result.ret, len(stored(pytester))) == (0, reboots)
    assert ("a reboot of a2 has not cleared" in result.stdout.str()) is (reboots == 1)


def test_marker_that_the_last_drill_has_seen_gone_is_a_new_reason(pytester, hosts):
    hosts["a2"] = {"has_marker": True}
    drill(pytester)
    after = {"system": {"source": "ssh", "value": {"kernel": "6.1", "boot_id": "2"}}}
    states = {"hosts": {"a2": {"before": after, "after": after}}}
    (stored(pytester)[0] / "host-states.json").write_text(json.dumps(states))
    hosts["a2"] = {"has_marker": True, "boot_id": "2"}
    assert (drill(pytester).ret, len(stored(pytester))) == (0, 2)


def test_refused_reboot_stays_pending(pytester, hosts):
    hosts["a2"] = KERNEL
    assert run(pytester, OPTION).ret == 3
    assert drill(pytester).ret == 0
    assert [summarise(path).verdict for path in stored(pytester)] == ["unproven", "pass"]


def test_unreadable_host_is_unproven_and_not_rebooted(pytester, hosts):
    hosts["a2"] = Unreachable("a2: timed out")
    assert drill(pytester).ret == 3
    (summary,) = map(summarise, stored(pytester))
    assert (summary.marks.injected_at, "timed out" in summary.not_run) == (None, True)


def test_attended_runs_of_a_schedule_reboot_until_it_has_its_passes(pytester, hosts):
    outputs = [drill(pytester, "-ka2", "--of-schedule=weekly").stdout.str() for _ in range(4)]
    assert ["a2 is rebooted anyway" in output for output in outputs] == [True, True, True, False]
    hosts["a2"] = KERNEL
    drill(pytester, "-ka2", "--unattended")
    guards = read_directory(stored(pytester)[3]).journal.of("guard.answer")
    assert [it.data["refusal"] for it in guards if it.data["guard"] == "practised"] == [None]


@pytest.mark.parametrize("arguments", [["-ktest_cut"], ["--simulated"]])
def test_option_needs_a_real_reboot_drill(pytester, hosts, arguments):
    assert drill(pytester, *arguments, start=pytest.Pytester.runpytest_subprocess).ret == 2


def test_timer_notifies_each_refusal_once_and_always_sends_the_heartbeat(pytester, hosts):
    def run_timer(*arguments):
        receiver.got.clear()
        with notifying_about_drills(inventory, ["--unattended", OPTION]) as report_exit_code:
            report_exit_code(run(pytester, OPTION, *arguments).ret)
        assert receiver.got[-1][0] == "GET"
        return [message["title"] for method, message in receiver.got if method == "POST"]

    with Receiver() as receiver:
        threading.Thread(target=receiver.serve_forever, args=(0.01,), daemon=True).start()
        for name, scheme in (("to", "json"), ("alive", "http")):
            pytester.makefile(".url", **{name: receiver.url(scheme)}).chmod(0o600)
        notify = {
            "to": [f"file:{pytester.path}/to.url"],
            "alive": f"file:{pytester.path}/alive.url",
        }
        inventory = small_site(notify=notify)
        assert run_timer() == []
        hosts["a2"] = KERNEL
        (title,) = run_timer()
        assert title.count("an update is waiting")
        assert run_timer() == []
        assert len(run_timer("--arm=lab", "--unattended")) == 1  # it lacks attended passes
        receiver.shutdown()
    message = compose_drill_message("lab", [read_directory(stored(pytester)[0])])
    assert "the update of a2 is still waiting for a reboot: kernel 6.1.0-41" in message.body
