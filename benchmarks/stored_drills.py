"""Measure how ``verify`` and a drill with its report slow down as a site's drills accumulate.

    sudo tox -e bench -- stored_drills

Both commands run against one real host, in turn for a site with 50 stored drills and one with 500.
The stored drills are copies of a real drill of that host, a day apart, under five scenario names.
The first run of each command is reported separately: it adds them to the record and writes their
pages, as the drills themselves would have done.
"""

import argparse
import json
import shutil
import sys
from datetime import UTC, datetime
from functools import partial
from itertools import product
from pathlib import Path
from statistics import median
from types import SimpleNamespace
from unittest.mock import patch

import results
from one_host import one_host
from verify import Usage, measure

from blackstart.drills.safety import journal
from blackstart.drills.safety.chain import DrillHashChainLink
from blackstart.reports.drill.summary import write_summary

COUNTS = (5, 10) if results.SHORT else (50, 500)
GOAL = 1.5
SCENARIOS = 5
DAY_S = 86400
COMMANDS = {"drill": ("drill", "test_web.py", "--arm=bench"), "verify": ("verify",)}
EXIT_CODES = {"drill": 0, "verify": 1}
"""``verify`` says NO-GO, because the host's units are not enabled."""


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
        own = {"scenario": scenario, "test": f"{file}::{scenario}", "chain": link.document()}
        own["run_id"] = copy.name
        with patch("os.fsync"):
            writer = journal.DrillJournal(copy, clock)
            for entry in (begin, *entries):
                clock.wall = partial(float, entry.wall - days * DAY_S)
                clock.monotonic = partial(float, entry.at)
                last = writer.write(entry.step, **entry.data | (own if entry is begin else {}))
            writer.close()
            write_summary(copy)
        link = DrillHashChainLink(number=link.number + 1, after=copy.name, hash=last.hash)


def run(prefix: list[str], site: Path, command: str) -> Usage:
    """Run one of ``COMMANDS`` in a site's directory."""
    program = ("env", f"--chdir={site}", sys.executable, "-m", "blackstart")
    usage = measure(
        [*prefix, *program, *COMMANDS[command], "--inventory=site.yaml"],
        exit_code=EXIT_CODES[command],
    )
    print(site.name, command, usage, flush=True)
    return usage


def create_site(home: Path, name: str) -> Path:
    """Create a directory for the host's site, with a status page, metrics and short waits."""
    site = home / name
    site.mkdir()
    settings = {
        "hold": "2s",
        "settle": "2s",
        "page": f"{site}/status.html",
        "metrics": f"{site}/site.prom",
    }
    inventory = json.loads((home / "site.yaml").read_text()) | settings
    (site / "site.yaml").write_text(json.dumps(inventory))
    shutil.copy(home / "test_web.py", site)
    return site


def require_drill_pages(reports: Path, count: int) -> None:
    """Exit unless every drill is still stored and has a page, and Allure has run."""
    drills = {path.name for path in (reports / "drills").iterdir()}
    pages = drills & {path.stem for path in (reports / "html/drills").glob("*.html")}
    if len(drills) != count or pages != drills:
        sys.exit(f"{count} drills have run, but {len(drills)} are stored, with {len(pages)} pages")
    if not (reports / "html/allure.html").exists():
        sys.exit("the Allure report is missing; `blackstart report` says why")


def require_complete_report(site: Path, count: int) -> None:
    """Exit unless the report is complete, and verify has run."""
    require_drill_pages(site / "reports", count)
    if not (site / "reports/verify/bench.json").exists():
        sys.exit("verify stored no result")


def main() -> None:
    """Measure both sites in alternation, and store the medians."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=1)
    rounds = parser.parse_args().rounds
    runs = {command: {count: [] for count in COUNTS} for command in COMMANDS}
    with one_host() as (home, prefix):
        run(prefix, create_site(home, "original"), "drill")
        (drill,) = (home / "original/reports/drills").iterdir()
        sites = {count: create_site(home, str(count)) for count in COUNTS}
        for count, site in sites.items():
            store_copies(drill, site / "reports/drills", count)
        for _, command, count in product(range(1 + rounds), COMMANDS, COUNTS):
            runs[command][count].append(run(prefix, sites[count], command))
        for count, site in sites.items():
            require_complete_report(site, count + 1 + rounds)
    commands = {
        command: [
            {
                "elapsed_s": median(usage.elapsed_s for usage in later),
                "processor_s": round(median(usage.processor_s for usage in later), 2),
                "first_s": first.elapsed_s,
            }
            for first, *later in by_count.values()
        ]
        for command, by_count in runs.items()
    }
    figures = {
        f"{command}: ratio of CPU times": [many["processor_s"] / few["processor_s"]]
        for command, (few, many) in commands.items()
    }
    result = {"goal": GOAL, "counts": COUNTS, "rounds": rounds, "commands": commands}
    results.keep("stored_drills", result, figures)


if __name__ == "__main__":
    main()
