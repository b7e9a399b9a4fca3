"""Which nodes may have guests, and through which libvirt connection."""

import pytest

from blackstart.errors import InventoryError
from blackstart.loader.inventory import parse
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.hypervisors.guest_tools import find_tool, hypervisor
from tests.support.drills.command_line import run

SITE = """\
site: home
domain: home.arpa
nodes:
  server: {{address: 192.0.2.10, {node}}}
guests:
  web: {{node: server, address: 192.0.2.20, mac: "52:54:00:00:00:01", {guest}}}
"""
SUPPORTED = "one of proxmox, libvirt, incus"


def site(node, guest=""):
    return SITE.format(node=node, guest=guest)


@pytest.mark.parametrize("scheme", ["qemu", "qemu+unix"])
def test_nas_may_have_guests_behind_another_socket(scheme):
    node = f"role: nas, api: libvirt, libvirt_uri: '{scheme}:///system?socket=/run/kvm/sock'"
    tool = guest_id_and_tool(parse(site(node), "site"), "web").tool
    assert find_tool(tool.name) == tool
    assert tool.start == "virsh --connect 'qemu+unix:///system?socket=/run/kvm/sock' start {id}"


@pytest.mark.parametrize(
    "uri", ["qemu+ssh://other/system", "qemu:///system?socket=/a;reboot", "qemu:///system?socket=a"]
)
def test_remote_or_unsafe_uri_is_rejected(uri):
    with pytest.raises(InventoryError, match="not a local connection of libvirt"):
        parse(site(f"api: libvirt, libvirt_uri: '{uri}'"), "site")


@pytest.mark.parametrize(
    ("node", "guest"), [("role: hypervisor", ""), ("role: nas", "vmid: 100, kind: qemu")]
)
def test_guest_of_a_node_without_api_names_the_supported_hypervisors(node, guest):
    with pytest.raises(InventoryError, match=SUPPORTED) as raised:
        parse(site(node, guest), "site")
    assert len(raised.value.problems) == 1


def test_guest_with_a_vmid_still_loads_without_api_but_gets_a_warning(tmp_path):
    (tmp_path / "site.yaml").write_text(site("role: hypervisor", "vmid: 100, kind: qemu"))
    result = run(tmp_path, "blackstart", "inventory", "check", "site.yaml")
    assert result.code == 0
    assert SUPPORTED in result.said


@pytest.mark.parametrize("driver", ["qemu", "lxc"])
def test_either_libvirt_driver_may_be_at_another_socket(driver):
    (tool,) = hypervisor("libvirt", f"{driver}:///system?socket=/run/sock").tools
    assert (tool.kind, find_tool(tool.name)) == (driver, tool)
    assert f"{driver}+unix:///system?socket=/run/sock" in tool.start


@pytest.mark.extended
def test_nas_with_guests_passes_its_simulated_drills(tmp_path):
    uri = "qemu+unix:///system?socket=/run/truenas_libvirt/libvirt-sock"
    (tmp_path / "site.yaml").write_text(site(f"role: nas, api: libvirt, libvirt_uri: '{uri}'"))
    drills = "test_node_reboot or test_guest_reboot or test_guest_stop"
    result = run(
        tmp_path, "blackstart", "drill", "--simulated", "--inventory", "site.yaml", "-k", drills
    )
    assert result.code == 0, result.said
