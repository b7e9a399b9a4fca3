"""Store the result of a benchmark, and print how it differs from the previous run."""

import json
import os
import platform
import subprocess
import timeit
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from statistics import median, quantiles
from typing import Any

import page

LOOP = "sum(i * i for i in range(10**6))"
SECONDS = ", s"
"""Ends the name of a figure that follows the speed of the computer."""
SHORT = bool(os.environ.get("BLACKSTART_SHORT_BENCHMARK"))
"""Whether this run only shows that the benchmark works: it measures less, and stores nothing."""


def machine() -> dict[str, Any]:
    """What it was measured on; ``loop_ms`` is its speed at this moment."""
    models = [
        line.partition(":")[2].strip()
        for line in Path("/proc/cpuinfo").read_text().splitlines()
        if line.startswith("model name")
    ]
    return {
        "processor": models[0] if models else platform.machine(),
        "processors": os.cpu_count(),
        "load": round(os.getloadavg()[0], 1),
        "loop_ms": round(min(timeit.repeat(LOOP, number=1, repeat=9)) * 1e3),
        "python": platform.python_version(),
    }


def revision() -> str:
    """Return the abbreviated commit of this checkout."""
    git = ["git", "rev-parse", "--short=8", "HEAD"]
    return subprocess.check_output(git, cwd=Path(__file__).parent, text=True, timeout=60).strip()


def spread(rounds: Sequence[float]) -> list[float]:
    """The median of some rounds between their quartiles, or between all where they are few."""
    low, high = min(rounds), max(rounds)
    if len(rounds) > 2:
        low, _, high = quantiles(rounds, n=4)
    return [round(it, 2) for it in (low, median(rounds), high)]


def keep(name: str, result: Mapping[str, Any], figures: Mapping[str, Sequence[float]]) -> None:
    """Store a result, and write the page. ``figures``: what is compared, each with its rounds."""
    file = page.RESULTS / f"{name}.json"
    on = machine()
    day = datetime.now(UTC).date().isoformat()
    kept = {"day": day, "machine": on, "checkout": revision()}
    kept |= result
    kept["figures"] = {what: spread(rounds) for what, rounds in figures.items()}
    if SHORT:
        stored = {name: json.loads(json.dumps(kept))}
        print(*page.render(page.COMMANDS | page.COMPONENTS, stored), sep="\n")
        return
    if file.exists():
        before = json.loads(file.read_text())
        faster = on["loop_ms"] / before["machine"].get("loop_ms", on["loop_ms"])
        kept["before"] = {
            what: [round(it * (faster if what.endswith(SECONDS) else 1), 2) for it in figure]
            for what, figure in before.get("figures", {}).items()
        }
    file.write_text(json.dumps(kept, indent=1) + "\n")
    page.write()
    page.print_remarks(name, json.loads(file.read_text()))
