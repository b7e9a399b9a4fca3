"""The drill process in real namespaces: what it can reach, and what remains when it is killed."""

import json
import os
import pickle
import select
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from blackstart.copies.twin.reader import RemoteDiskReader
from blackstart.copies.twin.site import disk_relay, sandbox
from blackstart.copies.twin.site.reader_process import die_with_parent
from blackstart.errors import Refusal, Unproven
from tests.support.copies.twin_host import LocalStreams, boot_sector, wait_until
from tests.support.paths import ROOT
from tests.unit.copies.twin.site import home

pytestmark = pytest.mark.integration

INSIDE = [sys.executable, "-m", "tests.unit.copies.twin.site.inside"]


@pytest.fixture(autouse=True)
def supported(monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    try:
        sandbox.require_support()
    except Unproven as error:
        pytest.skip(str(error))
    if sandbox.run_isolated(["/bin/true"], None, {}) != 0:
        pytest.skip("needs user, network and mount namespaces")


def run_inside(capfd, function, content, **options):
    code = sandbox.run_isolated([*INSIDE, function], content, {}, **options)
    output = capfd.readouterr()
    assert code == 0, output.err
    return json.loads(output.out)


def boot_two(qemu, directory, *arguments):
    """Act as the reader process of two hosts whose disks have only a boot sector."""
    if arguments:
        die_with_parent()
    plan, sockets = home.plan(qemu=qemu, records=directory / "records"), {}
    with ExitStack() as stack:
        for name, host in plan.survey.hosts.items():
            image = boot_sector(directory / name, name)
            source = stack.enter_context(closing(RemoteDiskReader(LocalStreams(), [str(image)])))
            ours, sockets[name] = map(stack.enter_context, socket.socketpair())
            disk_relay.serve(ours, source, host.disks)
        return sandbox.run_isolated([*INSIDE, "power", *arguments], plan, sockets)


def test_sandboxed_drill_can_connect_to_no_outside_server_except_the_ssh_agent(
    capfd, tmp_path, monkeypatch
):
    monkeypatch.setenv("https_proxy", "http://127.0.0.1:1")
    with ExitStack() as stack:
        servers = {"tcp": stack.enter_context(socket.create_server(("127.0.0.1", 0)))}
        for name in ("agent", "daemon", "unnamed"):
            servers[name] = stack.enter_context(socket.socket(socket.AF_UNIX))
            servers[name].bind(str(tmp_path / name))
            servers[name].listen()
        (tmp_path / "unnamed").rename(tmp_path / "control")  # as ssh does
        paths = [str(tmp_path / name) for name in ("agent", "daemon", "control")]
        content = (servers["tcp"].getsockname()[1], paths, os.getpid())
        seen = run_inside(capfd, "reach", content, agents=paths[:1])
        assert select.select(list(servers.values()), [], [], 0)[0] == [servers["agent"]]
    assert [name for name, value in seen.items() if value is True] == ["agent"]
    assert (seen["state"], seen["proxy"]) == (str(sandbox.SCRATCH), None)


def test_twin_sandbox_refuses_to_start_in_the_real_network_namespace(monkeypatch, tmp_path):
    file = tmp_path / "handover"
    namespace = Path("/proc/self/ns/net").stat().st_ino
    file.write_bytes(pickle.dumps(sandbox.TwinSandboxInputs(None, {}, namespace)))
    monkeypatch.setenv(sandbox.VARIABLE, str(os.open(file, os.O_RDONLY)))
    with pytest.raises(Refusal, match="not isolated from the real network"):
        sandbox.take_handover()


def test_drill_sandbox_serves_substitute_dns_and_dhcp_and_has_no_default_route(capfd):
    assert run_inside(capfd, "ask_substitutes", home.plan(missing=["infra"])) == {
        "files.home.arpa": ["192.0.2.20"],
        "hv": ["192.0.2.10"],
        "example.org": 2,
        "offer": "192.0.2.80",
        "routes": [["192.0.2.0/24", "192.0.2.77"]],
    }


def test_sandboxed_twins_can_be_power_cycled_and_a_dead_qemu_is_reported(qemu, tmp_path, capfd):
    assert boot_two(qemu, tmp_path) == 0, capfd.readouterr().err
    seen = json.loads(capfd.readouterr().out)
    assert (seen["off"], seen["on"], seen["new"]) == (["off", "on"], "on", 1)
    assert seen["broken"] == ["the twin of nas broke: QEMU has ended"]
    assert "0 of those 1 blocks have changed" in seen["disks"][0]
    assert (tmp_path / "hv").read_bytes()[512:1024] == bytes(512), "the twin wrote to its overlay"
    assert {it.name for it in (tmp_path / "records").iterdir()} == {"hv.chunks", "nas.chunks"}


def test_sandboxed_twins_leave_no_process_or_file_when_the_parent_command_is_killed(qemu, tmp_path):
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    code = (
        f"import pathlib, {__name__} as it; "
        "from blackstart.copies.twin.emulator import QemuInstallation; "
        f"it.boot_two({qemu!r}, pathlib.Path({str(tmp_path)!r}), 'wait')"
    )
    environment = os.environ | {"TMPDIR": str(scratch)}
    command = ["sh", "-c", 'BLACKSTART_PARENT=$$ "$0" -c "$1"; exit', sys.executable, code]
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=environment) as it:
        processes = [Path("/proc", pid.decode()) for pid in it.stdout.readline().split()]
        it.send_signal(signal.SIGKILL)
    assert len(processes) == 3

    def has_ended(process):
        try:
            return not (process / "cmdline").read_bytes()
        except OSError:
            return True

    wait_until(lambda: all(map(has_ended, processes)))
    assert list(scratch.iterdir()) == []
    assert not sandbox.SCRATCH.exists()
