"""The rules of ``internet-cut-off`` on a real kernel, with a mock internet in a namespace."""

import subprocess
import sys
from dataclasses import replace

import pytest

from blackstart import cut_off_internet
from blackstart.drills.faults.internet import bypass, steps
from blackstart.drills.faults.internet.bypass import find_bypassing
from blackstart.drills.faults.internet.steps import CutGuestInternetStep, format_networks
from blackstart.drills.faults.planned_undo import find_leftovers
from blackstart.drills.faults.registry import changes_of
from blackstart.model.faults.internet_cut import ALWAYS_LOCAL
from blackstart.observe.services.collect import read_services
from blackstart.observe.services.model import HostService, HostServices
from tests.machine.fault_lifecycle import NEIGHBOUR, Bench, bench
from tests.programs import needs

pytestmark = [pytest.mark.integration, pytest.mark.smoke, needs("ip", "nft")]
PUBLIC, PUBLIC_6 = "203.0.113.80", "2001:db8:99::80"
LOCAL = ("10.0.0.13", "192.168.7.1", "2001:db8:1::13")
MAC = "bc:24:11:00:00:01"
CLIENTS = {"container": ("docker0", 17), "guest": ("br-lan", 18), "neighbour": ("br-lan", 18)}
SETUP = f"""\
set -e
nft 'add table inet own; add chain inet own out {{ type filter hook output priority 0; }}'
ip address add 2001:db8:1::11/64 dev eno1 nodad
ip route add default via 10.0.0.13
ip route add default via 2001:db8:1::13
far() {{ ip -n far "$@"; }}
far link set lo up
far address add 2001:db8:1::13/64 dev far0 nodad
for address in {PUBLIC} {PUBLIC_6} 192.168.7.1; do far address add $address dev lo; done
far route add default via 10.0.0.11
"""
ATTACH = """\
set -e
ip link show {bridge} >/dev/null 2>&1 ||
    {{ ip link add {bridge} up type bridge; ip address add 172.{net}.0.1/24 dev {bridge}; }}
ip netns add {name}
ip link add to-{name} up master {bridge} type veth peer name eth0 address {mac} netns {name}
ip -n {name} address add 172.{net}.0.{number}/24 dev eth0
ip -n {name} link set eth0 up
ip -n {name} route add default via 172.{net}.0.1
"""
SERVER = "[Socket]\nListenStream=80\nBindIPv6Only=both\nNetworkNamespacePath=/run/netns/far"

DNS = f"""\
import socket, struct, sys, threading
ADDRESSES = {{"public6": "{PUBLIC_6}", "nas": "10.0.0.5", "nas6": "{LOCAL[2]}"}}
def serve(address):
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind((address, 53))
    while True:
        query, client = server.recvfrom(512)
        text = ADDRESSES.get(query[13:13 + query[12]].decode(), "{PUBLIC}")
        data = socket.inet_pton(socket.AF_INET6 if ":" in text else socket.AF_INET, text)
        record = struct.pack("!HHHIH", 0xC00C, 28 if ":" in text else 1, 1, 60, len(data)) + data
        header = query[:2] + struct.pack("!5H", 0x8580, 1, 1, 0, 0)
        server.sendto(header + query[12:] + record, client)
if not sys.argv[1:]:
    threading.Thread(target=serve, args=["{PUBLIC}"]).start()
    serve("{LOCAL[0]}")
name = b"".join(bytes([len(label)]) + label.encode() for label in sys.argv[2].split("."))
client = socket.socket(type=socket.SOCK_DGRAM)
client.settimeout(1)
try:
    query = struct.pack("!6H", 7, 256, 1, 0, 0, 0) + name + bytes([0, 0, 1, 0, 1])
    client.sendto(query, (sys.argv[1], 53))
    print(client.recv(512) and "reply")
except OSError as error:
    print(type(error).__name__)
"""
"""A resolver on the router and on the internet, or with arguments, its client."""


class LoggedIn:
    """Runs commands as if over ssh from the neighbour."""

    def __init__(self, inner):
        self.inner = inner
        self.forget = inner.forget

    def run(self, host, command, **options):
        login = "export SSH_CONNECTION='10.0.0.13 40000 10.0.0.11 22'"
        return self.inner.run(host, f"{login}; {command}", **options)


