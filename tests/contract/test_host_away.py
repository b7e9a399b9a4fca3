"""``verify`` of a cluster of which one node is away: one cause, with everything behind it."""

import json
from collections import Counter
from pathlib import Path

import pytest

from tests.support.sites.loopback_site import LOCAL, half_a_cluster, host
from tests.support.vendors.pve_site import LOOPBACK
from tests.support.vendors.recording_servers import blackstart, full_token

pytestmark = pytest.mark.integration

GUESTS = 3
HEIGHT, WIDTH = 24, 80


def test_a_node_that_is_away_is_one_line(tmp_path: Path, pve_secrets: Path) -> None:
    home = tmp_path / "home"
    home.mkdir()
    with (
        half_a_cluster(tmp_path, pve_secrets, GUESTS) as node,
        host(tmp_path / "machine", 1, LOCAL) as machine,
    ):
        document = {
            **{"site": "lab", "domain": "lab.test", "ssh": machine.access},
            "proxmox": {
                "token": "env:PVE_TOKEN",
                "port": int(node.base_url.rpartition(":")[2]),
                "ca": f"file:{pve_secrets / 'ca.crt'}",
            },
            "nodes": {
                name: {"address": LOOPBACK[name], "api": "proxmox"} for name in ("pve1", "pve2")
            },
            "guests": {
                f"vm{vmid}": {
                    **{"node": "pve1" if vmid < 100 + GUESTS else "pve2", "vmid": vmid},
                    **{"kind": "qemu", "address": f"10.98.0.{vmid}"},
                    "mac": f"bc:24:11:00:00:{vmid:02x}",
                }
                for vmid in range(100, 100 + 2 * GUESTS)
            },
        }
        (home / "lab.yaml").write_text(json.dumps(document))
        words = ("verify", "--inventory", "lab.yaml", "--json", "out.json")
        done = blackstart(home, *words, token=full_token(pve_secrets))
    print(done.stdout, done.stderr)
    said = done.stdout.splitlines()
    (line,) = (text for text in said if "pve2 does not answer (ssh: connection refused): " in text)
    found = json.loads((home / "out.json").read_text())["findings"]
    behind = Counter(
        item["verdict"] for item in found if item.get("because", {}).get("name") == "pve2"
    )
    assert behind["unproven"] > 80
    assert f": 1 check failed, {behind['unproven']} unproven" in line
    about = [item for item in found if item["target"] == "pve2" and item["verdict"] != "pass"]
    # Its power is what its owner has to see to, away or not.
    assert {item["because"]["name"] for item in about} == {"pve2", "power"}
    assert sum(-(-len(text) // WIDTH) for text in said) < HEIGHT
