"""What the doctor says of hosts: reached by one login, wrong with what mends it, or away."""

import os
import pwd
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from blackstart.drivers.libvirt import domains
from blackstart.drivers.sections import shell_section
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.drivers.sudo import RootAccessMode
from blackstart.model.hypervisors.libvirt_guests import QEMU
from blackstart.model.results.reachability import ConnectivityResult, ConnectivityState
from blackstart.observe.doctor import run
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.servers import sshd as server
from tests.support.servers.sshd import free_port
from tests.support.sites.doctor_site import MAC, contacts, declared, only
from tests.support.vendors.fake_virsh import Host

pytestmark = pytest.mark.integration

ME = pwd.getpwuid(os.getuid()).pw_name


class TestHosts:
    """By ssh, at a real sshd."""

    def look(self, sshd: server.Sshd, **changes: Any) -> ConnectivityResult:
        target = sshd.target(**changes)
        access = {"user": target.user, "port": target.port, "key": f"file:{target.key}"}
        runner = SshRunner({"pve1": target})
        found = only(run.check_host(contacts(declared(ssh=access), runner), "pve1"))
        runner.close()
        return found

    def test_reached_by_one_login(self, sshd: server.Sshd) -> None:
        found = self.look(sshd)
        if os.getuid() == 0:
            assert (found.state, found.said) == (ConnectivityState.REACHED, "as root")
        assert sshd.dialled() == 1

    def test_an_unknown_host_key_is_never_accepted(self, sshd: server.Sshd) -> None:
        sshd.write_known_hosts()
        for _ in range(2):
            found = self.look(sshd)
            assert found.state is ConnectivityState.WRONG
            assert (
                f"`ssh-keyscan -p {sshd.port} 127.0.0.1` prints the key of whatever" in found.said
            )
            assert "compare before adding" in found.said
        assert sshd.known_hosts.read_text() == ""
        assert sshd.logins() == 0

    def test_another_host_key(self, sshd: server.Sshd, tmp_path: Path) -> None:
        other = server.make_key(tmp_path / "other")
        sshd.write_known_hosts(f"[127.0.0.1]:{sshd.port} {other}")
        found = self.look(sshd)
        assert (found.state, found.fix) == (ConnectivityState.WRONG, "")
        assert "its host key differs" in found.said

    def test_a_key_that_is_refused(self, sshd: server.Sshd, tmp_path: Path) -> None:
        server.make_key(tmp_path / "stranger")
        found = self.look(sshd, key=tmp_path / "stranger")
        assert found.state is ConnectivityState.WRONG
        assert f"{tmp_path}/stranger to ~{ME}/.ssh/authorized_keys" in found.fix
        assert sshd.dialled() == 1

    def test_nobody_listens(self, sshd: server.Sshd) -> None:
        found = self.look(sshd, port=free_port())
        assert (found.state, "Connection refused" in found.said) == (ConnectivityState.AWAY, True)


@pytest.mark.parametrize(
    ("uid", "journal", "state", "said"),
    [
        (0, "", ConnectivityState.REACHED, "as root"),
        (
            1000,
            "Linux version 6.12",
            ConnectivityState.REACHED,
            "as drill, who is not root: drills and some",
        ),
        (1000, "", ConnectivityState.WRONG, "drill may not read the kernel's journal"),
    ],
)
def test_as_whom_a_host_lets_us_in(
    uid: int, journal: str, state: ConnectivityState, said: str, tmp_path: Path
) -> None:
    tool(tmp_path, "id", f"echo {uid}")
    tool(tmp_path, "journalctl", f"echo '{journal}' | grep . || true")
    known = contacts(declared(ssh={"user": "drill"}), LocalRunner(tmp_path))
    found = only(run.check_host(known, "pve1"))
    assert (found.state, found.said.startswith(said)) == (state, True)
    is_wrong = state is ConnectivityState.WRONG
    fix = "on pve1, add drill to the group systemd-journal" if is_wrong else ""
    assert found.fix == fix


