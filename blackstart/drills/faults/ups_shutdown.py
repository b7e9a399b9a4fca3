"""The ``ups-shutdown`` fault: run a node's UPS shutdown command, and measure the shutdown time.

The monitor is not notified and no flag file is written, so the UPS and the other machines are
unaffected. ``ups_shutdown.sh`` refuses if that is not certain, both when planning and just before
it runs the command. The node's BMC switches it on again, and never forces it off.

A node that is off cannot revert anything. It gets a real-time clock wake alarm, but nothing proves
that its firmware honours one, so the ``witness`` guard also requires a person to be present.
"""

import math
import shlex
from contextlib import suppress
from dataclasses import dataclass, field

from blackstart.drills.faults.base import (
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    ShutdownResult,
    manual_command,
    poll_until_proven,
)
from blackstart.drills.faults.reboot import BootStatus, read_boot
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.sections import ShellScriptFile
from blackstart.drivers.time import wait_for
from blackstart.errors import DriverError, Refusal, Rejected, TimedOut, Unreachable, scenario_error
from blackstart.model.values.durations import format_duration
from blackstart.pace import paced
lazy from blackstart.drills.faults.cold_start import manual_power_on_command
lazy from blackstart.drills.faults.moved_nodes import explain_moved_target, with_address_baselines

NAME = "ups-shutdown"
COMMAND = f"sh -s -- {NAME}"
SCRIPT_S = paced(60.0)
WITHIN_S = 600.0
"""The default shutdown timeout; twice the node's ``stop_budget`` applies if that is longer."""
IDLE_S = paced(45.0)
"""With no sign of a shutdown for this long, none is coming; logind may delay one by 30 s."""
LOGIN_EVERY_S = 15.0
"""The pause between logins: a login to a stopping node may hang, which delays polling the BMC."""
SWITCH_EVERY_S = 15.0
"""The pause between power-on commands: a BMC may ignore one just after the node went off."""
ALARM_LATER_S = paced(300.0)
"""Added to the shutdown timeout for the wake alarm, because planning precedes the baseline."""

_SH = ShellScriptFile(__file__)


def shutdown_script(root: str = "") -> str:
    """Return the shell script that runs on the node; ``root`` is prefixed to its file paths."""
    return _SH("script", ROOT=shlex.quote(root))


def _run_script(site: SiteDrivers, node: str, request: str) -> dict[str, str]:
    """Run the script on the node; return its lines keyed by first word. Raises ``DriverError``."""
    result = site.runner.run(
        node, f"{COMMAND} {request}", stdin=shutdown_script(), timeout_s=SCRIPT_S
    )
    if not result.ok:
        raise Rejected(f"{node}: {NAME} {request} failed: {result.describe_failure()}")
    return dict(line.partition(" ")[::2] for line in result.stdout.splitlines())


@dataclass
class _ShutdownWatcher:
    """Polls a node to tell whether its shutdown is merely slow to begin, or is not happening."""

    site: SiteDrivers
    plan: FaultPlan
    since: float | None = None
    """Since when every poll has found the old boot id and no sign of a shutdown."""

    def poll(self) -> tuple[BootStatus, bool]:
        """Return the node's boot state, and whether it stays up. Raises ``DriverError``."""
        since, self.since = self.since, None
        seen = read_boot(self.site, self.plan.target)
        if seen.boot_id != self.plan.state_before["boot_id"] or seen.state == "stopping":
            return seen, False
        if _run_script(self.site, self.plan.target, "look").get("under-way") != "no":
            return seen, False
        now = self.site.clock.monotonic()
        self.since = now if since is None else since
        return seen, now - self.since >= IDLE_S


