"""Real reboots: how they are noticed, judged and awaited."""

import json
import re
import socket
from dataclasses import replace

import pytest

from blackstart.connect.access import runner_without_sudo
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers.time import SystemClock
from blackstart.errors import Rejected, Unreachable, UsageError
from blackstart.loader.inventory import load
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.model import ContainerState
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.verify.automation.watch.reboots import (
    MOST_REJECTIONS,
    MOST_RUNS,
    OTHERS_WITHIN,
    RebootDetector,
    detector_file,
    poll_boots,
)
from blackstart.verify.automation.watch.run import WatchOptions, run_watch
from blackstart.verify.verification import maintenance
from blackstart.verify.verification.current_boot import CurrentBoot
from blackstart.verify.verification.previous_boot import PreviousBoot
from blackstart.verify.verification.stored_states import StoredHostRecord
from tests.support.verify.rebooting_host import NOW, snapshot
from tests.support.verify.scripted_host import NGINX, PHOTOS, VirtualTime


def test_watch_sends_one_notification_for_a_reboot_after_which_all_services_return(home):
    assert home.watch() == ""
    home.reboot()
    output = home.run("verify").output
    assert re.search(r"\nreboot .* \(observed; the earlier state was", output)
    assert re.search(r"\n +other services  3 of 3  last: \w+ 10s into the boot\n", output)
    assert home.watch().startswith("GO rack: nas rebooted at ")
    assert home.watch() == ""


def test_verdict_stays_no_go_across_reboots_until_a_service_that_failed_at_boot_is_fixed(home):
    home.watch()
    home.broken.add(NGINX)
    home.reboot(clean=False)
    assert f"power loss or crash; 2 of 3 units came back; {NGINX} no longer runs" in home.watch()
    home.reboot()
    assert home.watch().startswith("NO-GO")
    home.repair(NGINX)
    home.running.remove(PHOTOS)
    home.previous = PreviousBoot(
        units=frozenset({PHOTOS})
    )  # on purpose, so that reboot did not lose it
    message = home.watch()
    assert (message.startswith("GO rack"), "Fixed" in message) == (True, True)


def test_verify_passes_when_a_service_stopped_before_the_reboot_stays_stopped(home):
    home.run("verify")
    home.disabled.add(NGINX)
    home.reboot(stopped=[NGINX])
    done = home.run("verify")
    assert (done.exit_code, f"replaced it: systemctl start {NGINX}" in done.output) == (0, True)


def test_verify_is_unproven_while_a_host_boots_and_fails_later_if_a_service_is_missing(home):
    home.run("verify")
    home.broken = home.starting = {NGINX}
    home.reboot()
    assert home.run("verify").exit_code == 3
    home.starting = set()
    assert home.run("verify").exit_code == 1


def test_verify_collects_unchanged_host_state_once_per_run_and_never_with_the_no_state_flag(home):
    home.run("verify")
    home.reads = 0
    home.run("verify")
    home.run("verify --no-state")
    assert home.reads == 1


def test_verify_does_not_read_host_state_without_root(home):
    home.boot = replace(home.boot, is_root=False)
    assert (home.run("verify").exit_code, home.reads) == (0, 0)


def test_polls_share_their_counts_until_the_next_scheduled_run(home):
    home.watch()
    home.reboot()
    polls = [poll_boots(load(home.file), runner_without_sudo) for _ in range(MOST_RUNS + 1)]
    assert polls == [True] * MOST_RUNS + [False]
    run_watch(WatchOptions(home.file, "04:30"), lambda _: {})
    assert not detector_file("rack").exists()


def test_poll_leaves_a_boot_to_the_drill_that_is_running(home):
    home.watch()
    home.reboot()
    with hold_site_lock("rack", "test_node_reboot", SystemClock(), machine_directory()):
        assert not poll_boots(load(home.file), runner_without_sudo)
    assert poll_boots(load(home.file), runner_without_sudo)


