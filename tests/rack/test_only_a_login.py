"""An inventory with only the nodes and a root login: guests are judged all the same.

One guest of pve2 loses its autostart and another one its disk. The tests run in order, and the
second one repairs what the first has broken. Each reboots pve2 once.
"""

from __future__ import annotations

from datetime import date

import pytest
from ruamel.yaml import YAML

from blackstart.loader.inventory import load
from blackstart.practice.rack.topology import PVE
from tests.rack.verify_commands import VERIFY_S, Decided, as_new, typed
from tests.support.rack.command import eventually, on, rack, slowness
from tests.support.rack.drills import INVENTORY, DrillRoom

__all__ = ["as_new"]

NODE = "pve2"
DISKS, LOST = "/srv/local/vz/images/116", "/srv/local/lost"
ABOUT_GUESTS = (
    *("proxmox", "guests", "mounts", "dns", "dhcp", "maas", "k3s", "compose", "services"),
    *("certificates", "never_down", "virtual_addresses", "restores", "backups"),
)

pytestmark = pytest.mark.timeout(3600)


@pytest.fixture(scope="module")
def inventory(tmp_path_factory):
    """The rack's inventory without an API, a token, guests or mounts."""
    return write_nodes_only(tmp_path_factory.mktemp("home") / "nodes.yaml")


def write_nodes_only(file):
    yaml = YAML()
    document = yaml.load(INVENTORY.read_text())
    for key in ABOUT_GUESTS:
        document.pop(key, None)
    for node in document["nodes"].values():
        node.pop("api", None)
        node.pop("may_break", None)
    document["nodes"][NODE]["may_break"] = {"reboot": {"until": date(2099, 12, 31)}}
    yaml.dump(document, file)
    return file


def verify(inventory):
    output = inventory.with_name("decision.json")
    words = ("--inventory", str(inventory), "--before", f"reboot:{NODE}", "--json", str(output))
    done = typed("verify", *words, within_s=2 * VERIFY_S * slowness(), at=inventory.parent)
    return done.code, Decided.of(output)


def test_discover_finds_all_proxmox_guests_over_ssh_without_an_api_token(tmp_path, secrets):
    hosts = (f"--host=root@{PVE.machine(name).address}" for name in ("pve1", "pve2"))
    login = (f"--ssh-key={secrets / 'id_ed25519'}", f"--known-hosts={secrets / 'known_hosts'}")
    words = ("discover", *hosts, *login, "-o", "site.yaml")
    assert typed(*words, within_s=VERIFY_S * slowness(), at=tmp_path, inside=True).code == 0
    found = load(tmp_path / "site.yaml")
    assert found.proxmox.token is None
    assert {it.vmid for it in found.guests.values()} == {it.vmid for it in PVE.guests}


def test_misconfigured_guests_make_verify_no_go_and_the_drill_fail(inventory, tmp_path):
    on(NODE, f"pct set 120 --onboot 0 && mv {DISKS} {LOST}")
    code, decided = verify(inventory)
    broken = {("guest_starts_with_its_node", "app1"), ("every_volume_is_on_its_store", "k3s3")}
    assert (code, decided.decision) == (1, "no-go")
    assert broken <= decided.keys("fail")
    told = DrillRoom(tmp_path, inventory).run("test_node_reboot", NODE)
    assert (told.exit_code, told.summary["verdict"]) == (1, "fail")
    lost = {it["path"] for it in told.summary["differences"] if it["after"] == "does not run"}
    assert lost == {f"undeclared/{NODE}/116", f"undeclared/{NODE}/120"}


def test_verify_and_the_node_reboot_drill_pass_after_guest_autostart_and_disks_are_restored(
    inventory, tmp_path
):
    on(NODE, f"pct set 120 --onboot 1 && {{ [ ! -e {LOST} ] || mv {LOST} {DISKS}; }}")
    on(NODE, "pct start 120; qm start 116; true", timeout=240)
    for guest in ("app1", "k3s3"):
        eventually(lambda name=guest: has_booted(name), 300)
    code, decided = verify(inventory)
    assert (code, decided.decision) == (0, "go"), decided.told(decided.keys("unproven"))
    assert ("every_volume_is_on_its_store", "k3s3") in decided.holding()
    told = DrillRoom(tmp_path, inventory).run("test_node_reboot", NODE)
    assert (told.exit_code, told.summary["verdict"]) == (0, "pass")


def has_booted(guest):
    state = rack("ssh", guest, "--", "systemctl is-system-running", check=False).stdout
    return state.strip() in ("running", "degraded")