@dataclass
class UpsShutdownFault:
    """A fault that shuts ``target`` down as its UPS monitor would, within ``within_s`` seconds."""

    target: str
    within_s: float | None = None
    name: str = field(default=NAME, init=False)
    _ordered_at: float = field(default=0.0, init=False)
    _has_alarm: bool = field(default=False, init=False)
    _switched_at: float | None = field(default=None, init=False)

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan the shutdown; raise a non-waivable ``Refusal`` if it could affect others."""
        inventory, node = site.inventory, self.target
        try:
            site.power.back_on_by(node)
        except DriverError as error:
            raise Refusal([f"{NAME}: nothing could switch {node} on again: {error}"]) from error
        answer = _run_script(site, node, "ask")
        if "refused" in answer or "program" not in answer:
            raise Refusal([f"{NAME}: {node}: {answer.get('refused', 'the node gave no answer')}"])
        within_s = self.within_s or max(WITHIN_S, 2 * (inventory.nodes[node].stop_budget or 0.0))
        wake_at = 0
        if answer.get("clock", "").isdecimal():  # some clocks have no seconds in their alarm
            wake_at = 60 * math.ceil((int(answer["clock"]) + within_s + ALARM_LATER_S) / 60)
        plan = FaultPlan(
            fault=NAME,
            target=node,
            reversibility=FaultReversibility.REVERSIBLE,
            blast_radius=(node, *inventory.guests_of(node)),
            manual_undo_commands=(
                manual_power_on_command(inventory, node),
                manual_command(inventory, node, "journalctl -b -1 -n 100 --no-pager"),
            ),
            needs_out_of_band=True,
            nodes_down=(node,),
            parameters={
                "program": answer["program"],
                "within_s": within_s,
                "boot_budget_s": inventory.nodes[node].boot_budget,
                "wake_at": wake_at,
            },
            state_before={"boot_id": read_boot(site, node).boot_id},
        )
        return with_address_baselines(site, plan)

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Check the node again, set the wake alarm and start the shutdown, all in one login."""
        self._ordered_at = site.clock.monotonic()
        try:
            answer = _run_script(site, self.target, f"start {int(plan.parameters['wake_at'])}")
        except Unreachable, TimedOut:  # the shutdown may have ended the login
            return
        if "started" not in answer:
            raise Rejected(f"{self.target} was not shut down: {answer.get('refused', 'no answer')}")
        self._ordered_at, self._has_alarm = site.clock.monotonic(), "alarm" in answer

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait until the BMC reports the node as off, and return the shutdown time or a hang."""
        node, clock, watcher = self.target, site.clock, _ShutdownWatcher(site, plan)
        command = f"the shutdown command of {plan.parameters['program']}"
        no_effect = FaultConfirmation(False, f"{node} is still running after {command}")
        logged_in_at = self._ordered_at

        def check_powered_off() -> FaultConfirmation | None:
            nonlocal logged_in_at
            with suppress(DriverError):  # also for a state between on and off
                if site.power.state(node) == "off":
                    return self._confirm_powered_off(site, command)
            if clock.monotonic() - logged_in_at < LOGIN_EVERY_S:
                return None
            try:
                seen, stays = watcher.poll()
            except DriverError:
                site.runner.forget(node)
                return None
            finally:
                logged_in_at = clock.monotonic()
            if seen.boot_id != plan.state_before["boot_id"]:
                return FaultConfirmation(
                    False, f"{node} rebooted after {command} instead of staying off"
                )
            return no_effect if stays else None

        within_s = float(plan.parameters["within_s"])
        proof = wait_for(clock, check_powered_off, bound_s=within_s)
        if proof is not None:
            return proof
        if watcher.since is not None:
            return no_effect
        try:
            if site.power.state(node) == "off":
                return self._confirm_powered_off(site, command)
        except DriverError as error:
            return FaultConfirmation(
                False, f"could not determine whether {node} powered off: {error}"
            )
        late = f"{node} is still on {format_duration(within_s)} after {command}"
        return ShutdownResult(
            True, f"{late}; check its console to see what it is waiting for", None
        )

    def _confirm_powered_off(self, site: SiteDrivers, command: str) -> FaultConfirmation:
        """Return the ``ShutdownResult`` of a node reported off, unless it accepts a login."""
        stop_s = site.clock.monotonic() - self._ordered_at
        site.runner.forget(self.target)
        with suppress(DriverError):
            read_boot(site, self.target)
            return FaultConfirmation(
                False, f"the BMC reports {self.target} as off, but the node accepts logins"
            )
        alarm = "a wake alarm is set" if self._has_alarm else "blackstart set no wake alarm"
        detail = f"{self.target} was off {format_duration(stop_s)} after {command}; {alarm}"
        return ShutdownResult(True, detail, round(stop_s, 1))

    def prove_lasting(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Check that the node is still off."""
        state = site.power.state(self.target)
        return FaultConfirmation(state == "off", f"the BMC reports {self.target} as {state}")

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Switch the node on if it is off. A node that is still shutting down is left to finish."""
        now, last = site.clock.monotonic(), self._switched_at
        if last is not None and now - last < SWITCH_EVERY_S:
            return
        if site.power.state(self.target) == "off":
            site.power.power_on(self.target)
            self._switched_at = now

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Switch the node on once it is off, wait for its boot, and clear the wake alarm.

        Waits at most for the shutdown timeout plus the boot budget.
        """
        node, watcher = self.target, _ShutdownWatcher(site, plan)

        def check_booted_again() -> FaultConfirmation:
            with suppress(DriverError):  # a person may have switched it on
                self.revert(site, plan)
            seen, stays = watcher.poll()
            rebooted = seen.boot_id != plan.state_before["boot_id"]
            if not stays and not (rebooted and seen.has_finished_booting):
                return FaultConfirmation(False, f"systemd state is {seen.state}")
            wake_at = int(plan.parameters["wake_at"])
            if wake_at and _run_script(site, node, f"clear {wake_at}").get("alarm") != "cleared":
                return FaultConfirmation(False, "blackstart's wake alarm is still set")
            if stays:
                return FaultConfirmation(
                    True, f"{node} never shut down; systemd state is {seen.state}"
                )
            by = "its BMC" if self._switched_at is not None else "something else"
            boots = f"boot id {plan.state_before['boot_id']} became {seen.boot_id}"
            return FaultConfirmation(True, f"{node} was switched on by {by}; {boots}: {seen.state}")

        bound = float(plan.parameters["within_s"]) + float(plan.parameters["boot_budget_s"])
        late = f"{node} did not recover within {bound:.0f} s; blackstart will not force it off"
        proof = poll_until_proven(
            site, check_booted_again, bound_s=bound, host=node, otherwise=late
        )
        return explain_moved_target(site, plan, proof)


def ups_shutdown(node: str, *, within_s: float | None = None) -> UpsShutdownFault:
    """Shut a node down as its UPS monitor would, and measure how long that takes.

    The node must be off within ``within_s`` seconds: by default ten minutes, or twice its
    ``stop_budget`` if that is longer. Raises ``ScenarioError`` unless ``within_s`` is between one
    minute and one hour.
    """
    if within_s is not None and not (isinstance(within_s, int | float) and 60 <= within_s <= 3600):
        raise scenario_error(f"within_s={within_s!r}: expected a number of seconds from 60 to 3600")
    return UpsShutdownFault(node, within_s)
