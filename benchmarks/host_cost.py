"""Measure what `verify --before reboot:HOST` costs the host, here and at an earlier revision.

The host's own kernel does the counting, so the figures include the work of its daemons, and do not
depend on this computer's load. Use an otherwise idle host with a root login and cgroups version 2.
The inventory is copied, so the paths in it must be absolute.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any

import results

from blackstart.connect.wiring import connect
from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.loader.inventory import load
from blackstart.observe.collect.host import boot
from blackstart.observe.hoststate.reading.site_readers import reader_for

TREE = Path(__file__).parents[1]
IDLE_S = 20
TIMEOUT_S = 900
# Shell built-ins only. The last field of /proc/loadavg is the newest id of a process or thread.
COUNTERS = """\
read -r _ _ _ _ last </proc/loadavg; read -r _ used </sys/fs/cgroup/cpu.stat
read -r uptime _ </proc/uptime; echo "$last $used $uptime"\
"""
Cost = dict[str, float]


@dataclass
class Meter:
    """Reads a host's counters, and subtracts what the host uses when it is idle."""

    runner: CommandRunner
    host: str
    idle: tuple[float, float] = (0.0, 0.0)
    """Processes and microseconds of CPU time, each per second."""

    def calibrate(self) -> None:
        """Measure the idle host."""
        cost = self.measure(partial(time.sleep, IDLE_S))
        self.idle = cost["processes"] / IDLE_S, cost["cpu_s"] * 1e6 / IDLE_S

    def measure(self, function: Callable[[], object]) -> Cost:
        """Return what the host spends during a call."""
        before = self._read()
        function()
        return self.between(before, self._read())

    def between(self, before: str, after: str) -> Cost:
        """Return the cost between two lines of ``COUNTERS``."""
        pairs = zip(before.split(), after.split(), strict=True)
        processes, used_us, seconds = (float(new) - float(old) for old, new in pairs)
        if processes < 0:
            sys.exit("the host's process ids wrapped around: run the benchmark again")
        return {
            "processes": processes - self.idle[0] * seconds,
            "cpu_s": (used_us - self.idle[1] * seconds) / 1e6,
        }

    def _read(self) -> str:
        return self.runner.run(self.host, COUNTERS, timeout_s=30).stdout


@contextmanager
def checkout(revision: str) -> Iterator[Path]:
    """Yield a directory with the files of a revision."""
    with tempfile.TemporaryDirectory() as directory:
        archive = subprocess.check_output(["git", "-C", TREE, "archive", revision])
        subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)
        yield Path(directory)


def verify(tree: Path, site: Path, host: str) -> None:
    """Run the ``verify`` of a source tree in a directory that holds ``site.yaml``."""
    command = [sys.executable, "-m", "blackstart", "verify", "--inventory", "site.yaml"]
    command += ["--before", f"reboot:{host}", "--json", "decision.json"]
    environment = {**os.environ, "PYTHONPATH": str(tree)}
    done = subprocess.run(
        command, cwd=site, env=environment, capture_output=True, timeout=TIMEOUT_S, check=False
    )
    if done.returncode:
        sys.exit(f"verify of {tree} did not say GO:\n{(done.stdout + done.stderr).decode()}")


def two_runs(meter: Meter, tree: Path, inventory: Path) -> dict[str, Any]:
    """Measure a site's first run, which has no stored state, and the next one."""
    with tempfile.TemporaryDirectory() as directory:
        site = Path(directory)
        shutil.copy(inventory, site / "site.yaml")
        run = partial(verify, tree, site, meter.host)
        costs = {"first": meter.measure(run), "later": meter.measure(run)}
        findings = json.loads((site / "decision.json").read_text())["findings"]
    return {
        **costs,
        "findings": sorted(it["check"] for it in findings if it["verdict"] == "fail"),
    }


def profile(meter: Meter) -> dict[str, Cost]:
    """Return the cost of each section of the boot script."""
    counter = sections.builtin_section("", COUNTERS)
    script = [replace(counter, name="at0")]
    for number, section in enumerate(boot.SECTIONS, 1):
        script += [section, replace(counter, name=f"at{number}")]
    answers = sections.run(meter.runner, meter.host, script, timeout_s=TIMEOUT_S)
    lines = [answers[it.name].output()[0] for it in script[::2]]
    costs = map(meter.between, lines, lines[1:], strict=False)
    return {it.name: cost for it, cost in zip(boot.SECTIONS, costs, strict=True)}


def medians(rounds: list[dict[str, Any]], name: str) -> Cost:
    """Return the median of one cost in several rounds."""
    processes, cpu_s = (median(it[name][key] for it in rounds) for key in ("processes", "cpu_s"))
    return {"processes": round(processes), "cpu_s": round(cpu_s, 3)}


def main() -> None:
    """Measure a host of an inventory, and store the result."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("inventory", type=Path)
    parser.add_argument("host")
    parser.add_argument("--revision", default="278e0559", help="the revision to compare with")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    inventory = load(options.inventory)
    old, new, parts = [], [], []
    with connect(inventory) as site, checkout(options.revision) as earlier:
        meter = Meter(site.runner, options.host)
        reader = reader_for(inventory, site.runner, options.host)
        state = reader.read()
        meter.calibrate()
        for _ in range(options.rounds):
            old.append(two_runs(meter, earlier, options.inventory))
            new.append(two_runs(meter, TREE, options.inventory))
            parts.append({**profile(meter), "state": meter.measure(reader.read)})
    units = state.units.value.units if state.units.value else {}
    result: dict[str, Any] = {
        "revision": options.revision,
        "rounds": options.rounds,
        "services": sum(it.sub == "running" for key, it in units.items() if ".service" in key),
        "parts": {name: medians(parts, name) for name in parts[0]},
    }
    for name, rounds in (("earlier", old), ("now", new)):
        result[name] = {run: medians(rounds, run) for run in ("first", "later")}
        result[name]["findings"] = rounds[-1]["findings"]
        print(name, result[name])
    figures = {
        "processes": [it["later"]["processes"] for it in new],
        "CPU time, s": [it["later"]["cpu_s"] for it in new],
    }
    results.keep("host_cost", result, figures)


if __name__ == "__main__":
    main()
