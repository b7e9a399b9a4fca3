"""Hosts on the command line are reached as OpenSSH reaches them, with real sshd servers."""

import http.server
import os
import pwd
import socket
import subprocess
import threading
from dataclasses import replace
from pathlib import Path

import dns.message
import dns.query
import dns.rrset
import pytest

from blackstart.cli import discover_hosts, logins
from blackstart.cli.discover_hosts import hosts_to_read, parse_discovered_inventory, read_hosts
from blackstart.cli.logins import default_ssh_access, login_for
from blackstart.connect import access
from blackstart.drills.faults.base import manual_command
from blackstart.drivers.names import DnsQueryClient
from blackstart.errors import BlackstartError, ProbeBroken, Unproven, Unreachable
from blackstart.model.site.inventory import Inventory
from blackstart.observe.discover.document import render_hosts_inventory
from blackstart.observe.probes.plan import probes_for
from tests import programs
from tests.support.servers.sshd import free_port, make_key, running

pytestmark = [
    pytest.mark.integration,
    programs.needs("ssh", "ssh-add", "ssh-agent", "ssh-keygen", "sshd"),
]
ME = pwd.getpwuid(os.getuid()).pw_name
PLAIN = default_ssh_access(None, None, None)


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    with (
        running(tmp_path_factory.mktemp("nas")) as nas,
        running(tmp_path_factory.mktemp("jump")) as jump,
    ):
        yield nas, jump


@pytest.fixture
def home(tmp_path, monkeypatch, servers):
    """A home directory whose known_hosts has both servers."""
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    (tmp_path / ".ssh").mkdir(mode=0o700)
    (tmp_path / ".ssh/known_hosts").write_text("".join(s.known_hosts.read_text() for s in servers))
    return tmp_path


