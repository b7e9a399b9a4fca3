"""A simulated router and server, and a scripted command that reboots one of them."""

from contextlib import suppress
from dataclasses import replace

import yaml

from blackstart import default_invariants, reboot, renew_leases_from
from blackstart.drills.engine import Drill, DrillFailed, DrillUnproven
from blackstart.loader.inventory import parse
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.summary import stored_summary
from blackstart.reports.drill.terminal import brief_result_lines
from tests.support.drills.harness import Harness
from tests.support.sites.simulated import site_of

CONSENT = {"until": "2099-12-31"}
BMC = {"url": "https://10.0.0.41", "system": "1", "user": "ops", "password": "env:BMC"}
COMMAND = {"reboot_command": {"run": "ssh router reboot"}, "may_break": {"reboot": CONSENT}}


def inventory_of(router=COMMAND, client=None, **sections):
    document = {
        "site": "home",
        "domain": "home.test",
        "hold": "5s",
        "nodes": {
            "router": {"address": "10.0.0.1", "ssh": "none", "boot_budget": "2m", **router},
            "server": {"address": "10.0.0.10", "role": "host", **(client or {})},
        },
        "dhcp": {"lan": {"address": "10.0.0.1", "interface": "eth0"}},
        "dns": {
            "servers": {"lan": {"address": "10.0.0.1"}},
            "names": {"server.home.test": {"addresses": ["10.0.0.10"]}},
        },
        **sections,
    }
    return parse(yaml.safe_dump(document), "home.yaml")


def harness_of(root, inventory=None, **failures):
    world = SimulatedSiteState(inventory or inventory_of(), SimulatedFailures(**failures))
    return Harness(root, world, site_of(world))


def run(harness, fault=None, name="one", **options):
    drill = harness.drill(name, attended=True)
    drill = Drill(harness.site, replace(drill.options, **options), harness.watcher)
    inventory = harness.world.inventory
    fault = fault or reboot("router")
    renewals = renew_leases_from(inventory, fault.target)
    with suppress(DrillFailed, DrillUnproven), drill.fault(fault, *renewals):
        drill.recovers(*default_invariants(inventory))
    return harness.verdict(name)


def output(harness):
    directory = harness.drills / "one"
    return " ".join(" ".join(brief_result_lines(stored_summary(directory), directory)).split())


def proof(harness):
    return harness.journal().of("fault.active")[0].data["proof"]


class ScriptedCommand:
    """A command that ends with ``result`` after ``runs_s``, or never; ``effect`` has a delay."""

    def __init__(self, harness, result, effect=None, delay_s=0.0, runs_s=0.0):
        self.result = result
        self.is_terminated = False
        self._runs_s = runs_s
        self._clock = harness.world.clock
        self._effect = effect
        self._delay_s = delay_s
        harness.given = replace(harness.given, start_reboot_command=self._start)

    def _start(self, node):
        due_at = self._clock.now + self._delay_s
        self._ends_at = self._clock.now + self._runs_s

        def run_effect():
            if self._effect and self._clock.now >= due_at:
                effect = self._effect
                self._effect = None
                effect()

        self._clock.on_tick.append(run_effect)
        return self

    def wait(self, timeout_s):
        return self.result if self._clock.now >= self._ends_at else None

    def partial_output(self):
        return ["Really reboot? [y/N] ", ""]

    def terminate(self, grace_s):
        self.is_terminated = True
        return True


def silence(world, seconds, *nodes):
    for node in nodes:
        world.nodes[node].up_at = world.clock.now + seconds
