"""How a guest is named to its hypervisor, in an inventory with both kinds of nodes."""

import re

import pytest

from blackstart.errors import InventoryError
from blackstart.loader.inventory import parse
from blackstart.model.hosts.oom import killed_guest
from blackstart.model.hypervisors.guest_ids import (
    find_declared_guest,
    guest_id_and_tool,
    matches_kernel_log_id,
    name_of_oom_killed_guest,
    proxmox_cluster_members,
)
from blackstart.model.hypervisors.guest_tools import GuestId
from blackstart.plugin.targets import guests_checked

BOTH = """\
site: lab
domain: lab.test
proxmox: {token: env:TOKEN}
nodes:
  pve1: {address: 192.0.2.11, api: proxmox}
  pve2: {address: 192.0.2.12, api: proxmox}
  kvm1: {address: 192.0.2.13, api: libvirt}
  kvm2: {address: 192.0.2.14, api: libvirt}
guests:
  one: {vmid: 101, kind: lxc, node: pve1, address: 192.0.2.61, mac: "bc:24:11:00:00:01"}
  web: {node: kvm1, address: 192.0.2.62, mac: "52:54:00:00:00:02"}
  old: {node: kvm2, domain: my_old.vm, address: 192.0.2.63, mac: "52:54:00:00:00:03"}
"""


def test_guest_id_is_a_vmid_on_a_proxmox_node_and_a_domain_name_on_a_libvirt_node() -> None:
    site = parse(BOTH, "home.yaml")
    assert [str(guest_id_and_tool(site, name)) for name in site.guests] == [
        *("pct 101", "virsh web", "virsh my_old.vm"),
    ]
    assert proxmox_cluster_members(site) == ("pve1", "pve2")


def test_guest_lookup_matches_a_vmid_cluster_wide_but_a_libvirt_domain_only_on_its_host() -> None:
    site = parse(BOTH, "home.yaml")
    assert find_declared_guest(site, "pve2", 101) == "one"
    assert find_declared_guest(site, "kvm1", "web") == "web"
    assert find_declared_guest(site, "kvm2", "web") is None
    assert find_declared_guest(site, "kvm1", 101) is None


@pytest.mark.parametrize("driver", ["qemu", "lxc"])
@pytest.mark.parametrize("dash", [r"\x2d", r"\x5cx2d"])
def test_oom_killed_libvirt_domain_is_identified_by_its_cgroup(dash: str, driver: str) -> None:
    """Without what no host name may have; systemd and /dev/kmsg write a dash their own way."""
    group = f"/machine.slice/machine-{driver}{dash}7{dash}myold.vm.scope/libvirt/emulator"
    killed = killed_guest(f"oom-kill:constraint=NONE,global_oom,task_memcg={group},task=kvm,pid=1")
    assert killed == "myold.vm"
    assert name_of_oom_killed_guest(parse(BOTH, "home.yaml"), "kvm2", killed) == "old"
    assert name_of_oom_killed_guest(parse(BOTH, "home.yaml"), "kvm1", killed) == "guest myold.vm"


@pytest.mark.parametrize(
    ("killed", "own", "same"),
    [
        (101, 101, True),
        (101, 102, False),
        ("a-b", "a--b", True),
        ("ab", "a_b", True),
        ("a", "b", False),
    ],
)
def test_guest_name_in_the_kernel_log_matches_despite_dropped_dashes_and_underscores(
    killed: GuestId, own: GuestId, same: bool
) -> None:
    assert matches_kernel_log_id(killed, own) is same


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        (
            "domain: my_old.vm",
            "domain: my old vm",
            "is not a supported libvirt domain name; write its UUID",
        ),
        ("domain: my_old.vm", "domain: '7'", "is not a supported libvirt domain name"),
        ("  web:", '  "7":', "'7' is a number, which virsh"),
        ("node: kvm2", "node: kvm1", None),
        ("{node: kvm2, domain: my_old.vm", "{node: kvm1, domain: web", "the same domain kvm1/web"),
        ("14, api: libvirt", "14, ssh: none, api: libvirt", "works over ssh"),
    ],
)
def test_inventory_with_an_invalid_or_duplicate_libvirt_domain_is_rejected_with_the_reason(
    old: str, new: str, said: str | None
) -> None:
    assert old in BOTH
    if said is None:
        parse(BOTH.replace(old, new), "home.yaml")
        return
    with pytest.raises(InventoryError, match=re.escape(said)):
        parse(BOTH.replace(old, new), "home.yaml")


def test_proxmox_api_checks_target_only_proxmox_guests() -> None:
    site = parse(BOTH, "home.yaml")
    assert guests_checked(site, ["guest", "proxmox"]) == ["one"]
    assert guests_checked(site, ["guest", "facts"]) == ["one", "web", "old"]
