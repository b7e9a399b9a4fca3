"""Time the quick demo, from an empty cache to the report.

    tox -e bench -- first_drill COMMAND...

``COMMAND`` runs ``tox -e demo -- --quick`` in a clean clone, for example with ``.ci/bare-debian``.
"""

import re
import subprocess
import sys
import time
from collections.abc import Sequence
from itertools import pairwise
from typing import Any

import results

from blackstart.drivers.time import every

DRILL = r"drill +test_"
INJECTION = r" *\d\S* +injecting the fault"
JUDGING = r" *\d\S* +checking the invariants"
VERDICT = r"PASS +test_"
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
        "first_verdict_s": round(next(at for at, text in lines if re.match(VERDICT, text))),
        "before_s": seconds_between(lines, DRILL, INJECTION),
        "judging_s": seconds_between(lines, JUDGING, VERDICT),
        "silence_s": round(max(later[0] - earlier[0] for earlier, later in pairwise(lines))),
        "memory_mib": round(max(memory)),
    }


def seconds_between(lines: Sequence[tuple[float, str]], start: str, end: str) -> int:
    """Return the total time from each drill's line that matches ``start`` to its ``end``."""
    starts = [at for at, text in lines if re.match(start, text)]
    ends = [at for at, text in lines if re.match(end, text)]
    if not starts or len(starts) != len(ends):
        sys.exit(f"{len(starts)} lines match {start!r}, but {len(ends)} match {end!r}")
    return round(sum(ends) - sum(starts))


if __name__ == "__main__":
    results.keep("first_drill", measure(sys.argv[1:] or sys.exit(__doc__)), {})
