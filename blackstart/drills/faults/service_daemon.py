"""The ``service-kill`` fault for a unit without a main process, such as an init script.

systemd does not notice that such a daemon has died, and usually still calls its unit active.
"""

import re
from contextlib import suppress
from dataclasses import dataclass, field

from blackstart.drills.faults.base import (
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    poll_until_proven,
)
from blackstart.drills.faults.on_host import LOOK_TIMEOUT_S
from blackstart.drills.faults.service_base import ServiceFault
from blackstart.drills.faults.service_processes import ProcessEntry, read_processes
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Rejected
from blackstart.model.faults.steps import FaultStep
from blackstart.model.faults.undo import unit_argument
from blackstart.pace import paced
lazy from blackstart.drills.faults.daemon_steps import KillDaemonStep
lazy from blackstart.drills.faults.registry import changes_of
lazy from blackstart.drills.faults.units import (
    find_units_stopping_with,
    first_active_unit,
    read_unit_states,
)

EFFECT_S = paced(30.0)
_LIST_LISTENERS = "ss -Hltunp 2>/dev/null || true"


def find_unit_without_main_process(site: SiteDrivers, host: str, units: tuple[str, ...]) -> str:
    """Return the first active one of ``units`` if it has no main process. Does not raise."""
    with suppress(DriverError):  # the plan reports the error
        site.assume_unit(host, units)
        unit = first_active_unit(site, host, units)
        command = f"systemctl show --property=MainPID --value {unit_argument(unit)}"
        if site.runner.run(host, command, timeout_s=LOOK_TIMEOUT_S).stdout.strip() == "0":
            return unit
    return ""


def _daemon_name(plan: FaultPlan) -> str:
    return str(plan.parameters["changes"][0]["name"])


@dataclass(frozen=True)
class DaemonKillFault(ServiceFault):
    """Kill the daemon of ``units[0]`` on ``target``; a new one must run within ``within_s``."""

    target: str
    units: tuple[str, ...]
    within_s: float
    name: str = "service-kill"
    reversibility: FaultReversibility = field(default=FaultReversibility.SELF_HEALING, init=False)

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the kill. Raises ``Rejected`` if the unit has no lasting process."""
        daemon = self._find_daemon(site)
        return (
            KillDaemonStep(
                unit=self.units[0],
                along=find_units_stopping_with(site, self.target, self.units[0]),
                pid=daemon.pid,
                start_ticks=daemon.start_ticks,
                program=daemon.program,
                name=daemon.name,
            ),
        )

    def _find_daemon(self, site: SiteDrivers) -> ProcessEntry:
        """Return the oldest process that listens on a port, or else the largest one.

        Neither is a wrapper such as a shell loop or tmux, which may restart the daemon.
        """
        processes = read_processes(site, self.target).long_lived(self.units[0])
        if not processes:
            raise Rejected(f"{self.target}: {self.units[0]} has no lasting process to kill")
        listening = {*map(int, re.findall(r"pid=(\d+)", self.read(site, _LIST_LISTENERS)))}
        if listeners := [process for process in processes if process.pid in listening]:
            return min(listeners, key=lambda process: (process.start_ticks, process.pid))
        return max(processes, key=lambda process: process.kib)

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Return the plan, with a notice that names the daemon. Raises ``DriverError``."""
        plan = super().plan(site)
        daemon = _daemon_name(plan)
        return plan.with_notice(f"{self.units[0]} has no main process; the drill kills {daemon}")

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within 30 s that the killed process has ended."""
        (kill,) = changes_of(plan)
        daemon = f"{self.target}: {_daemon_name(plan)} of {self.units[0]}"

        def check_ended() -> FaultConfirmation:
            is_running = self.command_succeeds(site, kill.possible())
            state = "still runs" if is_running else "was killed"
            return FaultConfirmation(not is_running, f"{daemon} {state}")

        return poll_until_proven(site, check_ended, bound_s=EFFECT_S, host=self.target)

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the unit has a new daemon, and that its dependents are active."""
        (kill,) = changes_of(plan)
        unit = self.units[0]
        daemon = _daemon_name(plan)

        def check_returned() -> FaultConfirmation:
            along = plan.parameters["changes"][0]["along"]
            target, *dependents = read_unit_states(site, self.target, (unit, *along)).values()
            if not self.command_succeeds(site, kill.undo()[0].proof()):
                return FaultConfirmation(
                    False,
                    f"{unit} is {target.state}, but nothing has restarted {daemon}, because the "
                    "unit has no main process; run it in the foreground from ExecStart=, with "
                    "Type=simple and Restart=always",
                )
            if down := [
                f"{other.name} is {other.state}" for other in dependents if other.state != "active"
            ]:
                return FaultConfirmation(False, f"{unit} came back, but {', '.join(down)}")
            return FaultConfirmation(True, f"{self.target}: {daemon} of {unit} came back by itself")

        timeout_s = paced(self.within_s)
        late = f"{self.target}, {timeout_s:.0f} s after the kill"
        return poll_until_proven(
            site, check_returned, bound_s=timeout_s, host=self.target, otherwise=late
        )
