"""Fill a site's history with copies of a real drill."""

import shutil
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

from blackstart.drills.safety import journal
from blackstart.drills.safety.chain import DrillHashChainLink
from blackstart.reports.drill.summary import write_summary

SCENARIOS = 5
DAY_S = 86400


def store_copies(drill: Path, drills: Path, count: int) -> None:
    """Store copies of a drill for the days before it, with valid journals that form a chain."""
    begin, *entries = journal.read(drill / journal.FILE_NAME).entries
    link, clock = DrillHashChainLink(number=1), SimpleNamespace()
    for days in range(count, 0, -1):
        function, _, target = begin.data["scenario"].partition("[")
        name = f"{function}_{days % SCENARIOS}".removesuffix("_0")
        started = datetime.fromtimestamp(begin.wall - days * DAY_S, UTC)
        copy = drills / f"{started:%Y%m%d-%H%M%S}-{name}"
        shutil.copytree(drill, copy, ignore=shutil.ignore_patterns(journal.FILE_NAME))
        scenario, file = f"{name}[{target}", begin.data["test"].partition("::")[0]
        identity = {"scenario": scenario, "test": f"{file}::{scenario}", "chain": link.document()}
        identity |= {"run_id": copy.name, "test_id": begin.data["test_id"].replace(function, name)}
        with patch("os.fsync"):
            writer = journal.DrillJournal(copy, clock)
            for entry in (begin, *entries):
                clock.wall = partial(float, entry.wall - days * DAY_S)
                clock.monotonic = partial(float, entry.at)
                last = writer.write(entry.step, **entry.data | (identity if entry is begin else {}))
            writer.close()
            write_summary(copy)
        link = DrillHashChainLink(number=link.number + 1, after=copy.name, hash=last.hash)
