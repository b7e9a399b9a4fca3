"""Simulate the rack's UPS: ``predict.power.simulate`` computes an outage, and the world follows it.

Like the real one, it continues without blackstart and restores the site by itself.
"""

import math
from dataclasses import dataclass

from blackstart.errors import Rejected
from blackstart.model.faults.practice_ups import PowerSequenceProgress, PowerSequenceRequest
from blackstart.model.outages.power_history import PowerStateChange
from blackstart.practice.simulation.snapshot import host_boot_facts, observed
from blackstart.practice.simulation.world import TICK_S, SimulatedSiteState
lazy from blackstart.predict.power.setup import build_power_setup
lazy from blackstart.predict.power.simulate import play
lazy from blackstart.predict.power.topology import PoweredMachine, PowerSetup


@dataclass
class UpsOutagePlayback:
    """A power outage being played. ``over_at`` and ``restores_at`` are in simulated seconds."""

    waiting: list[PowerStateChange]
    began_at: float
    over_at: float
    restores_at: float
    course: PowerSequenceProgress

    def tick(self, world: SimulatedSiteState) -> None:
        """Apply every event that is due, and restore power once the outage is over."""
        now = world.clock.now
        while self.waiting and self.began_at + self.waiting[0].at_s <= now:
            self._apply_event(world, self.waiting.pop(0))
        if self.course.phase == "playing" and now >= self.over_at:
            last = {change.who: change.state for change in self.course.changes}
            self._update_course(
                phase="over", ended={name: last.get(name, "running") for name in world.nodes}
            )
        if self.course.phase == "over" and now >= self.restores_at:
            down = tuple(name for name, node in world.nodes.items() if node.power_at == math.inf)
            for name in down:
                world.nodes[name].off_at = now
                world.schedule_boot(name, now)
            self._update_course(phase="restoring", switched_on=down)
        if self.course.phase == "restoring" and all(map(world.node_up, world.nodes)):
            self._update_course(phase="idle")

    def end(self, world: SimulatedSiteState) -> None:
        """Drop the remaining events and restore power now."""
        self.waiting.clear()
        self.over_at = self.restores_at = world.clock.now
        self.tick(world)

    def _apply_event(self, world: SimulatedSiteState, change: PowerStateChange) -> None:
        self._update_course(changes=(*self.course.changes, change))
        node = world.nodes.get(change.who)
        if node is None or change.state == "running":
            return
        if node.power_at != math.inf:
            world.restart(change.who, math.inf)
        node.off_at = math.inf if change.state in ("stopping", "waiting") else world.clock.now
        if change.state == "booting":
            world.schedule_boot(change.who, world.clock.now)

    def _update_course(self, **fields: object) -> None:
        self.course = self.course.model_copy(update=fields)


@dataclass
class SimulatedUps:
    """The ``EmulatedUpsControl`` driver of a simulated site."""

    world: SimulatedSiteState

    def outage_progress(self) -> PowerSequenceProgress:
        self.world.clock.sleep(TICK_S)
        outage = self.world.outage
        return PowerSequenceProgress() if outage is None else outage.course

    def start_outage(self, order: PowerSequenceRequest) -> None:
        if (phase := self.outage_progress().phase) != "idle":
            raise Rejected(f"the UPS is still {phase}")
        if self.world.lies.history_swallowed:
            return
        try:
            changes = play(self._true_power_setup(), order.history).changes
        except ValueError as error:
            raise Rejected(
                f"the simulated UPS cannot play this sequence of power events: {error}"
            ) from error
        if unknown := [change.who for change in changes if change.state == "unknown"]:
            raise Rejected(f"the effect of this outage on {', '.join(unknown)} cannot be simulated")
        now = self.world.clock.now
        over_at = now + changes[-1].at_s
        restores_at = over_at + order.restore_after_s
        self.world.outage = UpsOutagePlayback(
            [*changes], now, over_at, restores_at, PowerSequenceProgress(phase="playing")
        )

    def end_outage(self) -> None:
        if self.world.outage is not None:
            self.world.outage.end(self.world)

    def _true_power_setup(self) -> PowerSetup:
        """Return the world's true power setup, which may differ from what a drill can read."""
        world = self.world
        policies = {name: observed(world.restore_policy(name)) for name in world.nodes}
        setup = build_power_setup(world.inventory, host_boot_facts(world), policies)
        machines = {
            name: self._with_simulated_timings(name, it) for name, it in setup.machines.items()
        }
        traits: dict[str, object] = {"waits_for_charge": False}  # the rack's UPS never does
        if world.lies.ups_ignores_cut:
            traits["cycles_on_mains"] = observed(False)
        supplies = {name: it.model_copy(update=traits) for name, it in setup.supplies.items()}
        return setup.model_copy(update={"machines": machines, "supplies": supplies})

    def _with_simulated_timings(self, name: str, machine: PoweredMachine) -> PoweredMachine:
        stop_s = self.world.lies.stops_in.get(
            name, machine.stop_s.value or SimulatedSiteState.STOP_S
        )
        times = {"stop_s": observed(stop_s), "boot_s": observed(self.world.boot_s(name))}
        return machine.model_copy(update=times)
