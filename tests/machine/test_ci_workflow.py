"""Run the commands of docs/how-to/schedule.md against a real host, each job in a fresh checkout.

The jobs share one installed wheel. With ``BLACKSTART_TEST_INSTALL=1``, each runs the workflow's
installation step instead, which needs a package registry.
"""

import json
import os
import re
import shutil
import subprocess

import pytest
from ruamel.yaml import YAML

from tests.programs import needs
from tests.support.common import wheel
from tests.support.machines.drill_host import SCENARIO, TIMEOUT_S, host, shell
from tests.support.paths import ROOT

__all__ = ["host"]  # fixtures

pytestmark = [pytest.mark.integration, needs("ip", "sshd", "ssh-keygen")]

PAGE = (ROOT / "docs/how-to/schedule.md").read_text()
(WORKFLOW,) = map(YAML(typ="safe", pure=True).load, re.findall(r"(?s)```yaml\n(.*?)```", PAGE))
ATTENDED_PASSES, RECORD_REPAIR = re.findall(r"(?s)```sh\n(.*?)```", PAGE)
*STEPS, UPLOAD = WORKFLOW["jobs"]["drill"]["steps"]
SCENARIO_END = """\
        if "KILL_JOB" in os.environ:
            os.killpg(0, signal.SIGKILL)
        orders = drill.site.runner.run("box", "test -e /var/lib/orders", timeout_s=60)
        assert orders.ok, "the orders are lost"
"""
DROP_IN = "/etc/systemd/system/website.service.d"
DEFECT = f"""\
mkdir {DROP_IN}
printf '[Service]\\nExecStopPost=/bin/rm /var/lib/orders\\n' >{DROP_IN}/defect.conf
systemctl daemon-reload
"""
REPAIR = f"rm -r {DROP_IN}; systemctl daemon-reload; touch /var/lib/orders"


class Runner:
    """A self-hosted runner that reaches only the test host."""

    def __init__(self, home, network):
        self.home = home
        self.network = network
        self.commands = wheel.installed(home)

    def run(self, script, directory=".", **variables):
        result = subprocess.run(
            ["nsenter", f"--net={self.network}", "bash", "-ec", script],
            cwd=self.home / directory,
            env={
                "PATH": f"{self.commands}:{os.environ['PATH']}",
                "HOME": str(self.home),
                "BLACKSTART_STATE": str(self.home / "state"),
                "npm_config_offline": "true",
                **variables,
            },
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        print(f"$ {script}\n{result.stdout}exit {result.returncode}\n")
        return result

    def output(self, script, directory=".", **variables):
        result = self.run(script, directory, **variables)
        assert result.returncode == 0
        return result.stdout

    def job(self, **variables):
        """Run the workflow and return the result of its drill. All other steps must succeed."""
        drill = None
        for step in STEPS:
            if drill and drill.returncode and step.get("if") != "always()":
                continue
            if step.get("uses", "").startswith("actions/checkout@"):
                self.output("git clone -q origin checkout")
            elif step["name"] == "Install":
                self.install(step["run"])
            elif step["name"] == "Drill":
                drill = self.run(step["run"], "checkout", CI="true", **variables)
            else:
                self.output(step["run"], "checkout", CI="true")
        shutil.rmtree(self.home / "checkout")
        return drill

    def install(self, script):
        if not os.environ.get("BLACKSTART_TEST_INSTALL"):
            (self.home / "checkout/.venv").symlink_to(self.commands.parent)
            return
        (file,) = self.home.glob("*.whl")
        requirement = re.sub(r"git\+.*", file.as_uri(), WORKFLOW["env"]["BLACKSTART"])
        subprocess.run(
            ["bash", "-ec", script],
            cwd=self.home / "checkout",
            env={**wheel.environment(), "BLACKSTART": requirement},
            timeout=TIMEOUT_S,
            check=True,
        )

    def findings(self):
        self.output("blackstart findings list --json ../findings.json", "clone")
        return json.loads((self.home / "findings.json").read_text())["findings"]


@pytest.fixture
def runner(host, tmp_path):
    """Return a runner whose home has the repository ``origin`` and the owner's ``clone``."""
    home = tmp_path / "home"
    home.mkdir()
    runner = Runner(home, host.own_network)
    runner.output("blackstart init origin && rm origin/scenarios/*")
    inventory = (tmp_path / "site.yaml").read_text().replace("site: lab", "site: home")
    (home / "origin/inventory/site.yaml").write_text(inventory)
    scenario = f"import os, signal\n{SCENARIO}{SCENARIO_END}"
    (home / "origin/scenarios/test_website.py").write_text(scenario)
    commit = "git -c user.name=Test -c user.email=test@example.org commit -qm Start"
    runner.output(f"git init -q && git add . && {commit} && git clone -q . ../clone", "origin")
    return runner


def test_workflow_runs_only_by_schedule_or_by_hand():
    assert set(WORKFLOW["on"]) == {"schedule", "workflow_dispatch"}


def test_workflow_uploads_the_report_only_on_request():
    assert UPLOAD["uses"].startswith("actions/upload-artifact@")
    assert UPLOAD["if"] == "always() && vars.UPLOAD_REPORT == 'true'"


@pytest.mark.timeout(3 * TIMEOUT_S)
def test_workflow_keeps_the_record_through_failure_repair_and_retest(host, runner):
    shell(host, "touch /var/lib/orders")
    refused = runner.job()
    assert refused.returncode == 3
    assert "no record" in refused.stdout
    runner.output(ATTENDED_PASSES, "clone")

    shell(host, DEFECT)
    assert runner.job().returncode == 1
    (finding,) = runner.findings()
    blocked = runner.job()
    assert blocked.returncode == 3
    assert f"blockers: finding {finding['id']}" in blocked.stdout

    shell(host, REPAIR)
    runner.output(RECORD_REPAIR.replace("ID", finding["id"]), "clone")
    assert runner.job().returncode == 0
    (retested,) = runner.findings()
    assert retested["closed"]
    record = runner.home / "blackstart-record/reports"
    assert "the orders are lost" in (record / "html/index.html").read_text()
    assert "the orders are lost" in runner.output(f"cat {UPLOAD['with']['path']}/index.html")
    assert record.stat().st_mode & 0o077 == 0

    assert runner.job(KILL_JOB="1").returncode == -9
    assert shell(host, "systemctl is-active website.service") == "active\n"
    assert "no open faults" in runner.output("blackstart recover --list", "clone")
