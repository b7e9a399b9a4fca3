"""A host's network is changed only while its management controller answers."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import pytest

from blackstart.copies.rehearsal.faults import restore_and_start_guests
from blackstart.copies.rehearsal.model import RestoreBatch
from blackstart.drills.faults.base import Fault
from blackstart.drills.faults.custom import custom_fault
from blackstart.drills.faults.service import restart_service
from blackstart.drills.safety.guard import SafetyGuardContext
from blackstart.model.faults import table
from blackstart.model.faults.network_changes import changes_network
from tests.support.drills.fault_families import copies
from tests.support.drills.guard_inputs import answer, at, refusal, request_for
from tests.support.guards.refusal_cases import Dead
from tests.support.hosts.scripted_runner import scripted
from tests.support.sites.inventories import small_site

OFF = "bridge vlan del dev eno1 vid 100"


@pytest.fixture(autouse=True)
def _as_before() -> Iterator[None]:
    with patch.dict(table._own):
        yield


def asked(drills: Path, fault: Fault) -> SafetyGuardContext:
    """A healthy site, of which this fault is to be made."""
    site, _ = scripted({"InvocationID": "one", "": 0})
    return replace(request_for(drills), plan=fault.plan(site))


def vlan_off(target: str) -> Fault:
    back = "bridge vlan add dev eno1 vid 100"
    return custom_fault("vlan-off", inject=OFF, active_if="true", undo=back, undone_if="true")(
        target
    )


def test_network_fault_on_a_node_requires_a_responding_bmc(tmp_path: Path) -> None:
    request = asked(tmp_path, vlan_off("a1"))
    assert answer("out-of-band", request).refusal is None
    dead = refusal("out-of-band", at(request, power=Dead(request.site.power.world)))  # type: ignore[attr-defined]
    assert "the BMC of a1 could not be read" in dead
    nodes = {
        name: node.model_copy(update={"out_of_band": None, "ipmi": None})
        for name, node in small_site().nodes.items()
    }
    none = small_site().model_copy(update={"nodes": nodes})
    bare = replace(request_for(tmp_path / "bare", inventory=none, cut=False), plan=request.plan)
    assert refusal("out-of-band", bare) == (
        "a1 declares no BMC (`out_of_band:` or `ipmi:`); "
        "a BMC is the only way in if the network of a1 is cut. "
        "If you can reach its console, pass --waive out-of-band=REASON"
    )


@pytest.mark.parametrize(
    ("given", "needed"),
    [({}, False), ({"cuts_network": True}, True), ({"undo": "ifreload -a"}, True)],
)
def test_custom_fault_requires_a_bmc_only_if_its_command_or_undo_changes_the_network(
    given: dict[str, object], needed: bool
) -> None:
    lines = {"inject": "/root/cut", "active_if": "true", "undo": "/root/fix", "undone_if": "true"}
    plan = custom_fault("cut", **lines | given)("a1").plan(scripted({"": 0})[0])
    assert plan.needs_out_of_band is needed


def test_network_fault_in_a_guest_does_not_require_a_bmc(tmp_path: Path) -> None:
    assert (
        answer("out-of-band", asked(tmp_path, vlan_off("box"))).because
        == "this fault needs no BMC or power switch"
    )


def test_backup_restore_rehearsal_does_not_require_a_bmc(tmp_path: Path) -> None:
    request = asked(
        tmp_path, restore_and_start_guests(RestoreBatch(host="a1", copies=copies("box")))
    )
    assert answer("out-of-band", request).because == "this fault needs no BMC or power switch"


def test_service_restart_requires_a_bmc_only_for_a_network_service(tmp_path: Path) -> None:
    site, _ = scripted({"": "ActiveState=active\nInvocationID=one"})
    network = restart_service("a1", "systemd-networkd.service").plan(site)
    docker = restart_service("a1", "docker.service").plan(site)
    assert (network.needs_out_of_band, docker.needs_out_of_band) == (True, False)


@pytest.mark.parametrize(
    "line",
    [
        OFF,
        "sh -c 'ip link set br0 down'",
        "ip -4 addr flush dev br0",
        "true; ifdown br0",
        "netplan apply",
        "tc qdisc add dev eno1 root netem loss 99%",
        "/sbin/tc -s filter replace dev eno1 ingress matchall action drop",
        "tc -batch /root/loss",
        "ifconfig eth0 down",
        "route del default",
        "ethtool -s eno1 speed 10",
        "dhclient -v -r eth0",
        "systemctl stop cron dhcpcd",
        "nmcli connection modify br0 bridge.vlan-filtering no",
        "systemctl restart 'networking.service'",
        "systemctl stop --no-block NetworkManager",
        "service networking stop",
        "/etc/init.d/networking restart",
        "invoke-rc.d --force networking force-reload",
        "ip l s eno1 down",
        "ip lin se dev eno1 down",
        "ip -f inet a f dev eno1",
        "ip ro d default",
        "ip 'link' \"set\" eno1 down",
        "bridge v d dev eno1 vid 100",
        "tc q r dev eno1 root netem loss 99%",
        "nmcli -w 5 con do lan",
        "nmcli r all off",
        "systemctl --now mask systemd-networkd.socket",
        "systemctl -s KILL kill NetworkManager",
        "systemctl isolate rescue.target",
        "ifconfig eth0 0",
        "modprobe -r e1000e",
        "pkill -9 dhclient",
        "wg-quick down wg0",
        "ovs-vsctl del-port vmbr0 eno1",
        "echo 1 > /sys/class/net/eno1/device/remove",
    ],
)
def test_commands_like_ifdown_and_netplan_apply_are_detected_as_network_changes(line: str) -> None:
    assert changes_network(line)


@pytest.mark.parametrize(
    "line",
    [
        "ip addr show",
        "ip -j link",
        "ip -br address",
        "tc -s qdisc show dev eno1",
        "ifconfig eth0",
        "ethtool -S eno1",
        "systemctl stop cron; echo network",
        "bridge vlan show",
        "systemctl stop rsyslog.service",
        "systemctl restart NetworkManager-dispatcher.service",
        "systemctl is-active systemd-networkd.service",
        "nmcli connection show",
        "nft add table inet blackstart",
        "docker network disconnect web box",
        "ip a s",
        "ip l sh eno1",
        "ip r g 192.0.2.1",
        "bridge v s",
        "nmcli d s",
        "service networking status",
        "service cron stop",
        "systemctl disable networking",
        "modprobe -r usb_storage",
        "cat /sys/class/net/eno1/carrier",
    ],
)
def test_read_only_commands_like_ip_addr_show_are_not_detected_as_network_changes(
    line: str,
) -> None:
    assert not changes_network(line)
