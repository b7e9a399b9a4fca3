"""The ``power-history`` fault: the rack's UPS plays an outage sequence, and real NUT reacts to it.

Only the rack has a UPS that accepts commands. It receives the whole sequence at once, plays it
without the harness, and then switches on any machine that stayed off, even if the harness is gone.
The outcome is predicted from the hosts' configuration before anything is changed.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial

from blackstart.drills.faults.base import (
    BACK_ON_BY,
    POWER_ON_ERRORS,
    PREDICTIONS,
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    FinalFaultConfirmation,
    poll_until_proven,
)
from blackstart.drills.faults.cold_start import manual_power_on_command, nodes_storage_last
from blackstart.drills.faults.reboot import read_boot
from blackstart.drills.preconditions.power import advice_for
from blackstart.drivers.base import EmulatedUpsControl, SiteDrivers
from blackstart.drivers.timeouts import observe
from blackstart.errors import Rejected, scenario_error
from blackstart.model.faults.practice_ups import (
    EmulatedUpsSettings,
    PowerSequenceProgress,
    PowerSequenceRequest,
)
from blackstart.model.outages.power_history import (
    PowerEvent,
    PowerSequenceResult,
    check_history,
    describe_power_history,
)
from blackstart.model.outages.subjects import subject
from blackstart.model.site.hosting import node_of
from blackstart.pace import paced
lazy from blackstart.model.repairs.display import fix_lines
lazy from blackstart.predict.power.setup import build_power_setup
lazy from blackstart.predict.power.simulate import play
lazy from blackstart.predict.power.topology import PowerSetup

NOT_THE_RACK = (
    "the fault power-history only runs on the rack (the practice cluster), because "
    "blackstart never sends commands to your UPS. "
    "Use `blackstart power` to simulate outages of your site, or the fault ups-shutdown on a node"
)
NOTICE_S = paced(15.0)
"""The extra time that a busy machine may need, beyond its timers, to start its shutdown."""
ANSWER_S = paced(30.0)


@dataclass(frozen=True, slots=True)
class PowerSequenceFault:
    """A fault that plays the outage sequence ``history`` on the whole site ``target``."""

    target: str
    history: tuple[PowerEvent, ...] = ()

    @property
    def name(self) -> str:
        """Return ``power-history``, the fault name to which every machine must consent."""
        return "power-history"

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Read the hosts' NUT configuration and predict the outcome. Raises ``DriverError``."""
        inventory, machines = site.inventory, nodes_storage_last(site.inventory)
        if (phase := _rack_ups(site).outage_progress().phase) != "idle":
            raise Rejected(
                f"the rack's UPS is still {phase} after an earlier drill on the "
                "practice cluster; try again later"
            )
        policies = {
            host: observe(f"BMC of {host}", partial(site.power.restore_policy, host))
            for host in machines
        }
        setup = build_power_setup(inventory, (site.host_power or site.host_boots)(), policies)
        try:
            predicted = play(setup, self.history)
        except ValueError as error:
            raise Rejected(f"{describe_power_history(self.history)}: {error}") from error
        boot_s = max(node.boot_budget for node in inventory.nodes.values())
        quiet_s = _longest_delay_s(setup) + NOTICE_S
        order = PowerSequenceRequest(
            history=self.history,
            traits=_ups_behaviour(setup),
            quiet_s=quiet_s,
            bound_s=max(it.at_s for it in predicted.changes) + quiet_s + boot_s,
            restore_after_s=inventory.dead_man,
        )
        stopped = {it.who for it in predicted.changes}
        mounts = (
            subject("mount", name)
            for name, mount in inventory.mounts.items()
            if node_of(inventory, mount.server) in stopped
        )
        return FaultPlan(
            fault=self.name,
            target=self.target,
            reversibility=FaultReversibility.REVERSIBLE,
            blast_radius=(*machines, *inventory.guests, *mounts),
            manual_undo_commands=tuple(
                manual_power_on_command(inventory, host) for host in reversed(machines)
            ),
            needs_out_of_band=True,
            nodes_down=machines,
            consent_required_from=machines,
            parameters={
                "order": order.model_dump(mode="json"),
                "lost": sorted(predicted.lost),
                "unproven": sorted(predicted.unproven),
                PREDICTIONS: [
                    f"outage sequence: {describe_power_history(self.history)}",
                    *_prediction_lines(predicted),
                ],
                "boot_budget_s": boot_s,
                BACK_ON_BY: dict.fromkeys(machines, "timer"),
                POWER_ON_ERRORS: {},
            },
        )

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Send the whole outage sequence to the UPS."""
        _rack_ups(site).start_outage(PowerSequenceRequest.model_validate(plan.parameters["order"]))

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait until the sequence has ended, and check that every step ran and NUT reacted.

        A machine that stays off is a valid result, even if the site never reached a steady state.
        """

        def check_sequence_ended() -> FaultConfirmation:
            course = _rack_ups(site).outage_progress()
            if course.phase == "playing":
                return FaultConfirmation(False, _format_state_changes(course))
            if course.unplayed:
                missed = f"the step '{course.unplayed[0]}' never happened"
                return FinalFaultConfirmation(False, f"{missed}; {_format_state_changes(course)}")
            if not course.ended:
                return FinalFaultConfirmation(False, "the UPS has no record of the outage sequence")
            story = "; ".join(filter(None, [_format_state_changes(course), course.trouble]))
            if course.machines_cut_without_shutdown and not course.lost:
                silent = ", ".join(course.machines_cut_without_shutdown)
                return FinalFaultConfirmation(
                    False, f"{silent} lost power before any shutdown began; {story}"
                )
            return FinalFaultConfirmation(bool(course.lost) or not course.trouble, story)

        bound_s = plan.parameters["order"]["bound_s"] + ANSWER_S
        late = f"the outage sequence did not finish within {bound_s:.0f} s"
        return poll_until_proven(site, check_sequence_ended, bound_s=bound_s, otherwise=late)

    def prove_lasting(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Always succeed, because a finished sequence cannot be reverted early."""
        return FaultConfirmation(True, "the outage sequence ran to its end")

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Check that every machine came back by itself, and compare that with the prediction."""
        course = _rack_ups(site).outage_progress()
        lost = course.lost
        predicted, unproven = plan.parameters["lost"], plan.parameters["unproven"]
        surprises = sorted(set(lost).symmetric_difference(predicted).difference(unproven))
        score = f"wrong prediction for {', '.join(surprises)}" if surprises else "as predicted"
        if not surprises and unproven:
            score = f"no prediction for {', '.join(unproven)}"
        if course.machines_cut_before_halt:
            score += (
                f"; lost power before shutting down: {', '.join(course.machines_cut_before_halt)}"
            )
        if lost:
            return FaultConfirmation(False, f"{', '.join(sorted(lost))} stayed off ({score})")
        return FaultConfirmation(True, f"every machine came back by itself ({score})")

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """End the sequence; the UPS clears a forced shutdown and switches on any machine that is
        off.
        """
        _rack_ups(site).end_outage()

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait until the UPS is idle and on mains power, and every machine has finished booting."""
        booted: set[str] = set()

        def check_power_restored() -> FaultConfirmation:
            course = _rack_ups(site).outage_progress()
            if course.phase != "idle":
                return FaultConfirmation(False, f"the UPS is {course.phase}")
            for host in (it for it in plan.nodes_down if it not in booted):
                if not (seen := _wait_for_boot(site, host)).holds:
                    return seen
                booted.add(host)
            for supply in site.inventory.supplies.values():
                status = site.circumstances.ups_status(supply.host, supply.name)
                if advice_for(status.value or ""):
                    return FaultConfirmation(
                        False, f"{status.source}: {status.value or status.error}"
                    )
            helped = ", ".join(course.switched_on)
            by_hand = f"; had to be switched on afterwards: {helped}" if helped else ""
            return FaultConfirmation(
                True, f"the UPS is on mains power, and every machine has booted{by_hand}"
            )

        bound_s = 2 * plan.parameters["boot_budget_s"]
        late = f"the machines did not recover within {bound_s:.0f} s"
        return poll_until_proven(site, check_power_restored, bound_s=bound_s, otherwise=late)


def _wait_for_boot(site: SiteDrivers, host: str) -> FaultConfirmation:
    def check_boot_finished() -> FaultConfirmation:
        seen = read_boot(site, host)
        return FaultConfirmation(
            seen.has_finished_booting, f"{host}: systemd state is {seen.state}"
        )

    return poll_until_proven(site, check_boot_finished, bound_s=ANSWER_S, host=host)


def _rack_ups(site: SiteDrivers) -> EmulatedUpsControl:
    if site.ups is None:
        raise Rejected(NOT_THE_RACK)
    return site.ups


def _ups_behaviour(setup: PowerSetup) -> EmulatedUpsSettings:
    """Return the behaviour that the rack's UPS must emulate, from its driver and the inventory."""
    if len(setup.supplies) != 1:
        raise Rejected(
            f"the rack has one UPS, not {len(setup.supplies)}; correct `power:` in the "
            "practice cluster's inventory"
        )
    (supply,) = setup.supplies.values()
    facts = {name: getattr(supply, name) for name in EmulatedUpsSettings.model_fields}
    if unknown := [f"{it.source}: {it.error}" for it in facts.values() if not it.known]:
        raise Rejected(f"cannot simulate the UPS {supply.name}: {'; '.join(unknown)}")
    return EmulatedUpsSettings(**{name: it.value for name, it in facts.items()})


def _longest_delay_s(setup: PowerSetup) -> float:
    """Return the longest delay between a power event and a UPS monitor's shutdown of its host."""
    delays = [0.0]
    for monitor in (it.monitor for it in setup.machines.values() if it.monitor is not None):
        waits = [monitor.alert_poll_s, monitor.host_sync_s, monitor.final_delay_s]
        waits += [timer.after_s for timer in monitor.timers if not timer.cancelled]
        delays.append(sum(it.value or 0.0 for it in waits))
    return max(delays)


def _prediction_lines(predicted: PowerSequenceResult) -> Iterator[str]:
    for name, loss in sorted(predicted.lost.items()):
        yield f"predicted to stay off: {name}: {loss.why}"
    for fix in dict.fromkeys(loss.fix for loss in predicted.lost.values()):
        yield from fix_lines(fix, "")
    yield from (f"no prediction for {name}: {why}" for name, why in predicted.unproven.items())
    if not predicted.lost and not predicted.unproven:
        yield "prediction: no machine stays off"


def _format_state_changes(course: PowerSequenceProgress) -> str:
    return ", ".join(f"{it.at_s:.0f} s {it.who} {it.state}" for it in course.changes)


def play_power_events(site: str, *history: PowerEvent) -> PowerSequenceFault:
    """Play an outage sequence on the rack's UPS.

    The steps are ``mains_failure_event``, ``battery_low_event`` and ``mains_return_event``.
    Raises ``ScenarioError`` if they are in an impossible order.
    """
    if not all(isinstance(step, PowerEvent) for step in history):
        raise scenario_error(
            "play_power_events takes one step per argument, such as mains_failure_event()"
        )
    try:
        check_history(history)
    except ValueError as error:
        raise scenario_error(f"play_power_events: {error}") from error
    return PowerSequenceFault(site, history)
