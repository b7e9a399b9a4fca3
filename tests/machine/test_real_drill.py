"""``blackstart drill`` breaks a service over ssh, on a host with a real systemd. CI runs this."""

import json
import os
import subprocess
import sys

import pytest

from tests.programs import needs
from tests.support.machines.drill_host import (
    SCENARIO,
    TIMEOUT_S,
    host,
    shell,
)

__all__ = ["host"]  # fixtures


pytestmark = [
    pytest.mark.integration,
    pytest.mark.smoke,
    needs("ip", "sshd", "ssh-keygen"),
    pytest.mark.timeout(2 * TIMEOUT_S),
]

LOG_COMMAND = """\
printf '%s\\0' "$SSH_ORIGINAL_COMMAND" >>/var/lib/commands
exec sh -c "$SSH_ORIGINAL_COMMAND"
"""


def run_drill(host, directory, *selection):
    """Run the selected drill, which must pass."""
    command = ["nsenter", f"--net={host.own_network}", sys.executable, "-m", "blackstart", "drill"]
    command += ["--inventory", "site.yaml", "--arm", "lab", *selection]
    # The host is this test's own, so blackstart may query its services. No proxy leads there.
    environment = {
        name: value
        for name, value in os.environ.items()
        if name != "BLACKSTART_NO_STATE" and not name.lower().endswith("_proxy")
    }
    subprocess.run(command, cwd=directory, env=environment, timeout=TIMEOUT_S, check=True)
    (summary,) = directory.glob("reports/drills/*/summary.json")
    assert json.loads(summary.read_text())["verdict"] == "pass"


def test_stopped_service_is_restored_and_its_outage_is_measured(host, tmp_path):
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios/test_website.py").write_text(SCENARIO)

    run_drill(host, tmp_path, "scenarios")

    assert shell(host, "cat /var/lib/website.log") == "started\n" * 2
    assert shell(host, "systemctl is-active website.service") == "active\n"
    assert shell(host, "find /run /etc/systemd /var/lib -name '*blackstart*'") == ""


def test_restart_takes_at_most_four_state_reads_and_42_commands(host, tmp_path):
    inventory = tmp_path / "site.yaml"
    consent = inventory.read_text().replace(
        "service-stop: {", "service-restart: {units: [website], "
    )
    inventory.write_text(consent)
    data = tmp_path / "disk/var/lib"
    (data / "log-command").write_text(LOG_COMMAND)
    key = data / "keys/id.pub"
    key.write_text(f'command="sh /var/lib/log-command" {key.read_text()}')

    run_drill(host, tmp_path, "-k", "test_unit_restart[box-website]")

    commands = (data / "commands").read_text().split("\0")[:-1]
    # The lease and the probes are sent at intervals, so their number depends on the host's speed.
    leases = sum("/run/blackstart-lease" in command for command in commands)
    probes = sum(" sh -c true;" in command for command in commands) - 1  # the first tests the login
    print(f"{len(commands)} commands, of which {leases} for the lease and {probes} probes")
    assert 3 <= sum("@@report" in command for command in commands) <= 4  # runs of the agent
    assert len(commands) - leases - probes <= 42  # three look for removed services, once in a run