def attach(host, name, bridge, net, number):
    mac = MAC if name == "guest" else f"02:00:00:00:00:{number:02x}"
    host.run(ATTACH.format(name=name, bridge=bridge, net=net, number=number, mac=mac))


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    with bench(tmp_path_factory.mktemp("internet"), "ip", "nft") as booted:
        if not booted.holds(f"{NEIGHBOUR} && ip link add test type bridge && nft list tables"):
            pytest.skip("this kernel has no veth, no bridge or no nftables")
        # This setting belongs to the machine's own network namespace.
        forward = ["sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward"]
        subprocess.run(["nsenter", f"--net={booted.machine.own_network}", *forward], check=True)
        booted.run(SETUP)
        for number, (name, (bridge, net)) in enumerate(CLIENTS.items(), start=2):
            attach(booted, name, bridge, net, number)
        booted.machine.unit("web.service", "[Service]", "ExecStart=/bin/sleep infinity")
        booted.machine.unit("web.socket", SERVER)
        booted.run("systemctl start web.socket")
        booted.run(f"cat >/run/dns.py <<'END'\n{DNS}END")
        booted.run("systemd-run -q -p NetworkNamespacePath=/run/netns/far python3 /run/dns.py")
        yield replace(booted, site=replace(booted.site, runner=LoggedIn(booted.machine)))


def reaches(host, address, client=""):
    enter = f"nsenter --net=/run/netns/{client} " if client else ""
    return host.holds(f"{enter}timeout 2 bash -c ': </dev/tcp/{address}/80'")


def online_clients(host, *others):
    return {client for client in ("", *CLIENTS, *others) if reaches(host, PUBLIC, client)}


@pytest.mark.parametrize("end", [Bench.revert, Bench.abandon], ids=["harness", "dead-man"])
def test_host_and_its_containers_lose_only_the_internet(host, end):
    before, fault = host.run("nft list ruleset"), cut_off_internet("a1")
    assert reaches(host, PUBLIC_6)

    plan = host.inject(fault)

    assert fault.prove_active(host.site, plan).holds
    assert not reaches(host, PUBLIC_6)
    assert all(reaches(host, address) for address in LOCAL)
    assert reaches(host, LOCAL[1], "container")
    assert online_clients(host) == {"guest", "neighbour"}
    end(host, plan)
    assert online_clients(host) == {"", *CLIENTS}
    assert host.run("nft list ruleset") == before


def look_up(host, server, name, client=""):
    enter = f"nsenter --net=/run/netns/{client} " if client else ""
    output = host.run(f"{enter}python3 /run/dns.py {server} {name}").strip()
    return "timeout" if "timeout" in output.lower() else output


def test_public_names_time_out_at_any_resolver_while_local_ones_work(host):
    router, own_name = LOCAL[0], f"{host.run('uname -n').strip()}.lan"
    assert look_up(host, PUBLIC, "public.example") == look_up(host, router, "public") == "reply"

    plan = host.inject(cut_off_internet("a1"))

    for client in ("", "container"):
        assert look_up(host, PUBLIC, "public.example", client) == "timeout"
        assert look_up(host, router, f"public.{'x' * 60}.example", client) == "timeout"
        assert look_up(host, router, "public6.example", client) == "timeout"
        assert look_up(host, router, "nas.example", client) == "reply"
    assert look_up(host, router, "nas6.example") == "reply"
    assert look_up(host, router, "public.example", "guest") == "reply"
    # sudo and sshd make these lookups, which must not wait.
    assert look_up(host, router, own_name) == "reply"
    assert look_up(host, PUBLIC, own_name) == "PermissionError"
    assert look_up(host, PUBLIC, "13.0.0.10.in-addr.arpa") == "PermissionError"
    host.revert(plan)
    assert look_up(host, router, "public.example") == "reply"


def test_replies_over_tls_are_counted(host):
    server = "import socket; socket.create_server(('', 853)).accept()[0].send(b'x')"
    host.run(f'systemd-run -q -p NetworkNamespacePath=/run/netns/far python3 -c "{server}"')
    plan = host.inject(cut_off_internet("a1"))
    (step,) = changes_of(plan)
    assert "packets 0" in host.run(step.count_encrypted_command())

    host.run(f"until bash -c 'cat </dev/tcp/{LOCAL[0]}/853'; do sleep 0.2; done")

    assert "packets 1" in host.run(step.count_encrypted_command())
    host.revert(plan)


def test_ports_of_a_machine_are_tested_without_a_connection(host):
    script = (
        "from blackstart.observe.hoststate.guests.probe.network import _open_ports; "
        f"print(_open_ports('{LOCAL[0]}', [22, 80]))"
    )
    command = ["nsenter", f"--net={host.machine.own_network}", sys.executable, "-c", script]
    accepted = host.run("nsenter --net=/run/netns/far ss -Hltn sport 80")

    assert subprocess.run(command, capture_output=True, text=True, check=True).stdout == "[80]\n"
    assert host.run("nsenter --net=/run/netns/far ss -Hltn sport 80") == accepted


