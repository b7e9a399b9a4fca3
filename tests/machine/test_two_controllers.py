"""Two controllers, each with its own HOME and state directory, drill one real host."""

import os
import shutil
import signal
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest

from tests.programs import needs
from tests.support.machines.drill_host import TIMEOUT_S, host, shell

__all__ = ["host"]  # fixtures

pytestmark = [
    pytest.mark.integration,
    needs("ip", "sshd", "ssh-keygen"),
    pytest.mark.timeout(2 * TIMEOUT_S),
]

DRILL = ("drill", "--arm", "lab", "scenarios")
LEFTOVERS = "find /run /etc/systemd /var/lib -name '*blackstart*' 2>/dev/null; true"
SCENARIO = """\
import time
from pathlib import Path

import pytest

from blackstart import default_invariants, stop_service


@pytest.mark.drill(fault="service-stop", budget="5m")
def test_website(drill):
    Path("ready").touch()
    while not Path("../start").exists():
        time.sleep(0.001)
    with drill.fault(stop_service("box", "website")):
        drill.recovers(*default_invariants(drill.inventory))
        Path("injected").touch()
        drill.hold_until(Path("finish").exists, 200)
"""


class Controller:
    def __init__(self, directory, network, stack):
        self.directory = directory
        self.network = network
        self.stack = stack
        (directory / "scenarios").mkdir(parents=True)
        (directory / "scenarios/test_website.py").write_text(SCENARIO)
        shutil.copy(directory.parent / "site.yaml", directory)

    def start(self, *arguments):
        environment = {
            name: value
            for name, value in os.environ.items()
            if name != "BLACKSTART_NO_STATE" and not name.lower().endswith("_proxy")
        }
        environment |= {"HOME": str(self.directory), "BLACKSTART_STATE": f"{self.directory}/state"}
        command = ["nsenter", f"--net={self.network}", sys.executable, "-m", "blackstart"]
        self.process = subprocess.Popen(
            [*command, *arguments, "--inventory", "site.yaml"],
            cwd=self.directory,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )
        self.stack.enter_context(self.process)
        self.stack.callback(self.kill)

    def kill(self):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)

    def wait(self, exit_code):
        output, _ = self.process.communicate(timeout=TIMEOUT_S)
        assert self.process.returncode == exit_code, output
        return " ".join(output.split())

    def run(self, *arguments, exit_code=0):
        self.start(*arguments)
        return self.wait(exit_code)

    def reaches(self, step):
        """Wait until the scenario reaches a step or ends, and return whether it reached it."""
        marker = self.directory / step
        while not marker.exists() and self.process.poll() is None:
            time.sleep(0.1)
        return marker.exists()


@pytest.fixture
def race(host, tmp_path):
    """Start two drills at the same moment, and yield the admitted controller and the other."""
    with (tmp_path / "site.yaml").open("a") as inventory:
        inventory.write("dead_man: 15s\n")
    with ExitStack() as stack:
        controllers = [Controller(tmp_path / name, host.own_network, stack) for name in "ab"]
        for controller in controllers:
            controller.start(*DRILL)
        assert all(controller.reaches("ready") for controller in controllers)
        (tmp_path / "start").touch()
        other, holder = sorted(controllers, key=lambda controller: controller.reaches("injected"))
        assert holder.reaches("injected")
        assert not other.reaches("injected")
        assert "box is locked by" in other.wait(3)
        yield holder, other


def test_other_controller_is_admitted_once_a_killed_drills_fault_is_undone(host, race):
    holder, other = race
    shell(host, "systemctl stop 'blackstart-deadman-*.timer'")  # postpones the undo
    holder.kill()
    shutil.rmtree(holder.directory / "reports")
    assert "may have left a fault active" in holder.run("recover", exit_code=3)
    while "is locked by" in (output := other.run(*DRILL, exit_code=3)):
        time.sleep(5)
    assert "left a dead-man timer on box" in output

    shell(host, "cd /etc/systemd/system && systemctl start blackstart-deadman-*.timer")
    while "deadman" in shell(host, LEFTOVERS):
        time.sleep(1)
    (other.directory / "finish").touch()
    other.run(*DRILL)
    assert "its undo is confirmed on box" in holder.run("recover")
    assert shell(host, LEFTOVERS) == ""


def test_halt_reaches_the_other_controllers_drill(host, race):
    holder, other = race
    assert "halted the drill of" in other.run("halt", "--why", "visitors")
    assert "visitors" in holder.wait(3)
    assert shell(host, "systemctl is-active website.service") == "active\n"
    assert "visitors" in holder.run(*DRILL, exit_code=3)
    other.run("resume")
    assert shell(host, LEFTOVERS) == ""
