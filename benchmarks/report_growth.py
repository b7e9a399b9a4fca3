"""Measure how ``blackstart report`` grows with a site's drills, when none of them has changed.

    tox -e bench -- report_growth

The drills are copies of the real one in ``tests/released/0.9.0``, a day apart, under five scenario
names. The first report writes their pages and the caches, and is reported separately.
"""

import argparse
import shutil
import sys
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import results
from stored_drills import require_drill_pages, store_copies
from verify import measure

from blackstart.loader.inventory import load
from blackstart.reports.findings.update import save_findings

SAMPLE = Path(__file__).parents[1] / "tests/released/0.9.0"
COUNTS = (5, 10) if results.SHORT else (12, 1200)
GOAL, GOAL_KB = 2.0, 1000


def create_site(site: Path, count: int) -> Path:
    """Create a site with stored drills and their record, and return its ``reports``."""
    (drill,) = (SAMPLE / "reports/drills").iterdir()
    store_copies(drill, site / "reports/drills", count)
    shutil.copy(SAMPLE / "site.yaml", site)
    save_findings(load(site / "site.yaml"), site / "reports/drills")
    return site / "reports"


def report_cpu_s(reports: Path) -> float:
    """Write a site's report, and return the CPU time of blackstart and Allure."""
    usage = measure([sys.executable, "-m", "blackstart", "report", f"--results={reports}/results"])
    print(reports.parent.name, usage, flush=True)
    return usage.processor_s


def main() -> None:
    """Measure both sites in alternation, and store the medians."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=1 if results.SHORT else 3)
    rounds = parser.parse_args().rounds
    with TemporaryDirectory() as home:
        folders = [create_site(Path(home, str(count)), count) for count in COUNTS]
        first, *later = ([*map(report_cpu_s, folders)] for _ in range(1 + rounds))
        for reports, count in zip(folders, COUNTS, strict=True):
            require_drill_pages(reports, count)
        sizes = [round((reports / "html/index.html").stat().st_size / 1000) for reports in folders]
    result = {
        "goal": GOAL,
        "goal_kb": GOAL_KB,
        "counts": COUNTS,
        "rounds": rounds,
        "first_s": first,
        "processor_s": [median(times) for times in zip(*later, strict=True)],
        "overview_kb": sizes,
    }
    results.keep("report_growth", result, {"ratio": [many / few for few, many in later]})


if __name__ == "__main__":
    main()
