"""What the start of the rack costs: cold beside the boot of its machines, and from saved state.

    tox -e bench -- rack_start [--beside COMMIT]

Beside another commit both start in turn on the same computer, and the ratio is what counts. The
results are written as JSON and as the page ``benchmarks/README.md``.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median
from typing import Any

import results

ROOT = Path(__file__).parents[1]
RUNTIME = Path("/run/blackstart-rack")
LIMIT_S = 1800
WARM_ROUNDS = 1 if results.SHORT else 3


def rack(checkout: Path, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "blackstart", "rack", *words],
        cwd=checkout,
        env={**os.environ, "PYTHONPATH": str(checkout)},
        capture_output=True,
        text=True,
        timeout=LIMIT_S,
        check=False,
    )


def machines_s() -> float:
    """Processor seconds that the running machines have had (proc_pid_stat(5))."""
    ticks = 0
    for noted in RUNTIME.glob("*.pid"):
        stat = Path(f"/proc/{json.loads(noted.read_text())['pid']}/stat").read_text()
        ticks += sum(map(int, stat.rpartition(")")[2].split()[11:13]))
    return ticks / os.sysconf("SC_CLK_TCK")


def phases(up: subprocess.CompletedProcess[str]) -> dict[str, float]:
    """Seconds by phase, as ``rack up`` prints them. Raises ``SystemExit`` when it is not ready."""
    if up.returncode:
        sys.exit(f"the rack did not start: {up.stderr.strip()}")
    told = up.stdout.rpartition("(")[2]
    return {name: float(took) for name, took in re.findall(r"([a-z][a-z ]*) ([\d.]+) s", told)}


def starts(checkout: Path) -> dict[str, object]:
    """A cold start with the image already there, and one from its state; the rack ends down."""
    rack(checkout, "up")
    rack(checkout, "down")
    try:
        begun = time.monotonic()
        cold = phases(rack(checkout, "up", "--fresh"))
        wall_s = time.monotonic() - begun
        used_s = machines_s()
        warm = []
        for _ in range(WARM_ROUNDS):
            rack(checkout, "down")
            begun = time.monotonic()
            phases(rack(checkout, "up"))
            warm.append(round(time.monotonic() - begun, 1))
        boot_s = cold["machines start"] + cold["boot"]
        return {
            "cold_s": round(wall_s),
            "boot_s": round(boot_s),
            "ratio": round(wall_s / boot_s, 2),
            "machines_processor_s": round(used_s),
            "warm_s": median(warm),
            "warm_rounds_s": warm,
        }
    finally:
        rack(checkout, "down")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--beside", metavar="COMMIT", help="start this commit's rack, too")
    commit = parser.parse_args().beside
    result: dict[str, Any] = {"here": starts(ROOT)}
    if commit:
        with tempfile.TemporaryDirectory() as scratch:
            other = Path(scratch) / "other"
            add = ["git", "worktree", "add", "--detach", str(other), commit]
            subprocess.run(add, cwd=ROOT, check=True, capture_output=True)
            try:
                result[commit] = starts(other)
            finally:
                remove = ["git", "worktree", "remove", "--force", str(other)]
                subprocess.run(remove, cwd=ROOT, check=True)
    print(json.dumps(result, indent=1))
    here = result["here"]
    figures = {
        "cold, beside the boot": (here["ratio"],),
        "from saved state, s": here["warm_rounds_s"],
    }
    results.keep("rack_start", result, figures)


if __name__ == "__main__":
    main()
