"""Which DHCP server runs on a host, and that nothing secret of its files leaves it.

What each program makes of its options stands in ``tests/looks/hosts``.
"""

import json

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.errors import Unreachable
from blackstart.observe.collect.dhcp_servers import collect_dhcp_servers
from tests.support.checks.look_dhcp import served, served_by
from tests.support.hosts.local_runner import LocalRunner, ScriptedRunner

POOL = "dhcp-range=192.0.2.100,192.0.2.150,12h"


def test_a_server_without_dhcp_and_another_program_are_none() -> None:
    assert served("dnsmasq", {"/etc/dnsmasq.conf": "cache-size=1000"}) is None
    assert served("named -f", {"/etc/dnsmasq.conf": POOL}) is None


def test_a_host_that_is_away_is_an_error_in_each_fact() -> None:
    def away(_: str) -> CommandResult:
        raise Unreachable("No route to host")

    facts = collect_dhcp_servers(ScriptedRunner({"dns1": away}), "dns1", timeout_s=1)
    assert facts is not None
    assert facts.configured_host_entries.error == "No route to host"


def test_a_damaged_reservation_hides_no_other_and_is_told_with_its_place() -> None:
    facts = served("dnsmasq", {"/etc/dnsmasq.conf": f"{POOL}\ndhcp-host=bc:24:11:0:1,192.0.2.61"})
    assert facts is not None
    said = "/etc/dnsmasq.conf line 2: invalid MAC address"
    assert facts.configured_host_entries.error == said


def test_files_that_include_each_other_come_to_an_end() -> None:
    facts = served("dnsmasq", {"/etc/dnsmasq.conf": f"{POOL}\nconf-file=/etc/dnsmasq.conf"})
    assert facts is not None
    assert "includes are nested more than" in str(facts.configured_host_entries.error)


def test_passwords_of_kea_stay_on_the_server() -> None:
    heard = []

    class Heard(LocalRunner):
        def run(
            self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
        ) -> CommandResult:
            result = super().run(host, command, timeout_s=timeout_s, stdin=stdin)
            heard.append(result.stdout)
            return result

    conf = """{ "Dhcp4": { "valid-lifetime": 900, "subnet4": [],
      "lease-database": { "type": "mysql", "user": "kea", "password": "hunter2" } } }"""
    facts = served("PASSWORD=hunter2 kea-dhcp4", {"/etc/kea/kea-dhcp4.conf": conf}, Heard())
    assert facts is not None
    assert (facts.configured_host_entries.value, facts.lease_s.value) == ((), 900)
    assert (
        facts.leases.error == "Kea keeps its leases in a database, which blackstart does not read"
    )
    assert '"user"' in "".join(heard)
    assert "hunter2" not in "".join(heard)


def test_leases_of_kea_while_it_cleans_up() -> None:
    conf = '{ "Dhcp4": { "subnet4": [] } }'
    heading = (
        "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state"
    )
    old = f"{heading}\n192.0.2.61,BC:24:11:00:00:01,,3600,4102444800,1,0,0,box,0"
    new = f"{heading}\n192.0.2.61,BC:24:11:00:00:01,,0,4102444800,1,0,0,box,0"
    files = {"/etc/kea/kea-dhcp4.conf": conf, "/var/lib/kea/kea-leases4.csv.2": old}
    for text, held in ((heading, True), (new, False)):
        files["/var/lib/kea/kea-leases4.csv"] = text
        facts = served("kea-dhcp4", files)
        assert facts is not None
        (lease,) = facts.leases.value or ()
        assert (lease.mac, lease.held_at(0.0)) == ("bc:24:11:00:00:01", held)


