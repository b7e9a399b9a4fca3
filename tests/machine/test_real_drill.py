"""``blackstart drill`` breaks a service over ssh, on a host with a real systemd. CI runs this."""

from __future__ import annotations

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


pytestmark = needs("ip", "sshd", "ssh-keygen")


@pytest.mark.timeout(2 * TIMEOUT_S)
def test_stopped_service_is_restored_and_its_outage_is_measured(host, tmp_path):
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios/test_website.py").write_text(SCENARIO)
    command = ["nsenter", f"--net={host.own_network}", sys.executable, "-m", "blackstart", "drill"]
    command += ["--inventory", "site.yaml", "--arm", "lab", "scenarios"]
    # The host is this test's own, so blackstart may query its services. No proxy leads there.
    environment = {
        name: value
        for name, value in os.environ.items()
        if name != "BLACKSTART_NO_STATE" and not name.lower().endswith("_proxy")
    }

    result = subprocess.run(command, cwd=tmp_path, env=environment, timeout=TIMEOUT_S, check=False)

    assert result.returncode == 0
    (drill,) = (tmp_path / "reports/drills").iterdir()
    summary = json.loads((drill / "summary.json").read_text())
    assert summary["verdict"] == "pass"
    assert shell(host, "cat /var/lib/website.log") == "started\n" * 2
    assert shell(host, "systemctl is-active website.service") == "active\n"
    assert shell(host, "find /run /etc/systemd /var/lib -name '*blackstart*'") == ""
