"""``verify --after`` for a host that is up, but refuses the login."""

from dataclasses import dataclass
from math import inf
from types import SimpleNamespace

import pytest

from blackstart.cli import verify_reboot
from blackstart.cli.verify_hosts import LoginsRefused
from blackstart.drivers.ssh.refusals import KeyRefused
from blackstart.errors import Unproven
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.model import SystemdUnit
from blackstart.verify.verification import maintenance
from tests.support.verify.scripted_host import Home, VirtualTime, finding, scripted_home

HOSTS_FIX = "this must be the only line for the node in /etc/hosts: 192.0.2.1 nas"
PREDICTION = finding(
    "own_name_is_an_address_of_its_own", Verdict.FAIL, "nas resolves to 127.0.1.1", fix=HOSTS_FIX
)
BUDGET_S = 300.0


@dataclass
class RefusingHome(Home):
    refusals: float = 0
    attempts: int = 0
    is_proxmox: bool = True

    def read_boot(self, _runner=None, name="nas"):
        if self.attempts >= self.refusals:
            return self.boot
        self.attempts += 1
        error = KeyRefused("login as root was refused")
        error.user = "root"
        error.attempts = self.attempts
        raise error

    def read_named(self, *_):
        try:
            self.read_boot()
        except KeyRefused as error:
            target = SimpleNamespace(address="127.0.0.8", port=22, user="root")
            raise LoginsRefused(str(error), {"nas": target}) from None
        return super().read_named()

    def state(self):
        state = super().state()
        if self.is_proxmox:
            unit = SystemdUnit(active="active", sub="running", file="enabled", age_s=3590)
            state.units.value.units["pve-cluster.service"] = unit
        return state


@pytest.fixture
def clock(monkeypatch):
    clock = VirtualTime()
    monkeypatch.setattr(maintenance, "time", clock)
    monkeypatch.setattr(verify_reboot, "time", clock)
    return clock


@pytest.fixture
def home(tmp_path, clock):
    with scripted_home(tmp_path, RefusingHome) as home, pytest.MonkeyPatch.context() as patch:
        patch.setattr(verify_reboot, "boot_budget_s", lambda *_: BUDGET_S)
        yield home


def reboot(home, refusals, host=""):
    home.run(f"verify {host} --before reboot", named=bool(host))
    home.reboot()
    home.more = []
    home.refusals = refusals
    try:
        result = home.run(f"verify {host} --after reboot", named=bool(host))
    except Unproven as error:
        return error.exit_code, str(error)
    return result.exit_code, " ".join(result.output.split())


@pytest.mark.parametrize(("host", "expected"), [("", 1), ("root@nas", 3)])
def test_predicted_lockout_ends_the_wait_and_repeats_the_prediction(home, clock, host, expected):
    home.more = [PREDICTION]
    exit_code, output = reboot(home, inf, host)
    assert exit_code == expected
    assert "pve-cluster has probably failed" in output
    assert f"log in on the console of nas: {HOSTS_FIX}" in output
    assert "did not come back" not in output
    assert clock.now < 60


def test_refusal_without_a_prediction_is_announced_and_awaited_for_the_budget(home, clock):
    home.is_proxmox = False
    exit_code, output = reboot(home, inf)
    assert (exit_code, clock.now) == (1, BUDGET_S)
    assert "waiting for nas, which is up but refuses the login" in output
    assert "console of nas" in output
    assert "pve-cluster" not in output


@pytest.mark.parametrize("host", ["", "root@nas"])
def test_short_refusal_during_a_boot_is_no_lockout(home, host):
    exit_code, output = reboot(home, 2, host)
    assert exit_code == 0
    assert "console" not in output
