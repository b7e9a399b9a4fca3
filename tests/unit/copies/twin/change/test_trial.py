"""The decision about a change, given how it ends and the twin's states around the reboot."""

from collections import deque
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.copies.twin import judge
from blackstart.copies.twin.boot import TwinBootExpectations, TwinBootResult
from blackstart.copies.twin.change import findings, runs, suites
from blackstart.copies.twin.change import trial as module
from blackstart.copies.twin.change.model import (
    APPLIES,
    BOOTS,
    CLAIMS,
    KEEPS,
    LOGIN,
    TwinChangeCommand,
)
from blackstart.copies.twin.emulator import OLDEST, QemuInstallation
from blackstart.copies.twin.loss import NETWORK
from blackstart.drivers.ssh.connection import ConnectTimeout
from blackstart.drivers.ssh.refusals import LoginRefused
from blackstart.errors import TimedOut, Unproven
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.observe.suites.model import PytestSuiteResult, SuiteTestOutcome, SuiteTestResult
from tests.support.copies import twin_host
from tests.support.copies.twin_decision import decision
from tests.support.copies.twin_states import FAILED, RUNNING, SITE, UNITS, baseline, snapshot

HEALTHY = snapshot(files={"/etc/network/interfaces": "1"})
WITH_ALBUM = snapshot(UNITS | {"album.service": RUNNING})
NO_CRON = snapshot(UNITS | {"cron.service": FAILED})
NEW_NETWORK = snapshot(files={"/etc/network/interfaces": "2"})
NO_ADDRESS = judge.no_login(NETWORK, "address 192.0.2.10 does not come up")
PASSES = dict.fromkeys(CLAIMS, Verdict.PASS)


class Scripted(module.TwinChangeTrial):
    """A trial whose twin goes through given states. The comparisons are the real ones."""

    def __init__(self, before, changed, boots, run, **script):
        settings = SimpleNamespace(inventory=Inventory.model_validate(SITE))
        change = TwinChangeCommand(
            command="ansible-playbook site.yml", timeout_s=script.get("timeout_s")
        )
        change = script.get("change", change)
        super().__init__("nas", None, None, settings, change=change, echo=print)
        self.state, self.changed, self.later, self.run = before, changed, list(boots), run
        self.script, self.stopped = script, ""
        self.expected = TwinBootExpectations(
            "nas", None, twin_host.ADDRESS, 22, True, baseline(HEALTHY), (), 0, 0
        )
        self.last, self.logged_in = self.compare(before), True
        self.losses = list(self.last.losses)
        self.machine = SimpleNamespace(
            plan=twin_host.plan(QemuInstallation(("qemu",), OLDEST, kvm=True), twin_host.host()),
            network=twin_host.link(*script.get("dropped_before", ())),
            has_stopped=lambda: bool(self.stopped),
            restart=lambda: setattr(self, "stopped", ""),
            shutdown_reason=script.get("stops"),
        )

    def compare(self, state):
        if state is NO_ADDRESS:
            return TwinBootResult((state,), logged_in=False)
        losses, assessment = self.expected.baseline.compare(state)
        return TwinBootResult(tuple(losses), assessment=assessment)

    def session(self):
        log = self.script.get("sshd_log", "")
        return nullcontext(SimpleNamespace(slowness=1, runner=None, run_once=lambda *_: log))

    def _start(self, *_):
        self.state, self.stopped = self.changed, self.script.get("stops")
        self.machine.network.unanswered.update(self.script.get("dropped", ()))
        return nullcontext(self.run)

    def _log_in(self):
        if error := self.script.get("login"):
            raise error

    def new_boot(self):
        return SimpleNamespace(
            follow=lambda: self.compare(self.state),
            wait_until_started=lambda: self.script.get("own_boot"),
        )

    def _run_suites(self):
        return [self.script["suite"].pop(0)] if self.suites else []

    def reboot(self):
        self.last = self.compare(self.later.pop(0))
        return self.last


