"""Shut one node down with the command that its UPS monitor would run, and measure its stop time.

The monitor is not told and no flag file is written, so the UPS and the other machines hear nothing.
``ups_shutdown.sh`` refuses wherever that is not certain: for the plan, and again as it starts the
command. The node's management controller switches it on again, and never cuts its power.

A node that is off can undo nothing. It gets a wake alarm of its real-time clock, but nothing proves
that its firmware obeys one, so the guard ``witness`` also asks for a person.
"""

from __future__ import annotations

import math
import shlex
from contextlib import suppress
from dataclasses import dataclass, field

from blackstart.drivers.base import Site
from blackstart.drivers.sections import ShellFile
from blackstart.drivers.time import wait_for
from blackstart.errors import DriverError, Refusal, Rejected, TimedOut, Unreachable, scenario_error
from blackstart.faults.base import Plan, Proof, Reversibility, Stop, by_hand, until
from blackstart.faults.cold_start import on_by_hand
from blackstart.faults.reboot import Sighting, look_at
from blackstart.model.quantities import format_duration
from blackstart.pace import paced

NAME = "ups-shutdown"
COMMAND = f"sh -s -- {NAME}"
SCRIPT_S = paced(60.0)
WITHIN_S = 600.0
"""The usual bound of a shutdown; twice the node's ``stop_budget`` where that is more."""
IDLE_S = paced(45.0)
"""Seconds without a sign of a shutdown after which none will come; logind may delay one by 30."""
LOGIN_EVERY_S = 15.0
"""A login to a node that stops may hang, and the controller is not asked meanwhile."""
SWITCH_EVERY_S = 15.0
"""A controller may ignore the command just after its node went off."""
ALARM_LATER_S = paced(300.0)
"""Added to the bound of the shutdown for the wake alarm: the plan is made before the baseline."""

_SH = ShellFile(__file__)


def script(root: str = "") -> str:
    """What runs on the node; ``root`` is put before the paths of its files."""
    return _SH("script", ROOT=shlex.quote(root))


def _ask(site: Site, node: str, request: str) -> dict[str, str]:
    """The script's lines by their first word. Raises ``DriverError``."""
    result = site.runner.run(node, f"{COMMAND} {request}", stdin=script(), timeout_s=SCRIPT_S)
    if not result.ok:
        raise Rejected(f"{node}: {NAME} {request} exited {result.exit_code}: {result.stderr[:200]}")
    return dict(line.partition(" ")[::2] for line in result.stdout.splitlines())


@dataclass
class _Idleness:
    """Tells a node that will not shut down from one that has not begun yet."""

    site: Site
    plan: Plan
    since: float | None = None
    """Since when every look has found the old boot, and no sign of a shutdown."""

    def look(self) -> tuple[Sighting, bool]:
        """The node's boot, and whether it is the old one and stays. Raises ``DriverError``."""
        since, self.since = self.since, None
        seen = look_at(self.site, self.plan.target)
        if seen.boot_id != self.plan.prior["boot_id"] or seen.state == "stopping":
            return seen, False
        if _ask(self.site, self.plan.target, "look").get("under-way") != "no":
            return seen, False
        now = self.site.clock.monotonic()
        self.since = now if since is None else since
        return seen, now - self.since >= IDLE_S


