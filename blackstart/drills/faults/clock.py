"""The ``clock-step`` fault: shift a node's clock to test certificates, tokens and the cluster.

Time synchronisation is stopped meanwhile, since it would correct the clock at once.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from itertools import islice
from typing import Annotated, Any, Literal, Self

from pydantic import Field

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan
from blackstart.drills.faults.on_host import LOOK_TIMEOUT_S, HostFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected, scenario_error
from blackstart.linux.virtualisation import SHARES_KERNEL
from blackstart.model.faults.changes import StopUnitStep
from blackstart.model.faults.parameters import Value, number
from blackstart.model.faults.steps import Answers, FaultStep, UndoStep

_TIME_DAEMONS = (
    ("chrony.service", "chronyd.service", "chronyd-restricted.service"),
    ("systemd-timesyncd.service",),
    ("ntpsec.service", "ntp.service", "openntpd.service", "ntpd-rs.service", "ntpd.service"),
)
"""The units that correct the clock. Those of one row may be aliases of each other."""
KEEPERS = tuple(unit for names in _TIME_DAEMONS for unit in names)
LONGEST_STEP_S = 315_360_000
"""The largest allowed clock step: ten years, in seconds."""
CLOSE_S = 2.0
"""Tolerance in seconds when confirming the step, since reading the clock takes time."""
CLOCK_FILE = "/run/blackstart/clock"
"""The file that holds the host's true boot time, as Unix time, while its clock is shifted."""
BOOTED_AT = """awk -v now="$(date +%s.%N)" '{printf "%.2f", now - $1}' /proc/uptime"""
"""A command that prints the boot time by the host's clock, using the unaffected uptime."""
SNAP_CHRONYD = (
    "grep -lsx chronyd /proc/[0-9]*/comm | while read -r file; do "
    "! grep -qs ':/system.slice/snap[.]' \"${file%comm}cgroup\" || "
    'basename "${file%/comm}"; done'
)
"""A command that prints the process ids of chronyd in the host's snaps, such as that of MAAS."""
_NONE_PAUSED = (
    f"(for pid in $({SNAP_CHRONYD}); do "
    "! grep -qs '^State:.T' \"/proc/$pid/status\" || exit 1; done)"
)


class ResumeSnapChronydStep(UndoStep):
    """Undo step: let a snap's chronyd continue."""

    kind: Literal["resume-snap-chronyd"] = "resume-snap-chronyd"

    def command(self) -> str:
        return f'for pid in $({SNAP_CHRONYD}); do kill -CONT "$pid"; done; true'

    def proof(self) -> str:
        return _NONE_PAUSED


class PauseSnapChronydStep(FaultStep):
    """Suspend a snap's chronyd with a signal; stopping its unit would stop all of MAAS."""

    kind: Literal["pause-snap-chronyd"] = "pause-snap-chronyd"

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Return a test that chronyd runs and is not suspended already."""
        return f'[ -n "$({SNAP_CHRONYD})" ] && {_NONE_PAUSED}'

    def command(self) -> str:
        return f"kill -STOP $({SNAP_CHRONYD})"

    def undo(self) -> tuple[UndoStep, ...]:
        return (ResumeSnapChronydStep(),)


class RestoreClockStep(UndoStep):
    """Undo step: restore a shifted clock from the saved boot time plus the uptime (date(1))."""

    kind: Literal["set-clock-right"] = "set-clock-right"

    def command(self) -> str:
        """Return the command that restores the clock to within 0.01 s, if it is shifted."""
        now = f"""awk -v boot="$(cat {CLOCK_FILE})" '{{printf "%.2f", boot + $1}}' /proc/uptime"""
        return (
            f'if [ -e {CLOCK_FILE} ]; then date -s "@$({now})" >/dev/null && rm {CLOCK_FILE}; fi; '
            "rmdir /run/blackstart 2>/dev/null; true"
        )

    def proof(self) -> str:
        return f"! [ -e {CLOCK_FILE} ]"


class ShiftClockStep(FaultStep):
    """Set the clock ``by_s`` seconds ahead of the true time, or behind it (date(1))."""

    kind: Literal["shift-clock"] = "shift-clock"
    by_s: Annotated[int, Field(ge=-LONGEST_STEP_S, le=LONGEST_STEP_S)]

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Return a test that the host is not a container and its clock is not shifted yet."""
        return f"! [ -e {CLOCK_FILE} ] && ! {SHARES_KERNEL}"

    def command(self) -> str:
        """Return the command that saves the true boot time and then shifts the clock."""
        return (
            f"mkdir -p /run/blackstart && {BOOTED_AT} >{CLOCK_FILE} && [ -s {CLOCK_FILE} ] && "
            f"date -s '{self.by_s:+d} seconds' >/dev/null"
        )

    def undo(self) -> tuple[UndoStep, ...]:
        return (RestoreClockStep(),)


