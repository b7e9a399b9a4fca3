"""The ``cpu-load`` fault: keep a host's processors busy, as a runaway job does.

The load runs in one unit of normal weight, so sshd and the dead-man timer still get their share.
"""

from dataclasses import dataclass
from typing import Annotated, Literal

from pydantic import Field

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan, poll_until_proven
from blackstart.drills.faults.on_host import HostFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected, scenario_error
from blackstart.linux.systemd import RUN_WITH_PATH
from blackstart.model.faults.steps import Answers, FaultStep, SimulatedHostProtocol, UndoStep
from blackstart.model.faults.undo import StopTransientUnitStep
from blackstart.model.values.shell import to_shell
from blackstart.pace import paced

UNIT = "blackstart-cpu-load.service"
MOST_LOOPS = 4096
LONGEST_S = 3600
"""Seconds after which systemd stops the load, even if blackstart and its dead-man timer fail."""
EFFECT_S = paced(30.0)
LEAST_BUSY = 0.8
"""The share of the loaded processors' time that must be in use for the fault to count."""
PROCESSORS = "nproc"
_READING = f"head -n 1 /proc/stat && systemctl show --property=CPUUsageNSec --value {UNIT}"
USAGE = f"grep -c '^cpu[0-9]' /proc/stat && {_READING} && sleep 0.5 && {_READING}"
"""A command that prints the CPU count, then two samples of /proc/stat and the unit's CPU time."""


class StartBusyLoopsStep(FaultStep):
    """Run ``count`` busy shell loops in a transient unit (systemd-run(1))."""

    kind: Literal["spin-loops"] = "spin-loops"
    count: Annotated[int, Field(ge=1, le=MOST_LOOPS)]

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Return a test that the load unit is not running yet and that systemd-run exists."""
        return f"{StopTransientUnitStep(unit=UNIT).proof()} && command -v systemd-run >/dev/null"

    def command(self) -> str:
        """Return the command that starts the loops in the background. systemd reads ``$$`` as
        ``$``.
        """
        loops = f"for _ in $$(seq {self.count}); do while :; do :; done & done; wait"
        return to_shell(
            t"{RUN_WITH_PATH:raw} --unit={UNIT:raw} --property=RuntimeMaxSec={LONGEST_S:raw} "
            t"sh -c {loops}"
        )

    def undo(self) -> tuple[UndoStep, ...]:
        return (StopTransientUnitStep(unit=UNIT),)


@dataclass(frozen=True)
class CpuLoadFault(HostFault):
    """Keep the given number of ``processors`` on ``target`` busy, or all if ``None``."""

    target: str
    processors: int | None = None
    name: str = "cpu-load"

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return a step with one busy loop per processor. Raises ``Rejected`` if too few exist."""
        answer = self.read(site, PROCESSORS).strip()
        if not answer.isdecimal() or int(answer) < (self.processors or 1):
            raise Rejected(f"{self.target} has too few processors: {PROCESSORS} prints {answer!r}")
        return (StartBusyLoopsStep(count=self.processors or int(answer)),)

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return only the target, which becomes slow but stays up."""
        return (self.target,)

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within 30 s that enough processors are busy and that the load unit uses CPU."""
        count = int(plan.parameters["changes"][0]["count"])

        def check_cpus_busy() -> FaultConfirmation:
            try:
                total, first, ours_first, second, ours = self.read(site, USAGE).splitlines()
                busy, grew = int(total) * _busy_share(first, second), int(ours) > int(ours_first)
            except ValueError, ZeroDivisionError:
                return FaultConfirmation(False, f"systemd reports no CPU time for {UNIT}")
            if not grew:
                return FaultConfirmation(False, f"{UNIT} is not using any CPU time")
            detail = (
                f"{self.target}: {busy:.1f} of {total} processors are busy (the fault loads "
                f"{count})"
            )
            return FaultConfirmation(busy >= LEAST_BUSY * count, detail)

        late = f"{self.target}: the requested CPU load was not reached within {EFFECT_S:.0f} s"
        return poll_until_proven(
            site, check_cpus_busy, bound_s=EFFECT_S, host=self.target, otherwise=late
        )


def _busy_share(first: str, second: str) -> float:
    """Return the busy share of CPU time between two ``cpu`` lines of /proc/stat.

    Columns after the eighth are skipped, because they are included in earlier ones.
    """
    columns = zip(first.split()[1:9], second.split()[1:9], strict=True)
    ticks = [int(after) - int(before) for before, after in columns]
    idle, iowait = ticks[3:5]
    return 1 - (idle + iowait) / sum(ticks)


def load_cpu(host: str, processors: int | None = None) -> CpuLoadFault:
    """Keep all processors of a node or guest busy, or the given number, for at most an hour.

    Raises ``ScenarioError`` unless ``processors`` is a positive integer.
    """
    if processors is not None and (type(processors) is not int or processors < 1):
        raise scenario_error(f"{processors!r} is not a number of processors; write 1 or more")
    return CpuLoadFault(host, processors)


def _simulated_usage(host: SimulatedHostProtocol) -> str:
    busy = 50 * sum(loops.count for loops in host.in_effect(StartBusyLoopsStep))
    return f"4\ncpu 0 0 0 0 0 0 0 0\n0\ncpu {busy} 0 0 {200 - busy} 0 0 0 0\n{busy * 10**7}\n"


CHANGES = (StartBusyLoopsStep(count=735),)
ANSWERS: Answers = {PROCESSORS: lambda _: "4\n", USAGE: _simulated_usage}
