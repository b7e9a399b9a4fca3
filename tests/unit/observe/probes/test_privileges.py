"""Probes run as the user who has logged in, and prefer the program ping to a login."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.local import LocalCommandRunner
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.model.site.inventory import Inventory
from blackstart.observe.probes.jump import ROUND_TRIP_S
from blackstart.observe.probes.mount import MountProbe
from blackstart.observe.probes.plan import probes_for
from blackstart.pace import longer_timeouts

NODES = {"web": {"address": "192.0.2.1"}}
SITE = Inventory.model_validate({"site": "a", "domain": "lan", "ssh": {}, "nodes": NODES})


def recording_runner(commands, exit_code=0):
    def run(host, command, **_):
        commands.append(command)
        return CommandResult(exit_code if "test -x" in command else 0, "nfs\n", "")

    return SimpleNamespace(run=run)


@pytest.fixture(autouse=True)
def _without_ping_sockets(monkeypatch):
    monkeypatch.setattr("blackstart.observe.probes.icmp.may_ping", lambda: False)


@pytest.mark.parametrize(
    ("script", "logins"),
    [("exit 0", 0), ("exit 1", 2), ("echo 'ping: socket: Operation not permitted' >&2; exit 2", 2)],
    ids=["reply", "filtered", "not permitted"],
)
async def test_login_is_used_only_if_ping_does_not_work(monkeypatch, tmp_path, script, logins):
    (tmp_path / "ping").write_text(f"#!/bin/sh\necho >>{tmp_path}/pings\n{script}\n")
    (tmp_path / "ping").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    commands = []
    (probe,) = probes_for(SITE, Path, recording_runner(commands))
    probe.timeout_s = 60

    results = [await probe.probe_once() for _ in range(2)]
    await probe.close()

    assert all(result.ok for result in results)
    assert commands == ["true"] * logins
    assert len((tmp_path / "pings").read_text()) == (1 if logins else 2)


@pytest.mark.parametrize("is_local", [False, True])
async def test_login_probe_runs_no_sudo(monkeypatch, tmp_path, is_local):
    monkeypatch.setattr("shutil.which", lambda _: None)
    monkeypatch.setattr(SshRunner, "_run_as_user", lambda *_: CommandResult(0, "", ""))
    sudo = SimpleNamespace(run=lambda *_: CommandResult(1, "", "sudo has run"))
    runner = SshRunner({"web": SshTarget("192.0.2.1", 22, "ann", None, tmp_path, sudo=sudo)})
    runner = LocalCommandRunner({"web"}, runner, sudo) if is_local else runner
    (probe,) = probes_for(SITE, Path, runner)
    probe.timeout_s = 60

    assert (await probe.probe_once()).ok
    assert not runner.run("web", "true", timeout_s=60).ok
    await probe.close()


@pytest.mark.parametrize("may_enter", [True, False])
async def test_mount_probe_uses_sudo_only_for_a_directory_that_is_closed_to_the_user(may_enter):
    as_root, as_user = [], []
    user = recording_runner(as_user, exit_code=0 if may_enter else 1)
    probe = MountProbe("m", "mount/m", recording_runner(as_root), "web", "/m", 60, user_runner=user)

    assert all([(await probe.probe_once()).ok for _ in range(2)])
    await probe.close()

    assert (len(as_user), len(as_root)) == ((3, 0) if may_enter else (1, 2))


def test_probe_of_a_slow_host_has_a_longer_timeout():
    with longer_timeouts({"web": 4}):
        (probe,) = probes_for(SITE, Path, None)
    assert probe.timeout_s == SITE.probing.timeout + 4 * ROUND_TRIP_S