def ended(code=0, output="", *, reached=True, has_ended=True):
    run = runs.TwinChangeProcess(deque(output.splitlines()), code, reached)
    run.has_ended = lambda: has_ended
    return run


@pytest.fixture
def try_change(monkeypatch):
    monkeypatch.setattr(module, "LOCKOUT_S", 0)
    monkeypatch.setattr(module, "REFUSAL_S", 0)
    monkeypatch.setattr(module, "POLL_S", 0.01)

    def try_change(changed, *boots, before=HEALTHY, run=None, **script):
        trial = Scripted(before, changed, boots, run or ended(), **script)
        trial.suites = ["tests"] * ("suite" in script)
        monkeypatch.setattr(module.effects, "read", lambda _: trial.state)
        monkeypatch.setattr(module.BootStateReader, "read_baseline", lambda _: trial.state)
        trial._try_change()
        assert not trial.later
        assert trial.expected.baseline.state is HEALTHY
        return trial

    return try_change


def found(trial):
    return [*findings.findings(trial, "verify"), *suites.findings(trial, "verify")]


def verdicts(trial):
    return {it.check: it.verdict for it in found(trial)}


def problems(trial):
    return "\n".join(it.problem for it in found(trial))


def test_change_that_adds_a_healthy_unit_passes_and_its_summary_lists_the_unit(try_change):
    trial = try_change(WITH_ALBUM, WITH_ALBUM)
    assert (verdicts(trial), decision(found(trial))) == (PASSES, "go")
    assert [*findings.summary(trial)] == ["the change on the twin of nas: new units: album.service"]
    assert findings.document(trial)["units"] == ["album.service"]


def test_state_comparison_after_a_change_receives_the_paths_of_the_edited_files(
    try_change, monkeypatch
):
    edited = []
    monkeypatch.setattr(
        Scripted,
        "_compare_running",
        lambda it: edited.append(it.expected.baseline.state.edited.value) or it.compare(it.state),
    )
    try_change(NEW_NETWORK, NEW_NETWORK)
    assert edited == [("/etc/network/interfaces",)]


def test_change_fails_when_the_service_it_added_does_not_run_after_a_reboot(try_change):
    trial = try_change(WITH_ALBUM, HEALTHY, HEALTHY)
    assert verdicts(trial) == PASSES | {KEEPS: Verdict.FAIL}
    assert "after the change and a reboot, album.service no longer runs" in problems(trial)


def test_change_is_unproven_when_a_service_fails_in_only_one_of_two_reboots(try_change):
    assert verdicts(try_change(HEALTHY, NO_CRON, HEALTHY)) == PASSES | {KEEPS: Verdict.UNPROVEN}


@pytest.mark.parametrize("after_reboot", [NO_CRON, HEALTHY])
def test_change_that_breaks_a_service_before_the_reboot_yields_exactly_one_failure(
    try_change, after_reboot
):
    trial = try_change(NO_CRON, after_reboot)
    (failure,) = (it for it in found(trial) if it.verdict is not Verdict.PASS)
    assert (failure.check, failure.problem) == (KEEPS, "after the change, cron.service has failed")
    assert decision(found(trial), "reboot:nas") == "no-go"


def test_change_passes_when_the_failed_unit_had_already_failed_before_the_change(try_change):
    trial = try_change(NO_CRON, NO_CRON, before=NO_CRON)
    assert (verdicts(trial), trial.repaired) == (PASSES, ())
    assert [it.check for it in trial.losses] == ["twin_runs_units"]


@pytest.mark.parametrize(("after_reboot", "repaired"), [(HEALTHY, ["cron.service"]), (NO_CRON, [])])
def test_unit_is_reported_as_repaired_by_a_change_only_if_it_still_runs_after_the_reboot(
    try_change, after_reboot, repaired
):
    trial = try_change(HEALTHY, after_reboot, before=NO_CRON)
    assert findings.document(trial)["repaired"] == repaired


