"""From an inventory to its probes."""

from pathlib import Path
from typing import Any

import pytest

from blackstart.errors import UsageError
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.site.inventory import Inventory
from blackstart.observe.probes.dhcp import DhcpProbe
from blackstart.observe.probes.dns import DnsProbe
from blackstart.observe.probes.http import HttpProbe
from blackstart.observe.probes.icmp import IcmpProbe
from blackstart.observe.probes.mount import MountProbe
from blackstart.observe.probes.plan import probes_for
from tests.support.hosts.local_runner import ScriptedRunner
from tests.support.servers.loopback import certificate


def inventory(**changes: Any) -> Inventory:
    guest = {"kind": "lxc", "node": "pve1"}
    sections: dict[str, Any] = {
        "site": "home",
        "domain": "home.test",
        "nodes": {
            "pve1": {"address": "10.0.0.1", "boot_budget": "4m"},
            "nas": {"address": "10.0.0.2", "role": "nas"},
        },
        "guests": {
            "maas": {**guest, "vmid": 101, "address": "10.0.0.53", "mac": "bc:24:11:00:00:01"},
            "off1": {
                **guest,
                "vmid": 102,
                "address": "10.0.0.60",
                "mac": "bc:24:11:00:00:02",
                "running": False,
            },
        },
        "dns": {
            "servers": {
                "maas": {"address": "10.0.0.53", "guest": "maas"},
                "again": {"address": "10.0.0.53"},
            },
            "names": {"app.home.test": {"addresses": ["10.0.0.80"]}},
        },
        "dhcp": {
            "maas": {"address": "10.0.0.53", "interface": "eno1", "guest": "maas"},
            "spare": {"address": "10.0.0.54", "interface": "eno1"},
        },
        "services": {
            "web": {"http": "https://10.0.0.60/", "ca": "file:/ca.pem", "guest": "maas"},
            "k8s": {"tcp": "10.0.0.71:6443"},
        },
        "mounts": {
            "vms": {"host": "pve1", "path": "/mnt/vms", "server": "nas", "export": "/vms"},
            "media": {
                "host": "maas",
                "path": "/srv/media",
                "server": "nas",
                "export": "/media",
                "budget": "90s",
            },
            "never": {"host": "off1", "path": "/mnt/x", "server": "nas", "export": "/x"},
        },
        "probing": {"rate_hz": 10, "timeout": "2s"},
    }
    return Inventory.model_validate({**sections, **changes})


NOT_READ = ScriptedRunner({})


@pytest.fixture
def ca(tmp_path: Path) -> Path:
    return certificate(tmp_path, "ca")[0]


def test_probes_are_created_for_all_inventory_entries_except_those_declared_off(ca: Path) -> None:
    asked: list[str] = []

    def resolve_path(reference: str) -> Path:
        asked.append(reference)
        return ca

    probes = probes_for(inventory(), resolve_path, NOT_READ)
    assert [(probe.name, probe.subject) for probe in probes] == [
        ("icmp pve1", "node/pve1"),
        ("icmp nas", "node/nas"),
        ("icmp maas", "guest/maas"),
        ("dns maas", "dns/maas"),
        ("dns again", "dns/again"),
        ("dhcp maas", "dhcp/maas"),
        ("dhcp spare", "dhcp/spare"),
        ("http web", "service/web"),
        ("tcp k8s", "service/k8s"),
        ("mount vms", "mount/vms"),
        ("mount media", "mount/media"),
    ]
    assert asked == ["file:/ca.pem"]
    assert all(probe.timeout_s == 2.0 for probe in probes if probe.kind not in {"mount", "dhcp"})


def test_probes_of_one_server_share_a_rate_limit_and_icmp_probes_share_a_socket(ca: Path) -> None:
    probes = probes_for(inventory(), lambda _: ca, NOT_READ)
    rates = [probe.max_rate_hz for probe in probes if isinstance(probe, DnsProbe)]
    assert rates == [2.5, 2.5]
    rates = [probe.max_rate_hz for probe in probes if isinstance(probe, DhcpProbe)]
    assert rates == [0.1, 0.1]
    assert len({id(probe.sockets) for probe in probes if isinstance(probe, IcmpProbe)}) == 1


def test_https_probe_without_a_configured_ca_still_verifies_certificates() -> None:
    plain = {"web": {"http": "https://example.test/"}}
    (probe,) = (
        probe
        for probe in probes_for(inventory(services=plain), Path, NOT_READ)
        if isinstance(probe, HttpProbe)
    )
    assert probe.tls.verify_mode.name == "CERT_REQUIRED"


@pytest.mark.parametrize(
    ("changes", "port"),
    [({}, 22), ({"ssh": {"port": 2200}}, 2200)],
)
def test_tcp_service_on_an_ssh_port_raises_a_usage_error(
    changes: dict[str, Any], port: int
) -> None:
    services = {"shell": {"tcp": f"10.0.0.71:{port}"}}
    with pytest.raises(UsageError, match=r"tcp shell: .*ssh port"):
        probes_for(inventory(services=services, **changes), Path, NOT_READ)


def test_each_probe_target_has_a_parent_and_a_recovery_time_limit(ca: Path) -> None:
    found = {item.name: item for item in subjects_of(inventory())}
    assert set(found) == {
        *(probe.subject for probe in probes_for(inventory(), lambda _: ca, NOT_READ)),
    }
    assert found["guest/maas"].under == "node/pve1"
    assert found["dns/maas"].under == "guest/maas"
    assert found["service/k8s"].under is None
    assert found["node/pve1"].budget_s == 240.0
    assert found["mount/vms"].under == "node/pve1"
    assert (found["mount/media"].under, found["mount/media"].budget_s) == ("guest/maas", 90.0)


def test_mount_probes_of_one_host_share_a_rate_limit() -> None:
    """Ten dead mounts must not start ten times the processes, nor fill the connection."""
    mount = {"host": "pve1", "server": "nas", "export": "/vms"}
    mounts = {f"m{number}": {**mount, "path": f"/mnt/{number}"} for number in range(4)}
    mounts["other"] = {"host": "maas", "server": "nas", "path": "/srv", "export": "/vms"}
    probes = [
        probe
        for probe in probes_for(inventory(mounts=mounts, services={}), Path, NOT_READ)
        if isinstance(probe, MountProbe)
    ]
    assert [probe.max_rate_hz for probe in probes] == [0.25, 0.25, 0.25, 0.25, 1.0]


def test_mounts_of_emulated_hosts_are_probed_less_often(ca: Path) -> None:
    probes = probes_for(inventory(rack="pve"), lambda _: ca, NOT_READ)
    assert [probe.max_rate_hz for probe in probes if isinstance(probe, MountProbe)] == [0.2, 0.2]


def test_host_behind_a_forwarded_local_port_is_probed_over_ssh() -> None:
    site = Inventory.model_validate(
        {"site": "home", "domain": "home.test", "nodes": {"vm": {"address": "127.0.0.1"}}}
    )
    (probe,) = probes_for(site, Path, NOT_READ)
    assert (probe.subject, probe.kind) == ("node/vm", "ssh")
