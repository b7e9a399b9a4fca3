"""Logins that are not root, against a real sshd and a real sudo."""

import json
import os
import pty
import select
import shutil
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.drivers.sudo import RootAccessMode, SudoRefused, SudoSession
from blackstart.errors import TimedOut
from tests.support.machines.machine import WRITABLE_ETC, machine
from tests.support.servers.sshd import SSHD, free_port, make_key

pytestmark = pytest.mark.integration

PASSWORD = "correct 'horse' $battery"
SETUP = """\
set -e
rm -f /etc/sudoers.d/*; mkdir -p /run/sshd /var/log; chmod 1777 /tmp
echo "127.0.0.1 $(uname -n)" >>/etc/hosts
id sshd || useradd -r sshd
for user in free typed plain; do useradd -M -d /tmp -s /bin/sh -p '*' $user; done
chpasswd
cat >/etc/sudoers <<END
Defaults env_reset, use_pty, logfile=/var/log/sudo
free ALL=(ALL) NOPASSWD: ALL
typed ALL=(ALL) ALL
END
cp {keys}/id.pub /etc/keys
{sshd} -f /dev/null -h {keys}/host -p {port} -o ListenAddress=127.0.0.1 \
    -o AuthorizedKeysFile=/etc/keys -o PermitRootLogin=no </dev/null >/dev/null 2>&1
"""


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    """A machine on this computer's loopback, and the target of its user ``free``."""
    if shutil.which("sudo") is None or SSHD is None:
        pytest.skip("needs sudo and sshd: apt install sudo")
    keys, disk = tmp_path_factory.mktemp("keys"), tmp_path_factory.mktemp("host") / "disk"
    disk.mkdir()
    (disk / "before-boot").write_text(WRITABLE_ETC)
    port = free_port()
    make_key(keys / "id")
    (keys / "known").write_text(f"[127.0.0.1]:{port} {make_key(keys / 'host')}\n")
    seen = (str(keys), str(Path(SSHD).parents[1]))
    with machine(disk, *seen, network=Path(f"/proc/{os.getpid()}/ns/net")) as running:
        setup = SETUP.format(keys=keys, sshd=SSHD, port=port)
        done = running.run("any", setup, timeout_s=60, stdin=f"typed:{PASSWORD}\n")
        assert done.ok, done.stderr
        while f":{port:04X} 00000000:0000 0A" not in Path("/proc/net/tcp").read_text():
            time.sleep(0.05)
        yield running, SshTarget("127.0.0.1", port, "free", keys / "id", keys / "known")


@pytest.fixture
def login(host):
    runners = []

    def connect(user, password=None):
        runners.append(SshRunner({"nas": replace(host[1], user=user, sudo=SudoSession(password))}))
        return runners[-1]

    yield connect
    for runner in runners:
        runner.close()


def sudo_log(host):
    return host[0].run("any", "cat /var/log/sudo", timeout_s=30).stdout


@pytest.mark.parametrize(("user", "password"), [("free", None), ("typed", PASSWORD)])
def test_sudo_command_runs_as_root_and_preserves_stdin_output_and_exit_code(
    host, login, user, password
):
    command = 'id -u; echo "$HOME ${SSH_CONNECTION%% *}"; cat; echo oops >&2; exit 7'
    result = login(user, password).run("nas", command, timeout_s=60, stdin="a\nb")
    assert (result.exit_code, result.stderr) == (7, "oops\n")
    assert result.stdout == "0\n/root 127.0.0.1\na\nb"
    assert "horse" not in sudo_log(host)


def test_sudo_stream_runs_as_root_and_preserves_binary_data(login):
    with login("typed", PASSWORD).stream("nas", "id -u; cat", timeout_s=60) as channel:
        channel.sendall(bytes(range(256)))
        channel.shutdown_write()
        assert channel.makefile("rb").read() == b"0\n" + bytes(range(256))


@pytest.mark.parametrize("user", ["plain", "typed"])
def test_without_privileges_a_command_runs_as_the_user(login, user):
    runner = login(user)
    assert runner.run("nas", "id -un", timeout_s=60).stdout == f"{user}\n"
    assert not runner.privilege("nas", timeout_s=60).uses_sudo


def test_wrong_sudo_password_is_tried_only_once(host, login, monkeypatch):
    monkeypatch.setattr("blackstart.drivers.sudo.RECHECK_S", 0.0)
    before = sudo_log(host).count("incorrect password")
    runner = login("typed", "wrong")
    for _ in range(3):
        assert runner.run("nas", "id -un", timeout_s=60).stdout == "typed\n"
    assert runner.privilege("nas", timeout_s=60) is RootAccessMode.WRONG_PASSWORD
    assert sudo_log(host).count("incorrect password") == before + 1


def test_a_command_that_times_out_is_ended_on_the_host(host, login):
    runner = login("free")
    runner.run("nas", "true", timeout_s=60)
    with pytest.raises(TimedOut) as caught:
        runner.run("nas", "echo $$; exec sleep 600", timeout_s=2)
    gone = f"while [ -e /proc/{int(caught.value.stdout)} ]; do sleep 0.1; done"
    assert host[0].run("any", gone, timeout_s=30).ok


def test_sudo_refusal_raises_instead_of_returning_an_exit_code(host, login):
    runner = login("free")
    assert runner.run("nas", "sed -i 's/^free/#free/' /etc/sudoers", timeout_s=60).ok
    try:
        with pytest.raises(SudoRefused, match="sudo did not run the command"):
            runner.run("nas", "test -e /", timeout_s=60)
    finally:
        host[0].run("any", "sed -i 's/^#free/free/' /etc/sudoers", timeout_s=30)
    assert runner.run("nas", "id -u", timeout_s=60).stdout == "0\n"