def test_detected_reboot_triggers_verification_until_a_run_has_evaluated_it(home):
    detector, inventory = RebootDetector(), load(home.file)
    home.watch()
    assert not detector.needs_run(inventory, None)
    home.reboot()
    assert detector.needs_run(inventory, None)
    home.watch()
    assert not detector.needs_run(inventory, None)


@pytest.mark.extended
@pytest.mark.parametrize("hosts", ["", "root@nas"])
def test_verify_after_reboot_passes_only_if_the_host_rebooted_and_all_services_recovered(
    home, hosts
):
    def verify(options):
        done = home.run(f"verify {hosts} {options}", named=bool(hosts))
        return done.exit_code, done.output

    code, text = verify("--after reboot")
    assert (code, "no state of nas was kept" in text) == (3, True)
    assert "--after reboot:nas" in verify("--before reboot:nas")[1]
    code, text = verify("--after reboot")
    assert (code, "has not rebooted" in text) == (3, True)
    home.reachable = False
    code, text = verify("--after reboot")
    assert (code, "did not come back" in text) == (1, True)
    home.reachable = True
    home.disabled.add(NGINX)
    home.reboot()
    assert verify("--after reboot")[0] == 1
    home.repair(NGINX)
    assert verify("--after reboot")[0] == 0


@pytest.mark.parametrize("options", ["reboot:other", "lunch", "reboot --no-state"])
def test_verify_rejects_an_invalid_after_option_with_a_usage_error(home, options):
    with pytest.raises(UsageError, match="--after"):
        home.run(f"verify --after {options}")


@pytest.mark.extended
def test_watch_waits_for_a_slow_service_after_a_reboot_and_notifies_once(home, monkeypatch):
    def read(*_):
        reads.append(home.state())
        if len(reads) == 4:
            home.starting = set()
        return reads[-1]

    reads = []
    home.watch()
    home.starting = {NGINX}
    home.reboot()
    monkeypatch.setattr(
        "blackstart.observe.hoststate.reading.host_reader.HostStateReader._read", read
    )
    assert home.watch().startswith("GO rack: nas rebooted at ")
    assert home.watch() == ""


def test_watch_retries_a_tcp_service_that_is_not_yet_listening_after_a_reboot(home, monkeypatch):
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        home.watch()
        address = f"127.0.0.1:{server.getsockname()[1]}"
        home.declare(services={"web": {"host": "nas", "tcp": address}})
        home.reboot()
        ask = ProbeRunner.ask_once
        monkeypatch.setattr(ProbeRunner, "ask_once", lambda *it: (ask(*it), server.listen())[0])
        monkeypatch.setattr("blackstart.verify.verification.reboots.UNATTENDED_STARTUP_S", 60.0)
        assert home.watch().startswith("GO rack: nas rebooted at ")


def test_twin_finding_stays_open_if_the_service_starts_long_after_a_real_reboot(home):
    home.broken.add(NGINX)
    home.run("verify --twin")
    home.reboot()
    home.running.add(NGINX)
    home.late.add(NGINX)
    done = home.run("verify")
    assert (done.exit_code, f"later, so not proven: {NGINX}" in done.output) == (1, True)


def test_verify_before_reboot_shows_the_last_observed_reboot(home):
    home.run("verify")
    home.reboot()
    assert home.run("verify --before reboot:nas").output.count("nas rebooted at") == 1
    output = home.run("verify --before reboot:nas --all --json out.json").output
    assert re.search(r"last boot nas rebooted .* \(observed; the earlier state was", output)
    (boot,) = json.loads((home.path / "out.json").read_text())["outage"]["observed"]
    assert boot["verdict"] == "pass"


def test_verify_after_reboot_is_unproven_while_the_host_is_still_shutting_down(home):
    home.run("verify --before reboot:nas")
    home.reboot()
    assert home.run("verify --after reboot").exit_code == 0
    home.boot = replace(home.boot, is_stopping=True)
    assert home.run("verify --after reboot").exit_code == 3


