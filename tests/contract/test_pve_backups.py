"""What a backup says of its guest: our driver asks the stand-in, which reads an archive."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.copies.rehearsal.model import BackedUpGuest
from blackstart.drivers.proxmox.api import ProxmoxApiClient, parse_token
from blackstart.drivers.proxmox.backups import ProxmoxBackupConfigReader, ProxmoxBackupLister
from blackstart.drivers.time import SystemClock
from blackstart.practice.rack.standins.pve.shipping import FULL_TOKEN
from tests.support.servers.app_server import Served
from tests.support.vendors.pve_backups import CT, VM, archived
from tests.support.vendors.pve_client import Api
from tests.support.vendors.pve_node import COROSYNC, auditor
from tests.support.vendors.pve_schema import Schema, violations
from tests.support.vendors.pve_site import SiteNode, members_file

PATH = "/nodes/pve1/vzdump/extractconfig"
GIB = 1 << 30


@pytest.fixture
def archives(site: SiteNode) -> dict[str, str]:
    """A backup of a virtual machine and one of a container."""
    stores = f"dir: local\n\tpath {site.store}\n\tcontent images,backup\n"
    site.put("storage.cfg", stores)
    return {
        "web": archived(site, "qemu", 100, VM),
        "dns2": archived(site, "lxc", 103, CT),
    }


@pytest.fixture
def ours(server: Served, pve_secrets: Path) -> Iterator[ProxmoxApiClient]:
    """Our client, connected to the node."""
    token = parse_token(f"{FULL_TOKEN}={(pve_secrets / 'pve-token').read_text().strip()}")
    ca = pve_secrets / "ca.crt"
    ours = ProxmoxApiClient({"pve1": "127.0.0.1"}, token=token, ca=ca, port=server.port)
    yield ours
    ours.close()


@pytest.fixture
def look(ours: ProxmoxApiClient) -> ProxmoxBackupConfigReader:
    return ProxmoxBackupConfigReader(ours)


def test_every_backup_on_a_store_is_listed(
    ours: ProxmoxApiClient, archives: dict[str, str], site: SiteNode
) -> None:
    site.put("corosync.conf", COROSYNC)
    site.put(".members", members_file({"pve1": True, "pve2": False}, "pve1"))
    found = ProxmoxBackupLister(ours, SystemClock())()
    assert "pve1/local" in found, found
    listed = found["pve1/local"].value or ()
    backups = {volume.volid: volume.vmid for volume in listed if volume.content == "backup"}
    assert backups == {archives["web"]: 100, archives["dns2"]: 103}


def test_each_backup_tells_what_its_copy_takes(
    look: ProxmoxBackupConfigReader, archives: dict[str, str]
) -> None:
    found = look({guest: ("pve1", volid) for guest, volid in archives.items()})
    web, dns2 = found["web"].value, found["dns2"].value
    assert web is not None
    assert dns2 is not None
    web, dns2 = BackedUpGuest(**dict(web)), BackedUpGuest(**dict(dns2))
    assert (web.drives, web.max_disk_bytes) == (("efidisk0", "scsi0"), GIB + 528 * 1024)
    assert (dns2.backed_up_disk_keys, dns2.max_disk_bytes, dns2.max_memory_bytes("lxc")) == (
        ("rootfs",),
        2 * GIB,
        128 << 20,
    )


def test_a_backup_that_was_cut_off_cannot_be_opened(
    look: ProxmoxBackupConfigReader, archives: dict[str, str], site: SiteNode
) -> None:
    for volid, size in ((archives["web"], 0), (archives["dns2"], 60)):
        with (site.store / "dump" / volid.rpartition("/")[2]).open("r+b") as stream:
            stream.truncate(size)
    found = look({guest: ("pve1", volid) for guest, volid in archives.items()})
    assert all("unable to extract" in (seen.error or "") for seen in found.values()), found


def test_the_answer_is_the_vendors(
    api: Api, archives: dict[str, str], vendor: dict[tuple[str, str], Schema]
) -> None:
    answer = api.data("GET", PATH, volume=archives["web"])
    schema = vendor["GET", PATH.replace("pve1", "{node}")]["returns"]
    assert list(violations(schema, answer)) == []


def test_it_takes_both_privileges(site: SiteNode, api: Api, archives: dict[str, str]) -> None:
    """``Datastore.AllocateSpace`` on the store, and ``VM.Backup`` on the guest."""
    blind = auditor(site, api, "/vms:Look")
    refused = blind.call("GET", PATH, volume=archives["web"])
    assert refused.status_code == 403
    users = site.etc_pve / "user.cfg"
    users.write_text(f"{users.read_text()}role:Space:Datastore.AllocateSpace:\n")
    users.write_text(f"{users.read_text()}acl:1:/storage/local:look@pve:Space:\n")
    assert "memory: 256" in blind.data("GET", PATH, volume=archives["web"])


def test_a_backup_that_is_not_there(api: Api, archives: dict[str, str]) -> None:
    gone = archives["web"].replace("100", "999")
    answer = api.call("GET", PATH, volume=gone)
    assert (answer.status_code, answer.reason) == (500, f"volume '{gone}' does not exist")
