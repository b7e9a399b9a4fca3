"""A look at a large site with a dead node and a dead NAS: what can be known is known in time."""

import time
from pathlib import Path
from typing import Any

import pytest

from blackstart.drivers.proxmox.api import ProxmoxApiClient, parse_token
from blackstart.drivers.proxmox.snapshot import DEADLINE_S, ProxmoxFactsReader
from blackstart.drivers.time import SystemClock
from blackstart.errors import TimedOut
from blackstart.practice.rack.standins.pve.shipping import FULL_TOKEN
from tests.support.vendors.pve_client import Api
from tests.support.vendors.pve_node import COROSYNC
from tests.support.vendors.pve_site import SiteNode, members_file

pytestmark = pytest.mark.extended

GUESTS = 60
ANSWER_S = 0.05
HANGS_S = 5.0
STORES = """\
dir: local
\tpath {store}
\tcontent images,iso,backup

nfs: media
\tserver 192.0.2.20
\texport /media
\tcontent iso

nfs: backup
\tserver 192.0.2.20
\texport /backup
\tcontent backup
"""


class Slow(ProxmoxApiClient):
    """Each answer takes its time; what looks at every store hangs on the dead ones."""

    def get(self, path: str, /, **fields: Any) -> Any:
        time.sleep(ANSWER_S)
        if path == "nodes/pve1/storage":
            time.sleep(HANGS_S)
            raise TimedOut(f"{path}: no answer within {HANGS_S:g} s")
        return super().get(path, **fields)


def test_sixty_guests_are_known_while_a_node_and_a_nas_are_dead(
    site: SiteNode, api: Api, pve_secrets: Path
) -> None:
    for vmid in range(100, 100 + GUESTS):
        disk = f"{vmid}/vm-{vmid}-disk-0.raw"
        site.guest(vmid, f"name: g{vmid}\nonboot: 1\nscsi0: local:{disk},size=1G\n", running=True)
        site.disk(disk)
    site.put("storage.cfg", STORES.format(store=site.store))
    site.put("corosync.conf", COROSYNC)
    site.put(".members", members_file({"pve1": True, "pve2": False}, "pve1"))
    site.measure()
    token = parse_token(f"{FULL_TOKEN}={(pve_secrets / 'pve-token').read_text().strip()}")
    port = int(site.base_url.rsplit(":", 1)[1])
    client = Slow({"pve1": "127.0.0.1"}, token=token, ca=pve_secrets / "ca.crt", port=port)
    began = time.monotonic()
    found = ProxmoxFactsReader(client, SystemClock())()
    took_s = time.monotonic() - began
    client.close()
    assert len(found.guests.value or ()) == GUESTS
    unread = {
        path: plan for path, plan in found.next_start_configs.items() if not plan.config.known
    }
    assert (len(found.next_start_configs), unread) == (GUESTS, {})
    assert found.backup_jobs.known
    assert found.storages.known
    assert found.hypervisors["pve2"].memory.error == "pve2 is offline"
    assert found.hypervisors["pve1"].memory.known
    assert took_s < DEADLINE_S