@dataclass
class UpsShutdown:
    """Shut ``target`` down as its UPS would; it must be off within ``within_s`` seconds."""

    target: str
    within_s: float | None = None
    name: str = field(default=NAME, init=False)
    _ordered_at: float = field(default=0.0, init=False)
    _has_alarm: bool = field(default=False, init=False)
    _switched_at: float | None = field(default=None, init=False)

    def plan(self, site: Site) -> Plan:
        """Raises ``Refusal``, which no waiver lifts, if more than this node could be affected."""
        inventory, node = site.inventory, self.target
        try:
            site.power.back_on_by(node)
        except DriverError as error:
            raise Refusal([f"{NAME}: nothing could switch {node} on again: {error}"]) from error
        answer = _ask(site, node, "ask")
        if "refused" in answer or "program" not in answer:
            raise Refusal([f"{NAME}: {node}: {answer.get('refused', 'the node gave no answer')}"])
        within_s = self.within_s or max(WITHIN_S, 2 * (inventory.nodes[node].stop_budget or 0.0))
        wake_at = 0
        if answer.get("clock", "").isdecimal():  # some clocks have no seconds in their alarm
            wake_at = 60 * math.ceil((int(answer["clock"]) + within_s + ALARM_LATER_S) / 60)
        return Plan(
            fault=NAME,
            target=node,
            reversibility=Reversibility.REVERSIBLE,
            blast_radius=(node, *inventory.guests_of(node)),
            rescue=(
                on_by_hand(inventory, node),
                by_hand(inventory, node, "journalctl -b -1 -n 100 --no-pager"),
            ),
            needs_out_of_band=True,
            nodes_down=(node,),
            parameters={
                "program": answer["program"],
                "within_s": within_s,
                "boot_budget_s": inventory.nodes[node].boot_budget,
                "wake_at": wake_at,
            },
            prior={"boot_id": look_at(site, node).boot_id},
        )

    def inject(self, site: Site, plan: Plan) -> None:
        """Examine the node again, set the alarm and start the command, in one login."""
        self._ordered_at = site.clock.monotonic()
        try:
            answer = _ask(site, self.target, f"start {int(plan.parameters['wake_at'])}")
        except (Unreachable, TimedOut):  # the shutdown may have ended the login
            return
        if "started" not in answer:
            raise Rejected(f"{self.target} was not shut down: {answer.get('refused', 'no answer')}")
        self._ordered_at, self._has_alarm = site.clock.monotonic(), "alarm" in answer

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """Wait until the controller says off. A ``Stop`` has the time, or says that it hangs."""
        node, clock, idleness = self.target, site.clock, _Idleness(site, plan)
        command = f"the shutdown command of {plan.parameters['program']}"
        no_effect = Proof(False, f"{node} is still running after {command}")
        logged_in_at = self._ordered_at

        def ended() -> Proof | None:
            nonlocal logged_in_at
            with suppress(DriverError):  # also for a state between on and off
                if site.power.state(node) == "off":
                    return self._off(site, clock.monotonic() - self._ordered_at, command)
            if clock.monotonic() - logged_in_at < LOGIN_EVERY_S:
                return None
            try:
                seen, stays = idleness.look()
            except DriverError:
                site.runner.forget(node)
                return None
            finally:
                logged_in_at = clock.monotonic()
            if seen.boot_id != plan.prior["boot_id"]:
                return Proof(False, f"{node} rebooted after {command} instead of staying off")
            return no_effect if stays else None

        within_s = float(plan.parameters["within_s"])
        proof = wait_for(clock, ended, bound_s=within_s)
        if proof is not None:
            return proof
        if idleness.since is not None:
            return no_effect
        try:
            if site.power.state(node) == "off":
                return self._off(site, clock.monotonic() - self._ordered_at, command)
        except DriverError as error:
            return Proof(False, f"could not determine whether {node} powered off: {error}")
        late = f"{node} is still on {format_duration(within_s)} after {command}"
        return Stop(True, f"{late}; check its console to see what it is waiting for", None)

    def _off(self, site: Site, stop_s: float, command: str) -> Proof:
        """The measurement, unless the controller speaks of another machine."""
        site.runner.forget(self.target)
        with suppress(DriverError):
            look_at(site, self.target)
            return Proof(
                False, f"the BMC reports {self.target} as off, but the node accepts logins"
            )
        alarm = "a wake alarm is set" if self._has_alarm else "blackstart set no wake alarm"
        detail = f"{self.target} was off {format_duration(stop_s)} after {command}; {alarm}"
        return Stop(True, detail, round(stop_s, 1))

    def prove_lasting(self, site: Site, plan: Plan) -> Proof:
        """Whether it is still off."""
        state = site.power.state(self.target)
        return Proof(state == "off", f"the BMC reports {self.target} as {state}")

    def revert(self, site: Site, plan: Plan) -> None:
        """Switch the node on if it is off. One that still stops is left to finish."""
        now, last = site.clock.monotonic(), self._switched_at
        if last is not None and now - last < SWITCH_EVERY_S:
            return
        if site.power.state(self.target) == "off":
            site.power.power_on(self.target)
            self._switched_at = now

    def prove_reverted(self, site: Site, plan: Plan) -> Proof:
        """Switch it on as soon as it is off; then its boot has ended, and our alarm is cleared.

        Waits for the bound of the shutdown and the boot budget, at most.
        """
        node, idleness = self.target, _Idleness(site, plan)

        def back() -> Proof:
            with suppress(DriverError):  # a person may have switched it on
                self.revert(site, plan)
            seen, stays = idleness.look()
            rebooted = seen.boot_id != plan.prior["boot_id"]
            if not stays and not (rebooted and seen.settled):
                return Proof(False, f"systemd state is {seen.state}")
            wake_at = int(plan.parameters["wake_at"])
            if wake_at and _ask(site, node, f"clear {wake_at}").get("alarm") != "cleared":
                return Proof(False, "blackstart's wake alarm is still set")
            if stays:
                return Proof(True, f"{node} never shut down; systemd state is {seen.state}")
            by = "its BMC" if self._switched_at is not None else "something else"
            boots = f"boot id {plan.prior['boot_id']} became {seen.boot_id}"
            return Proof(True, f"{node} was switched on by {by}; {boots}: {seen.state}")

        bound = float(plan.parameters["within_s"]) + float(plan.parameters["boot_budget_s"])
        late = f"{node} did not recover within {bound:.0f} s; blackstart will not force it off"
        return until(site, back, bound_s=bound, host=node, otherwise=late)


def ups_shutdown(node: str, *, within_s: float | None = None) -> UpsShutdown:
    """Shut a node down as its UPS would, and measure that; it must be off within so many seconds.

    By default that is ten minutes, or twice its ``stop_budget`` where that is more.
    Raises ``ScenarioError`` unless ``within_s`` is from one minute to one hour.
    """
    if within_s is not None and not (isinstance(within_s, int | float) and 60 <= within_s <= 3600):
        raise scenario_error(f"within_s={within_s!r}: expected a number of seconds from 60 to 3600")
    return UpsShutdown(node, within_s)
