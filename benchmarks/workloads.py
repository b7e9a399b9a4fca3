"""Time a drill of one host with and without a canary, and the judging of 100,000 writes.

It needs root.
"""

import json
import os
import subprocess
import sys
import timeit
from statistics import median

import results
from one_host import one_host

from blackstart.drills.workloads.definitions import define_writes
from blackstart.drills.workloads.judge import (
    Acknowledgement,
    FaultWindow,
    judge_data,
    judge_recovery,
    outage_bounds,
)
from blackstart.model.outages.samples import ProbeSample, ProbeSeries
from tests import programs

ROUNDS = 1 if results.SHORT else 3
WRITES, LOST, INTERVAL_S = 100_000, 3000, 0.01


def measure_drills() -> dict[str, list[float]]:
    """Time whole commands in alternation, after one warm-up."""
    figures: dict[str, list[float]] = {"without, s": [], "with, s": []}
    with one_host() as (site, enter):
        inventory = json.loads((site / "site.yaml").read_text())
        canaries = {"data": {"host": "host1", "path": "/var/lib"}}
        (site / "canary.yaml").write_text(json.dumps(inventory | {"canaries": canaries}))
        state = {name: str(site / name) for name in ("BLACKSTART_STATE", "XDG_STATE_HOME")}

        def drill(file: str) -> None:
            command = [*enter, sys.executable, "-m", "blackstart", "drill", "test_web.py"]
            command += ["--arm", "bench", "--inventory", file]
            result = subprocess.run(
                command, env=os.environ | state, capture_output=True, check=True, timeout=600
            )
            assert (b"data survives" in result.stdout) == (file == "canary.yaml")

        drill("site.yaml")
        for _ in range(ROUNDS):
            figures["without, s"].append(timeit.timeit(lambda: drill("site.yaml"), number=1))
            figures["with, s"].append(timeit.timeit(lambda: drill("canary.yaml"), number=1))
    return figures


def measure_judging() -> dict[str, list[float]]:
    """Time the judging of a loss from the result of ``read``, beside a bare set difference."""
    writes = [Acknowledgement(f"blackstart-0-{n}", n * INTERVAL_S) for n in range(WRITES)]
    keys = [write.key for write in writes]
    stored = [key.encode() for key in (*keys[: WRITES // 2 - LOST], *keys[WRITES // 2 :])]
    durations = {"max_data_loss": 0, "interval": INTERVAL_S, "timeout": 5}
    workload = define_writes("orders", print, lambda: stored, **durations)
    samples = tuple(ProbeSample(at=write.at, ok=True) for write in writes)
    series = ProbeSeries(probe="", kind="", subject="", period_s=INTERVAL_S, samples=samples)
    fault_at = writes[WRITES // 2 - 1].at
    window = FaultWindow(fault_at, fault_at + 1, fault_at, budget_s=60, hold_s=10)

    def judge() -> None:
        missing = frozenset(keys).difference(workload.read(keys))
        _, loss = judge_data(workload, writes, missing, samples, window)
        judge_recovery(series, window, samples[-1].at)
        outage_bounds(series, fault_at)
        assert loss is not None
        assert loss.lost == LOST

    return {
        "judging, s": timeit.repeat(judge, number=1, repeat=5),
        "set difference, s": timeit.repeat(
            lambda: set(keys) - {key.decode() for key in stored}, number=1, repeat=5
        ),
    }


def main() -> None:
    """Measure both, and store the result."""
    programs.to_path()
    figures = measure_judging() | measure_drills()
    medians = {name: median(seconds) for name, seconds in figures.items()}
    results.keep("workloads", {"medians": medians, "writes": WRITES, "rounds": ROUNDS}, figures)


if __name__ == "__main__":
    main()
