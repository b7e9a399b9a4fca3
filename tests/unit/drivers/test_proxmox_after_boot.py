"""Reading a Proxmox VE node just after its boot, before pvestatd has reported any guest."""

import pytest

from blackstart.drivers.proxmox.snapshot import ProxmoxFactsReader
from blackstart.drivers.proxmox.survey import list_guests, read_guests
from blackstart.drivers.time import SystemClock
from blackstart.errors import Rejected
from blackstart.model.repairs.proxmox_privileges import PRIVILEGES

CONFIGS = {
    ("qemu", 100): {"name": "router"},
    ("qemu", 101): {},
    ("lxc", 200): {"hostname": "web"},
    ("qemu", 900): {"name": "base", "template": 1},
}
RESOURCES = [
    {"type": "node", "node": "pve1", "status": "unknown"},
    *({"type": kind, "vmid": vmid, "node": "pve1", "status": "unknown"} for kind, vmid in CONFIGS),
]


class BootedNode:
    who, nodes = "root@pam", ("pve1",)

    def __init__(self, last_start="OK"):
        self.last_start = last_start

    def get(self, path, /, **fields):
        match path.split("/"):
            case ["cluster", "resources"]:
                return RESOURCES
            case ["cluster", "status"]:
                return [{"type": "node", "name": "pve1", "online": 1, "local": 1}]
            case ["access", "permissions"] if fields:
                return {fields["path"]: dict.fromkeys(PRIVILEGES, 1)}
            case [_, _, kind, vmid, "config"]:
                return CONFIGS[kind, int(vmid)]
            case [_, _, "tasks"] if (fields["vmid"], fields["typefilter"]) == (200, "vzstart"):
                return [{"starttime": 1, "status": self.last_start}]
        raise Rejected("501 not implemented")


def test_names_and_templates_come_from_the_configuration():
    guests = read_guests(BootedNode(), list_guests(RESOURCES)[0])
    assert [guest.name for guest in guests] == ["router", "VM 101", "web"]


def test_snapshot_marks_templates():
    facts = ProxmoxFactsReader(BootedNode(), SystemClock())()
    assert [row.vmid for row in facts.guests.value if row.template] == [900]
    assert "qemu/900" not in facts.next_start_configs


@pytest.mark.parametrize(
    ("status", "error"),
    [("OK", ""), ("WARNINGS: 1", ""), ("CT 200 already running", ""), ("no disk", "no disk")],
)
def test_snapshot_has_the_error_of_a_failed_start(status, error):
    facts = ProxmoxFactsReader(BootedNode(status), SystemClock())()
    assert facts.next_start_configs["lxc/200"].start_error.value == error
