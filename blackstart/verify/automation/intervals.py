"""Find how often a site's schedules repeat their drills."""

from contextlib import suppress
from datetime import timedelta
from itertools import islice, pairwise
from pathlib import Path

from blackstart.errors import BlackstartError
from blackstart.verify.automation.schedule import drill_times, list_timer_files, read_schedule
lazy from blackstart.verify.automation.obstacles import read_latest_run

COMPARED_RUNS = 5
"""A calendar may be irregular, so the longest interval between this many runs counts."""


def read_intervals(drills: Path, site: str) -> dict[str, timedelta]:
    """Return the interval of each installed schedule, by the drills of its latest run."""
    intervals: dict[str, timedelta] = {}
    for timer in list_timer_files():
        with suppress(BlackstartError):  # `schedule list` reports a damaged one
            schedule = read_schedule(timer.with_suffix(".service"))
            if schedule.site != site:
                continue
            times = islice(drill_times(schedule.model_copy(update={"pauses": ()})), COMPARED_RUNS)
            longest = max((end - start for start, end in pairwise(times)), default=timedelta())
            for drill in read_latest_run(drills, site, schedule.name):
                intervals[drill.directory.name] = longest
    return intervals
