"""The API through pvesh: our client and its Perl program, against the stand-in's pvesh.

The errors in ``ERRORS`` are as the pvesh of Proxmox VE 9.2 prints them.
"""

import os
import re
import shutil
import subprocess
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli import discover
from blackstart.drivers.hypervisor import DriverDependencies
from blackstart.drivers.local import LocalCommandRunner
from blackstart.drivers.proxmox import pvesh as client
from blackstart.drivers.proxmox.guests import ProxmoxGuestDriver
from blackstart.drivers.proxmox.hypervisor import ProxmoxDriver
from blackstart.drivers.proxmox.pvesh import PveshClient
from blackstart.drivers.time import SystemClock
from blackstart.drivers.timeouts import gather
from blackstart.errors import Rejected, TimedOut, Unreachable
from blackstart.loader.inventory import load
from blackstart.model.site.inventory import Guest, Inventory
from blackstart.model.site.ssh_access import SshAccess
from blackstart.practice.rack.standins.pve import pvesh as standin
from blackstart.practice.rack.standins.pve.shipping import files_to_install
from tests.support.servers.app_server import served
from tests.support.sites.loopback_site import LOCAL, guest, host, shown_node
from tests.support.vendors.pve_client import client as https
from tests.support.vendors.pve_site import LOOPBACK, members_file
from tests.support.vendors.recording_servers import blackstart, full_token

pytestmark = pytest.mark.skipif(shutil.which("perl") is None, reason="needs perl")
MAC = "bc:24:11:00:00:64"
ERRORS = {
    "get /nodes/pve1/lxc/999/config": (
        "Configuration file 'nodes/pve1/lxc/999.conf' does not exist\n"
    ),
    "get /nodes/pve1/storage/none/content": "storage 'none' does not exist\n",
    "get /nope": "No 'get' handler defined for '/nope'\n",
    "get /version --foo 1": "Unknown option: foo\n400 unable to parse option\n"
    "pvesh get <api_path> [OPTIONS] [FORMAT_OPTIONS]\n",
}


class Counting:
    """Runs commands on this computer, with ``directory`` first on the path."""

    def __init__(self, directory, *hosts):
        self.directory, self.hosts, self.batches = directory, hosts, []

    def run(self, host, command, *, timeout_s, stdin=None):
        if host not in self.hosts:
            raise Unreachable(f"{host}: no route to host")
        self.batches.append(stdin)
        line = f"PATH={self.directory}:$PATH PERL5LIB={self.directory}; export PERL5LIB; {command}"
        return LocalCommandRunner([host], self).run(host, line, timeout_s=timeout_s, stdin=stdin)


def install(directory, text):
    (directory / "pvesh").write_text(text)
    (directory / "pvesh").chmod(0o755)


@contextmanager
def installed(node, directory, port=0):
    """Put the pvesh that the rack ships into a directory, and serve it."""
    (script,) = (it.content.decode() for it in files_to_install() if it.path.name == "pvesh")
    # The path of a socket is short, so it is opened through its directory.
    handle = os.open(directory, os.O_RDONLY)
    socket = Path(f"/proc/{os.getpid()}/fd/{handle}/pvesh.sock")
    install(directory, script.replace(str(standin.SOCKET), str(socket)))
    try:
        with standin.serving(standin.PveshEmulator(node.node, port), socket):
            yield
    finally:
        os.close(handle)


@pytest.fixture
def node(tmp_path, pve_secrets):
    node = shown_node(tmp_path / "pve1", "pve1", pve_secrets)
    guest(node, 100, "web")
    guest(node, 101, "wiki")
    node.put(".members", members_file({"pve1": True}, "pve1"))
    node.measure()
    return node


@pytest.fixture
def runner(tmp_path):
    return Counting(tmp_path, "pve1")


@pytest.fixture
def pvesh(node, runner, tmp_path):
    with installed(node, tmp_path):
        yield PveshClient(runner, ["pve1"])


@pytest.mark.parametrize(("words", "stderr"), ERRORS.items())
def test_the_stand_in_fails_as_the_vendor_does(pvesh, tmp_path, words, stderr):
    command = [tmp_path / "pvesh", *words.split(), "--output-format", "json"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode > 0, done.stdout, done.stderr) == (True, "", stderr)


def test_answers_equal_those_over_https(pvesh, node, pve_secrets):
    with served(node) as server, https(server.base_url, pve_secrets) as api:
        for path in ("version", "cluster/status", "nodes/pve1/qemu/100/config", "storage"):
            assert pvesh.get(path) == api.data("GET", f"/{path}")


def test_errors_have_the_status_of_the_https_api(pvesh):
    with pytest.raises(Rejected, match=r"^500 storage 'none' does not exist$"):
        pvesh.get("nodes/pve1/storage/none/content")
    with pytest.raises(Rejected, match=r"^501 "):
        pvesh.get("nope")
    with pytest.raises(Rejected, match=r"^400 unable to parse option$"):
        pvesh.get("version", foo=1)


