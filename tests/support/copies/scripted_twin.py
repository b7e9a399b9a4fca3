"""Run trials with a scripted twin on a virtual clock."""

import socket
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from blackstart.copies.twin import boot, console, trial
from blackstart.copies.twin.emulator import OLDEST, QemuInstallation
from blackstart.copies.twin.findings import findings
from blackstart.copies.twin.resources import TwinResourceLimiter
from blackstart.drivers.base import CommandResult
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from tests.support.copies import twin_host, twin_states
from tests.support.copies.server_states import site
from tests.support.copies.twin_states import snapshot

HEALTHY = snapshot(answers=site(200), sysctls={"vm/swappiness": "10"})
BROKEN = snapshot({**twin_states.UNITS, "nginx.service": twin_states.FAILED}, {}, answers={})


class ScriptedTwin:
    """The machine, its network, its login and the clock.

    ``state_at`` takes the seconds since the boot. With a ``dead_end``, the network stays down.
    """

    def __init__(self, state_at, dead_end=b""):
        self.state_at, self.dead_end = state_at, dead_end
        self.now = self.booted_at = 1000.0
        self.network, self.frames, self.unanswered, self.overlays = self, 1, set(), []
        self.is_stopped, self.reads, self.peers = False, [], frozenset()

    def power_on(self, plan, cache):
        self.plan, self.cache = plan, cache
        self.restart()
        return nullcontext(self)

    def restart(self):
        self.booted_at, self.is_stopped = self.now, False

    def has_stopped(self):
        return self.is_stopped

    def bytes_read(self):
        return 0

    busy_seconds = close = bytes_read

    def screen(self):
        return b""

    def serial_output(self):
        return self.dead_end

    def resolve(self, _address, timeout_s):
        self.sleep(timeout_s)
        return not self.dead_end

    def run(self, _host, command, **_):
        self.is_stopped |= "systemctl reboot" in command
        return CommandResult(0, "0" if command == "id -u" else "running", "")

    def read(self, reader, baseline, *, last):
        if baseline is None:
            return HEALTHY
        self.sleep(1)
        self.reads.append((reader, last))
        return self.state_at(self.now - self.booted_at)

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds


@pytest.fixture
def run(monkeypatch, tmp_path):
    def run(twin, host=HEALTHY, boot_guests=None, kvm=True, states=(), **keys):
        cache = SimpleNamespace(close=list, refresh=list, used={}, fetched=0, is_waiting=False)
        cache.waited_s = 0.0
        for owner, name, value in (
            *((module, "time", twin) for module in (boot, console, trial)),
            (boot, "SshRunner", lambda _: twin),
            (trial, "TwinVm", twin.power_on),
            (trial, "describe", lambda *_: twin_host.host()),
            (trial, "boot_order", lambda _: [0]),
            (trial.TwinBootTest, "_open_disks", lambda *_: nullcontext(cache)),
            (HostStateReader, "read_baseline", lambda _: host() if callable(host) else host),
            (
                HostStateReader,
                "read",
                lambda it, base=None, last=False: twin.read(it, base, last=last),
            ),
            (socket, "create_connection", lambda *_: pytest.fail("it connects to the real host")),
        ):
            monkeypatch.setattr(owner, name, value)
        inventory = Inventory.model_validate(twin_states.SITE | keys)
        qemu = QemuInstallation(("qemu",), OLDEST, kvm=kvm)
        settings = trial.TwinRunSettings(
            inventory,
            lambda _: qemu,
            tmp_path,
            TwinResourceLimiter(8192),
            boot_guests=boot_guests,
            states=dict(states),
        )
        target = SshTarget(
            twin_host.ADDRESS, 22, "root", tmp_path / "key", tmp_path / "known_hosts"
        )
        result = trial.TwinBootTest("nas", target, twin, settings)
        result.run()
        return result, list(findings(result, "verify"))

    return run


def checks(found, verdict):
    return [it.check for it in found if it.verdict == verdict]
