"""An inventory with only the nodes and a root login: guests are judged all the same.

One guest loses its autostart and the other its disk. The tests run in order, and the last one
repairs what the previous one has broken.
"""

import pytest
from ruamel.yaml import YAML

from blackstart.loader.inventory import load
from blackstart.practice.rack.topology import QUICK
from tests.rack.verify_commands import VERIFY_S, Decided, typed
from tests.support.rack.command import eventually, on, rack, slowness
from tests.support.rack.docker_guest import NODE
from tests.support.rack.drills import DrillRoom
from tests.support.rack.small_sites import quick_inventory

DISKS, LOST = "/srv/local/vz/images/110", "/srv/local/lost"
ABOUT_GUESTS = ("proxmox", "guests", "dns", "dhcp", "maas", "compose", "services")

pytestmark = pytest.mark.topology("quick")


@pytest.fixture(scope="module")
def inventory(tmp_path_factory):
    """The rack's inventory without an API, a token or guests."""
    file = quick_inventory(tmp_path_factory.mktemp("home"))
    yaml = YAML()
    document = yaml.load(file)
    for key in ABOUT_GUESTS:
        del document[key]
    del document["nodes"][NODE]["api"]
    yaml.dump(document, file)
    return file


def verify(inventory):
    output = inventory.with_name("decision.json")
    words = ("--inventory", str(inventory), "--before", f"reboot:{NODE}", "--json", str(output))
    done = typed("verify", *words, within_s=2 * VERIFY_S * slowness(), at=inventory.parent)
    return done.code, Decided.of(output)


def test_discover_finds_all_proxmox_guests_over_ssh_without_an_api_token(tmp_path, secrets):
    host = f"--host=root@{QUICK.machine(NODE).address}"
    login = (f"--ssh-key={secrets / 'id_ed25519'}", f"--known-hosts={secrets / 'known_hosts'}")
    words = ("discover", host, *login, "-o", "site.yaml")
    assert typed(*words, within_s=VERIFY_S * slowness(), at=tmp_path, inside=True).code == 0
    found = load(tmp_path / "site.yaml")
    assert found.proxmox.token is None
    assert {it.vmid for it in found.guests.values()} == {it.vmid for it in QUICK.guests}


def test_misconfigured_guests_make_verify_no_go_and_the_drill_fail(inventory, tmp_path):
    on(NODE, f"qm set 102 --onboot 0 && mv {DISKS} {LOST}")
    code, decided = verify(inventory)
    broken = {("guest_starts_with_its_node", "maas"), ("every_volume_is_on_its_store", "docker1")}
    assert (code, decided.decision) == (1, "no-go")
    assert broken <= decided.keys("fail")
    (tmp_path / "refused").mkdir()
    refused = DrillRoom(tmp_path / "refused", inventory, waivers=()).run("test_node_reboot", NODE)
    assert (refused.exit_code, "guest_starts_with_its_node" in refused.terminal) == (3, True)
    told = DrillRoom(tmp_path, inventory).run("test_node_reboot", NODE)
    assert (told.exit_code, told.summary["verdict"]) == (1, "fail")
    lost = {it["path"] for it in told.summary["differences"] if it["after"] == "does not run"}
    assert lost == {f"undeclared/{NODE}/110", f"undeclared/{NODE}/102"}


def test_verify_and_the_node_reboot_drill_pass_after_guest_autostart_and_disks_are_restored(
    inventory, tmp_path
):
    on(NODE, f"qm set 102 --onboot 1 && {{ [ ! -e {LOST} ] || mv {LOST} {DISKS}; }}")
    on(NODE, "qm start 102; qm start 110; true", timeout=240)
    for guest in ("maas", "docker1"):
        eventually(lambda name=guest: has_booted(name), 300)
    code, decided = verify(inventory)
    assert (code, decided.decision) == (0, "go"), decided.told(decided.keys("unproven"))
    assert ("every_volume_is_on_its_store", "docker1") in decided.holding()
    told = DrillRoom(tmp_path, inventory, waivers=()).run("test_node_reboot", NODE)
    assert (told.exit_code, told.summary["verdict"]) == (0, "pass")


def has_booted(guest):
    state = rack("ssh", guest, "--", "systemctl is-system-running", check=False).stdout
    return state.strip() in ("running", "degraded")
