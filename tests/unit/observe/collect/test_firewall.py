"""Live firewall rules against saved ones; those of nftables in a real network namespace."""

from dataclasses import replace

import pytest

from blackstart.checking.unsaved import save_firewall_rules_fixes
from blackstart.drivers.sections import ScriptSectionOutput, run
from blackstart.observe.collect.host.boot import parse_boot_facts
from blackstart.observe.collect.host.firewall import FIREWALL, read_firewalls
from tests.programs import needs
from tests.support.checks.host_boots import answers, ask, saying
from tests.support.common.privileges import need_namespaces
from tests.support.hosts.local_runner import LocalRunner, tool

CONNECTION = "192.0.2.1 50000 192.0.2.10 22"
LOGIN, SMB = "this ssh login (tcp/22 from 192.0.2.1)", "tcp/445 (smbd)"
SOCKETS = (
    'tcp LISTEN 0 5 0.0.0.0:22 *:* users:(("sshd",pid=1,fd=3))',
    'tcp LISTEN 0 5 192.0.2.10:445 *:* users:(("smbd",pid=2,fd=3))',
    'tcp LISTEN 0 5 127.0.0.1:5432 *:* users:(("postgres",pid=3,fd=3))',
    'tcp LISTEN 0 5 0.0.0.0:8080 *:* users:(("docker-proxy",pid=4,fd=3))',
    'udp UNCONN 0 0 0.0.0.0:43211 *:* users:(("avahi",pid=5,fd=3))',
)
SETUP = """ip link add lan type veth peer name guests
ip addr add 192.0.2.10/24 dev lan; ip addr add 198.51.100.1/24 dev guests
ip link set lan up; ip link set guests up; ip route add default via 192.0.2.254
echo 1 >/proc/sys/net/ipv4/ip_forward; mount -n -t sysfs sys /sys"""


def table(rules, more="", name="filter"):
    hook = "type filter hook input priority 0; policy drop"
    return f"table inet {name} {{\n{more}\nchain input {{ {hook}\n{rules}\n}}\n}}\n"


def chain(hook, rules=""):
    return f"chain {hook} {{ type filter hook {hook} priority 0; policy drop\n{rules}\n}}"


class InNamespace(LocalRunner):
    """Runs scripts in a new network namespace with two interfaces and the rules of a file."""

    live = ""

    def run(self, host, command, *, timeout_s, stdin=None):
        inside = f"set -e; {SETUP}; nft -f {self.live}; {command}"
        line = f"PATH=$PATH:/usr/sbin; exec unshare --net --mount sh -c '{inside}'"
        return super().run(host, line, timeout_s=timeout_s, stdin=stdin)


def run_script(tmp_path, live, saved):
    need_namespaces("net", "mount")
    (tmp_path / "live.nft").write_text(live)
    (tmp_path / "saved.nft").write_text(saved)
    start = f"ExecStart={{ argv[]=/usr/sbin/nft -f {tmp_path}/saved.nft ; }}"
    tool(
        tmp_path, "systemctl", f"printf '%s\\n' '{start}' Id=nftables.service UnitFileState=enabled"
    )
    tool(tmp_path, "ss", "printf '%s\\n' " + " ".join(f"'{it}'" for it in SOCKETS))
    runner = InNamespace(tmp_path, {"SSH_CONNECTION": CONNECTION})
    runner.live = tmp_path / "live.nft"
    (section,) = FIREWALL.sections
    section = replace(section, line=section.line.replace(" /etc/", f" {tmp_path}/etc/"))
    return run(runner, "here", [section], timeout_s=60)["firewall"].output()


OPEN = "tcp dport { 22, 445 } accept"
SET = "set trusted { type ipv4_addr; flags interval; elements = { %s } }"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("live", "saved", "blocked"),
    [
        (table(OPEN), table("tcp dport { 22, 400-500, 2222 } accept"), ()),
        (table(OPEN), table(OPEN, name="renamed"), ()),
        (table(OPEN), table("tcp dport { 445, 2222 } accept"), (LOGIN,)),
        (table(OPEN), table("tcp dport ssh accept; udp dport 445 accept"), (SMB,)),
        # Neither a container's port, a loopback port nor a random one counts.
        ("", table(OPEN), ()),
        (table("tcp dport 22 accept"), table("tcp dport 22 accept", name="renamed"), ()),
        (table(f"iif lan {OPEN}"), table(f"iif guests {OPEN}"), (LOGIN, SMB)),
        (table(OPEN), table(f'iifname "la*" meta l4proto tcp ct state new {OPEN}'), ()),
        (table(OPEN), table("tcp dport vmap { 22 : accept, 445 : drop }"), (SMB,)),
        (
            table(OPEN),
            table("jump ports", f"chain ports {{ tcp dport 445 return; {OPEN}; }}"),
            (SMB,),
        ),
        (table(OPEN), table("ip saddr @trusted accept", SET % "192.0.2.0/24"), ()),
        (table(OPEN), table("ip saddr @trusted accept", SET % "10.0.0.0/8"), (LOGIN, SMB)),
        (table(OPEN), table("ip6 saddr ::/0 accept"), (LOGIN, SMB)),
        (table(OPEN), table("ip saddr . tcp dport { 192.0.2.1 . 22 } accept"), (SMB,)),
        (
            table("tcp dport 22 accept; ip saddr 192.0.2.77 tcp dport 445 accept"),
            table("tcp dport 22 accept"),
            (SMB,),
        ),
        # A rule that is not understood may accept.
        (table(OPEN), table("meta mark 1 accept"), ()),
        (table(OPEN), table(OPEN, chain("output")), (LOGIN, SMB)),
        (table(OPEN), table(OPEN, chain("output", "ct state established accept")), ()),
        (table(OPEN), table(OPEN, chain("forward")), ("forwarding from guests to lan",)),
    ],
)
@needs("nft")
def test_nftables(tmp_path, live, saved, blocked):
    (found,) = read_firewalls(run_script(tmp_path, live, saved))
    assert (found.blocked, found.unchecked) == (blocked, "")


