"""Power drills on real machines that have no BMC in their inventory, and ``hard-reset``.

Each machine is behind a Shelly double on the loopback interface of the rack's network. The machines
start when their power returns, as firmware with "Restore on AC Power Loss" does. Only the guest
with the name server runs, because Docker would lengthen each drill.
"""

import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

import pytest
from ruamel.yaml import YAML

from blackstart.drills.safety.open_faults import open_faults
from blackstart.practice.rack import client, enter
from blackstart.practice.rack.demo import drills
from blackstart.practice.rack.topology import DEMO
from tests.support.paths import ROOT
from tests.support.rack.command import boot_id, eventually, on, reachable, slowness
from tests.support.rack.drills import BOUND_S, COLOURING
from tests.support.servers.smart_plugs import ShellyGen2, declare, serving

PASSWORD = "the password of the plugs"
INVENTORY = ROOT / drills.INVENTORY
NODE, NAS, GUEST = "pve1", "nas1", "maas"
SECTIONS = ("site", "rack", "domain", "probing", "ssh", "proxmox", "nodes", "mounts", "backups")
NAMES = [machine.name for machine in DEMO.machines]
CONSENT = {"until": "2099-12-31"}
BEGIN_S, BOOT_S = 240.0, 300.0
WITH_TERMINAL = "import fcntl, os, sys, termios; fcntl.ioctl(0, termios.TIOCSCTTY, 0); " + (
    "os.execv(sys.executable, [sys.executable, *sys.argv[1:]])"
)

pytestmark = [pytest.mark.topology("demo"), pytest.mark.sweep(3)]


def set_mains(machine, is_on):
    client.call("POST", f"/machines/{machine}/{'on' if is_on else 'off'}", client.LONG_S)


def machines_off():
    machines = client.call("GET", "/")["machines"]
    return {name for name, machine in machines.items() if machine["power"] == "Off"}