def test_verify_passes_again_once_a_temporarily_unreachable_host_responds(home):
    home.run("verify --before reboot:nas")
    home.reachable = False
    assert home.run("verify --after reboot").exit_code == 1
    home.reachable = True
    assert home.run("verify").exit_code == 0


@pytest.mark.parametrize(("rejections", "is_noticed"), [(1, True), (MOST_REJECTIONS, False)])
def test_reboot_is_still_detected_after_a_few_ssh_logins_were_rejected_during_boot(
    home, rejections, is_noticed
):
    def reject(*_):
        raise Rejected("System is booting up")

    detector, inventory = RebootDetector(), load(home.file)
    home.watch()
    home.reboot()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("blackstart.verify.automation.watch.reboots.read_boot", reject)
        assert not any(detector.needs_run(inventory, None) for _ in range(rejections))
    assert detector.needs_run(inventory, None) is is_noticed


def test_verification_after_a_reboot_waits_briefly_for_other_hosts_to_return(home, monkeypatch):
    def read_boot(_, host):
        if host == "other":
            raise Unreachable("other: timed out")
        return home.boot

    home.watch()
    states = home.path / "reports/verify/states/rack"
    (states / "other.json").write_bytes((states / "nas.json").read_bytes())
    home.declare(
        nodes=home.inventory["nodes"] | {"other": {"address": "127.0.0.9", "role": "host"}}
    )
    home.reboot()
    monkeypatch.setattr("blackstart.verify.automation.watch.reboots.read_boot", read_boot)
    assert not RebootDetector().needs_run(load(home.file), None)
    home.boot = replace(home.boot, at=home.boot.at - OTHERS_WITHIN)
    assert RebootDetector().needs_run(load(home.file), None)


@pytest.mark.parametrize(("shutdown_s", "verdict"), [(900, None), (2000, "unproven")])
def test_slow_shutdown_does_not_count_toward_the_boot_timeout(monkeypatch, shutdown_s, verdict):
    def read_boot(*_):
        is_stopping = clock.now < shutdown_s
        return CurrentBoot("old" if is_stopping else "new", NOW, is_stopping=is_stopping)

    clock, lines = VirtualTime(), []
    monkeypatch.setattr(maintenance, "time", clock)
    monkeypatch.setattr(maintenance, "read_boot", read_boot)
    memory = StoredHostRecord(latest=snapshot())
    failure = maintenance.wait_for_reboot(None, "nas", memory, 300, lines.append)
    assert (failure and failure.verdict, lines[1:]) == (verdict, ["nas is shutting down"])


def test_warnings_of_a_reboot_have_a_line_each_and_the_json_has_every_change(home, monkeypatch):
    read = home.state

    def with_new_images_and_settings():
        image = f"app:{home.boot.id}"
        containers = {
            name: ContainerState(
                name=name, image=image, image_id=image, status="running", age_s=3590
            )
            for name in "abcdefg"
        }
        sysctls = {f"net/setting_{name}": home.boot.id for name in containers}
        parts = {"containers": containers, "sysctls": sysctls}
        update = {name: Observed(source="ssh", value=value) for name, value in parts.items()}
        return read().model_copy(update=update)

    monkeypatch.setattr(home, "state", with_new_images_and_settings)
    home.run("verify --before reboot:nas")
    home.reboot()
    output = home.run("verify --after reboot --json out.json").output
    assert re.search(r"(?m)^GO .*: 7 warnings, ", output)
    assert len(re.findall(r"(?m)^warning   nas: net.setting_\w was .*; inspect: ", output)) == 7
    assert re.search(r"(?m)^reboot .*; container a ran the image .* and 5 more", output)
    (boot,) = json.loads((home.path / "out.json").read_text())["reboots"]
    assert (len(boot["warnings"]), boot["summary"].count("ran the image")) == (7, 7)
