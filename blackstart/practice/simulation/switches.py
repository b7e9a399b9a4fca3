"""Power switches in a simulated world. No command, fence agent or terminal is used."""

import math

from blackstart.drivers.base import BackOn, PowerState
from blackstart.drivers.switches.base import PowerOutletDriver
from blackstart.errors import Rejected, Unreachable
from blackstart.model.snapshots.readiness import PowerOnSetting
lazy from blackstart.practice.simulation.world import SimulatedSiteState


class SimulatedOutletDriver(PowerOutletDriver):
    """A node's power switch, with the failure modes that its world declares."""

    kind = "simulated"

    def __init__(self, world: SimulatedSiteState, node: str) -> None:
        super().__init__(node, f"the simulated power switch of {node}")
        self._world = world

    def outlet_identity(self) -> str:
        self._require_reachable()
        return f"simulated {self.node}"

    def state(self, host: str) -> PowerState:
        self._require_reachable()
        return "off" if self._world.clock.now < self._world.outlet_on_at.get(host, 0.0) else "on"

    def back_on_by(self, host: str) -> BackOn:
        restorer = self._world.lies.back_on_by.get(host, "timer" if self._is_plug else "command")
        if restorer == "nothing":
            raise Rejected(f"{self.label} cannot restore the power")
        return restorer

    def power_on_setting(self) -> PowerOnSetting | None:
        setting = PowerOnSetting(switches_on=True, setting="the simulation assumes that", fix="")
        return setting if self._is_plug else None

    @property
    def _is_plug(self) -> bool:
        declared = self._world.inventory.nodes[self.node].power_switch
        return declared is not None and declared.kind in ("shelly", "tasmota")

    def off_for(self, host: str, seconds: float) -> None:
        self._cut(math.inf if host in self._world.lies.forgets_timer else seconds)

    def off(self, host: str) -> None:  # noqa: ARG002
        self._cut(math.inf)

    def power_on(self, host: str) -> None:
        world, was_off = self._world, self.state(host) == "off"
        world.commands.append((host, "power on"))
        if was_off:
            world.outlet_on_at[host] = world.clock.now
            for node in filter(self._starts_with_power, self._fed_nodes()):
                world.schedule_boot(node, world.clock.now)

    def _cut(self, seconds: float) -> None:
        world = self._world
        self._require_reachable()
        world.commands.append((self.node, "power off"))
        if world.lies.power_swallowed or self.node in world.lies.swallows:
            return
        world.outlet_on_at[self.node] = world.clock.now + seconds
        for node in self._fed_nodes():
            world.restart(node, seconds if self._starts_with_power(node) else math.inf)

    def _fed_nodes(self) -> tuple[str, ...]:
        return self._world.lies.switch_feeds.get(self.node, (self.node,))

    def _starts_with_power(self, node: str) -> bool:
        return self._world.restore_policy(node) != "AlwaysOff"

    def _require_reachable(self) -> None:
        if self.node in self._world.lies.unreachable_switches:
            raise Unreachable(f"{self.label}: no route to host")
