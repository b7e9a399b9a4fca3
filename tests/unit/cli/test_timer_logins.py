"""The logins of a timer, against a real sshd. A script stands in for sudo."""

import getpass
import shlex
import subprocess
from dataclasses import replace

import pytest

from blackstart.cli import timer_logins
from blackstart.connect.access import ssh_target
from blackstart.model.site.inventory import Inventory
from tests.support.servers import sshd

pytestmark = pytest.mark.integration

SUDO = """\
[ "$1" != -n ] || { echo 'sudo: a password is required' >&2; exit 1; }
read -r password; [ "$password" = right-password ] || exit 1
while [ "$1" != -- ]; do shift; done
shift
exec "$@"
"""


@pytest.fixture
def server(tmp_path, monkeypatch):
    for name, text in {"id": "echo 1000", "sudo": SUDO}.items():
        (tmp_path / "bin").mkdir(exist_ok=True)
        (tmp_path / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / "bin" / name).chmod(0o755)
    monkeypatch.delenv("BLACKSTART_SUDO")
    monkeypatch.setenv("SSH_AUTH_SOCK", "")
    # The inventory's user must not be root, but sshd admits only the user of this test.
    monkeypatch.setattr(
        timer_logins, "ssh_target", lambda *args: replace(ssh_target(*args), user=getpass.getuser())
    )
    command = f'ForceCommand PATH={tmp_path}/bin:$PATH; eval "$SSH_ORIGINAL_COMMAND"'
    with sshd.running(tmp_path, command) as running:
        yield running


def check(server, targets=("nas",), agent="", **ssh):
    login = {"user": "ann", "port": server.port, "key": f"file:{server.key}"}
    login |= {"known_hosts": f"file:{server.known_hosts}", **ssh}
    site = {
        "site": "lab",
        "domain": "lan",
        "ssh": login,
        "nodes": {"nas": {"address": "127.0.0.1"}},
    }
    outlook = timer_logins.check_logins(Inventory.model_validate(site), agent, targets)
    return [obstacle.text for obstacle in outlook.obstacles], list(outlook.notes)


def test_sudo_password_is_an_obstacle_on_a_target_and_a_note_elsewhere(server):
    (obstacle,), notes = check(server)
    assert ("inventory sudo-password nas" in obstacle, notes) == (True, [])
    obstacles, (note,) = check(server, targets=())
    assert (obstacles, "inventory sudo-password nas" in note) == ([], True)


@pytest.mark.parametrize(("password", "count"), [("right-password", 0), ("wrong-password", 1)])
def test_stored_password_is_tested(server, tmp_path, password, count):
    (tmp_path / "password").write_text(password)
    (tmp_path / "password").chmod(0o600)
    obstacles, notes = check(server, sudo_password=f"file:{tmp_path}/password")
    assert (["rejects" in text for text in obstacles], notes) == ([True] * count, [])


def test_key_with_a_passphrase_does_not_hide_the_sudo_password(server, tmp_path):
    socket = tmp_path / "agent"
    with subprocess.Popen(["ssh-agent", "-D", "-a", socket], stdout=subprocess.PIPE) as agent:
        try:
            agent.stdout.readline()
            environment = {"SSH_AUTH_SOCK": str(socket), "PATH": "/usr/bin:/bin"}
            subprocess.run(["ssh-add", server.key], env=environment, check=True)
            subprocess.run(["ssh-keygen", "-p", "-N", "passphrase", "-f", server.key], check=True)
            key, sudo = check(server, agent=str(socket))[0]
        finally:
            agent.terminate()
    assert "inventory sudo-password nas" in sudo
    subprocess.run([*shlex.split(key.rpartition(": ")[2]), "-P", "passphrase"], check=True)
    assert check(server, sudo=False) == ([], [])


def test_refused_key_is_named_with_the_command_that_installs_it(server, tmp_path):
    sshd.make_key(tmp_path / "other")
    (obstacle,), _ = check(server, key=f"file:{tmp_path}/other")
    assert f"ssh-copy-id -i {tmp_path}/other -p {server.port} " in obstacle


def test_host_that_is_down_now_is_only_a_note(server):
    obstacles, (note,) = check(server, port=sshd.free_port())
    assert (obstacles, "could not be tested" in note) == ([], True)