def test_concurrent_reads_share_a_round_trip(pvesh, runner, monkeypatch):
    monkeypatch.setattr(client, "COLLECT_S", 1.0)
    paths = ["version", "nope", *(f"nodes/pve1/qemu/{100 + it % 2}/config" for it in range(20))]
    calls = {number: partial(pvesh.get, path) for number, path in enumerate(paths)}
    found = gather(calls, workers=len(calls), timeout_s=60)
    assert [batch.count("\n") for batch in runner.batches] == [4]
    assert isinstance(found[1], Rejected)
    assert [found[number]["name"] for number in range(2, 22)] == ["web", "wiki"] * 10


@pytest.mark.extended
def test_the_facts_of_all_guests_take_two_round_trips(pvesh, runner, monkeypatch):
    monkeypatch.setattr(client, "COLLECT_S", 1.0)
    monkeypatch.setattr(client, "RECENT_S", 30.0)
    declared = {
        name: Guest(vmid=vmid, kind="qemu", node="pve1", address="192.0.2.9", mac=MAC)
        for name, vmid in (("web", 100), ("wiki", 101))
    }
    facts = ProxmoxGuestDriver(pvesh, declared, SystemClock()).observe()
    assert [(it.status.value, it.booted.value) for it in facts.values()] == [("running", True)] * 2
    assert [batch.count("\n") for batch in runner.batches] == [1, 6]


def test_a_prefetched_answer_expires(pvesh, node, monkeypatch):
    path = "nodes/pve1/qemu/100/config"
    client.prefetch(pvesh, path)
    node.change(100, onboot="0")
    monkeypatch.setattr(client, "RECENT_S", 0.0)
    assert pvesh.get(path)["onboot"] == 0


def test_a_task_decides_whether_a_change_succeeded(pvesh, node):
    web = Guest(vmid=100, kind="qemu", node="pve1", address="192.0.2.9", mac=MAC)
    guests = ProxmoxGuestDriver(pvesh, {"web": web}, SystemClock())
    assert guests.status("web") == "running"
    with pytest.raises(Rejected, match="already running"):
        guests.start("web", timeout_s=30)
    assert guests.stop("web", timeout_s=30) == "OK"
    assert (guests.status("web"), node.runtime.order) == ("stopped", ["stop 100"])


def test_another_node_is_reached_through_one_that_answers(node, runner, tmp_path, pve_secrets):
    other = shown_node(tmp_path / "pve2", "pve2", pve_secrets)
    guest(other, 102, "mail")
    node.put(".members", members_file({"pve1": True, "pve2": True}, "pve1"))
    pvesh = PveshClient(runner, ["pve1", "pve2"])
    with served(other) as server, installed(node, tmp_path, server.port):
        assert pvesh.get("nodes/pve2/qemu/102/config")["name"] == "mail"
        with pytest.raises(Rejected, match=r"^500 Configuration file .* does not exist$"):
            pvesh.get("nodes/pve2/qemu/999/config")
    with installed(node, tmp_path, server.port), pytest.raises(Unreachable, match="via pve1: ssh"):
        pvesh.get("nodes/pve2/qemu/102/config")


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("echo 'perl: warning: Setting locale failed.' >&2; echo '[1]'", [1]),
        ("echo 'user config - ignore invalid acl' >&2; echo 'a log line'; echo '[1]'", [1]),
        ("true", None),
        ("echo 'storage is not online' >&2", Rejected),
        ("echo '[1]'; exit 2", Rejected),
        ("echo '[1'", Rejected),
        ("echo 'Unable to load access control list: Unknown error -1' >&2; exit 255", Unreachable),
    ],
)
def test_only_json_without_a_failure_is_an_answer(runner, tmp_path, script, expected):
    install(tmp_path, f"#!/bin/sh\n{script}\n")
    if isinstance(expected, type):
        with pytest.raises(expected):
            PveshClient(runner, ["pve1"]).get("version")
    else:
        assert PveshClient(runner, ["pve1"]).get("version") == expected


def test_the_error_of_another_node_keeps_its_message(runner, tmp_path):
    error = "proxy handler failed: zfsutils-linux not installed"
    install(tmp_path, f"#!/bin/sh\necho '{error}' >&2; exit 2\n")
    with pytest.raises(Rejected, match="500 zfsutils-linux not installed"):
        PveshClient(runner, ["pve1"]).get("nodes/pve2/disks/zfs")


def test_arguments_stay_text(runner, tmp_path):
    install(tmp_path, '#!/bin/sh\nprintf %s "$4" >"${0%/*}/given"; echo null\n')
    volume = "a b\t'$(reboot)'%41\nü"
    PveshClient(runner, ["pve1"]).get("nodes/pve1/vzdump/extractconfig", volume=volume)
    assert (tmp_path / "given").read_text() == volume