@dataclass(frozen=True)
class ClockStepFault(HostFault):
    """Set the clock of ``target`` ``by_s`` seconds ahead, or back for a negative value."""

    target: str
    by_s: int
    name: str = "clock-step"

    def parameter_values(self, site: SiteDrivers) -> Mapping[str, Value]:
        """Return the size of the step."""
        return {"step": float(abs(self.by_s))}

    def with_parameters(self, values: Mapping[str, Value]) -> Self:
        """Return the fault with a step of another size, in the same direction."""
        size_s = round(number(values["step"]))
        return replace(self, by_s=size_s if self.by_s > 0 else -size_s)

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the steps that stop time synchronisation and then shift the clock."""
        paused: list[FaultStep] = []
        for names in _TIME_DAEMONS:
            stops = (StopUnitStep(unit=unit) for unit in names)
            active = (stop for stop in stops if self.command_succeeds(site, stop.possible()))
            paused += islice(active, 1)
        if self.read(site, SNAP_CHRONYD).strip():
            paused.append(PauseSnapChronydStep())
        return (*paused, ShiftClockStep(by_s=self.by_s))

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return only the target. Nothing goes down, but timers that become due will run."""
        return (self.target,)

    def read_prior_state(self, site: SiteDrivers) -> Mapping[str, Any]:
        """Record the host's boot time according to its clock before the fault."""
        return {"booted_at": self._read_boot_time(site)}

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the host's apparent boot time has moved by the size of the step."""
        by_s = self._read_boot_time(site) - float(plan.state_before["booted_at"])
        said = (
            f"the clock of {self.target} is {abs(by_s):.0f} s {'ahead' if by_s >= 0 else 'behind'}"
        )
        return FaultConfirmation(abs(by_s - self.by_s) <= CLOSE_S, said)

    def _read_boot_time(self, site: SiteDrivers) -> float:
        result = site.runner.run(self.target, BOOTED_AT, timeout_s=LOOK_TIMEOUT_S)
        try:
            return float(result.stdout)
        except ValueError:
            reason = result.stdout.strip() or result.describe_failure()
            raise Rejected(f"the clock of {self.target} could not be read: {reason}") from None


def step_clock(node: str, by_s: int) -> ClockStepFault:
    """Shift a node's clock by ``by_s`` seconds; a negative value sets it back.

    Raises ``ScenarioError`` for a step that is too small to detect, fractional, or too large.
    """
    if type(by_s) not in (int, float) or abs(by_s) <= 2 * CLOSE_S:
        raise scenario_error(
            f"a clock step of {by_s!r} s is too small to detect; use 5 or more, or -5 or less"
        )
    if not abs(by_s) <= LONGEST_STEP_S or by_s != int(by_s):
        raise scenario_error(
            f"invalid clock step {by_s!r}; use a whole number of seconds, at most ten years"
        )
    return ClockStepFault(node, by_s)


CHANGES = (ShiftClockStep(by_s=735173), ShiftClockStep(by_s=-735173), PauseSnapChronydStep())
ANSWERS: Answers = {
    BOOTED_AT: lambda host: f"{sum(shift.by_s for shift in host.in_effect(ShiftClockStep)):.2f}",
    SNAP_CHRONYD: lambda _: "",
}
