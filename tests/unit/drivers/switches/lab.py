"""Power drills on a simulated site whose nodes have power switches and no BMC."""

from dataclasses import replace
from itertools import count

from blackstart.drills.engine import Drill
from blackstart.drills.engine.recover import LeftoverFaultReverter
from blackstart.drills.invariants import default_invariants
from blackstart.drills.safety.journal import read
from blackstart.drills.safety.open_faults import open_faults
from blackstart.drills.safety.options import DrillOptions
from blackstart.drivers.power import PowerDriverSelector
from blackstart.model.site.consent_entry import Consent
from blackstart.model.site.power_switch import PowerSwitch
from blackstart.practice.simulation.drivers import SimulatedPowerDriver
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.switches import SimulatedOutletDriver
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.sites.power_outage_site import whole
from tests.support.sites.simulated import site_of

SHELLY = {"shelly": {"address": "10.0.0.40"}}
FENCE = {"fence": {"agent": "fence_apc", "options": {"ip": "10.0.0.41"}}}
BY_HAND = {"by_hand": True}


def switched_inventory(switch, bmcs=()):
    """Return the site with this switch on every node, and a BMC only on the nodes in ``bmcs``."""
    inventory = whole()
    reset = {"hard-reset": Consent.model_validate({"until": "2099-12-31"})}
    nodes = {
        name: node.model_copy(
            update={
                "power_switch": PowerSwitch.model_validate(switch) if switch else None,
                "out_of_band": node.out_of_band if name in bmcs else None,
                "may_break": node.may_break | reset,
            }
        )
        for name, node in inventory.nodes.items()
    }
    return inventory.model_copy(update={"nodes": nodes})


class Lab:
    """Runs drills one after another in one world. Keywords are the world's failure modes."""

    def __init__(self, root, switch=SHELLY, *, inventory=None, **lies):
        self.root, self.notes, self._numbers = root, [], count(1)
        self.world = SimulatedSiteState(
            inventory or switched_inventory(switch), SimulatedFailures(**lies)
        )
        self.site = site_of(self.world)

    def use_switch(self, driver):
        """Replace the simulated switch of one node."""
        others = (
            SimulatedOutletDriver(self.world, it) for it in self.world.nodes if it != driver.node
        )
        power = PowerDriverSelector([SimulatedPowerDriver(self.world)], [driver, *others])
        self.site = replace(self.site, power=power)

    def note(self, text):
        self.notes.append(text)

    def phase_begin(self, *_):
        pass

    phase_end = drill_end = phase_begin

    def run(self, fault, *, attended=True):
        drills = self.root / "drills"
        self.directory = drills / f"{next(self._numbers):02}"
        terms = DrillOptions(
            "test", 600.0, "lab", self.directory, drills, self.root / "leases", attended=attended
        )
        drill = Drill(self.site, terms, self)
        with drill.fault(fault):
            drill.recovers(*default_invariants(drill.inventory))

    def recover(self):
        return LeftoverFaultReverter(
            self.site, self.root / "drills", self.root / "leases", self.note
        ).run()

    def step(self, name):
        return read(self.directory / "journal.jsonl").of(name)[-1].data

    def sent(self, command):
        return [host for host, sent in self.world.commands if sent == command]

    @property
    def open_faults(self):
        return open_faults(self.root / "drills", "lab")

    @property
    def nodes_down(self):
        return [name for name in self.world.nodes if not self.world.node_up(name)]