def test_change_that_breaks_networking_at_the_next_boot_fails_and_names_the_edited_file(try_change):
    trial = try_change(NEW_NETWORK, NO_ADDRESS, NO_ADDRESS)
    assert verdicts(trial) == {APPLIES: Verdict.PASS, LOGIN: Verdict.PASS, BOOTS: Verdict.FAIL}
    assert "does not come up (the change edited /etc/network/interfaces)" in problems(trial)


@pytest.mark.parametrize(
    ("error", "verdict", "text"),
    [
        (LoginRefused("nas: login refused"), Verdict.FAIL, "login refused (User root not allowed)"),
        (ConnectTimeout("nas: timed out"), Verdict.FAIL, "a firewall drops the packets"),
        (TimedOut("nas: the handshake timed out"), Verdict.UNPROVEN, "too slow"),
    ],
)
def test_ssh_lockout_after_a_change_is_reported_with_its_cause(try_change, error, verdict, text):
    trial = try_change(HEALTHY, login=error, sshd_log="User root not allowed\nolder")
    assert verdicts(trial) == {LOGIN: verdict}
    assert text in problems(trial)
    assert not trial.last.logged_in


def test_change_fails_the_login_check_when_its_command_hangs_and_ssh_times_out(try_change):
    run = ended(None, has_ended=False)
    trial = try_change(HEALTHY, run=run, timeout_s=0.05, login=ConnectTimeout("timed out"))
    assert verdicts(trial) == {LOGIN: Verdict.FAIL}


def test_change_passes_when_it_reboots_the_twin_and_fails_when_it_powers_the_twin_off(try_change):
    assert verdicts(try_change(HEALTHY, HEALTHY, run=ended(None), stops="guest-reset")) == PASSES
    assert verdicts(try_change(HEALTHY, stops="guest-shutdown")) == {LOGIN: Verdict.FAIL}


@pytest.mark.parametrize(
    ("second", "verdict"), [(NO_ADDRESS, Verdict.FAIL), (HEALTHY, Verdict.UNPROVEN)]
)
def test_failed_reboot_during_a_change_is_a_failure_only_if_a_second_boot_fails_too(
    try_change, second, verdict
):
    trial = try_change(HEALTHY, second, stops="guest-reset", own_boot=NO_ADDRESS)
    assert verdicts(trial) == {BOOTS: verdict}


ANSIBLE = 'TASK [copy] ****\nfatal: [nas]: FAILED! => {"changed": false, "msg": "no /srv/x"}\nRECAP'
UNREACHABLE = 'fatal: [pi]: UNREACHABLE! => {"msg": "port 22: Network is unreachable"}'


@pytest.mark.parametrize(
    ("run", "verdict", "text"),
    [
        (ended(2, ANSIBLE), Verdict.FAIL, "exits with status 2 (TASK [copy]: no /srv/x)"),
        (ended(1, "sudo: unable to resolve host nas: no such host\nbad"), Verdict.FAIL, "(bad)"),
        (ended(4, UNREACHABLE), Verdict.UNPROVEN, "--limit $BLACKSTART_TWIN"),
        (ended(100, "Temporary failure resolving 'x'"), Verdict.UNPROVEN, "--download-packages"),
        (ended(0, "Temporary failure resolving 'x'\ndone"), Verdict.UNPROVEN, "not tested"),
        (ended(1, "Get https://x/v2/: no such host"), Verdict.UNPROVEN, "--download-image"),
        (ended(4, "Host key verification failed."), Verdict.UNPROVEN, "own login failed"),
    ],
)
def test_change_with_a_nonzero_exit_fails_unless_a_twin_limitation_explains_the_error(
    try_change, run, verdict, text
):
    trial = try_change(HEALTHY, HEALTHY, run=run)
    assert verdicts(trial) == PASSES | {APPLIES: verdict}
    assert text in problems(trial)


