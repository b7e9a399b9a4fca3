"""The same checks and drills give the same verdicts on old and new systems."""

import json
import re
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from blackstart.drivers.time import SystemClock, wait_for
from tests.support.machines.debian import newest
from tests.support.machines.debian.host import ADDRESS, TIMEOUT_S, debian_host
from tests.support.machines.debian.image import DEBIAN_12, DEBIAN_13
from tests.support.machines.drill_host import SCENARIO

pytestmark = [pytest.mark.integration, pytest.mark.timeout(8 * TIMEOUT_S)]

SITE = f"""\
site: home
domain: home.test
hold: 3s
settle: 3s
ssh: {{user: admin, key: "file:~/id_ed25519", known_hosts: "file:~/known_hosts"}}
nodes:
  home:
    address: {ADDRESS}
    role: host
    may_break:
      reboot: {{until: 2999-01-01}}
      service-stop: {{until: 2999-01-01, units: [website]}}
services:
  website: {{http: "http://{ADDRESS}:8000/", budget: 1m}}
"""
WEBSITE = """
cat >/etc/systemd/system/website.service <<END
[Service]
ExecStart=/usr/bin/python3 -m http.server --directory /srv/www 8000
[Install]
WantedBy=multi-user.target
END
systemctl enable --now website
"""
SLOW_HOLD = """
cat >/usr/local/bin/mkdir <<'END'
#!/bin/sh
case $* in */system/website.service.d) touch /run/holding; sleep 8; touch /run/held ;; esac
exec /usr/bin/mkdir "$@"
END
chmod +x /usr/local/bin/mkdir
"""
"""Delays the command that keeps the stopped website from starting."""
LEFTOVERS = """
systemctl list-units --no-legend 'blackstart*'
pgrep -l -x 'timeout|sudo|stat|sleep|sh' || :
"""


@pytest.fixture(params=["debian-12", "debian-13", "newest"])
def host(request, tmp_path):
    is_newest = request.param == "newest"
    release = DEBIAN_12 if request.param == "debian-12" else DEBIAN_13
    with debian_host(tmp_path, newest.PACKAGES if is_newest else (), release) as host:
        if is_newest:
            newest.use_newest_programs(host)
            versions = host.ssh("sudo -V; timeout --version; /usr/sbin/sshd -V", "admin").check()
            assert re.search(r"(?s)sudo-rs.*timeout (\(uutils|0).*OpenSSH_1\d", versions), versions
        host.console(WEBSITE).check()
        (host.home / "home.yaml").write_text(SITE)
        yield host


def blackstart(host, *arguments):
    """Run a command on the client, with its process ID in the file ``pid``."""
    start = ("sh", "-c", 'echo $$ >pid; exec env BLACKSTART_STATE="$PWD/state" "$@"', "sh")
    command = (sys.executable, "-m", "blackstart", *arguments, "--inventory=home.yaml")
    return host.run_program(*start, *command)


def wait_until(host, script, bound_s=TIMEOUT_S):
    def poll():
        return host.console(script).ok or None

    assert wait_for(SystemClock(), poll, bound_s=bound_s, poll_s=0.2), host.console(LEFTOVERS)


def test_verify_says_go_until_sshd_would_lock_the_owner_out(host):
    blackstart(host, "verify", "--before", "reboot").check()
    host.console("echo 'AllowUsers root' >>/etc/ssh/sshd_config").check()

    result = blackstart(host, "verify", "--before", "reboot")

    assert (result.exit_code, "AllowUsers" in result.output) == (1, True), result


def test_reboot_passes_and_leaves_nothing(host):
    with ThreadPoolExecutor() as pool:
        arguments = ("drill", "--arm=home", "--no-report", "-k", "test_node_reboot[home]")
        drill = pool.submit(blackstart, host, *arguments)
        host.wait_until_off()
        host.boot()
        drill.result().check()

    (summary,) = host.home.glob("reports/drills/*/summary.json")
    assert json.loads(summary.read_text())["verdict"] == "pass"
    wait_until(host, f'[ -z "$({LEFTOVERS})" ]', bound_s=30)


def signal_drill(host, condition, kill):
    """Start a drill that stops the website, and signal it once a condition holds on the host."""
    (host.home / "test_stop.py").write_text(SCENARIO)
    with ThreadPoolExecutor() as pool:
        drill = pool.submit(blackstart, host, "drill", "--arm=home", "--no-report", "test_stop.py")
        wait_until(host, condition)
        host.run_program("sh", "-c", f"pid=$(cat pid); {kill}").check()
        assert not drill.result().ok


@pytest.mark.parametrize("host", ["debian-13"], indirect=True)
def test_interrupted_command_of_a_fault_ends_before_the_undo_begins(host):
    host.console(SLOW_HOLD).check()

    signal_drill(host, "[ -e /run/holding ]", "kill -TERM $pid")

    wait_until(host, "[ -e /run/held ]")
    wait_until(host, f'[ -z "$({LEFTOVERS})" ]', bound_s=30)
    host.console("systemctl is-active website; [ ! -e /run/systemd/system/website*.d ]").check()


def test_dead_man_starts_a_stopped_service_after_sigkill_and_leaves_nothing(host):
    with_children = "kill -KILL $(cat /proc/$pid/task/*/children) $pid"
    signal_drill(host, "! systemctl is-active website", with_children)

    wait_until(host, "systemctl is-active website")
    blackstart(host, "recover").check()
    wait_until(host, f'[ -z "$({LEFTOVERS})" ]', bound_s=30)
