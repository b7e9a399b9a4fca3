"""A Debian host drills its own reboot, as an ordinary user with sudo and without ssh."""

import json
import shlex
from datetime import date, timedelta

import pytest

from blackstart.drivers.time import SystemClock, wait_for
from tests.support.machines.debian.host import TIMEOUT_S, debian_host
from tests.support.machines.debian.installation import PYTHON, install_blackstart
from tests.support.paths import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.timeout(5 * TIMEOUT_S)]

UNIT = "blackstart-after-reboot-home.service"
SETUP = """
mkdir -p /srv/site
chown admin: /srv/site
cat >/etc/systemd/system/notes.service <<END
[Service]
ExecStart=/usr/bin/python3 -m http.server --directory /srv/www 8171
[Install]
WantedBy=multi-user.target
END
systemctl enable --now notes
"""
EDIT_INVENTORY = f"""
sed -i -e 's/^site: .*/site: home\\nhold: 3s\\nsettle: 3s/' -e '/^    machine_id:/a\\
    boot_budget: 40s\\
    may_break: {{reboot: {{until: {date.today() + timedelta(days=2)}}}}}' /srv/site/home.yaml
"""
ADD_RESTART_AND_SUITE = """
sed -i 's/may_break: {reboot: {\\(until: [0-9-]*\\)}/&, service-restart: {\\1, units: [notes]}/' \\
    /srv/site/home.yaml
mkdir /srv/site/suite
cat >/srv/site/suite/test_notes.py <<END
def test_notes_runs(host):
    assert host.service("notes").is_running
END
"""
DRILL = "drill --allow-self --arm home -k 'test_node_reboot[home]'"
LEFTOVERS = "find /etc/systemd /run/systemd/system /srv/site -name 'blackstart-*' -o -name 'check*'"


@pytest.fixture
def host(tmp_path):
    with debian_host(tmp_path) as host:
        install_blackstart(host)
        host.console(SETUP).check()
        blackstart(host, "discover --host localhost -o home.yaml").check()
        host.console(EDIT_INVENTORY).check()
        yield host


def blackstart(host, arguments):
    return host.ssh(f"cd /srv/site && {PYTHON} -m blackstart {arguments}", user="admin")


def run_first_half(host):
    result = blackstart(host, DRILL)
    assert not result.ok
    assert "home reboots now" in result.output, result
    host.wait_until_off()


def wait_until(host, script):
    def poll():
        return host.console(script).ok or None

    assert wait_for(SystemClock(), poll, bound_s=TIMEOUT_S, poll_s=0.2), script


def wait_for_second_half(host):
    # is-active also fails while the unit starts, and while ExecStopPost= removes its file.
    wait_until(host, f"systemctl is-active {UNIT} | grep -qxE 'inactive|failed'")


def read_only_attempt(host):
    blackstart(host, "history --json history.json")
    (drill,) = json.loads(host.console("cat /srv/site/history.json").check())["drills"]
    (attempt,) = drill["attempts"]
    return attempt


@pytest.mark.smoke
def test_healthy_reboot_passes_as_one_test_and_leaves_nothing(host):
    run_first_half(host)
    host.boot()
    wait_for_second_half(host)

    assert host.console(LEFTOVERS).check() == ""
    attempt = read_only_attempt(host)
    assert (attempt["verdict"], attempt["strength"]["from_inside"]) == ("pass", True)
    result = host.console("cat /srv/site/reports/results/*-result.json").check()
    assert json.loads(result)["status"] == "passed"
    assert "seen from inside" in host.console("cat /srv/site/reports/drill.log").check()


def test_service_that_does_not_start_fails_the_drill_by_name(host):
    host.console(
        "mkdir /run/notes; sed -i '/^ExecStart=/i ExecStartPre=/bin/ls /run/notes' "
        "/etc/systemd/system/notes.service; systemctl daemon-reload"
    ).check()
    run_first_half(host)
    host.boot()
    wait_for_second_half(host)

    attempt = read_only_attempt(host)
    assert attempt["verdict"] == "fail"
    assert "notes.service has failed" in attempt["reason"]