class Bench:
    """The rack's inventory with a plug instead of each BMC, and the commands that use it."""

    def __init__(self, directory, plugs):
        self.directory, self.plugs = directory, plugs
        self.inventory, self.drills = directory / "rack.yaml", directory / "drills"
        self.environment = {k: v for k, v in enter.environment().items() if k not in COLOURING}
        self.environment |= {"PLUG_PASSWORD": PASSWORD, "PYTHONPATH": str(ROOT)}
        self.declare()

    def declare(self, **switches):
        whole = YAML().load(INVENTORY)
        document = {key: whole[key] for key in SECTIONS}
        document |= {"guests": {GUEST: whole["guests"][GUEST]}, "hold": "3s"}
        for name, node in document["nodes"].items():
            del node["out_of_band"]
            plug = declare(self.plugs[name], password="env:PLUG_PASSWORD")
            node["power_switch"] = switches.get(name, plug)
            faults = ("power-cut", "cold-start", "hard-reset")
            node["may_break"] = {fault: dict(CONSENT) for fault in faults}
        YAML().dump(document, self.inventory)

    @contextmanager
    def start(self, *words, terminal=None):
        """Run ``blackstart WORDS`` in a session of its own, which is killed at the end."""
        command = ["-m", "blackstart", *words, "--inventory", str(self.inventory)]
        command += [f"--drills={self.drills}"]
        with (self.directory / "output").open("wb") as output:
            process = subprocess.Popen(
                [sys.executable, *(["-c", WITH_TERMINAL] if terminal else []), *command],
                cwd=self.directory,
                env=self.environment,
                stdin=terminal or subprocess.DEVNULL,
                stdout=terminal or output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait(10)
            print(f"$ blackstart {' '.join(words)}\n{self.output}")

    def run(self, *words):
        with self.start(*words) as process:
            return process.wait(BOUND_S * slowness())

    def cut(self, node, *options):
        return self.run("drill", "-k", f"test_power_cut[{node}]", *options)

    @property
    def output(self):
        return (self.directory / "output").read_text()

    @property
    def proof(self):
        return json.loads(max(self.drills.glob("*/summary.json")).read_text())["proof"]

    def assert_nothing_left(self):
        assert machines_off() == set()
        assert all(plug.is_on for plug in self.plugs.values())
        assert open_faults(self.drills, DEMO.site) == ()


@pytest.fixture
def bench(few_guests, tmp_path):
    for name in machines_off():  # after a test that failed
        set_mains(name, True)
    eventually(lambda: all(map(reachable, NAMES)), BOOT_S)
    with ExitStack() as stack:
        plugs = {
            name: stack.enter_context(
                serving(ShellyGen2(PASSWORD, f"A8032AB1000{number}", partial(set_mains, name)))
            )
            for number, name in enumerate(NAMES)
        }
        yield Bench(tmp_path, plugs)


@pytest.fixture(scope="module")
def few_guests(pristine_again, inside):
    (vmid,) = (guest.vmid for guest in DEMO.guests if guest.name != GUEST)
    on(NODE, f"qm set {vmid} --onboot 0 && qm stop {vmid} && sync", timeout=BOOT_S)
    on(NAS, "sync")


def test_power_cut_drill_passes_and_the_plug_restores_power_if_blackstart_is_killed(bench):
    assert bench.cut(NODE, "--attended") == 0
    assert "the timer of the Shelly plug of pve1" in bench.proof
    bench.assert_nothing_left()

    before = boot_id(NODE)
    with bench.start("drill", "-k", f"test_power_cut[{NODE}]") as harness:  # The plug is proven.
        eventually(lambda: harness.poll() is not None or machines_off() == {NODE}, BEGIN_S)
    assert machines_off() == {NODE}
    requests = len(bench.plugs[NODE].requests)
    eventually(lambda: not machines_off(), 30)
    eventually(partial(reachable, NODE), BOOT_S)
    assert boot_id(NODE) != before
    assert not any("on=true" in request for request in bench.plugs[NODE].requests[requests:])
    assert len(open_faults(bench.drills, DEMO.site)) == 1
    assert bench.run("recover") == 0
    bench.assert_nothing_left()


def test_hard_reset_passes_and_the_journal_shows_an_unclean_stop(bench):
    assert bench.run("drill", "-k", f"test_hard_reset[{NODE}]") == 0
    lines = on(NODE, "journalctl -b -o cat | grep -E 'uncleanly|recovering journal|recovery comp'")
    print(lines)
    assert lines
    (journal,) = bench.drills.glob("*/journal.jsonl")
    assert "its journal shows an unclean stop" in journal.read_text()


def test_drill_names_the_machine_that_a_miswired_smart_plug_switched(bench):
    bench.plugs[NODE].feeds = partial(set_mains, NAS)
    assert bench.cut(NODE, "--attended") == 3
    assert f"cut the power of {NAS} instead of {NODE}" in bench.output
    assert reachable(NAS)
    bench.assert_nothing_left()


def test_drill_names_a_smart_plug_that_has_no_effect_or_is_unreachable(bench):
    before = boot_id(NODE)
    bench.plugs[NODE].locked = True
    assert bench.cut(NODE, "--attended") == 3
    assert "accepted the command to switch off but stayed on" in bench.output
    with serving(ShellyGen2()) as gone:
        pass
    bench.declare(**{NODE: declare(gone)})
    assert bench.cut(NODE, "--attended") == 3
    assert "Connection refused; nothing was switched off" in bench.output
    assert boot_id(NODE) == before
    bench.assert_nothing_left()


def test_cold_start_drill_passes_with_power_switches(bench):
    with bench.start("drill", "-k", "test_cold_start", "--attended") as harness:
        eventually(lambda: harness.poll() is not None or machines_off() == set(NAMES), BEGIN_S)
        assert harness.wait(2 * BOUND_S * slowness()) == 0
    assert bench.proof.count("its firmware started it") == len(NAMES)
    bench.assert_nothing_left()


@pytest.mark.skipif(not Path("/usr/sbin/fence_redfish").exists(), reason="needs fence-agents")
def test_power_cut_drill_succeeds_using_the_real_fence_redfish_agent(bench, secrets):
    bmc = YAML(typ="safe", pure=True).load(INVENTORY)["nodes"][NODE]["out_of_band"]
    options = {"ip": bmc["url"].removeprefix("https://"), "username": bmc["user"], "ssl_secure": 1}
    fence = {"agent": "fence_redfish", "options": options, "secrets": {"password": bmc["password"]}}
    bench.declare(**{NODE: {"fence": fence}})
    bench.environment["REQUESTS_CA_BUNDLE"] = str(secrets / "ca.crt")
    assert bench.cut(NODE, "--attended") == 0
    assert "after blackstart restored the power" in bench.proof
    bench.assert_nothing_left()


def test_power_cut_drill_passes_with_user_defined_power_commands(bench):
    url = f"http://127.0.0.1:{bench.plugs[NODE].port}/relay/0"
    curl = 'printf \'user = "admin:%s"\' "$SECRET" | curl -fsS --digest -K - '
    commands = {
        "off": f"{curl}'{url}?turn=off'",
        "on": f"{curl}'{url}?turn=on'",
        "status": f"{curl}{url} | grep -oE 'ison.: [a-z]+' | cut -d' ' -f2",
        "secrets": {"SECRET": "env:PLUG_PASSWORD"},
    }
    bench.declare(**{NODE: {"commands": commands, "reached_through": []}})
    assert bench.cut(NODE, "--attended") == 0
    assert "after blackstart restored the power" in bench.proof
    bench.assert_nothing_left()


def test_power_cut_drill_passes_with_manual_switching_at_a_prompt(bench):
    def follow_requests(screen):
        shown, requests = (
            b"",
            [(f"plug of {NODE} now".encode(), False), (f"{NODE} back in now".encode(), True)],
        )
        with suppress(OSError):  # The terminal has closed.
            while text := os.read(screen, 4096):
                shown += text
                if requests and requests[0][0] in shown:
                    set_mains(NODE, requests.pop(0)[1])
        return shown.decode(errors="replace")

    bench.declare(**{NODE: {"by_hand": True}})
    screen, terminal = os.openpty()
    words = ("drill", "-k", f"test_power_cut[{NODE}]", "--attended")
    with ThreadPoolExecutor() as pool, bench.start(*words, terminal=terminal) as harness:
        os.close(terminal)
        person = pool.submit(follow_requests, screen)
        exit_code = harness.wait(BOUND_S * slowness())
    os.close(screen)
    print(person.result())
    assert exit_code == 0
    assert "after you restored the power" in bench.proof
    bench.assert_nothing_left()
