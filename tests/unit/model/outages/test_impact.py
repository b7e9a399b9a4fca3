"""``impact`` counts each guest on the node where it was observed."""

import pickle

import pytest

from blackstart.loader.inventory import parse
from blackstart.model.outages.impact import SimpleDisruptiveOperation, impact, scope_of
from blackstart.model.outages.operation import PlannedOperation
from blackstart.model.site.placement import declared_node, with_placement
from blackstart.model.snapshots.facts import GuestFacts, Observed, SiteFacts, unknown_record

SITE = parse(
    """
site: lab
domain: lab.test
proxmox: {}
nodes:
  a: {address: 192.0.2.1, api: proxmox}
  b: {address: 192.0.2.2, api: proxmox}
guests:
  web: {vmid: 100, kind: lxc, node: a, address: 192.0.2.31, mac: "bc:24:11:00:00:31"}
  old: {vmid: 101, kind: lxc, node: a, address: 192.0.2.32, mac: "bc:24:11:00:00:32",
        running: false}
mounts:
  media: {host: b, path: /mnt/media, server: a, export: /srv/media}
""",
    "the test's inventory",
)
REBOOT_A, REBOOT_B = (PlannedOperation(kind="reboot", node=node) for node in "ab")


def observed(guest, node):
    known = {"node": node, "status": "running"}
    update = {name: Observed(source="api", value=value) for name, value in known.items()}
    facts = unknown_record(GuestFacts, "api", "not read").model_copy(update=update)
    return SiteFacts(taken_at=0, guests={guest: facts})


@pytest.mark.parametrize(
    ("operation", "facts", "hosts"),
    [
        (REBOOT_A, None, ("a", "web")),
        (REBOOT_A, observed("web", "b"), ("a",)),
        (REBOOT_B, observed("web", "b"), ("b", "web")),
        (REBOOT_A, observed("old", "a"), ("a", "web", "old")),
        (PlannedOperation(kind="cold-start"), None, ("a", "b", "web")),
        (SimpleDisruptiveOperation(("a",), ("a", "web")), observed("web", "b"), ("a",)),
        (SimpleDisruptiveOperation((), ("guest/web",)), observed("web", "b"), ("web",)),
    ],
)
def test_guests_go_down_with_their_present_node(operation, facts, hosts):
    assert impact(operation, SITE, facts).hosts == hosts


def test_mount_goes_down_with_its_client_and_its_server():
    assert impact(REBOOT_A, SITE).includes("mount/media")
    assert impact(REBOOT_B, SITE).includes("mount/media")
    assert not impact(SimpleDisruptiveOperation((), ("web",)), SITE).includes("mount/media")


def test_moved_guest_remembers_its_declared_node():
    moved = pickle.loads(pickle.dumps(with_placement(SITE, {"web": "b"})))
    assert (moved.guests["web"].node, declared_node(moved.guests["web"])) == ("b", "a")
    assert "web" in scope_of(REBOOT_B, moved) - scope_of(REBOOT_A, moved)
    assert with_placement(SITE, {"web": "undeclared-node"}) is SITE