@pytest.fixture
def agent(tmp_path_factory):
    path = tmp_path_factory.mktemp("a") / "s"
    with subprocess.Popen(["ssh-agent", "-D", "-a", path], stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        yield path
        process.terminate()


def configure(home, text):
    (home / ".ssh/config").write_text(text)


def block(name, server, *more, key=True):
    lines = ["HostName 127.0.0.1", f"Port {server.port}", f"User {ME}", *more]
    lines += [f"IdentityFile {server.key}"] if key else []
    return f"Host {name}\n" + "".join(f"  {line}\n" for line in lines)


def discovered(name="nas"):
    """Discover a host, then remove the ssh config: the inventory must be enough."""
    wanted, _ = hosts_to_read([name], (), (), PLAIN, own=True)
    inventory = parse_discovered_inventory(render_hosts_inventory(read_hosts(wanted), "today"))
    Path("~/.ssh/config").expanduser().write_text("")
    return inventory, next(iter(inventory.nodes))


def server_port(inventory, host):
    with access.ssh_runner(inventory) as runner:
        return int(runner.run(host, "echo $SSH_CONNECTION", timeout_s=20).stdout.split()[-1])


def test_an_alias_in_an_included_file_is_written_into_the_inventory(home, servers):
    nas, _ = servers
    make_key(home / ".ssh/wrong")
    keys = ("IdentityFile ~/.ssh/missing", "IdentityFile %d/.ssh/wrong")
    (home / "more").write_text(block("nas", nas, *keys))
    configure(home, f"Include {home}/more\n")
    inventory, host = discovered()
    login = inventory.ssh_of(host)
    assert (login.key, login.more_keys) == ("file:~/.ssh/wrong", (f"file:{nas.key}",))
    assert server_port(inventory, host) == nas.port


def test_the_command_line_overrides_the_config(home, servers):
    configure(home, block("nas", servers[0]))
    key = servers[1].key
    login = login_for("nas", default_ssh_access(None, str(key), None), {"user": "pi", "port": 2200})
    assert (login.access.user, login.access.port, login.access.key) == ("pi", 2200, f"file:{key}")


def test_a_host_key_alias_is_found_without_a_port_in_any_listed_file(home, servers):
    nas, jump = servers
    # The same address is known for another machine, which is what HostKeyAlias is for.
    (home / "my hosts").write_text(f"[127.0.0.1]:{nas.port} {jump.host_key}\nbox {nas.host_key}\n")
    files = f'UserKnownHostsFile {home}/none "{home}/my hosts"'
    configure(home, block("nas", nas, "HostKeyAlias box", files))
    assert server_port(*discovered()) == nas.port


@pytest.mark.parametrize("named", ["id", "id.pub", None])
def test_a_key_with_a_passphrase_is_taken_from_the_agent(home, servers, agent, named):
    nas, _ = servers
    key = home / ".ssh/id"
    key.write_bytes(nas.key.read_bytes())
    key.chmod(0o600)
    subprocess.run(["ssh-add", "-q", key], env={**os.environ, "SSH_AUTH_SOCK": agent}, check=True)
    subprocess.run(["ssh-keygen", "-qp", "-a1", "-N", "secret", "-f", key], check=True)
    if named == "id.pub":
        key.with_suffix(".pub").write_bytes(nas.key.with_suffix(".pub").read_bytes())
    only = [f"IdentityFile ~/.ssh/{named}", "IdentitiesOnly yes"] if named else []
    configure(home, block("nas", nas, f"IdentityAgent {agent}", *only, key=False))
    assert server_port(*discovered()) == nas.port


@pytest.mark.parametrize(
    ("proxy", "hops"),
    [("ProxyJump gate", 1), ("ProxyCommand ssh -q -W %h:%p gate", 1), ("ProxyJump gate,gate", 2)],
)
def test_a_jump_host_is_used_by_the_inventory_and_by_printed_commands(home, servers, proxy, hops):
    nas, jump = servers
    known = f"UserKnownHostsFile {jump.known_hosts}"
    own = f"UserKnownHostsFile {nas.known_hosts}"
    configure(home, block("nas", nas, proxy, own) + block("gate", jump, known))
    inventory, host = discovered()
    before = jump.logins()
    assert server_port(inventory, host) == nas.port
    assert jump.logins() == before + hops
    without_sudo = inventory.ssh.model_copy(update={"sudo": False})
    line = manual_command(
        inventory.model_copy(update={"ssh": without_sudo}), host, "echo $SSH_CONNECTION"
    )
    done = subprocess.run(line, shell=True, capture_output=True, text=True, timeout=60, check=True)
    assert done.stdout.split()[-1] == str(nas.port)
    assert jump.logins() == before + 2 * hops


def test_a_host_behind_a_jump_host_is_read_at_its_last_address(home, servers, monkeypatch):
    def fail(*_):
        raise Unreachable("the jump host cannot resolve the name")

    nas, jump = servers
    name = "127.1"  # a name to blackstart, which sshd resolves without DNS
    keys = f"{jump.known_hosts.read_text()}\n[{name}]:{nas.port} {nas.host_key}\n"
    (home / ".ssh/known_hosts").write_text(keys)
    configure(home, block("nas", nas, "ProxyJump gate") + block("gate", jump))
    wanted = [replace(host, host=name) for host in hosts_to_read(["nas"], (), (), PLAIN)[0]]
    discover_hosts._resolve_addresses(wanted)
    monkeypatch.setattr(discover_hosts, "_query_own_address", fail)
    stale = []
    read_hosts(wanted, on_stale=lambda _, host: stale.append(host.address))
    assert stale == ["127.0.0.1"]


def test_the_host_key_of_a_jump_host_is_verified(home, servers):
    nas, jump = servers
    (home / ".ssh/known_hosts").write_text(nas.known_hosts.read_text())
    configure(home, block("nas", nas, "ProxyJump gate") + block("gate", jump))
    before = nas.dialled()
    with pytest.raises(BlackstartError, match=r"jump host 127.0.0.1 .*its host key is not in"):
        discovered()
    assert nas.dialled() == before


@pytest.mark.parametrize(
    ("line", "note"),
    [("ProxyCommand nc %h %p", "use ProxyJump"), ("Nonsense yes", "the ssh config is ignored")],
)
def test_an_unusable_config_is_named_only_if_the_login_fails(home, servers, line, note):
    nas, _ = servers
    configure(home, f"{line}\n")
    plain = default_ssh_access(ME, str(nas.key), None)
    assert read_hosts(hosts_to_read([f"127.0.0.1:{nas.port}"], (), (), plain)[0]).found
    with pytest.raises(Unproven, match=note):
        read_hosts(hosts_to_read([f"127.0.0.1:{free_port()}"], (), (), plain)[0])


def test_without_a_user_root_is_tried_first_unless_the_name_is_an_alias(home, monkeypatch):
    configure(home, "Host nas\n  HostName 192.0.2.7\nHost *\n  User alice\n")
    monkeypatch.setattr(logins, "local_user", lambda: "alice")
    plain, alias = (login_for(name, PLAIN, {}) for name in ("192.0.2.7", "nas"))
    assert (plain.access.user, plain.other_user) == ("root", "alice")
    assert (alias.access.user, alias.other_user) == ("alice", "root")


def test_the_other_user_is_tried_when_the_first_is_refused(home, servers, monkeypatch):
    nas, _ = servers
    first = default_ssh_access("nobody", str(nas.key), None).model_copy(update={"port": nas.port})
    login = logins.HostLogin("127.0.0.1", first, other_user=ME)
    monkeypatch.setattr("blackstart.cli.discover_hosts.login_for", lambda *_: login)
    inventory, host = discovered("box:22")
    assert inventory.ssh_of(host).user == ME


def behind(nas, jump, **more):
    def login(server):
        files = {"key": f"file:{server.key}", "known_hosts": f"file:{server.known_hosts}"}
        return {"user": ME, "port": server.port, **files}

    ssh = login(nas) | {"jump": [login(jump) | {"address": "127.0.0.1"}]}
    nodes = {"nas": {"address": "127.0.0.1"}}
    site = {"site": "home", "domain": "home.test", "ssh": ssh, "nodes": nodes}
    return Inventory.model_validate(site | more)


async def answers(inventory):
    with access.ssh_runner(inventory) as runner:
        runner.run("nas", "true", timeout_s=30)
        found = {}
        for probe in probes_for(inventory, Path, runner, access.tunnels_of(inventory, runner)):
            try:
                found[probe.name] = (await probe.probe_once()).ok
            finally:
                await probe.close()
        return found


@pytest.mark.anyio
async def test_probes_go_through_the_jump_host(servers):
    class Page(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200 if self.path == "/a?b=1" else 404)
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", 0), Page) as web:
        threading.Thread(target=web.serve_forever, args=(0.05,), daemon=True).start()
        place = f"127.0.0.1:{web.server_port}"
        services = {
            "open": {"tcp": place},
            "closed": {"tcp": f"127.0.0.1:{free_port()}"},
            "page": {"http": f"http://{place}/a?b=1"},
            "missing": {"http": f"http://{place}/c"},
        }
        found = await answers(behind(*servers, services=services, probing={"timeout": "10s"}))
        web.shutdown()
    assert found == {
        "ssh nas": True,
        "tcp open": True,
        "tcp closed": False,
        "http page": True,
        "http missing": False,
    }


@pytest.mark.anyio
async def test_a_forbidden_forwarding_is_not_an_outage(servers, tmp_path):
    nas, _ = servers
    services = {"web": {"tcp": f"127.0.0.1:{free_port()}"}}
    with (
        running(tmp_path, f"PermitOpen 127.0.0.1:{nas.port}") as strict,
        pytest.raises(ProbeBroken, match="PermitOpen"),
    ):
        await answers(behind(nas, strict, services=services))


def test_dns_is_queried_over_tcp_through_the_jump_host(servers):
    def serve(listener):
        with listener.accept()[0] as client:
            query, _ = dns.query.receive_tcp(client)
            response = dns.message.make_response(query)
            response.answer.append(dns.rrset.from_text("a.test.", 60, "IN", "A", "192.0.2.9"))
            dns.query.send_tcp(client, response)

    inventory = behind(*servers)
    with socket.create_server(("127.0.0.1", 0)) as listener, access.ssh_runner(inventory) as runner:
        threading.Thread(target=serve, args=(listener,), daemon=True).start()
        tunnels = access.tunnels_of(inventory, runner)
        lookup = DnsQueryClient(port=listener.getsockname()[1], timeout_s=15, tunnels=tunnels)
        assert lookup.ask("127.0.0.1", "a.test").value == ("192.0.2.9",)
