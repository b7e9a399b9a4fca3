"""A command in the real sandbox: it reaches the twin, and each way to a real machine fails.

The host and its twin are two OpenSSH servers with the same keys. Each way is first used without
the sandbox, to show that it does lead to the host.
"""

import os
import select
import shlex
import shutil
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.copies.twin.change import client_files, runs, sandbox, seccomp
from blackstart.errors import Refusal
from tests import programs
from tests.support.copies import twin_host
from tests.support.copies.twin_host import wait_until
from tests.support.servers import sshd

pytestmark = [pytest.mark.integration, programs.needs("ssh", "sshd", "ssh-agent", "ssh-add")]
CHANGE = "'touch $DISK/changed'"


@pytest.fixture(scope="module", autouse=True)
def supported():
    try:
        sandbox.require_support()
    except Refusal as error:
        pytest.skip(f"needs user namespaces and overlayfs: {error}")


class Site:
    """The host ``nas``, its twin, and the owner's ssh configuration."""

    def __init__(self, directory, stack):
        self.directory, self.servers = directory, {}
        for name in ("host", "twin"):
            (directory / name).mkdir()
            self.servers[name] = stack.enter_context(sshd.running(directory / name))
            # The first value of a keyword counts, so the server's own SetEnv cannot be extended.
            command = f'command="DISK={directory / name} sh -c \\"$SSH_ORIGINAL_COMMAND\\""'
            key = (directory / "host/id.pub").read_text()
            (directory / name / "authorized_keys").write_text(f"{command} {key}")
        self.host, twin = self.servers.values()
        self.host.write_known_hosts(f"* {self.host.host_key}", f"* {twin.host_key}")
        self.target = self.host.target(names=("nas.lan",))
        self.config = directory / "config"
        self.config.write_text(
            f"Port {self.host.port}\nUserKnownHostsFile {self.host.known_hosts}\n"
            "BatchMode yes\nKexAlgorithms curve25519-sha256\n"
        )
        self.ssh_without_key = f"ssh -F {self.config}"
        self.ssh = f"{self.ssh_without_key} -i {self.host.key}"

    def connect(self, address, port, timeout_s):
        assert (address, port) == (twin_host.ADDRESS, 22)
        return socket.create_connection(("127.0.0.1", self.servers["twin"].port), timeout_s)

    @contextmanager
    def started(self, command):
        baseline = SimpleNamespace(host=twin_host.host())
        twin = SimpleNamespace(
            name="nas", target=self.target, address=twin_host.ADDRESS, port=22, baseline=baseline
        )
        with runs.command(command, self, twin, (), print) as run:
            yield run

    def run(self, command):
        """Run a command in the sandbox, and check that the host got no connection or session."""
        before = self.host.dialled(), self.host.log.count("Starting session")
        with self.started(command) as run:
            wait_until(run.has_ended)
        assert (self.host.dialled(), self.host.log.count("Starting session")) == before
        assert not self.has_changed("host")
        return run

    def has_changed(self, name):
        return (self.directory / name / "changed").exists()

    def prove_it_leads_to_the_host(self, command):
        subprocess.run(command, shell=True, check=True, timeout=120, stdin=subprocess.DEVNULL)
        (self.directory / "host/changed").unlink()


@pytest.fixture
def site(tmp_path_factory, monkeypatch):
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    monkeypatch.setattr(socket, "gethostbyaddr", lambda _: ("files.example.org", [], []))
    with ExitStack() as stack:
        yield Site(tmp_path_factory.mktemp("s"), stack)  # the path of a socket must be short


def test_sandboxed_ssh_to_the_hosts_address_changes_the_twin_instead_of_the_host(site):
    command = f"{site.ssh} 127.0.0.1 {CHANGE}"
    site.prove_it_leads_to_the_host(command)
    run = site.run(command)
    assert (run.exit_code, run.has_reached_twin, site.has_changed("twin")) == (0, True, True)


def test_sandboxed_ssh_to_any_name_or_address_of_the_host_reaches_the_twin(site):
    places = ("$BLACKSTART_TWIN", "nas.lan", "files.example.org", f"-p 22 {twin_host.ADDRESS}")
    run = site.run(" && ".join(f"{site.ssh} {it} 'echo $DISK'" for it in places))
    assert [*run.output] == [str(site.directory / "twin")] * len(places)


