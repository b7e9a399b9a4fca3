"""What a backup says of its guest, read by the code that asks the API."""

from typing import Any

import pytest

from blackstart.drivers.proxmox.backups import ProxmoxBackupConfigReader
from blackstart.errors import Rejected
from tests.support.copies.archives import archived_guest

GIB = 1 << 30
MACHINE = """\
#A note of its owner%3A memory: 1
agent: 1
boot: order=scsi0
cipassword: secret
efidisk0: local-lvm:vm-100-disk-0,efitype=4m,size=4M
hostpci0: 0000:01:00.0
ide2: local:iso/debian.iso,media=cdrom,size=600M
memory: 4096
name: web
net0: virtio=BC:24:11:00:00:01,bridge=vmbr0
scsi0: local-lvm:vm-100-disk-1,size=32G
scsi1: local-lvm:vm-100-disk-2,backup=0,size=500G
scsi2: /dev/disk/by-id/ata-X,backup=0,size=8T
serial0: socket
usb0: spice
#qmdump#map:efidisk0:drive-efidisk0:local-lvm:raw:
#qmdump#map:scsi0:drive-scsi0:local-lvm:raw:

[before]
memory: 9999
"""
CONTAINER = """\
hostname: files
memory: 512
mp0: local-lvm:vm-101-disk-1,mp=/data,backup=1,size=8G
mp1: local-lvm:vm-101-disk-2,mp=/cache,size=100G
mp2: /srv/media,mp=/media
rootfs: local-lvm:vm-101-disk-0,size=1.5G
lxc.mount.entry: /srv/x srv/x none bind 0 0
"""


class Api:
    """The one question, answered from a dictionary."""

    def __init__(self, answers: dict[str, Any]) -> None:
        self.answers = answers
        self.asked: list[str] = []

    def get(self, path: str, *, volume: str) -> Any:
        self.asked.append(path)
        answer = self.answers[volume]
        if isinstance(answer, Exception):
            raise answer
        return answer


def test_a_virtual_machine_has_the_disks_that_were_saved() -> None:
    found = archived_guest(MACHINE)
    assert found.drives == ("efidisk0", "scsi0")
    assert found.max_disk_bytes == 32 * GIB + (4 << 20)
    assert found.max_memory_bytes("qemu") == 4 * GIB
    assert found.options_to_remove == ("hostpci0", "scsi1", "scsi2")
    assert "cipassword" not in found.config


def test_a_container_has_its_root_and_what_its_owner_has_saved() -> None:
    found = archived_guest(CONTAINER)
    assert found.backed_up_disk_keys == ("mp0", "rootfs")
    assert found.max_disk_bytes == int(109.5 * GIB), "a restore creates mp1 too, empty"
    assert found.options_to_remove == ("lxc.mount.entry", "mp1", "mp2")


def test_a_disk_without_a_size_is_no_disk_of_no_size() -> None:
    assert archived_guest(MACHINE.replace(",size=32G", "")).max_disk_bytes is None


def test_each_backup_is_opened_by_itself() -> None:
    api = Api({"a": MACHINE, "b": Rejected("500 cut off"), "c": None, "d": "\n"})
    found = ProxmoxBackupConfigReader(api)({key: ("pve1", key) for key in api.answers})  # type: ignore[arg-type]
    assert found["a"].known
    assert found["b"].error == "500 cut off"
    assert "expected a configuration" in (found["c"].error or "")
    assert "is empty" in (found["d"].error or "")
    assert set(api.asked) == {"nodes/pve1/vzdump/extractconfig"}


def test_nothing_to_open() -> None:
    assert ProxmoxBackupConfigReader(Api({}))({}) == {}  # type: ignore[arg-type]


@pytest.mark.parametrize("text", ["", "[before]\nmemory: 1\n", "#only a note\n"])
def test_a_backup_without_a_configuration_is_refused(text: str) -> None:
    with pytest.raises(Rejected):
        archived_guest(text)
