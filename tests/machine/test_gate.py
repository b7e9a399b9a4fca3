"""A drill's gate keeps it from locking the owner out of a real host, through each interface."""

import sys

import pytest

from tests.support.machines.debian.host import ADDRESS, TIMEOUT_S, debian_host
from tests.support.paths import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.timeout(4 * TIMEOUT_S)]

SITE = f"""\
site: home
domain: home.test
hold: 3s
settle: 3s
ssh: {{user: root, key: "file:~/id_ed25519", known_hosts: "file:~/known_hosts"}}
nodes:
  home:
    address: {ADDRESS}
    role: host
    may_break:
      reboot: {{until: 2999-01-01}}
      service-restart: {{until: 2999-01-01, units: [ssh, cron]}}
"""
REBOOT = ("-k", "test_node_reboot[home]")
CUSTOM_CHECK = """\
def test_notes_are_saved(host):
    assert host.file("/srv/notes").exists, "the notes are not saved"
"""


@pytest.fixture
def host(tmp_path):
    with debian_host(tmp_path) as host:
        (host.home / "home.yaml").write_text(SITE)
        yield host


def run(host, *arguments):
    state = f"BLACKSTART_STATE={host.home}/state"
    options = ("--inventory=home.yaml", "--arm=home", "--no-report")
    return host.run_program("env", state, sys.executable, "-m", *arguments, *options)


def drill(host, *arguments):
    return run(host, "blackstart", "drill", *arguments)


def test_invalid_sshd_configuration_refuses_only_what_would_restart_sshd(host):
    host.console("systemctl enable --now cron; echo 'Typo no' >>/etc/ssh/sshd_config").check()
    scenarios = str(ROOT / "scenarios/test_node_reboot.py")

    for result in (
        drill(host, *REBOOT),
        drill(host, "--plan", *REBOOT),
        drill(host, "-k", "test_unit_restart[home-ssh]"),
        run(host, "pytest", scenarios, f"--rootdir={host.home}", *REBOOT),
    ):
        assert (result.exit_code, "Bad configuration option: Typo" in result.output) == (3, True)
    drill(host, "-k", "test_unit_restart[home-cron]").check()
    drill(host, "--plan", "--waive=blockers=I have a console", *REBOOT).check()
    host.ssh("true").check()


def test_custom_checks_are_part_of_the_gate(host):
    file = host.home / "checks/test_notes.py"
    file.parent.mkdir()
    file.write_text(CUSTOM_CHECK)
    result = drill(host, *REBOOT)
    assert (result.exit_code, "the notes are not saved" in result.output) == (3, True), result

    host.console("touch /srv/notes").check()
    drill(host, "--plan", *REBOOT).check()

    file.write_text("import missing_module\n")
    result = drill(host, *REBOOT)
    assert (result.exit_code, "the checks could not run" in result.output) == (3, True), result
