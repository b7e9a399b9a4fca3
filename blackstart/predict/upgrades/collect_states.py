"""Read the state and the rollback options of every host, before or after an upgrade."""

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from functools import partial
from typing import Any

from blackstart.drivers import sections
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.timeouts import gather_with_fallbacks
from blackstart.errors import DriverError
from blackstart.model.outages.subjects import AT_ONCE, host_batch_count
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import unknown_fact
from blackstart.observe.hoststate.diagnosing.assessment import assess_in_place
from blackstart.observe.hoststate.diagnosing.lost_races import read_lost_races
from blackstart.observe.hoststate.losses.logs import read_logs
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.cluster_states import survey_clusters
from blackstart.observe.hoststate.reading.host_reader import EVERYTHING, READ_S, HostStateReader
from blackstart.observe.hoststate.reading.site_readers import guest_readers, host_readers
from blackstart.observe.hoststate.updates import software
from blackstart.observe.hoststate.updates.changes import StateWithSoftware, find_updates
from blackstart.observe.hoststate.waiting.wait_policy import RecoveryWaitPolicy
from blackstart.observe.hoststate.waiting.waiter import (
    HostRecoveryWaiter,
    boot_budget_s,
    longest_wait_s,
)
from blackstart.predict.upgrades import read_rollback
from blackstart.predict.upgrades.rollback import HostUpgradeFacts

WAY_BACK_S = sections.max_duration_s(read_rollback.SECTIONS) + sections.LOGIN_S


def host_timeout_s(inventory: Inventory) -> float:
    """Return the timeout for reading one host, which includes the wait for its services."""
    reads_s = 2 * (READ_S + sections.LOGIN_S + software.TIMEOUT_S)
    return reads_s + longest_wait_s(inventory) + WAY_BACK_S


def read_hosts(
    site: SiteDrivers,
    saved: Mapping[str, StateWithSoftware] | None = None,
    report: Callable[[str], None] = lambda _: None,
) -> dict[str, HostUpgradeFacts]:
    """Read all hosts and guests in parallel; an unreachable one has only unknown facts.

    ``saved`` has the states from before the upgrade, and is ``None`` when those are to be read.
    """
    inventory = site.inventory
    views = site.cluster_views
    readers = host_readers(inventory, site.runner, EVERYTHING, cluster_views=views)
    readers |= guest_readers(inventory, site.runner, EVERYTHING, cluster_views=views)
    calls = {
        host: (partial(_read_host, site, reader, saved, report), unreadable_host_reading)
        for host, reader in readers.items()
    }
    timeout_s = host_timeout_s(inventory) * host_batch_count(inventory)
    readings = gather_with_fallbacks(calls, workers=AT_ONCE, timeout_s=timeout_s)
    if saved is not None or views is None:
        return readings
    states = survey_clusters(views, {host: it.state for host, it in readings.items()}).states
    return {host: it.model_copy(update={"state": states[host]}) for host, it in readings.items()}


def unreadable_host_reading(why: str | Exception) -> HostUpgradeFacts:
    """Return a reading in which every fact is unknown for this reason."""
    unknown = unknown_fact("ssh", why)
    parts: dict[str, Any] = dict.fromkeys(EVERYTHING, unknown)
    return HostUpgradeFacts(state=HostState(**parts), menu=unknown, root=unknown)


def _read_host(
    site: SiteDrivers,
    reader: HostStateReader,
    saved: Mapping[str, StateWithSoftware] | None,
    report: Callable[[str], None],
) -> HostUpgradeFacts:
    reasons: dict[str, Any] = {}
    if saved is None:
        state = reader.read_baseline()
    elif reader.host in saved:
        state, reasons = _read_after_upgrade(site, reader, saved[reader.host].state, report)
    else:
        state = reader.read()
    try:
        runner, host = reader.runner, reader.host
        answers = sections.run(runner, host, read_rollback.SECTIONS, timeout_s=WAY_BACK_S)
        reasons["software"] = software.read_software(runner, host)
        if saved and host in saved:
            after = StateWithSoftware(state, reasons["software"])
            reasons["updates"] = tuple(find_updates(runner, host, saved[host], after))
    except DriverError as error:
        return unreadable_host_reading(error).model_copy(update={"state": state, **reasons})
    menu, root = read_rollback.parse_rollback_options(answers)
    return HostUpgradeFacts(state=state, menu=menu, root=root, **reasons)


def _read_after_upgrade(
    site: SiteDrivers, reader: HostStateReader, before: HostState, report: Callable[[str], None]
) -> tuple[HostState, dict[str, Any]]:
    """Wait for a host to recover; return its state, and the logs and races of its losses."""
    inventory, clock, host = site.inventory, site.clock, reader.host
    today = datetime.fromtimestamp(clock.wall(), UTC).date()
    assess = partial(assess_in_place, inventory, host, before, today=today)
    deadline = clock.monotonic() + boot_budget_s(inventory, host)
    policy = RecoveryWaitPolicy(deadline, inventory.hold, inventory.settle)
    result = HostRecoveryWaiter(reader, before, assess, policy, clock.monotonic).run(
        clock.sleep, report
    )
    logs = read_logs(reader.runner, host, result.owners, before)
    races = read_lost_races(reader.runner, result.with_logs(logs))
    return result.after, {"logs": logs, "races": races}