def test_missing_sudo_password_is_named_instead_of_the_unreadable_journal(tmp_path: Path) -> None:
    tool(tmp_path, "id", "echo 1000")
    tool(tmp_path, "journalctl", "exit 1")
    known = contacts(declared(ssh={"user": "drill"}), LocalRunner(tmp_path))
    known = replace(known, privilege=lambda _: RootAccessMode.NEEDS_PASSWORD)
    result = only(run.check_host(known, "pve1"))
    assert (result.state, result.said) == (
        ConnectivityState.WRONG,
        "sudo needs a password for drill",
    )
    assert result.fix.endswith("blackstart inventory sudo-password pve1")


def test_a_guest_in_a_container_has_no_kernels_journal(tmp_path: Path) -> None:
    tool(tmp_path, "id", "echo 1000")
    tool(tmp_path, "journalctl", "exit 1")
    guest = {**MAC, "address": "127.0.0.2", "ssh": True}
    known = contacts(declared(guests={"web": guest}), LocalRunner(tmp_path))
    assert only(run.check_host(known, "web")).state is ConnectivityState.REACHED


def test_a_closed_host_is_no_fault_and_says_what_would_open_it() -> None:
    found = only(run.check_host(contacts(declared(ssh="none")), "pve1"))
    assert (found.state, found.fix) == (ConnectivityState.CLOSED, "")
    assert "give `ssh:` a user and key" in found.said


def test_a_nas_without_a_login_is_told_what_to_declare() -> None:
    nas = {"address": "127.0.0.1", "role": "nas"}
    refused = only(run.check_host(contacts(declared(nodes={"nas": nas})), "nas"))
    assert refused.fix.startswith("if nas has no ssh login, write `ssh: none` below nodes.nas")
    closed = only(run.check_host(contacts(declared(nodes={"nas": {**nas, "ssh": "none"}})), "nas"))
    assert (closed.state, "judges this NAS by" in closed.said) == (ConnectivityState.CLOSED, True)


class TestLibvirt:
    """A node whose guests are asked by virsh, after the login."""

    SITE = declared(
        proxmox=None, ssh={"user": "drill"}, nodes={"kvm1": {"address": "::1", "api": "libvirt"}}
    )

    def look(self, host: Host) -> ConnectivityResult:
        host.program("id", "echo 0")
        login, api = run.check_host(contacts(self.SITE, host), "kvm1")
        assert (login.thing, login.state, api.thing) == (
            "ssh kvm1",
            ConnectivityState.REACHED,
            "api kvm1",
        )
        return api

    def test_it_answers(self, tmp_path: Path) -> None:
        found = self.look(Host(tmp_path, {"list": "one\ntwo\n\n"}))
        assert (found.state, found.said) == (ConnectivityState.REACHED, "libvirt, 2 guests")

    @pytest.mark.parametrize(
        ("said", "fix"),
        [
            (
                "Failed to connect socket to '/x': Permission denied",
                "add drill to the group libvirt",
            ),
            ("authentication unavailable: no polkit agent", "add drill to the group libvirt"),
            ("Cannot recv data", "systemctl status libvirtd.service virtqemud.service"),
        ],
    )
    def test_it_refuses(self, tmp_path: Path, said: str, fix: str) -> None:
        found = self.look(Host(tmp_path, {"list.error": f"error: {said}"}))
        assert (found.state, found.fix) == (ConnectivityState.WRONG, f"on kvm1: {fix}")
        assert said in found.said

    def test_it_is_not_woken(self, tmp_path: Path) -> None:
        host = Host(tmp_path, {"list": "one\n"})
        host.program("systemctl", "exit 3")
        found = self.look(host)
        assert (found.state, host.asked) == (ConnectivityState.WRONG, [])
        assert found.fix.startswith("on kvm1: start libvirtd.service")

    def test_there_is_no_virsh(self, tmp_path: Path) -> None:
        host = Host(tmp_path, {"list.error": "sh: 1: virsh is not installed"})
        found = self.look(host)
        assert (found.state, found.fix) == (
            ConnectivityState.WRONG,
            "on kvm1: the package libvirt-clients is missing",
        )

    def test_it_does_not_answer(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        question = shell_section("listed", 1, "virsh list")
        monkeypatch.setitem(domains.LISTED, QEMU, question)
        host = Host(tmp_path, {})
        host.program("virsh", "exec sleep 5")
        assert self.look(host).state is ConnectivityState.AWAY
