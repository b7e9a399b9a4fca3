"""Set a node's clock wrong: do certificates, tokens and the cluster tolerate it?

Time-keeping is paused meanwhile, as it would correct the clock at once.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Any, Literal

from pydantic import Field

from blackstart.drivers.base import Site
from blackstart.errors import Rejected, scenario_error
from blackstart.faults.base import Plan, Proof
from blackstart.faults.on_host import LOOK_TIMEOUT_S, HostFault
from blackstart.model.changes import StopUnit
from blackstart.model.steps import Answers, Change, Undo

KEEPERS = (
    *("chrony.service", "systemd-timesyncd.service", "ntpsec.service"),
    *("ntp.service", "openntpd.service"),
)
LONGEST_STEP_S = 315_360_000
"""Ten years."""
CLOSE_S = 2.0
"""How close the clock must be to the value set: reading it takes time."""
CLOCK_FILE = "/run/blackstart/clock"
"""Holds the host's true boot time, in seconds since 1970, while its clock is wrong."""
BOOTED_AT = """awk -v now="$(date +%s.%N)" '{printf "%.2f", now - $1}' /proc/uptime"""
"""Prints when a host booted, by its clock; the time since then cannot be set."""


class SetClockRight(Undo):
    """Set right a clock that we shifted (date(1)), from the time since the boot, which is fixed."""

    kind: Literal["set-clock-right"] = "set-clock-right"

    def command(self) -> str:
        """The undo, to a hundredth of a second; a clock that is right is left alone."""
        now = f"""awk -v boot="$(cat {CLOCK_FILE})" '{{printf "%.2f", boot + $1}}' /proc/uptime"""
        return (
            f'if [ -e {CLOCK_FILE} ]; then date -s "@$({now})" >/dev/null && rm {CLOCK_FILE}; fi; '
            "rmdir /run/blackstart 2>/dev/null; true"
        )

    def proof(self) -> str:
        return f"! [ -e {CLOCK_FILE} ]"


class ShiftClock(Change):
    """Set the clock ``by_s`` seconds ahead of the true time, or behind it (date(1))."""

    kind: Literal["shift-clock"] = "shift-clock"
    by_s: Annotated[int, Field(ge=-LONGEST_STEP_S, le=LONGEST_STEP_S)]

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Exits with 0 when the host has its own clock and it is not shifted yet."""
        return f"! [ -e {CLOCK_FILE} ] && ! systemd-detect-virt --quiet --container"

    def command(self) -> str:
        """The change; the true time is saved first."""
        return (
            f"mkdir -p /run/blackstart && {BOOTED_AT} >{CLOCK_FILE} && [ -s {CLOCK_FILE} ] && "
            f"date -s '{self.by_s:+d} seconds' >/dev/null"
        )

    def undo(self) -> tuple[Undo, ...]:
        return (SetClockRight(),)


@dataclass(frozen=True)
class ClockStep(HostFault):
    """Set the clock of ``target`` ``by_s`` seconds ahead, or back for a negative value."""

    target: str
    by_s: int
    name: str = "clock-step"

    def changes(self, site: Site) -> tuple[Change, ...]:
        """Pause time-keeping, then shift the clock."""
        stops = (StopUnit(unit=unit) for unit in KEEPERS)
        paused = (stop for stop in stops if self.succeeds(site, stop.possible()))
        return (*paused, ShiftClock(by_s=self.by_s))

    def blast_radius(self, site: Site) -> tuple[str, ...]:
        """Nothing goes down; timers that are due by the new time run."""
        return (self.target,)

    def prior(self, site: Site) -> Mapping[str, Any]:
        """When the host booted, by the clock before the fault."""
        return {"booted_at": self._booted_at(site)}

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """The time of the boot has moved by as much as the clock."""
        by_s = self._booted_at(site) - float(plan.prior["booted_at"])
        said = (
            f"the clock of {self.target} is {abs(by_s):.0f} s {'ahead' if by_s >= 0 else 'behind'}"
        )
        return Proof(abs(by_s - self.by_s) <= CLOSE_S, said)

    def _booted_at(self, site: Site) -> float:
        result = site.runner.run(self.target, BOOTED_AT, timeout_s=LOOK_TIMEOUT_S)
        try:
            return float(result.stdout)
        except ValueError:
            said = result.stderr.strip() or result.stdout.strip()
            raise Rejected(f"the clock of {self.target} could not be read: {said}") from None


def step_clock(node: str, by_s: int) -> ClockStep:
    """Set a node's clock ``by_s`` seconds wrong; negative is back.

    Raises ``ScenarioError`` for a step that is too small to detect, fractional, or too large.
    """
    if type(by_s) not in (int, float) or abs(by_s) <= 2 * CLOSE_S:
        raise scenario_error(
            f"a clock step of {by_s!r} s could not be detected; use 5 or more, or -5 or less"
        )
    if not abs(by_s) <= LONGEST_STEP_S or by_s != int(by_s):
        raise scenario_error(
            f"invalid clock step {by_s!r}; use a whole number of seconds, at most ten years"
        )
    return ClockStep(node, by_s)


CHANGES = (ShiftClock(by_s=735173), ShiftClock(by_s=-735173))
ANSWERS: Answers = {
    BOOTED_AT: lambda host: f"{sum(shift.by_s for shift in host.in_effect(ShiftClock)):.2f}"
}