def test_gate_refuses_a_reboot_after_which_a_service_would_not_start(host):
    host.console("systemctl disable notes").check()

    result = blackstart(host, DRILL)

    assert (result.exit_code, "will not start at boot: notes" in result.output) == (3, True), result
    assert host.console(LEFTOVERS).check() == ""


def test_plain_pytest_runs_the_reboot_last_and_judges_a_suite_after_it(host):
    host.console(ADD_RESTART_AND_SUITE).check()
    scenarios = f"{ROOT}/scenarios -k 'test_node_reboot[home] or test_unit_restart'"
    options = "--inventory home.yaml --arm home --allow-self --testinfra suite --rootdir ."

    result = host.ssh(f"cd /srv/site && {PYTHON} -m pytest {scenarios} {options}", user="admin")
    assert not result.ok
    host.wait_until_off()
    host.boot()
    wait_for_second_half(host)

    restart, reboot = host.console("ls -d /srv/site/reports/drills/*/").check().split()
    restart, reboot = (
        json.loads(host.console(f"cat {directory}summary.json").check())
        for directory in (restart, reboot)
    )
    assert (restart["verdict"], reboot["verdict"]) == ("pass", "pass")
    assert "testinfra" in [invariant["name"] for invariant in reboot["invariants"]]
    assert restart["run_id"] == reboot["run_id"]


def test_canary_runs_on_this_machine_without_ssh(host):
    host.console(ADD_RESTART_AND_SUITE).check()
    host.console(
        "cd /srv; mkdir data; echo 'canaries: {db: {host: home, path: /srv/data}}' >>site/home.yaml"
    ).check()

    blackstart(host, "drill --allow-self --arm home -k test_unit_restart").check()

    summary = json.loads(host.console("cat /srv/site/reports/drills/*/summary.json").check())
    assert len(summary["workloads"]) == 1
    assert host.console("ls -A /srv/data").check() == ""


def test_missing_installation_leaves_no_unit_and_the_next_command_closes_the_drill(host):
    run_first_half(host)
    link = f"/run/host/root{PYTHON}"
    host.run_program("mv", link, f"{link}.away").check()
    host.boot()
    wait_for_second_half(host)
    assert host.console("find /etc/systemd -name 'blackstart-*'").check() == ""
    assert not host.console(f"systemctl is-failed {UNIT}").ok
    host.console(f"mv {PYTHON}.away {PYTHON}").check()

    attempt = read_only_attempt(host)
    assert attempt["verdict"] == "unproven"
    assert "the second half did not start" in attempt["reason"]
    assert host.console(LEFTOVERS).check() == ""


def test_power_loss_in_the_second_half_is_unproven_and_the_next_boot_runs_nothing(host):
    run_first_half(host)
    host.boot()
    wait_until(host, "grep -q drill.resumed /srv/site/reports/drills/*/journal.jsonl")
    host.cut_power()
    host.boot()

    assert not host.console(f"systemctl cat {UNIT}").ok
    attempt = read_only_attempt(host)
    assert attempt["verdict"] == "unproven"
    assert "lost power, after the reboot" in attempt["reason"]


