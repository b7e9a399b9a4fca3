"""Each command runs once, as a real process, against a host with a real systemd and sshd."""

import json
import os
import shlex
import subprocess
import sys
from contextlib import ExitStack

import pytest

from blackstart.cli.main import COMMANDS
from tests.programs import needs
from tests.support.machines.drill_host import (
    SCENARIO,
    TIMEOUT_S,
    host,  # noqa: F401 - a fixture
    shell,
)
from tests.support.servers.dask_cluster import until

pytestmark = [
    pytest.mark.integration,
    pytest.mark.smoke,
    needs("ip", "sshd", "ssh-keygen"),
    pytest.mark.timeout(2 * TIMEOUT_S),
]
ANY_DECISION = (0, 1, 3)
"""The test host is a container with this computer's programs, so its checks may not all pass."""
TESTED_ELSEWHERE = {"rack", "schedule"}
"""These run in ``tox -e demo`` and ``test_schedule.py``."""
SCHEDULER = "127.0.0.1:8786"
RESTORE = """\
restores:
  pages:
    host: box
    command: tar -xf /var/lib/backup.tar -C "$INTO"
    sentinel: /var/lib/www/index.html
    written: /var/lib/www/index.html
    max_age: 1d
    into: /run
"""
"""Restores into a tmpfs, because blackstart refuses to restore onto a nearly full disk."""
SLOW_PROBES = "probing: {rate_hz: 0.2}\n"
"""Makes the interval between probes longer than the faults, which must not make them unproven."""


class Operator:
    """Runs programs in the host's network, and records the commands that were used."""

    def __init__(self, network, directory):
        self.used = set()
        self._python = ["nsenter", f"--net={network}", sys.executable, "-m"]
        environment = {
            name: value
            for name, value in os.environ.items()
            if name != "BLACKSTART_NO_STATE" and not name.lower().endswith("_proxy")
        }
        environment["BLACKSTART_INVENTORY"] = str(directory / "site.yaml")
        self._options = {"cwd": directory, "env": environment, "stderr": subprocess.STDOUT}

    def run(self, line, expected, codes=(0,)):
        self.used.add(line.split()[0])
        result = subprocess.run(
            [*self._python, "blackstart", *shlex.split(line)],
            stdout=subprocess.PIPE,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
            **self._options,
        )
        transcript = f"$ blackstart {line}\n{result.stdout}"
        assert "Traceback" not in result.stdout, transcript
        assert result.returncode in codes, transcript
        assert expected in result.stdout, transcript

    def start_dask(self, stack, log, line, ready):
        command = [*self._python, "dask", *line.split(), "--host=127.0.0.1", "--no-dashboard"]
        with log.open("w") as output:
            process = stack.enter_context(subprocess.Popen(command, stdout=output, **self._options))
        stack.callback(process.kill)
        until(lambda: ready in log.read_text())


def passed_checks(file):
    findings = json.loads(file.read_text())["findings"]
    return {finding["check"] for finding in findings if finding["verdict"] == "pass"}


def test_every_command_runs_against_a_real_host(host, tmp_path):  # noqa: F811
    operator = Operator(host.own_network, tmp_path)
    run, keys, site = operator.run, tmp_path / "disk/var/lib/keys", tmp_path / "site.yaml"
    consent = "may_break: {restore: {until: 2099-12-31}, "
    site.write_text(site.read_text().replace("may_break: {", consent) + RESTORE + SLOW_PROBES)
    shell(host, "echo hello >/var/lib/www/index.html; tar -cf /var/lib/backup.tar /var/lib/www")
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios/test_website.py").write_text(SCENARIO)

    run("init starter", "starter")
    run("inventory check", "1 node, 1 service")
    login = f"--ssh-key {keys}/id --known-hosts {keys}/known_hosts"
    run(f"discover --host root@127.0.0.9 {login} -o discovered.yaml", "discovered.yaml")
    run("doctor", "reached")
    run("look box -o box.look", "box.look")
    run("graph", "service/website")
    run("power", "declares no UPS", codes=(3,))
    run("addresses", "addresses of lab", ANY_DECISION)
    run("incidents list --inventory inventory/rack.yaml", "addresses-moved")

    run("halt", "halted")
    run("resume", "may run again")
    run("drill --arm lab scenarios", "PASS")
    (drill,) = (tmp_path / "reports/drills").iterdir()
    run("rehearse pages --arm lab", "PASS")
    run("recover", "no open faults")
    run("history", "test_website_is_stopped[box]")
    run("status", "test_website_is_stopped[box]: passed", ANY_DECISION)
    run("report", "index.html")
    run(f"evidence make {drill} -o drill.zip", "drill.zip")
    run("evidence verify drill.zip", "intact")

    run("verify --json local.json", "box", ANY_DECISION)
    run("explain 1", "box")
    run("watch run", "box", ANY_DECISION)
    run("findings list", "findings of lab")
    with ExitStack() as stack:
        operator.start_dask(stack, tmp_path / "scheduler.log", "scheduler", "Scheduler at")
        worker = f"worker {SCHEDULER} --no-nanny --resources=blackstart-lab=1"
        operator.start_dask(stack, tmp_path / "worker.log", worker, "Registered to")
        run(f"verify --engine dask://{SCHEDULER} --json dask.json", "box", ANY_DECISION)
    local, remote = (passed_checks(tmp_path / name) for name in ("local.json", "dask.json"))
    assert {"no_unit_has_failed", "what_is_mounted_comes_back"} <= local & remote
    assert operator.used == COMMANDS.keys() - TESTED_ELSEWHERE