BLOCK = "tcp dport 445 drop"
NAT = "chain out { type nat hook postrouting priority 100; %s }"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("live", "saved", "check"),
    [
        (
            table(f"ip saddr 192.0.2.7 accept; {BLOCK}; {OPEN}"),
            table(OPEN),
            "blocked_ports_stay_blocked",
        ),
        (table(OPEN, NAT % "oif lan masquerade;"), table(OPEN, NAT % ""), "settings_are_written"),
    ],
)
@needs("nft")
def test_advice_names_the_file_for_unsaved_nftables_rules(tmp_path, live, saved, check):
    facts = saying("firewall", *run_script(tmp_path, live, saved))
    assert ask(check, facts).verdict == "fail"
    (fix,) = save_firewall_rules_fixes(facts.unsaved_firewall_rules.value, facts)
    assert str(tmp_path / "saved.nft") in fix.data.note
    fixed = saying("firewall", *run_script(tmp_path, live, live))
    assert fixed.unsaved_firewall_rules.value == fixed.saved_firewalls.value[0].blocked == ()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "live",
    [
        table("tcp dport 22 accept"),
        table(f'ip saddr 192.0.2.2 counter drop comment "a private remark"; {OPEN}'),
        table(OPEN) + table(BLOCK, name="f2b-table"),
        table(OPEN) + table(BLOCK, name="firewalld"),
    ],
)
@needs("nft")
def test_edited_file_bans_and_managed_tables_are_not_unsaved_rules(tmp_path, live):
    lines = run_script(tmp_path, live, table(OPEN))
    assert saying("firewall", *lines).unsaved_firewall_rules.value == ()
    assert "remark" not in "".join(lines)


@pytest.mark.extended
@needs("nft")
def test_port_that_a_boot_script_blocks_is_not_reported_as_opening(tmp_path):
    lines = run_script(tmp_path, table(f"tcp dport 22 drop; {BLOCK}; {OPEN}"), table(OPEN))
    output = {
        "firewall": ScriptSectionOutput(lines),
        "hooks": ScriptSectionOutput(("filter /etc/rc.local 22 drop",)),
    }
    (rule,) = parse_boot_facts("a1", answers() | output).unsaved_firewall_rules.value
    assert rule.opens == (f"{SMB} on lan",)


PORTS = "-A INPUT -p tcp -m multiport --dports 22,445 -j ACCEPT"


@pytest.mark.parametrize(
    ("live", "saved", "blocked"),
    [
        (PORTS, "-A INPUT -s 192.0.2.0/24 -j ACCEPT", ()),
        (PORTS, "-A INPUT ! -s 192.0.2.0/24 -j ACCEPT", (LOGIN, SMB)),
        (PORTS, "-A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT", (LOGIN, SMB)),
        (PORTS, f"-A INPUT -p tcp --dport 445 -j REJECT --reject-with tcp-reset;{PORTS}", (SMB,)),
        (PORTS, f"-A INPUT -j LOG --log-prefix x;{PORTS}", ()),
        (PORTS, f":own - [0:0];-A INPUT -i la+ -g own;{PORTS}", (LOGIN, SMB)),
        (PORTS, f"*nat;{PORTS};*filter", (LOGIN, SMB)),
        (PORTS, "-A INPUT -m set --match-set friends src -j ACCEPT", ()),
        # Other programs add their own chains again, and rules for their own interfaces.
        ("-A INPUT -j ts-input;-A ts-input -j ACCEPT", "", ()),
        (f"-A INPUT -i guests -j ACCEPT;{PORTS}", PORTS, ()),
        (f"-A INPUT -j f2b-sshd;-A f2b-sshd -j RETURN;{PORTS}", "", (LOGIN, SMB)),
    ],
)
def test_iptables(live, saved, blocked):
    lines = (
        "firewall iptables4 /etc/iptables/rules.v4",
        *(f"live {it}" for it in ("-P INPUT DROP", *live.split(";"))),
        *(f"saved {it}" for it in ("*filter", ":INPUT DROP [0:0]", *saved.split(";")) if it),
        f"connection {CONNECTION}",
        *("address lan 192.0.2.10/24", "address guests 198.51.100.1/24", "uplink lan"),
        *("listen tcp *:445 smbd", "listen udp 0.0.0.0:53 dnsmasq"),
    )
    assert read_firewalls(lines)[0].blocked == blocked


PUBLISHED = """table ip docker { chain published { type nat hook prerouting priority -100
    %s tcp dport 8080 dnat to 198.51.100.2:80
}
}
"""
OUTBOUND = "ct state established accept; iifname guests accept"


@pytest.mark.parametrize(
    ("condition", "rule", "blocked"),
    [
        ("", "", ("forwarding from lan to guests (published tcp/8080)",)),
        ("", "tcp dport 8080 accept", ("forwarding from lan to guests (published tcp/8080)",)),
        ("", "iifname lan oifname guests accept", ()),
        ("", "ct status dnat accept", ()),
        ("ip daddr 127.0.0.1", "", ()),
    ],
)
@needs("nft")
def test_packet_to_a_published_port_is_tested_after_its_dnat(tmp_path, condition, rule, blocked):
    saved = table(OPEN, chain("forward", f"{OUTBOUND}; {rule}"))
    (found,) = read_firewalls(run_script(tmp_path, table(OPEN) + PUBLISHED % condition, saved))
    assert found.blocked == blocked