@pytest.mark.parametrize(
    ("output", "dropped", "verdict"),
    [
        ("connect: No route to host", ["192.0.2.50"], Verdict.UNPROVEN),
        ("connect: No route to host", [], Verdict.FAIL),
        ("cp: cannot stat 'x'", ["192.0.2.50"], Verdict.FAIL),
    ],
)
def test_failed_change_script_is_unproven_only_with_both_a_network_error_and_dropped_frames(
    try_change, output, dropped, verdict
):
    script = {
        "change": TwinChangeCommand(script=Path("harden.sh")),
        "dropped_before": ["192.0.2.50"],
    }
    trial = try_change(HEALTHY, HEALTHY, run=ended(1, output), dropped=dropped, **script)
    assert verdicts(trial) == PASSES | {APPLIES: verdict}


def test_report_suggests_the_change_port_option_when_a_script_cannot_connect_to_a_new_port(
    try_change,
):
    listeners = HEALTHY.ports.value.listeners
    state = snapshot(listeners=listeners | {"8081/tcp": listeners["80/tcp"]})
    trial = try_change(state, state, run=ended(7, "nas port 8081: Connection refused"))
    assert "add --change-port 8081" in problems(trial)


@pytest.mark.parametrize(
    ("script", "text"),
    [
        ({"run": ended(0, "no hosts matched", reached=False)}, "never connected to the twin"),
        ({"run": ended(127, "ansible: not found", reached=False)}, "ansible: not found"),
        ({"run": ended(None)}, "was killed"),
        ({"run": ended(None, has_ended=False), "timeout_s": 0.05}, "raise --change-timeout"),
    ],
)
def test_change_is_unproven_when_it_was_never_applied_to_the_twin(try_change, script, text):
    trial = try_change(HEALTHY, **script)
    assert verdicts(trial) == {APPLIES: Verdict.UNPROVEN}
    assert text in problems(trial)


def test_change_is_unproven_when_login_to_the_twin_failed_beforehand():
    trial = Scripted(HEALTHY, None, (), None)
    trial.logged_in = False
    trial._try_change()
    assert verdicts(trial) == {APPLIES: Verdict.UNPROVEN}


def suite(*outcomes):
    return [
        PytestSuiteResult("tests", (SuiteTestResult("test_web", SuiteTestOutcome(it), "boom"),))
        for it in outcomes
    ]


@pytest.mark.parametrize(
    ("runs", "verdict", "text"),
    [
        (suite("failed", "passed"), Verdict.PASS, ""),
        (suite("passed", "failed"), Verdict.FAIL, "test_web fails after the change: boom"),
        (suite("failed", "failed"), Verdict.FAIL, "as it did before"),
        (suite("passed", "skipped"), Verdict.UNPROVEN, "is now skipped"),
        (suite("skipped", "skipped"), Verdict.UNPROVEN, "no test that was run"),
        (suite("passed", "unproven"), Verdict.UNPROVEN, "has no result"),
        ([replace(it, error="bad") for it in suite("passed") * 2], Verdict.UNPROVEN, "tests: bad"),
    ],
)
def test_testinfra_verdict_of_a_change_comes_from_the_run_after_the_last_boot(
    try_change, runs, verdict, text
):
    trial = try_change(HEALTHY, HEALTHY, suite=runs)
    assert verdicts(trial) == PASSES | {suites.CHECK: verdict}
    assert text in problems(trial)


def test_testinfra_verdict_is_unproven_when_the_change_could_not_be_applied(
    try_change, monkeypatch
):
    def fail(*_):
        raise Unproven("the image cannot be fetched")

    monkeypatch.setattr(Scripted, "_download", fail)
    trial = try_change(HEALTHY, suite=suite("failed"))
    assert verdicts(trial) == dict.fromkeys((APPLIES, suites.CHECK), Verdict.UNPROVEN)
