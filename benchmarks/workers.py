"""Reading a site by the workers of a Dask cluster, beside this process alone.

    tox -e bench -- workers [--hosts 100 1000] [--workers 1 2 4]

Hosts, scheduler and workers are all on this computer (``loopback_hosts.py``), so that its
processors limit what more workers gain. The results are written as JSON and as
``benchmarks/README.md``.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median
from typing import Any

import results
from loopback_hosts import Hosts, listening

SHARED = 20.0
"""Real hosts have processors of their own; these share the ones of this computer."""
os.environ["BLACKSTART_SLOWNESS"] = str(SHARED)  # before the import of what it scales

from blackstart.connect.wiring import connect  # noqa: E402
from blackstart.model.site.inventory import Inventory  # noqa: E402
from blackstart.observe.collect.snapshots import HOSTS, take_snapshots  # noqa: E402
from blackstart.plugin.engine import START, Client, read_site_on_workers  # noqa: E402

BOUND_S = 120.0
AT_MOST = 300
"""Hosts read in all rounds of one size."""
Found = Mapping[str, Any]


def site(hosts: Hosts) -> Inventory:
    """All hosts as one site."""
    nodes = {f"host{at}": {"address": it, "role": "host"} for at, it in enumerate(hosts.addresses)}
    return Inventory.model_validate(
        {"site": "bench", "domain": "bench.test", "ssh": hosts.access, "nodes": nodes}
    )


@contextmanager
def started(directory: str, *words: str) -> Iterator[None]:
    """One process of Dask, which ends with the block."""
    command = [sys.executable, "-m", "dask", *words, "--host", "127.0.0.1", "--no-dashboard"]
    quiet = subprocess.DEVNULL
    with subprocess.Popen(command, cwd=directory, stdout=quiet, stderr=quiet) as process:
        try:
            yield
        finally:
            process.kill()


@contextmanager
def cluster(count: int) -> Iterator[str]:
    """The engine of a scheduler with so many workers of one thread."""
    with ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory())
        file = Path(directory) / "scheduler.json"
        words = ("scheduler", "--port", "0", "--scheduler-file", str(file))
        stack.enter_context(started(directory, *words))
        until = time.monotonic() + BOUND_S
        while not (file.exists() and file.read_text().endswith("}")):
            if time.monotonic() > until:
                raise TimeoutError("the scheduler does not start")
            time.sleep(0.05)
        address: str = json.loads(file.read_text())["address"]
        start = START.format(scheduler=address, label="blackstart-bench").split()[1:]
        for _ in range(count):
            stack.enter_context(started(directory, *start, "--no-nanny", "--nthreads", "1"))
        with Client(address, set_as_default=False) as client:
            client.wait_for_workers(count, timeout=BOUND_S)
        yield address.replace("tcp://", "dask://")


def timed(look: Callable[[], Found], hosts: int) -> float:
    """Elapsed seconds of a look that sees every host. Raises ``ValueError`` if one is missing."""
    began = time.monotonic()
    found = look()[HOSTS]
    took = time.monotonic() - began
    seen = sum(facts.mounted.known for facts in found.values())
    if seen != hosts:
        raise ValueError(f"{seen} of {hosts} hosts were read")
    return took


def rounds(size: int, workers: list[int], count: int) -> Iterator[tuple[int, float]]:
    """For each round and number of workers, their time as a share of one process's without them."""
    with listening(size) as hosts:
        inventory = site(hosts)
        for _ in range(count):
            with connect(inventory) as here:
                alone_s = timed(lambda: take_snapshots(here), size)
            print(f"{size} hosts, alone: {alone_s:.1f} s", flush=True)
            for number in workers:
                with cluster(number) as engine:
                    took = timed(lambda at=engine: read_site_on_workers(at, inventory), size)
                print(f"{size} hosts, {number} workers: {took / alone_s:.2f}", flush=True)
                yield number, took / alone_s


def main() -> None:
    """Print a line for each number of workers, and keep all."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--hosts", type=int, nargs="+", default=[100], metavar="NUMBER")
    parser.add_argument("--workers", type=int, nargs="+", default=[1, 2, 4], metavar="NUMBER")
    parser.add_argument("--rounds", type=int, default=3, metavar="NUMBER")
    asked = parser.parse_args()
    rows: list[dict[str, Any]] = []
    figures: dict[str, list[float]] = {}
    for size in asked.hosts:
        count = max(1, min(asked.rounds, AT_MOST // size))
        ratios: dict[int, list[float]] = defaultdict(list)
        for number, ratio in rounds(size, asked.workers, count):
            ratios[number].append(ratio)
        for number, found in ratios.items():
            share = round(median(found), 2)
            rows.append({"hosts": size, "workers": number, "rounds": count, "ratio": share})
            figures[f"{size} hosts, {number} workers"] = found
    results.keep("workers", {"rows": rows}, figures)


if __name__ == "__main__":
    main()
