"""Replay a boot's firewall commands with the genuine tools, in temporary network namespaces."""

import os
import shlex
import shutil
import socket
import socketserver
import struct
import threading
from dataclasses import replace

import pytest

from blackstart.drivers.sections import ScriptSectionOutput, run
from blackstart.observe.collect.host.boot import parse_boot_facts
from blackstart.observe.collect.host.firewall import FIREWALL
from tests.support.checks.host_boots import answers
from tests.support.checks.look_tables import units
from tests.support.common.privileges import need_namespaces
from tests.support.hosts.local_runner import LocalRunner, tool

SETUP = """ip link add lan type veth peer name switch; ip link add wg0 type bridge
ip addr add 192.0.2.10/24 dev lan; ip addr add 2001:db8::10/64 dev lan nodad
mount -n -t sysfs sys /sys"""
IPV4, IPV6 = "192.0.2.1 50000 192.0.2.10 22", "2001:db8::1 50000 2001:db8::10 22"
PLUGINS = "usr/share/netfilter-persistent/plugins.d"
DROP_ALL = "iptables -A INPUT -j DROP"
TABLE = "table inet filter {\nchain input { type filter hook input priority 0\n%s\n}\n}\n"
SET_RULES = "*filter\n-A INPUT -m set --match-set friends src -j ACCEPT\n-A INPUT -j DROP\nCOMMIT\n"
GETHOSTBYNAME = 4
CREATE_SET, ADD_CLIENT = "create friends hash:net", "add friends 192.0.2.0/24"


class Host(LocalRunner):
    """A host whose files are below a directory, and whose scripts get a new network namespace."""

    def __init__(self, root):
        super().__init__(root)
        self.root = root
        self.live = ":"
        self.connection = IPV4
        self.units = [
            "network-pre.target active static After=nftables.service,netfilter-persistent.service",
            "wg-quick@wg0.service exited enabled WantedBy=multi-user.target",
        ]

    def run(self, host, command, *, timeout_s, stdin=None):
        listing = "nft -s list ruleset 2>&1; ipset save; cat /proc/self/mounts"
        script = f"""set -e; {SETUP}; {self.live}; export SSH_CONNECTION="{self.connection}"
            ({listing}) >{self.root}/before; ({command}); ({listing}) >{self.root}/after"""
        line = f"PATH=$PATH:/usr/sbin; exec unshare --net --mount sh -c {shlex.quote(script)}"
        return super().run(host, line, timeout_s=timeout_s, stdin=stdin)

    def write(self, name, text=""):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def unit(self, name, *commands, after="", wanted_by="multi-user.target"):
        lines = "".join(f"ExecStart={command}\n" for command in commands)
        path = self.write(f"etc/systemd/system/{name}.service", f"[Service]\n{lines}")
        properties = f"FragmentPath={path} WantedBy={wanted_by} After={after}"
        self.units.append(f"{name}.service exited static {properties}")

    def nftables(self, rules, name="nftables", **options):
        self.unit(name, f"/usr/sbin/nft -f {self.write('rules.nft', TABLE % rules)}", **options)

    def persistent(self, rules, sets="", **options):
        self.write("etc/iptables/rules.v4", rules)
        self.write(f"{PLUGINS}/15-ip4tables")
        if sets:
            self.write("etc/iptables/ipsets", sets)
            self.write(f"{PLUGINS}/10-ipset")
        self.unit("netfilter-persistent", "/usr/sbin/netfilter-persistent start", **options)

    def problems(self):
        """Return the kind, place and certainty of each problem."""
        shown = units(self.units)["units"]
        listing = self.write("units", "\n".join(shown))
        tool(self.root, "systemctl", f"cat {listing}")
        (section,) = FIREWALL.sections
        script = section.line
        for directory in ("/etc/", "/usr/share/"):
            script = script.replace(f" {directory}", f" {self.root}{directory}")
        script = script.replace(f"{self.root}/etc/nsswitch.conf", "/etc/nsswitch.conf")
        output = run(self, "here", [replace(section, line=script)], timeout_s=60)
        assert (self.root / "before").read_text() == (self.root / "after").read_text()
        assert "secret" not in "".join(output["firewall"].output())
        sections = {**answers(), **output, "units": ScriptSectionOutput(tuple(shown))}
        return [
            (problem.kind, problem.place.rpartition("/")[2], not problem.doubt)
            for problem in parse_boot_facts("a1", sections).firewall_boot_problems.value
        ]