def test_power_loss_instead_of_the_shutdown_is_unproven(host):
    host.console(
        "systemd-run --unit=slow -p 'ExecStop=/bin/sleep 200' -p TimeoutStopSec=200 sleep infinity"
    ).check()
    blackstart(host, DRILL)
    host.cut_power()
    host.boot()
    wait_for_second_half(host)

    attempt = read_only_attempt(host)
    assert attempt["verdict"] == "unproven"
    assert "without the drill's orderly shutdown" in attempt["reason"]


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (
            "echo 'notify: {to: [env:NTFY]}' >>/srv/site/home.yaml; "
            "echo NTFY=json://127.0.0.1 >>/etc/environment",
            "NTFY",
        ),
        (
            "mkdir /mnt/site; mount -t tmpfs none /mnt/site; cp -a /srv/site/. /mnt/site; "
            "rm -r /srv/site; ln -s /mnt/site /srv/site",
            "may be erased at boot",
        ),
        (
            "echo data /dev/null none >/etc/crypttab; mkdir -p /dev/mapper; touch /dev/mapper/data",
            "the boot waits for the passphrase of data",
        ),
        (
            "printf '%s\\n' '#!/bin/sh' 'case $* in *FSTYPE*/srv/site*) echo ecryptfs ;;' "
            "'*) exec /bin/findmnt \"$@\" ;; esac' | install /dev/stdin /usr/local/bin/findmnt",
            "is encrypted until its owner logs in",
        ),
        ("mount --bind -o ro /etc/systemd/system /etc/systemd/system", "is read-only"),
    ],
    ids=["env-secret", "volatile-directory", "disk-passphrase", "encrypted-directory", "read-only"],
)
def test_reboot_is_refused_if_the_second_half_could_not_run(host, change, reason):
    host.console(change).check()

    result = blackstart(host, DRILL)

    assert result.exit_code == 3, result
    assert "could not finish the drill after the boot" in result.output
    assert reason in result.output
    assert host.console(LEFTOVERS).check() == ""


def test_reboot_is_refused_until_the_typed_sudo_password_is_stored(host):
    host.console(
        "echo admin:typed-secret | chpasswd; sed -i 's/NOPASSWD: //' /etc/sudoers.d/admin"
    ).check()
    type_password = "until grep -qs password output; do sleep 1; done; echo typed-secret"
    command = shlex.quote(f"{PYTHON} -m blackstart {DRILL}")

    result = host.ssh(
        f"cd /srv/site; ({type_password}; until grep -q 'Script done' output; do sleep 1; done) | "
        f"COLUMNS=400 script -efc {command} output",
        user="admin",
    )

    assert result.exit_code == 3, result
    assert "sudo on home would need a password" in result.output
    assert "inventory sudo-password home --inventory" in result.output

    blackstart(host, "inventory sudo-password home <<END\ntyped-secret\nEND").check()
    run_first_half(host)
    host.boot()
    wait_for_second_half(host)
    blackstart(host, "history --json history.json")
    (drill,) = json.loads(host.console("cat /srv/site/history.json").check())["drills"]
    assert {attempt["verdict"] for attempt in drill["attempts"]} == {"unproven", "pass"}


def test_reboot_that_an_inhibitor_delays_is_still_judged(host):
    host.console(
        "echo InhibitDelayMaxSec=80 >>/etc/systemd/logind.conf; systemctl restart systemd-logind; "
        "systemd-run systemd-inhibit --what=shutdown --mode=delay sleep infinity"
    ).check()

    result = blackstart(host, f"{DRILL} --waive blockers=inhibitor")
    assert "RUNNING" in blackstart(host, "status").output, result
    host.wait_until_off()
    host.boot()

    blackstart(host, "status --wait")
    assert read_only_attempt(host)["verdict"] in ("pass", "fail")


def test_record_has_the_cause_that_kept_the_second_half_from_judging(host):
    run_first_half(host)
    inventory = "/run/host/root/srv/site/home.yaml"
    host.run_program("sed", "-i", "s/^site:/stie:/", inventory).check()
    host.boot()
    wait_for_second_half(host)
    host.console("sed -i s/^stie:/site:/ /srv/site/home.yaml").check()

    attempt = read_only_attempt(host)
    assert (attempt["verdict"], "stie" in attempt["reason"]) == ("unproven", True)
    assert host.console(LEFTOVERS).check() == ""


def test_second_half_that_is_killed_leaves_its_cause(host):
    run_first_half(host)
    host.boot()
    wait_until(host, "grep -q drill.resumed /srv/site/reports/drills/*/journal.jsonl")
    host.console(f"systemctl kill --kill-whom=main --signal=KILL {UNIT}").check()
    wait_until(host, f"! test -e /run/systemd/system/{UNIT}")

    attempt = read_only_attempt(host)
    assert (attempt["verdict"], "SIGKILL" in attempt["reason"]) == ("unproven", True)