LIBVIRT = "dnsmasq --conf-file=/var/lib/libvirt/dnsmasq/nat.conf --leasefile-ro"
LXC = "dnsmasq --conf-file=/dev/null --pid-file=/run/lxc/dnsmasq.pid -F 10.0.3.2,10.0.3.99"
HOLE, LAB, BROKEN = "pihole-FTL", "dnsmasq -C /etc/lab.conf", "dnsmasq -C /etc/broken.conf"
SEVERAL = {
    "/var/lib/libvirt/dnsmasq/nat.conf": "dhcp-range=203.0.113.2,203.0.113.99",
    "/etc/pihole/dnsmasq.conf": f"{POOL}\ndhcp-host=bc:24:11:00:00:01,192.0.2.61",
    "/etc/lab.conf": "dhcp-range=198.51.100.10,198.51.100.99",
    "/etc/broken.conf": "dhcp-host=bc:24",
}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("commands", "addresses", "pools"),
    [
        ([LIBVIRT, HOLE], ["192.0.2.2"], {"192.0.2.100"}),
        ([HOLE, LIBVIRT], ["192.0.2.2"], {"192.0.2.100"}),
        ([LIBVIRT, LXC, HOLE], [], {"192.0.2.100"}),
        ([LIBVIRT, HOLE], ["10.9.9.9"], {"192.0.2.100"}),
        ([HOLE, LIBVIRT], ["203.0.113.1"], {"203.0.113.2"}),
        ([LAB, BROKEN, HOLE], ["192.0.2.2"], {"192.0.2.100"}),
        ([LAB, HOLE], ["192.0.2.2", "198.51.100.1"], {"192.0.2.100", "198.51.100.10"}),
        (["dhcpd -6 -cf /etc/dhcp/dhcpd6.conf", HOLE], [], {"192.0.2.100"}),
    ],
)
def test_of_several_servers_the_declared_ones_count(
    commands: list[str], addresses: list[str], pools: set[str]
) -> None:
    facts = served_by(commands, SEVERAL, addresses=addresses)
    assert facts is not None
    assert {it.first for it in facts.ranges.value or ()} == pools
    assert bool(facts.configured_host_entries.value) == ("192.0.2.100" in pools)


def test_no_other_server_stands_in_for_one_that_is_off_or_unreadable() -> None:
    assert served_by([LIBVIRT], SEVERAL, addresses=["192.0.2.2"]) is None
    facts = served_by([LAB, BROKEN], SEVERAL, addresses=["192.0.2.2"])
    assert facts is not None
    assert "/etc/broken.conf line 1" in str(facts.configured_host_entries.error)


def kea(settings: dict[str, object]) -> dict[str, str]:
    return {"/etc/kea/kea-dhcp4.conf": json.dumps({"Dhcp4": settings})}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("command", "directory"),
    [
        ("/usr/sbin/kea-dhcp4", "/var/lib/kea"),
        ("/usr/local/sbin/kea-dhcp4", "/usr/local/var/lib/kea"),
        ("A=b 'KEA_DHCP_DATA_DIR=/my data' kea-dhcp4 -d", "/my data"),
    ],
)
def test_a_bare_lease_file_is_in_the_data_directory_of_kea(command: str, directory: str) -> None:
    rows = "address,hwaddr,valid_lifetime,expire,hostname,state\n192.0.2.61,,60,4102444800,box,0"
    files = kea({"lease-database": {"name": "v4.csv"}}) | {f"{directory}/v4.csv": rows}
    facts = served(command, files)
    assert facts is not None
    assert [lease.address for lease in facts.leases.value or ()] == ["192.0.2.61"]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("command", "files", "reason"),
    [
        ("kea-dhcp4", kea({"lease-database": {"name": "v4.csv"}}), "is not in /var/lib/kea"),
        ("kea-dhcp4", kea({"lease-database": {"persist": False}}), "persist: false"),
        (LIBVIRT, SEVERAL, "leasefile-ro"),
        (f"{LAB} -9", SEVERAL, "leasefile-ro"),
    ],
)
def test_leases_that_are_elsewhere_are_unknown(
    command: str, files: dict[str, str], reason: str
) -> None:
    facts = served(command, files)
    assert facts is not None
    assert reason in str(facts.leases.error)


SUBNETS = {"subnet4": [{"subnet": "192.0.2.0/24"}]}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("command", "files", "lease_s"),
    [
        (LAB, SEVERAL, 3600),
        (f"{LAB} -F 192.0.2.10,192.0.2.20,5m", SEVERAL, 3600),
        ("dnsmasq -F 192.0.2.10,192.0.2.20,5m", {}, 300),
        ("kea-dhcp4", kea({**SUBNETS}), 7200),
        ("kea-dhcp4", kea({"valid-lifetime": 60, "shared-networks": [SUBNETS]}), 60),
        ("kea-dhcp4", kea({"shared-networks": [{"valid-lifetime": 900, **SUBNETS}]}), 900),
    ],
)
def test_a_lease_time_is_inherited_or_the_default(
    command: str, files: dict[str, str], lease_s: int
) -> None:
    facts = served(command, files)
    assert facts is not None
    assert facts.lease_s.value == lease_s
