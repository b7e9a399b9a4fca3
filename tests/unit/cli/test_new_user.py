"""A new user, from an empty folder to a drill on two plain hosts, who does only what is printed.

The hosts answer by real sshd servers on loopback; the reboot is simulated.
"""

import re
import shlex
import sys
from pathlib import Path

import pytest

from blackstart.runtime import location
from tests import preloaded
from tests.support.paths import ROOT
from tests.support.sites import site_loader
from tests.support.sites.discovered_hosts import ME, ONE, TWO, Site, site
from tests.support.vendors.pve_recorded_cluster import Typed, typed

pytestmark = pytest.mark.integration

MOST_COMMANDS = 10
SIMULATED = """
from contextlib import contextmanager
from blackstart.connect import wiring
from tests.support.sites.simulated import site_of
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState

@contextmanager
def connect(inventory, **_):
    yield site_of(SimulatedSiteState(inventory, SimulatedFailures()))

wiring.connect = connect
"""


def plain_host(name: str, address: str, look: str) -> dict[str, str]:
    """All that a host answers: to `discover`, to `doctor` and to `verify`."""
    path = site_loader.HERE / look
    told = site_loader.host(name, address, path).items()
    said = {section: "\n".join(answer.lines) for section, answer in told if answer.error is None}
    login = {"user": "0", "journal": "a line", "kinds": "", "listeners": "00000000:0016"}
    return {**said, **login}


class Person:
    """Types commands in a folder, and reads which one is next."""

    def __init__(self, home: Site, capfd: pytest.CaptureFixture[str]) -> None:
        self.home, self.capfd = home, capfd
        self.commands: list[str] = []

    def type(self, command: str) -> Typed:
        """What it prints, also through other processes."""
        self.commands.append(command)
        self.capfd.readouterr()
        done = typed(*shlex.split(command)[1:])
        out, err = self.capfd.readouterr()
        return Typed(done.code, done.stdout + out, done.stderr + err)

    def next(self, done: Typed) -> str:
        """The command that it names."""
        found = re.findall(r"^next:? +(.+)$", done.stdout + done.stderr, re.MULTILINE)
        assert len(found) == 1, f"{self.commands[-1]} names {len(found)} next steps:\n{done}"
        return str(found[0])


def test_printed_commands_lead_a_new_user_from_an_empty_folder_to_a_drill(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    folder = tmp_path / "new"
    folder.mkdir()
    monkeypatch.chdir(folder)
    hosts = {
        ONE: plain_host("nuc1", ONE, "common/debian-12.look"),
        TWO: plain_host("nuc2", TWO, "common/debian-13.look"),
    }
    run = location.run_forwarding_signals
    reports: list[list[str]] = []

    def no_report(words: list[str], *more: object) -> int:
        """Allure would be fetched."""
        if "report" in words:
            reports.append(words)
            return 0
        return run(words, *more)  # type: ignore[arg-type]

    monkeypatch.setattr(location, "run_forwarding_signals", no_report)
    with site(tmp_path, hosts) as home:
        monkeypatch.setattr(sys, "executable", preloaded.executable())
        person = Person(home, capfd)
        asked = " ".join(f"--host {ME}@{at}:{port}" for at, port in home.ports.items())
        keys = f"--ssh-key {home.key} --known-hosts {tmp_path / 'known_hosts'}"
        done = person.type(f"blackstart discover {asked} {keys} -o inventory/home.yaml")
        assert done.code == 0, done
        done = person.type(person.next(done))
        assert (done.code, "2 reached" in done.stdout) == (0, True), done
        done = person.type(person.next(done))
        assert done.stdout.startswith("UNPROVEN  any reboot or cold start"), (
            "no controller, so no cold start"
        )
        done = person.type(person.next(done))
        assert done.stdout.startswith("GO        reboot of nuc1 on lab"), done
        plan = person.next(done)
    (folder / "simulated_site.py").write_text(SIMULATED)
    monkeypatch.setenv("PYTHONPATH", f"{folder}:{ROOT}")
    monkeypatch.setenv("PYTEST_ADDOPTS", "-p simulated_site -p no:cacheprovider")
    refused = person.type(plan)
    assert refused.code == 3
    done = person.type(refused.stderr.rpartition("run: ")[2])
    assert done.code == 0, done
    done = person.type(plan)
    assert (done.code, reports) == (0, []), done
    assert person.next(done).endswith("the same command with --arm lab instead of --plan")
    done = person.type(plan.replace("--plan", "--arm lab"))
    assert done.code == 0, done
    assert "PASS      test_node_reboot[nuc1]: " in done.stdout
    assert len(reports) == 1
    assert len(person.commands) <= MOST_COMMANDS
