"""Find the units and processes that make up a service on a host, and read their state.

Most services are one unit. MAAS is either a snap, whose single unit runs every daemon, or a set of
units from deb packages. In both cases a host may have a region controller, a rack controller or
both.
"""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan, poll_until_proven
from blackstart.drills.faults.on_host import LOOK_TIMEOUT_S
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Rejected
from blackstart.model.hosts.service_units import MAAS_DEB_UNITS, MAAS_SNAP
from blackstart.pace import paced
from blackstart.runtime.redaction import quote_log
lazy from blackstart.drills.faults.units import RUNS, STOPPED, read_unit_states
lazy from blackstart.model.values.shell import to_shell
lazy from blackstart.observe.hoststate.losses.logs import best_line, clean_lines, messages

SNAP_START_S = paced(20.0)
"""Seconds for which each of the three attempts of a revert waits for the snap's daemons."""

LIST_SNAP_DAEMONS = (
    "processes=$(ps -eww -o unit:64= -o pid= -o args=) && printf '%s\\n' \"$processes\" | awk '"
    '$1 ~ /^snap[.]maas[.]/ { for (i = 3; i <= 4; i++) { sub(/.*\\//, "", $i); '
    "if ($i ~ /^(regiond|rackd|dhcpd|named)$/) print $i, $2 } }'"
)
"""A command that prints the name and process id of each main daemon of the MAAS snap."""
_SNAP_LOG_IDENTIFIERS = {
    "dhcpd": "dhcpd",
    "named": "named",
    "regiond": "maas-regiond",
    "rackd": "maas-rackd",
}
_PLACE_IN_FILE = re.compile(r"(dhcpd|named|sh): /\S+( line |:)\d+: (?!.*(deprecated|obsolete))")
"""Matches the configuration errors of dhcpd and named, which need not contain a word for that."""


@dataclass(frozen=True, slots=True)
class DaemonState:
    """The state of a unit, or of a program in the MAAS snap, in systemd's terms.

    ``ids`` are its invocation id or process ids, which change at every start.
    """

    state: str = "inactive"
    ids: tuple[str, ...] = ()

    def still_runs_as(self, old_ids: Iterable[str]) -> bool:
        """Return whether a process from an earlier reading is still running."""
        return self.state not in STOPPED and not {*self.ids}.isdisjoint(old_ids)


def running_maas_units(site: SiteDrivers, host: str) -> tuple[str, ...]:
    """Return the units of MAAS's deb packages that run on a host. Raises ``DriverError``."""
    states = read_unit_states(site, host, MAAS_DEB_UNITS)
    return tuple(name for name, it in states.items() if it.state in RUNS)


def read_daemons(site: SiteDrivers, host: str, units: Sequence[str]) -> dict[str, DaemonState]:
    """Read these units, and the daemons inside that of the MAAS snap. Raises ``DriverError``."""
    daemons = {
        name: DaemonState(it.state, (it.invocation,) if it.invocation else ())
        for name, it in read_unit_states(site, host, units).items()
    }
    if not {*units}.isdisjoint(MAAS_SNAP):
        result = site.runner.run(host, LIST_SNAP_DAEMONS, timeout_s=LOOK_TIMEOUT_S)
        if not result.ok:
            raise Rejected(
                f"{host}: MAAS's processes could not be listed: {result.describe_failure()}"
            )
        for name, _, pid in (line.partition(" ") for line in result.stdout.splitlines()):
            daemons[name] = DaemonState("active", (*daemons.get(name, DaemonState()).ids, pid))
    return daemons


def logged_error(site: SiteDrivers, host: str, daemon: str, within_s: float) -> str:
    """Quote the recent log line that best explains a daemon's failure, or an empty string.

    ``daemon`` is a unit, or a program in the MAAS snap. Those share one unit, whose log any of them
    can flood.
    """
    match = to_shell(t"--unit={daemon}")
    if daemon in _SNAP_LOG_IDENTIFIERS:
        match = f"--identifier={_SNAP_LOG_IDENTIFIERS[daemon]}"
    command = (
        "journalctl --quiet --no-pager --no-hostname --output=short-monotonic --lines=200 "
        f"--since=-{within_s:.0f}s {match}"
    )
    try:
        lines = site.runner.run(host, command, timeout_s=LOOK_TIMEOUT_S).stdout.splitlines()
    except DriverError:
        return ""
    log = messages(clean_lines(lines), of_unit=True)
    return quote_log(next(filter(_PLACE_IN_FILE.search, log), "") or best_line(log))


def confirm_snap_daemons(
    site: SiteDrivers, plan: FaultPlan, proof: FaultConfirmation
) -> FaultConfirmation:
    """Return the proof of a revert, or a negative one if a daemon of the MAAS snap is still down.

    The snap's unit is active even then, so the undo's own proof cannot show it.
    """
    units = [unit for unit in plan.state_before.get("units", ()) if unit in MAAS_SNAP]
    if not (units and proof.holds):
        return proof

    earlier: dict[str, DaemonState] = {}

    def check_running() -> FaultConfirmation:
        """Require each process in two reads, because MAAS keeps starting one that exits at once."""
        nonlocal earlier
        running = read_daemons(site, plan.target, units)
        down = [
            name
            for name in plan.state_before["daemons"]
            if not running.get(name, DaemonState()).still_runs_as(
                earlier.get(name, DaemonState()).ids
            )
        ]
        earlier = running
        text = f"{plan.target}: the MAAS snap runs without {', '.join(down)}"
        return FaultConfirmation(False, text) if down else proof

    return poll_until_proven(site, check_running, bound_s=SNAP_START_S, host=plan.target)
