"""Keep a NAS drill from reading automounts until the outage is over.

Every read restarts an automount's idle timer, and a mounted share hides what a real outage does:
the host's own jobs trigger mounts that fail. So these mounts are read once before the fault, are
left to go idle, and are probed again after the revert.
"""

from collections.abc import Callable

from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.nas import idle_timeouts_of
from blackstart.drills.faults.nas_clients import read_mount_tables
from blackstart.drills.safety.options import ProgressMessage, ProgressMessageKind
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.time import wait_for
from blackstart.model.outages.subjects import subject
from blackstart.model.values.durations import format_duration
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.runner import ProbeRunner

MAX_IDLE_TIMEOUT_S = 120
"""The longest idle timeout for which a drill waits."""
EXPIRY_FACTOR = 1.5
"""systemd looks for idle mounts three times per timeout, and autofs four times."""
BEFORE = ProbeResult(True, "an automount that responded before the drill, and is left idle")
DURING = ProbeResult(False, "an automount that is not read while its server is down")


def wait_until_idle(site: SiteDrivers, plan: FaultPlan, note: Callable[[str], None]) -> None:
    """Wait until the automounts that the drill has read are unmounted, unless they are in use.

    Raises ``DriverError``.
    """
    timeouts = idle_timeouts_of(plan)
    short = {name: seconds for name, seconds in timeouts.items() if seconds <= MAX_IDLE_TIMEOUT_S}
    mounted = {name: site.inventory.mounts[name] for name in timeouts}

    def all_idle() -> bool | None:
        tables = read_mount_tables(site, mounted.values())
        for name, mount in tuple(mounted.items()):
            if tables[mount.host].is_idle(mount.path):
                del mounted[name]
        return mounted.keys().isdisjoint(short) or None

    if short:
        limit_s = EXPIRY_FACTOR * max(short.values()) + 5
        text = f"waiting up to {format_duration(limit_s)} for automounts to go idle"
        note(ProgressMessage(f"{text}: {', '.join(short)}", ProgressMessageKind.WAITING))
        wait_for(site.clock, all_idle, bound_s=limit_s)
    if mounted:
        text = "these automounts are still mounted, so the outage may not find them idle"
        note(ProgressMessage(f"{text}: {', '.join(mounted)}", ProgressMessageKind.NOTICE))


class AutomountProbeSuspender(Measurement):
    """Suspends and resumes the probes of the automounts that a plan lists."""

    def after_baselines(self) -> None:
        """Stop reading the automounts, and let them go idle."""
        wait_until_idle(self.site, self.drill.plan, self.log.note)
        self._substitute(BEFORE)

    def on_injected(self) -> None:
        """Count the automounts as down, because their server is."""
        self._substitute(DURING)

    def on_reverted(self) -> None:
        """Read the automounts again."""
        self._substitute(None)

    def _substitute(self, result: ProbeResult | None) -> None:
        probes = self.drill.probes.session
        if isinstance(probes, ProbeRunner):  # a simulated site has no automounts
            for name in idle_timeouts_of(self.drill.plan):
                probes.substitute(subject("mount", name), result)
