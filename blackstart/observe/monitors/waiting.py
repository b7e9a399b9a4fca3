"""Read the monitors until their comparison is final."""

from collections.abc import Callable, Iterable
from dataclasses import replace

from blackstart.drivers.base import Clock
from blackstart.model.results.monitor_results import MonitoringComparison
from blackstart.model.values.durations import format_time_left
from blackstart.observe.monitors.baseline import MonitoringBaseline
from blackstart.observe.monitors.model import MonitorSnapshot
from blackstart.observe.monitors.reader import MonitorReader
lazy from blackstart.observe.monitors.compare import UNTIMED_WAIT_S, OutageTimes, compare

FIRST_PAUSE_S, MAX_PAUSE_S = 1.0, 8.0
REPORT_S = 30.0


def wait_for_monitors(  # noqa: PLR0913
    reader: MonitorReader,
    before: MonitoringBaseline,
    outage: OutageTimes,
    *,
    clock: Clock,
    report: Callable[[str], None],
    previous: Iterable[MonitorSnapshot] = (),
) -> tuple[MonitoringComparison, list[MonitorSnapshot]]:
    """Return the final comparison, and the snapshots from which it was made."""
    if outage.losses:  # the verdict is known, so wait only for the next samples
        limit = max(outage.recovered_at + UNTIMED_WAIT_S, clock.wall())
        outage = replace(outage, deadline=min(outage.deadline, limit))
    servers = [baseline.server for baseline in before.servers if not baseline.problem]
    latest = {str(snapshot.server): snapshot for snapshot in previous if not snapshot.error}
    began_at, reported_at, pause_s = clock.wall(), 0.0, FIRST_PAUSE_S
    while True:
        snapshots = reader.read(servers, latest.values(), outage.began_at)
        for snapshot in snapshots:
            name = str(snapshot.server)
            if snapshot.error:
                snapshot.first_read_at = max(began_at, latest[name].at if name in latest else 0.0)
            else:
                latest[name] = snapshot
        results, awaited = compare(before, snapshots, outage)
        if not awaited:
            return results, snapshots
        if clock.wall() - reported_at >= REPORT_S:
            reported_at = clock.wall()
            left = format_time_left(outage.deadline - reported_at)
            report(f"monitors: waiting for {awaited[0]} ({left})")
        clock.sleep(pause_s)
        pause_s = min(1.5 * pause_s, MAX_PAUSE_S)
