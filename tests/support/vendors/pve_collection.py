"""Collect facts from the Proxmox VE stand-in, and record the requests."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from blackstart.drivers.proxmox.api import ProxmoxApiClient, parse_token
from blackstart.drivers.proxmox.snapshot import ProxmoxFactsReader
from blackstart.drivers.time import SystemClock
from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts
from blackstart.practice.rack.standins.pve.shipping import FULL_TOKEN
from tests.support.vendors.pve_client import Api
from tests.support.vendors.pve_node import COROSYNC
from tests.support.vendors.pve_site import SiteNode, members_file

VM = """\
agent: 1
bios: ovmf
boot: order=scsi0
efidisk0: local:100/vm-100-disk-0.raw,efitype=4m,size=528K
hostpci0: mapping=gpu
memory: 256
name: web
onboot: 1
scsi0: local:100/vm-100-disk-1.raw,size=1G

[PENDING]
memory: 512
"""
CT = "hostname: dns2\nmp0: /srv/media,mp=/media\nrootfs: local:103/vm-103-disk-0.raw,size=1G\n"
TEMPLATE = "name: golden\ntemplate: 1\nscsi0: local:104/base-104-disk-0.raw,size=1G\n"
JOBS = "vzdump: nightly\n\tschedule 01:30\n\tall 1\n\tenabled 1\n\tstorage local\n"
STORES = """\
dir: local
\tpath {store}
\tcontent images,rootdir,iso,snippets,backup

nfs: media
\tserver nas1.rack.test
\texport /export
\tcontent iso
\tdisable 1
"""


class Asking(ProxmoxApiClient):
    """Our client, which remembers what it asked."""

    def __init__(self, *words: Any, **named: Any) -> None:
        super().__init__(*words, **named)
        self.asked: list[tuple[str, dict[str, Any]]] = []

    def get(self, path: str, /, **fields: Any) -> Any:
        self.asked.append((path, fields))
        return super().get(path, **fields)

    def post(self, path: str, **fields: Any) -> Any:
        raise AssertionError(f"a look changes nothing: POST {path}")


@pytest.fixture
def node(site: SiteNode, api: Api) -> SiteNode:
    """A cluster of which one node is away, with guests of each kind and a template."""
    site.guest(100, VM, running=True)
    site.guest(103, CT, "lxc", running=True)
    site.guest(104, TEMPLATE)
    for name in ("100/vm-100-disk-1.raw", "103/vm-103-disk-0.raw"):
        site.disk(name)
    site.put("storage.cfg", STORES.format(store=site.store))
    site.put("jobs.cfg", JOBS)
    site.put("corosync.conf", COROSYNC)
    site.put(".members", members_file({"pve1": True, "pve2": False}, "pve1"))
    site.measure()
    return site


@pytest.fixture
def client(node: SiteNode, api: Api, pve_secrets: Path) -> Iterator[Any]:
    """Makes clients of it, by token."""
    made: list[Asking] = []

    def make(token: str) -> Asking:
        port = int(node.base_url.rsplit(":", 1)[1])
        made.append(
            Asking(
                {"pve1": "127.0.0.1"},
                token=parse_token(token),
                ca=pve_secrets / "ca.crt",
                port=port,
            )
        )
        return made[-1]

    yield make
    for each in made:
        each.close()


def look(api: ProxmoxApiClient) -> ProxmoxFacts:
    return ProxmoxFactsReader(api, SystemClock())()


def full(client: Any, secrets: Path) -> Asking:
    made: Asking = client(f"{FULL_TOKEN}={(secrets / 'pve-token').read_text().strip()}")
    return made