@pytest.mark.extended
def test_a_command_that_hangs_costs_only_its_own_answer(runner, tmp_path, monkeypatch):
    monkeypatch.setattr(client, "READ_S", 3.0)
    install(tmp_path, "#!/bin/sh\n[ $2 = /version ] || sleep 600; echo 1\n")
    pvesh = PveshClient(runner, ["pve1"])
    calls = {it: partial(pvesh.get, it) for it in ("storage", "version")}
    found = gather(calls, workers=2, timeout_s=60)
    assert (type(found["storage"]), found["version"]) == (TimedOut, 1)


@pytest.mark.extended
def test_the_modules_of_the_api_are_loaded_once_for_a_batch(runner, tmp_path, monkeypatch):
    monkeypatch.setattr(client, "COLLECT_S", 1.0)
    (tmp_path / "PVE/CLI").mkdir(parents=True)
    modules = {
        "API2": "our $loaded_by = $$;",
        "RPCEnvironment": "",
        "CLIHandler": "",
        # As the vendor's, it reads the command line while it is loaded.
        "CLI/pvesh": "use PVE::API2; my $path = $ARGV[1]; sub run { $path ne '/bad' or die "
        '"no\\n"; print qq(["$path", $PVE::API2::loaded_by]\\n); exit 0 }',
    }
    for name, body in modules.items():
        text = f"package PVE::{name.replace('/', '::')}; {body} 1;\n"
        (tmp_path / f"PVE/{name}.pm").write_text(text)
    install(tmp_path, "#!/usr/bin/perl\nuse PVE::CLI::pvesh;\nPVE::CLI::pvesh->run;\n")
    pvesh = PveshClient(runner, ["pve1"])
    found = gather(
        {it: partial(pvesh.get, it) for it in ("a", "b", "bad")}, workers=3, timeout_s=60
    )
    assert (found["a"][0], found["b"][0], str(found["bad"])) == ("/a", "/b", "500 no")
    assert found["a"][1] == found["b"][1]


@pytest.mark.integration
def test_with_only_a_login_guests_are_discovered_and_judged(node, tmp_path):
    node.change(100, onboot="0")
    (node.store / "images/101/disk.raw").unlink()
    with host(tmp_path / "host", 1, LOCAL) as pve1, installed(node, pve1.folder):
        pve1.says({"kinds": "proxmox", "own_name": f"pve1\n{LOCAL}"})
        login = (f"--ssh-key={pve1.key}", f"--known-hosts={pve1.known_hosts}")
        place = f"{pve1.access['user']}@{LOCAL}:{pve1.port}"
        named = blackstart(tmp_path, "verify", place, *login, "--save", "home.yaml")
        saved = (tmp_path / "home.yaml").read_text()
        assert re.findall(r"api: proxmox|vmid: \d+|token", saved) == [
            *("api: proxmox", "vmid: 100", "vmid: 101")
        ]
        only_the_node = saved.partition("    api: proxmox")[0]
        (tmp_path / "old.yaml").write_text(only_the_node)
        old = blackstart(tmp_path, "verify", "--inventory", "old.yaml", "--before", "reboot:pve1")
    for done in (named, old):
        assert done.returncode == 1, done.stdout + done.stderr
        assert "guest_starts_with_its_node [web]" in done.stdout
        assert "every_volume_is_on_its_store [wiki]" in done.stdout


@pytest.mark.integration
@pytest.mark.parametrize("key_is_known", [True, False])
def test_discover_with_a_token_tries_ssh(node, tmp_path, pve_secrets, monkeypatch, key_is_known):
    monkeypatch.setenv("PVE_TOKEN", full_token(pve_secrets))
    with host(tmp_path / "host", 1, LOCAL) as pve1, served(node) as server:
        pve1.says({"kinds": "proxmox", "own_name": f"pve1\n{LOCAL}"})
        if not key_is_known:
            pve1.known_hosts.write_text("")
        # As an ssh config with this port would; the test's sshd cannot have port 22.
        login = SshAccess.model_validate(pve1.access)
        monkeypatch.setattr(discover, "default_ssh_access", lambda *_: login)
        api = ("--proxmox", server.base_url, "--token", "env:PVE_TOKEN")
        words = (*api, "--ca", str(pve_secrets / "ca.crt"), "-o", str(tmp_path / "home.yaml"))
        done = CliRunner().invoke(discover.discover, words, catch_exceptions=False)
    found = load(tmp_path / "home.yaml")
    assert found.guests.keys() == {"web", "wiki"}
    assert (found.ssh_of("pve1") is not None) is key_is_known
    assert (f"ssh -p {pve1.port} " in done.output) is not key_is_known


def test_the_doctor_asks_pvesh_on_each_node(pvesh, runner):
    nodes = {name: {"address": LOOPBACK[name], "api": "proxmox"} for name in ("pve1", "pve2")}
    inventory = Inventory.model_validate({"site": "lab", "domain": "lab.test", "nodes": nodes})
    questions = ProxmoxDriver().doctor_tests(
        DriverDependencies(inventory, runner, None, None, None)
    )
    said = {name: str(ask()) for name, ask in questions.items()}
    assert said.keys() == {"api pve1", "api pve2"}
    assert "Proxmox VE 9" in said["api pve1"]
    assert "no route to host" in said["api pve2"]
