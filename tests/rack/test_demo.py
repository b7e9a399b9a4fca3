"""The README's demo passes its four drills on virtual machines, with the default settings."""

import json
import os
import subprocess
import sys

import pytest

from tests.support.rack.command import COLD_S

pytestmark = [pytest.mark.topology(None), pytest.mark.release]

TEST_SETTINGS = ("BLACKSTART_NO_STATE", "BLACKSTART_SUDO")


def test_four_faults_pass(tmp_path):
    environment = {name: value for name, value in os.environ.items() if name not in TEST_SETTINGS}
    command = [sys.executable, "-m", "blackstart", "rack", "demo"]
    subprocess.run(command, cwd=tmp_path, env=environment, timeout=COLD_S, check=True)

    files = sorted(tmp_path.glob("reports/drills/*/summary.json"))
    summaries = [json.loads(file.read_text()) for file in files]
    assert {summary["fault"]: summary["verdict"] for summary in summaries} == dict.fromkeys(
        ("memory", "service-restart", "nas-stop", "reboot"), "pass"
    )
    assert not any(summary.get("simulated") for summary in summaries)
    report = (tmp_path / "reports/html/index.html").read_text()
    assert all(file.parent.name in report for file in files)