def test_sandboxed_ssh_to_a_host_without_a_twin_fails(site):
    site.target = replace(site.target, address=twin_host.ADDRESS, port=22)
    run = site.run(f"{site.ssh} 127.0.0.1 {CHANGE}")
    assert (run.exit_code, run.has_reached_twin) == (255, False)


def test_change_sandbox_has_loopback_but_no_routes_and_no_proxy_variable(site, monkeypatch):
    monkeypatch.setenv("https_proxy", "http://127.0.0.1:1")
    run = site.run("echo $https_proxy; tail -n +2 /proc/net/route; tail -n +3 /proc/net/dev")
    assert run.output[0] == ""
    assert "lo:" in [line.split()[0] for line in [*run.output][1:]]
    assert not [line for line in run.output if "\t" in line]


def test_sandboxed_ssh_cannot_reach_the_real_host_through_a_jump_host(site):
    site.target = replace(site.target, address=twin_host.ADDRESS, port=22)
    command = f"{site.ssh} -o ProxyCommand='{site.ssh} -W %h:%p 127.0.0.1' 127.0.0.1 {CHANGE}"
    site.prove_it_leads_to_the_host(command)
    assert site.run(command).exit_code == 255


def test_sandboxed_ssh_reaches_the_twin_directly_when_ssh_config_names_a_jump_host(
    site, monkeypatch
):
    (site.directory / ".ssh").mkdir()
    own = site.directory / ".ssh/config"
    own.write_text(f"ProxyJump bastion\n{site.config.read_text()}")
    user = client_files.pwd.getpwuid(os.getuid())
    moved = type(user)((*user[:5], str(site.directory), user[6]))
    monkeypatch.setattr(client_files.pwd, "getpwuid", lambda _: moved)
    site.target = replace(site.target, jump=site.target)
    assert site.run(f"ssh -F {own} -i {site.host.key} nas {CHANGE}").exit_code == 0
    assert site.has_changed("twin")
    assert own.read_text().startswith("ProxyJump")


def test_sandboxed_ssh_reaches_the_twin_even_when_a_control_socket_to_the_real_host_is_open(site):
    control = site.directory / "control"
    ssh = f"{site.ssh} -S {control} -o ControlMaster=auto"
    with subprocess.Popen(shlex.split(f"{ssh} -N 127.0.0.1")) as master:
        try:
            wait_until(control.exists)
            command = f"{ssh} -o ControlPersist=600 127.0.0.1 {CHANGE}"
            site.prove_it_leads_to_the_host(command)
            assert site.run(command).exit_code == 0
            assert site.has_changed("twin")
            # The real run that follows must not be given a connection to the twin.
            site.prove_it_leads_to_the_host(command)
            assert site.host.logins() == 1
        finally:
            master.terminate()


CONNECT = """
import socket, sys
for path in sys.argv[1:]:
    print(socket.socket(socket.AF_UNIX).connect_ex(path.replace("@", "\\0")) == 0)
"""


def test_sandboxed_command_cannot_connect_to_unix_sockets_outside_the_sandbox(site):
    docker, late, link = (site.directory / it for it in ("docker.sock", "late.sock", "link"))
    link.symlink_to(docker)
    abstract, through_proc = f"@{site.directory}", f"/proc/{os.getpid()}/root{docker}"
    paths = [*map(str, (docker, late, abstract, link, through_proc))]
    command = shlex.join([sys.executable, "-S", "-c", CONNECT, *paths])
    with ExitStack() as stack:

        def listen(path):
            server = stack.enter_context(socket.socket(socket.AF_UNIX))
            server.bind(str(path).replace("@", "\0"))
            server.listen()
            return server

        servers = [listen(docker), listen(abstract)]
        with site.started(f"sleep 1; {command}") as run:
            servers.append(listen(late))
            wait_until(run.has_ended)
        assert [*run.output] == ["False"] * len(paths)
        assert select.select(servers, [], [], 0)[0] == []
        assert subprocess.check_output(command, shell=True).split() == [b"True"] * len(paths)


