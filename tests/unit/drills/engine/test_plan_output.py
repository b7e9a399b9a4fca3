"""A drill lists only what goes down."""

from blackstart.drills.faults.reboot import reboot
from tests.support.sites.power_outage_site import Bench, whole


def test_stopped_guest_is_not_listed_as_going_down(tmp_path):
    inventory = whole()
    update = {"running": False, "vmid": 199, "mac": "bc:24:11:00:00:99", "ssh": False}
    spare = inventory.guests["box"].model_copy(update=update)
    inventory = inventory.model_copy(update={"guests": {**inventory.guests, "spare": spare}})
    bench = Bench(tmp_path, inventory=inventory)
    bench.run(reboot("a1"))
    assert "blast radius: a1, dns1, box" in bench.notes