def on_a_terminal(words, directory, typed, module="blackstart"):
    """Run a module on a terminal, type ``typed`` at each prompt, and return the screen."""
    ours, theirs = pty.openpty()
    command = ["setsid", "--ctty", "--wait", sys.executable, "-m", module, *words]
    environment = os.environ | {"BLACKSTART_SUDO": "yes", "COLUMNS": "300"}
    streams = dict.fromkeys(("stdin", "stdout", "stderr"), theirs)
    screen, prompts = b"", 0
    with subprocess.Popen(command, cwd=directory, env=environment, **streams) as process:
        while process.poll() is None or select.select([ours], [], [], 0)[0]:
            if select.select([ours], [], [], 0.2)[0]:
                screen += os.read(ours, 65536)
            if screen.count(b"(Enter to skip): ") > prompts:
                os.write(ours, f"{typed}\n".encode())
                prompts += 1
    os.close(ours)
    os.close(theirs)
    return screen.decode()


def test_the_password_is_prompted_for_once_and_stored_nowhere(host, tmp_path):
    target = host[1]
    words = ["verify", f"typed@127.0.0.1:{target.port}", "--save=home.yaml", "--json=out.json"]
    words += [f"--ssh-key={target.key}", f"--known-hosts={target.known_hosts}", "--all"]
    screen = on_a_terminal(words, tmp_path, PASSWORD)
    assert screen.count("[sudo] password for typed") == 1
    stored = "".join(path.read_text() for path in tmp_path.rglob("*.*") if path.is_file())
    assert '"findings"' in stored
    assert "only by root" not in stored
    assert "horse" not in screen + stored + sudo_log(host)

    doctor = ["doctor", "--inventory=home.yaml"]
    assert "as typed, who uses sudo with a password" in on_a_terminal(doctor, tmp_path, PASSWORD)
    assert "as typed, who uses sudo" not in on_a_terminal(doctor, tmp_path, "")


@pytest.mark.parametrize(("user", "code"), [("typed", 0), ("free", 0), ("plain", 1)])
def test_sudo_password_is_stored_only_if_the_host_needs_and_accepts_it(host, tmp_path, user, code):
    target = host[1]
    (tmp_path / "home.yaml").write_text(
        "site: home\ndomain: home.test\nnodes: {nas: {address: 127.0.0.1}}\n"
        f"ssh:\n  user: {user}\n  port: {target.port}\n  key: file:{target.key}\n"
        f"  known_hosts: file:{target.known_hosts}\n"
    )

    def blackstart(*arguments, stdin=""):
        return subprocess.run(
            [sys.executable, "-m", "blackstart", *arguments, "--inventory", "home.yaml"],
            input=stdin,
            cwd=tmp_path,
            env={**os.environ, "BLACKSTART_SUDO": "yes", "XDG_STATE_HOME": str(tmp_path / "state")},
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )

    result = blackstart("inventory", "sudo-password", "nas", stdin=f"{PASSWORD}\n")
    assert result.returncode == code, result.stderr
    assert "horse" not in result.stdout + result.stderr
    assert (tmp_path / "state/blackstart/sudo").exists() == (user == "typed")
    assert ("uses sudo with a password" in blackstart("doctor").stdout) == (user == "typed")


SCENARIOS = """
import pytest
from blackstart import default_invariants, restart_service

@pytest.mark.drill(fault="service-restart", budget="1m")
def test_named(drill):
    with drill.fault(restart_service("nas", "web")):
        drill.recovers(*default_invariants(drill.inventory))

@pytest.mark.drill(fault="service-restart", budget="1m")
def test_each(target_unit_or_container): ...

def test_login(site):
    assert site.runner.run("nas", "id -u", timeout_s=60).stdout == "0\\n"
"""


@pytest.fixture
def project(host, tmp_path):
    """A pytest project whose host needs a password for sudo, which the inventory lacks."""
    target = host[1]
    login = {"user": "typed", "port": target.port, "key": f"file:{target.key}"}
    consent = {"service-restart": {"until": "2099-12-31", "units": ["web"]}}
    inventory = {
        "site": "home",
        "domain": "home.test",
        "ssh": login | {"known_hosts": f"file:{target.known_hosts}"},
        "nodes": {"nas": {"address": "127.0.0.1", "role": "host", "may_break": consent}},
    }
    (tmp_path / "home.yaml").write_text(json.dumps(inventory))
    (tmp_path / "test_it.py").write_text(SCENARIOS)
    (tmp_path / "pytest.ini").write_text("[pytest]\naddopts = --inventory home.yaml --no-report\n")
    return tmp_path


def test_plain_pytest_prompts_for_the_password(project):
    screen = on_a_terminal(["--arm=home", "-k", "test_login"], project, PASSWORD, "pytest")
    assert screen.count("[sudo] password for typed") == 1
    assert ("1 passed" in screen, "horse" in screen) == (True, False), screen


@pytest.mark.parametrize("scenario", ["test_named", "test_each"])
def test_refusal_without_a_terminal_says_how_to_give_the_password(project, scenario):
    result = subprocess.run(
        [sys.executable, "-m", "pytest", "--plan", "-k", scenario],
        cwd=project,
        env=os.environ | {"BLACKSTART_SUDO": "yes"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=200,
        check=False,
    )
    assert result.returncode == 3
    assert "inventory sudo-password nas --inventory home.yaml" in result.stdout