@pytest.fixture
def host(tmp_path):
    need_namespaces("net", "mount")
    for program in ("nft", "iptables-restore", "ipset"):
        if shutil.which(program, path=f"{os.environ['PATH']}:/usr/sbin") is None:
            pytest.skip(f"needs {program}: apt install nftables iptables ipset")
    return Host(tmp_path)


def test_drop_in_blocks_a_login_that_an_unsaved_chain_admits(host):
    host.live = "iptables -N lan; iptables -A lan -j ACCEPT; iptables -A INPUT -j lan; " + DROP_ALL
    host.nftables("")
    host.write(
        "etc/systemd/system/nftables.service.d/iptables.conf",
        "[Service]\nExecStartPost=-iptables -t filter -I INPUT -j DROP\n"
        "[Service]\nExecStartPost=-iptables -t filter -I INPUT -p tcp --dport 80 -j DROP\n",
    )
    assert host.problems() == [("lockout", "iptables.conf:2", True)]


@pytest.mark.parametrize(
    ("connection", "commands", "line"),
    [
        (IPV4, ["iptables -A OUTPUT -j REJECT"], 2),
        (IPV4, ["iptables -P OUTPUT DROP", "iptables -A OUTPUT -p tcp --sport 22 -j ACCEPT"], None),
        (IPV4, [DROP_ALL, "iptables -I INPUT -s 192.0.2.0/24 -j ACCEPT"], None),
        (IPV4, [DROP_ALL, "iptables -A INPUT -s 192.0.2.0/24 -j ACCEPT"], 2),
        (IPV4, [DROP_ALL, "iptables -I INPUT -m conntrack --ctstate NEW -j ACCEPT"], 2),
        (IPV4, ['iptables -A INPUT -m comment --comment "a secret" \\\n -j DROP'], 2),
        (IPV4, [DROP_ALL, "", "iptables -I DOCKER-USER -j DROP"], None),
        (f"{IPV4}22", ["iptables -A INPUT -p tcp --dport 2222 -j ACCEPT", DROP_ALL], None),
        (f"{IPV4}22", ["iptables -A INPUT -p tcp --dport 22 -j ACCEPT", DROP_ALL], 3),
        (IPV4, ["iptables -I DOCKER-USER -j DROP", DROP_ALL], 3),
        (IPV6, [DROP_ALL], None),
        (IPV6, ["/sbin/ip6tables -P INPUT DROP", DROP_ALL], 2),
        (
            IPV4,
            [
                "nft 'add table inet t; add chain inet t output "
                "{ type filter hook output priority 0; }; add rule inet t output reject'"
            ],
            2,
        ),
    ],
)
def test_commands_of_a_custom_unit(host, connection, commands, line):
    host.connection = connection
    host.unit("local", *commands, after="docker.service")
    assert host.problems() == ([("lockout", f"local.service:{line}", True)] if line else [])


@pytest.mark.parametrize("command", ["{}", "/bin/sh -c '{}'", "iptables --modprobe={} -L"])
def test_script_is_not_executed_and_makes_a_lockout_uncertain(host, command):
    tool(host.root, "script", f"touch {host.root}/executed")
    host.unit("local", DROP_ALL, command.format(host.root / "script"))
    assert host.problems() == [("lockout", "local.service:2", False)]
    assert not (host.root / "executed").exists()


