"""Count the requests of one read of Prometheus, and time the search on a site without a monitor.

It needs root, and Debian's Prometheus: ``python -m tests.programs --also prometheus``.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from statistics import median

import results
from one_host import one_host

from blackstart.connect.wiring import connect
from blackstart.loader.inventory import load
from blackstart.observe.monitors.labels import metric_total
from blackstart.observe.monitors.reader import MonitorReader
from tests import programs
from tests.support.servers.monitor_servers import (
    APP,
    free_port,
    inventory_with,
    monitor_host,
    until,
)

SIZES = (50, 500)
ROUNDS = 1 if results.SHORT else 3


def timed(action: Callable[[], object]) -> float:
    """Return the seconds that a call takes."""
    began = time.perf_counter()
    action()
    return time.perf_counter() - began


def measure_read(size: int) -> dict[str, float]:
    """Read a server whose targets are all down and alerting. The server counts the requests."""
    address = f"{APP}:{free_port()}"
    targets = [
        {"targets": [address], "labels": {"instance": f"app:{port + 1}"}} for port in range(size)
    ]
    files = {
        "prometheus.yml": {
            "global": {"scrape_interval": "3s", "evaluation_interval": "3s"},
            "rule_files": ["rules.yml"],
            "scrape_configs": [{"job_name": "node", "static_configs": targets}],
        },
        "rules.yml": {"groups": [{"name": "all", "rules": [{"alert": "Down", "expr": "up == 0"}]}]},
    }
    command = (
        "prometheus --config.file=prometheus.yml --storage.tsdb.path=data --log.level=error "
        f"--web.listen-address=127.0.0.1:{free_port()}"
    )
    with (
        tempfile.TemporaryDirectory() as scratch,
        monitor_host(Path(scratch), files, [command]) as host,
    ):
        time.sleep(8)
        reader = MonitorReader(inventory_with(), host)
        read, client = partial(reader.read, reader.servers()), reader.client(reader.servers()[0])
        until(lambda: len(read()[0].alerts) == size)

        def count_requests() -> int:
            return int(
                metric_total(client.get({"": "/metrics"})[""], "prometheus_http_requests_total")
            )

        before, read_s = count_requests(), median(timed(read) for _ in range(ROUNDS))
        requests = (count_requests() - before - 1) // ROUNDS
        each = {
            str(port): f"/api/v1/query?query=up%7Binstance=%22app:{port + 1}%22%7D"
            for port in range(size)
        }
        return {"requests": requests, "read_s": read_s, "each_s": timed(partial(client.get, each))}


def measure_search(file: Path) -> list[float]:
    """Time the search on an open ssh connection."""
    with connect(load(file)) as site:
        site.runner.run("host1", "true", timeout_s=60)
        return [timed(MonitorReader(site.inventory, site.runner).servers) for _ in range(10)]


def measure_overhead() -> dict[str, list[float]]:
    """Time ``verify`` with and without the search, in alternation and after one warm-up."""
    with one_host() as (site, enter):
        inventory = json.loads((site / "site.yaml").read_text())
        (site / "off.yaml").write_text(json.dumps(inventory | {"monitors": {"discover": False}}))
        state = {name: str(site / name) for name in ("BLACKSTART_STATE", "XDG_STATE_HOME")}

        def verify(file: str) -> None:
            words = [*enter, sys.executable, "-m", "blackstart", "verify", "--inventory", file]
            done = subprocess.run(
                words, env=os.environ | state, capture_output=True, check=False, timeout=300
            )
            assert done.stdout.startswith((b"GO", b"NO-GO", b"UNPROVEN")), done.stderr

        search = [*enter, sys.executable, Path(__file__).resolve(), "--search", "site.yaml"]
        figures = {"search, s": json.loads(subprocess.check_output(search, timeout=300))}
        verify("site.yaml")
        for _ in range(ROUNDS):
            for name, file in {
                "verify with, s": "site.yaml",
                "verify without, s": "off.yaml",
            }.items():
                figures.setdefault(name, []).append(timed(partial(verify, file)))
        return figures


def main() -> None:
    """Measure both, and store the result."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--search", type=Path, help=argparse.SUPPRESS)
    if file := parser.parse_args().search:
        print(json.dumps(measure_search(file)))
        return
    programs.to_path()
    if reason := programs.without("prometheus"):
        sys.exit(reason)
    reads, figures = {size: measure_read(size) for size in SIZES}, measure_overhead()
    medians = {name: median(seconds) for name, seconds in figures.items()}
    results.keep("monitors", {"reads": reads, "medians": medians}, figures)


if __name__ == "__main__":
    main()