def test_cut_covers_established_connections_and_new_container_networks(host):
    script = f"exec 3<>/dev/tcp/{PUBLIC}/80; until [ -e /run/send ]; do sleep 0.1; done; "
    host.run(f"systemd-run --quiet --unit=sender bash -c '{script}echo x >&3; sleep 99'")
    host.run(f"until ss -Htn dst {PUBLIC} | grep -q ESTAB; do sleep 0.1; done")
    plan = host.inject(cut_off_internet("a1"))
    assert f"{PUBLIC}:80 (" in plan.notices[0]

    attach(host, "late", "br-0123456789ab", 19, 9)
    host.run("touch /run/send; sleep 1")

    assert reaches(host, LOCAL[0], "late")
    assert not reaches(host, PUBLIC, "late")
    unacknowledged = host.run(f"ss -Htn state established dst {PUBLIC}").split()[1]
    assert unacknowledged == "2"
    host.revert(plan)
    host.run("systemctl stop sender")


def test_guest_is_cut_off_on_the_bridge_without_its_neighbour(host):
    ipv4, ipv6 = format_networks(ALWAYS_LOCAL)
    step = CutGuestInternetStep(ipv4=ipv4, ipv6=ipv6, mac=MAC)
    (undo,) = step.undo()

    host.run(step.command())

    assert online_clients(host) == {"", "container", "neighbour"}
    assert reaches(host, LOCAL[0], "guest")
    assert look_up(host, LOCAL[0], "public.example", "guest") == "timeout"
    assert look_up(host, LOCAL[0], "nas.example", "guest") == "reply"
    assert not host.holds(undo.proof())
    host.run(f"{undo.command()}; {undo.proof()}")
    assert reaches(host, PUBLIC, "guest")


def test_cut_ends_unless_it_is_renewed(host, monkeypatch):
    monkeypatch.setattr(steps, "EXPIRY_S", 6)
    fault = cut_off_internet("a1")
    plan = host.inject(fault)
    (step,) = changes_of(plan)

    host.run(f"for _ in 1 2 3 4 5 6 7; do {step.renew_command()} || exit; sleep 1; done")
    assert not reaches(host, PUBLIC)
    host.run(
        "while nft list set inet blackstart_internet active | grep -q elements; do sleep 0.2; done"
    )

    assert not host.holds(step.renew_command())
    assert reaches(host, PUBLIC)
    monkeypatch.setattr("blackstart.drills.faults.internet.fault.EFFECT_S", 3)
    assert "expired" in fault.prove_active(host.site, plan).detail
    host.revert(plan)


def test_saved_rules_are_found_and_expire(host):
    host.run("mount -t tmpfs tmpfs /usr/local/etc")
    plan = host.inject(cut_off_internet("a1"))
    assert not [*find_leftovers(host.site, plan)]
    host.run("nft -s list ruleset >/usr/local/etc/saved.nft")
    host.revert(plan)

    (leftover,) = find_leftovers(host.site, plan)

    assert "were saved in /usr/local/etc/saved.nft" in leftover.reason
    assert "\ttimeout " in host.run("cat /usr/local/etc/saved.nft && umount /usr/local/etc")


@pytest.mark.parametrize(
    ("setting", "is_bypassing"),
    [
        ("NetworkNamespacePath=/run/netns/neighbour", True),
        ("NetworkNamespacePath=/run/netns/neighbour\nType=oneshot\nRemainAfterExit=yes", True),
        ("NetworkNamespacePath=/run/netns/container", False),
        ("PrivateNetwork=yes", False),
        ("", False),
    ],
    ids=["own namespace", "without a process", "container bridge", "no route", "host"],
)
def test_restarted_service_whose_packets_bypass_the_cut_is_found(host, setting, is_bypassing):
    command = "/bin/true" if "oneshot" in setting else "/bin/sleep infinity"
    host.machine.unit("app.service", "[Service]", f"ExecStart={command}", setting)
    host.run("systemctl daemon-reload && systemctl restart app")
    runner, (step,) = host.site.runner, changes_of(cut_off_internet("a1").plan(host.site))
    before = read_services(runner, "a1")

    assert find_bypassing(runner, step, before, ["app.service"]) == ["app.service"] * is_bypassing
    assert not find_bypassing(runner, step, before, ["web.service"])
    host.run("systemctl stop app")


@pytest.mark.parametrize("has_restarted", [True, False])
def test_container_on_the_lan_counts_only_if_it_has_restarted(host, monkeypatch, has_restarted):
    enter = "nsenter --net=/run/netns/guest sleep 60"
    pid = host.run(
        f"systemd-run -q --unit=lan {enter}; sleep 1; systemctl show -P MainPID lan"
    ).strip()
    now = HostService("wiki", "docker", pids=frozenset({pid}))
    before = HostServices.of("a1", [replace(now, pids=frozenset("1")) if has_restarted else now])
    monkeypatch.setattr(bypass, "read_services", lambda *_: HostServices.of("a1", [now]))
    (step,) = changes_of(cut_off_internet("a1").plan(host.site))

    labels = find_bypassing(host.site.runner, step, before, ["stack.service"])

    assert labels == ["the container wiki"] * has_restarted
    host.run("systemctl stop lan")