@pytest.mark.parametrize(
    ("rules", "options", "expected"),
    [
        ("iif wg0 accept", {}, [("load", "rules.nft:3", True)]),
        ('broken comment "secret"', {}, [("load", "rules.nft:3", True)]),
        ("iif lan accept; iifname wg0 accept", {}, []),
        ("iif wg0 accept", {"name": "late", "after": "wg-quick@wg0.service"}, []),
        ("iif wg0 accept", {"name": "late"}, [("load", "rules.nft:3", False)]),
        ("broken", {"wanted_by": ""}, []),
        ("drop", {"wanted_by": "shutdown.target"}, []),
    ],
)
def test_nftables_file(host, rules, options, expected):
    host.nftables(rules, **options)
    assert host.problems() == expected


class NameCache(socketserver.BaseRequestHandler):
    """Responds to IPv4 lookups as nscd does, with one address for every name."""

    def handle(self):
        _, kind, _ = struct.unpack_from("iii", self.request.recv(4096))
        if kind == GETHOSTBYNAME:
            header = struct.pack("8i", 2, 1, 2, 0, socket.AF_INET, 4, 1, 0)
            self.request.sendall(header + b"x\0" + socket.inet_aton("192.0.2.7"))


@pytest.mark.parametrize(
    ("name", "expected"), [("cached.test", [("load", "rules.nft:3", True)]), ("listed.test", [])]
)
def test_replay_resolves_only_the_names_in_the_hosts_file(host, name, expected):
    host.nftables(f"ip saddr {name} accept")
    hosts = host.write("hosts", "192.0.2.8 listed.test\n")
    cache = host.write("run/nscd/pid").with_name("socket")
    host.live = f"mount -n --bind {hosts} /etc/hosts; mount -n --bind {host.root}/run /var/run"
    host.live += f"; nft -f {host.root}/rules.nft"
    with socketserver.UnixStreamServer(str(cache), NameCache) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            assert host.problems() == expected
        finally:
            server.shutdown()


@pytest.mark.parametrize(
    ("sources", "visible"),
    [
        ("files dns", "files dns"),
        ("files mdns4_minimal [NOTFOUND=return] dns", "files"),
        ("sss files # myhostname", "files"),
        ("mymachines resolve [!UNAVAIL=return] files dns", "files myhostname"),
    ],
)
def test_replay_uses_no_resolver_of_nsswitch(host, sources, visible):
    switch = host.write("nsswitch.conf", f"passwd: files\nhosts: {sources}\n")
    host.live = f"mount -n --bind {switch} /etc/nsswitch.conf"
    tool(host.root, "ip6tables", f"cat /etc/nsswitch.conf >{host.root}/visible")
    host.unit("local", "ip6tables -A INPUT -j ACCEPT")
    host.problems()
    assert (host.root / "visible").read_text() == f"passwd: files\nhosts: {visible}\n"


def test_error_in_an_included_file_names_that_file(host):
    included = host.write("vpn.nft", "iif lan accept\niif wg0 accept\n")
    host.nftables(f'include "{included}"')
    assert host.problems() == [("load", "vpn.nft:2", True)]


@pytest.mark.parametrize(
    ("sets", "expected"),
    [
        ("", [("load", "rules.v4:2", True)]),
        (f"{CREATE_SET}\n", [("lockout", "rules.v4", False)]),
        (f"{CREATE_SET}\n{ADD_CLIENT}\n", []),
    ],
)
def test_ip_set_in_saved_rules(host, sets, expected):
    host.persistent(SET_RULES, sets)
    host.live = f"ipset {CREATE_SET}; ipset {ADD_CLIENT}; iptables-restore {host.root}/etc/*/*.v4"
    assert host.problems() == expected


def test_units_create_and_fill_an_ip_set(host):
    host.persistent(SET_RULES, after="sets.service")
    host.unit("sets", f"/bin/sh -c 'ipset restore < {host.write('sets', CREATE_SET)}'")
    host.unit("local-ipsets", f"ipset -exist {ADD_CLIENT}", after="multi-user.target")
    host.live = f"ipset {CREATE_SET}; ipset {ADD_CLIENT}; iptables-restore {host.root}/etc/*/*.v4"
    assert host.problems() == []
