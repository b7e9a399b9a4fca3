"""Time a newcomer's first drills, from an empty cache to the report.

    tox -e bench -- first_drill NAME DRILLS COMMAND...

``COMMAND`` runs drills on the rack, in a clean clone, and leaves their evidence in the directory
``DRILLS``. ``NAME`` is ``earlier`` (``tox -e drill`` at 776cf72b), ``rack`` (the first of those
drills, now) or ``demo`` (``tox -e demo``). Run all three in a row on an idle computer, as root.
"""

from __future__ import annotations

import argparse
import re
import subprocess
import sys
import time
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any

import overhead
import results

from blackstart.drivers.time import every

NAMES = ("earlier", "rack", "demo")
REAL_VERDICT = re.compile(r"PASS +test_")
SAMPLE_S = 3.0


def resident_mib(pid: str) -> float:
    """Return the resident memory of a process and its descendants."""
    listing = subprocess.check_output(["ps", "-eo", "pid=,ppid=,rss="], text=True, timeout=60)
    rows = [line.split() for line in listing.splitlines()]
    family = {pid}
    while children := {child for child, parent, _ in rows if parent in family} - family:
        family |= children
    return sum(int(kib) for member, _, kib in rows if member in family) / 1024


def measure(command: Sequence[str]) -> dict[str, Any]:
    """Run a command that must pass, and print its output with the time of each line."""
    began, memory, lines = time.monotonic(), [0.0], [(0.0, "")]
    with (
        subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process,
        every(SAMPLE_S, lambda: memory.append(resident_mib(str(process.pid)))),
    ):
        for line in process.stdout or ():
            lines.append((time.monotonic() - began, line.decode(errors="replace").rstrip()))
            print("{:6.1f} {}".format(*lines[-1]), flush=True)
    if process.returncode:
        sys.exit(f"the command exited with {process.returncode}")
    return {
        "total_s": round(lines[-1][0]),
        "first_verdict_s": round(next(at for at, text in lines if REAL_VERDICT.match(text))),
        "silence_s": round(max(later[0] - earlier[0] for earlier, later in pairwise(lines))),
        "memory_mib": round(max(memory)),
    }


def keep(name: str, measured: dict[str, Any], drills: Path) -> None:
    """Store the result of one command with the overhead of its drills, and keep the others."""
    reboot = overhead.of([*drills.glob("*test_node_reboot-pve1")])
    every_drill = overhead.of([file.parent for file in drills.glob("*/journal.jsonl")])
    if reboot is None or every_drill is None:
        sys.exit(f"{drills} has no test_node_reboot[pve1] that passed")
    measured |= {
        "overhead_s": round(reboot["rounds"][0]),
        "phases": reboot["phases"],
        "floor_s": round(measured["total_s"] - sum(every_drill["rounds"])),
    }
    result: dict[str, Any] = {}
    for other in NAMES:
        result |= results.earlier("first_drill", other)
    results.keep("first_drill", result | {name: measured}, {})


def main() -> None:
    """Measure one command."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("name", choices=NAMES)
    parser.add_argument("drills", type=Path)
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    keep(options.name, measure(options.command), options.drills)


if __name__ == "__main__":
    main()
