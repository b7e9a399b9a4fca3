"""Time the README's test command, including its installation, against an earlier version.

    tox -e bench -- suite_time --baseline --directory OLD_CLONE COMMAND...
    tox -e bench -- suite_time COMMAND...

``COMMAND`` runs ``tox -e test`` in a clean clone of the directory's HEAD. Measure both
versions back to back on an idle computer.
"""

import os
import re
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import versions

NAME = "suite_time"
PYTEST_SUMMARY = re.compile(r"(?P<passed>\d+) passed.* in (?P<seconds>[\d.]+)s")


def measure(command: Sequence[str], directory: Path) -> dict[str, Any]:
    """Run a test command that must pass, and print its output."""
    began, summary = time.monotonic(), None
    with subprocess.Popen(
        command, cwd=directory, stdout=subprocess.PIPE, text=True, errors="replace"
    ) as process:
        for line in process.stdout or ():
            print(line, end="", flush=True)
            summary = PYTEST_SUMMARY.search(line) or summary
    if process.returncode:
        sys.exit(
            f"the command exited with {process.returncode} after {time.monotonic() - began:.0f} s"
        )
    if summary is None:
        sys.exit("the command printed no pytest summary")
    times = os.times()
    return {
        "passed": int(summary["passed"]),
        "total_s": round(time.monotonic() - began, 1),
        "pytest_s": float(summary["seconds"]),
        "cpu_s": round(times.children_user + times.children_system),
    }


if __name__ == "__main__":
    versions.main(NAME, __doc__, measure)
