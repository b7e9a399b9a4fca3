"""Keep unattended runs from taking a host down again and again, or drilling it just after a boot.

The last unattended outage of each host is recorded in the machine's state directory, which all
schedules and users share. The file is written only under the site's lock.
"""

import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.safety.guards.base import GuardResult, SafetyGuardContext
from blackstart.drills.safety.options import DrillOptions
from blackstart.drills.safety.state_directory import (
    open_shared,
    read_shared,
    unwritable_state_message,
)
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Refusal
from blackstart.model.faults.table import kind_of
from blackstart.model.outages.impact import SimpleDisruptiveOperation, impact
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.durations import format_duration
from blackstart.model.values.observed import Record
from blackstart.runtime.permissions import sync_directory
lazy from blackstart.drivers.operating_system import (
    has_time_server,
    read_boot_id,
    read_boot_start_s,
)

MIN_INTERVAL_H = 12
MIN_UPTIME_S = 300.0


class UnattendedOutage(Record):
    """A run's outage of a host, which was at least ``age_s`` old at the time of this record.

    The clocks are this computer's. ``wall`` is ``None`` unless a time server has confirmed it.
    """

    run_id: str
    age_s: float
    boot_id: str
    monotonic: float
    wall: float | None

    def age_at(self, now: UnattendedOutage) -> float:
        """Return the seconds that have certainly passed since the outage."""
        elapsed_s = now.monotonic - self.monotonic
        if now.boot_id != self.boot_id:
            elapsed_s = max(elapsed_s, now.monotonic - read_boot_start_s())
            if now.wall is not None and self.wall is not None:
                elapsed_s = max(elapsed_s, now.wall - self.wall)
        return self.age_s + elapsed_s


class HostRestedGuard:
    """Requires that an unattended run finds its hosts rested from earlier outages and boots."""

    name = "rested"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse a second unattended outage within the interval, and a freshly booted node."""
        if not request.terms.unattended:
            return None
        now = _outage_now(request.site, request.terms)
        down = hosts_shut_down(request.plan, request.site.inventory)
        hosts = dict.fromkeys((*down, *request.affected_nodes))
        refusals = [_refuse_host(request, host, now, goes_down=host in down) for host in hosts]
        return next(filter(None, refusals), None)


def _refuse_host(
    request: SafetyGuardContext, host: str, now: UnattendedOutage, *, goes_down: bool
) -> str | None:
    """Refuse if a host is not rested. Carry its record into this boot, so that boots add up."""
    file = _outage_file(request.site, request.terms, host)
    outage = _read_outage(file, now)
    if outage and outage.run_id and outage.run_id == now.run_id:
        return None
    if outage and goes_down and (age_s := outage.age_at(now)) < MIN_INTERVAL_H * 3600:
        if outage.boot_id != now.boot_id:
            with suppress(Refusal):
                _write_outage(file, now, run_id=outage.run_id, age_s=age_s)
        return (
            f"another unattended run took {host} down, and only {format_duration(age_s)} of the "
            f"required {MIN_INTERVAL_H} hours have certainly passed; schedule its outages further "
            "apart, or run this drill while you watch"
        )
    uptime_s = facts.uptime_s.value if (facts := request.facts.hosts.get(host)) else None
    if uptime_s is not None and uptime_s < MIN_UPTIME_S:
        return (
            f"{host} booted only {format_duration(uptime_s)} ago; an unattended drill needs an "
            f"uptime of {MIN_UPTIME_S / 60:.0f} minutes"
        )
    return None


def hosts_shut_down(plan: FaultPlan, inventory: Inventory) -> tuple[str, ...]:
    """Return the nodes and guests that a fault reboots, stops or switches off."""
    stopped = (plan.target,) if kind_of(plan.fault).stops_guest else ()
    guests = [name for name in stopped if name in inventory.guests]
    return impact(SimpleDisruptiveOperation(plan.nodes_down, guests), inventory).hosts


def record_outages(site: SiteDrivers, options: DrillOptions, plans: Sequence[FaultPlan]) -> None:
    """Record the hosts that an unattended drill is about to take down. Raises ``Refusal``."""
    if options.unattended and not site.twin:
        now = _outage_now(site, options)
        for host in {host for plan in plans for host in hosts_shut_down(plan, site.inventory)}:
            _write_outage(_outage_file(site, options, host), now)


def _outage_now(site: SiteDrivers, options: DrillOptions) -> UnattendedOutage:
    wall = site.clock.wall() if has_time_server() else None
    monotonic = site.clock.monotonic()
    return UnattendedOutage(
        run_id=options.run_id, age_s=0, boot_id=read_boot_id(), monotonic=monotonic, wall=wall
    )


def _outage_file(site: SiteDrivers, options: DrillOptions, host: str) -> Path:
    return options.leases / f"{site.qualified_name}.{host}.outage"


def _read_outage(file: Path, now: UnattendedOutage) -> UnattendedOutage | None:
    """Return a host's last outage. If its record is damaged, count from this computer's boot."""
    try:
        return UnattendedOutage.model_validate_json(read_shared(file))
    except FileNotFoundError:
        return None
    except OSError, ValueError:
        return now.model_copy(update={"run_id": "", "boot_id": ""})


def _write_outage(file: Path, outage: UnattendedOutage, **changes: object) -> None:
    """Write a record in place, because another user's file cannot be replaced."""
    try:
        with os.fdopen(open_shared(file), "w") as stream:
            stream.write(outage.model_copy(update=changes).model_dump_json())
            stream.truncate()
            os.fsync(stream.fileno())
        sync_directory(file.parent)
    except OSError as error:
        raise Refusal([unwritable_state_message(file, error)]) from error