def test_sandboxed_command_cannot_write_to_files_fifos_or_devices_outside_the_sandbox(
    site, monkeypatch
):
    monkeypatch.chdir(site.directory)
    Path("state").write_text("real\n")
    os.mkfifo("fifo")
    with open(os.open("fifo", os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:  # noqa: PTH123
        run = site.run("echo twin >>state; cat state; echo text 1<>fifo; echo /dev/*")
        assert not reader.read()
    assert Path("state").read_text() == "real\n"
    names = "fd full null ptmx pts random shm stderr stdin stdout tty urandom zero".split()  # noqa: SIM905
    assert [*run.output] == ["real", "twin", " ".join(f"/dev/{it}" for it in names)]


def test_sandboxed_command_gets_permission_error_when_it_creates_a_vsock_socket(site):
    code = "import socket; socket.socket(socket.AF_VSOCK)"
    run = site.run(shlex.join([sys.executable, "-S", "-c", code]))
    assert run.output[-1].startswith("PermissionError")


def test_sandboxed_command_can_log_in_with_the_ssh_agent_but_cannot_remove_its_keys(
    site, monkeypatch
):
    path = site.directory / "agent"
    monkeypatch.setenv("SSH_AUTH_SOCK", str(path))
    with subprocess.Popen(["ssh-agent", "-D", "-a", path], stdout=subprocess.DEVNULL) as agent:
        try:
            wait_until(path.exists)
            subprocess.run(["ssh-add", "-q", site.host.key], check=True, timeout=60)
            ssh = site.ssh_without_key
            logins = f"{ssh} nas true && {ssh} -o IdentityAgent={path} nas {CHANGE}"
            assert site.run(f"! ssh-add -D && {logins}").exit_code == 0
            assert site.has_changed("twin")
            assert b"ED25519" in subprocess.check_output(["ssh-add", "-l"], timeout=60)
        finally:
            agent.terminate()


@pytest.mark.skipif(not shutil.which("ansible-playbook"), reason="pip install ansible-core")
def test_sandboxed_ansible_with_the_real_inventory_changes_only_the_twin(site):
    inventory, playbook = site.directory / "hosts.ini", site.directory / "site.yml"
    inventory.write_text(
        f"nas ansible_host=127.0.0.1 ansible_private_key_file={site.host.key} "
        f"ansible_ssh_common_args='-F {site.config}' ansible_control_path_dir={site.directory}\n"
    )
    playbook.write_text("- {hosts: all, gather_facts: false, tasks: [raw: touch $DISK/changed]}")
    command = f"ANSIBLE_HOME={site.directory} ansible-playbook -i {inventory} {playbook} 2>&1 | cat"
    site.prove_it_leads_to_the_host(command)  # this also leaves Ansible's control socket open
    site.run(command)
    assert site.has_changed("twin")


def is_running(marker):
    def command_line(process):
        try:
            return process.read_bytes()
        except OSError:
            return b""

    wanted = f"sleep\0{marker}\0".encode()
    return any(command_line(it) == wanted for it in Path("/proc").glob("[0-9]*/cmdline"))


def test_daemon_started_in_the_sandbox_ends_when_the_sandbox_context_exits():
    marker = f"600.{os.getpid()}"
    with sandbox.running(f"setsid sleep {marker} & wait", sandbox.SandboxPermissions()):
        wait_until(lambda: is_running(marker))
    wait_until(lambda: not is_running(marker))


def test_daemon_started_in_the_sandbox_ends_when_blackstart_is_killed():
    marker = f"601.{os.getpid()}"
    code = (
        "from blackstart.copies.twin.change.sandbox import *\n"
        f"with running('setsid sleep {marker} & wait', SandboxPermissions()) as it: it.wait()"
    )
    with subprocess.Popen([sys.executable, "-c", code]) as parent:
        wait_until(lambda: is_running(marker))
        parent.send_signal(signal.SIGKILL)
    wait_until(lambda: not is_running(marker))


def test_change_command_is_refused_with_a_docker_hint_when_the_container_forbids_namespaces(
    tmp_path,
):
    """Docker's default seccomp profile fails unshare(2) with EPERM."""
    unshare = {"x86_64": 272, "aarch64": 97}[os.uname().machine]
    profile = [
        (seccomp.LOAD, 0, 0, 0),
        (seccomp.JUMP_IF_EQUAL, 0, 1, unshare),
        (seccomp.RETURN, 0, 0, seccomp.FAIL | 1),
        (seccomp.RETURN, 0, 0, seccomp.ALLOW),
    ]
    code = (
        f"from blackstart.copies.twin.change.seccomp import install; install({profile})\n"
        "from blackstart.cli.main import main; main()"
    )
    arguments = ["verify", "--inventory=absent.yaml", "--twin", "--change-command=touch ran"]
    done = subprocess.run(
        [sys.executable, "-c", code, *arguments],
        cwd=tmp_path,
        env=os.environ | {"container": "docker"},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 3
    assert "add `--security-opt seccomp=unconfined" in " ".join(done.stderr.split())
    assert not (tmp_path / "ran").exists()
