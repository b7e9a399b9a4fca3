"""Compare two installations of blackstart on one host: ``verify``, and a drill to its verdict.

    tox -e bench -- releases EARLIER CURRENT INVENTORY -k DRILL

EARLIER and CURRENT are ``blackstart`` executables, each installed from a wheel. The inventory has
one disposable host with cgroups version 2, for which ``verify`` says GO. ``-k`` selects one drill,
which injects its real fault in every round. The installations take turns, after an unmeasured round
that fills the caches.
"""

import argparse
import json
import os
import resource
import subprocess
import sys
import time
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import results
from host_cost import Meter

from blackstart.connect.wiring import connect
from blackstart.loader.inventory import load
from blackstart.model.site.inventory import Inventory
from blackstart.secrets import resolve_path

TIMEOUT_S = 600


@dataclass(frozen=True)
class Installation:
    """An executable, and the directory that holds its copy of the inventory and its results."""

    executable: Path
    directory: Path

    def run(self, *arguments: str) -> list[tuple[float, str]]:
        """Return each line of a command's output with its time; exit if the command fails."""
        state = str(self.directory / "state")
        # PYTHONPATH would replace the installed package, and other variables its bytecode.
        inherited = {
            key: value for key, value in os.environ.items() if not key.startswith("PYTHON")
        }
        began = time.monotonic()
        with subprocess.Popen(
            ["timeout", str(TIMEOUT_S), self.executable, *arguments],
            cwd=self.directory,
            env={**inherited, "BLACKSTART_STATE": state, "XDG_STATE_HOME": state},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            lines = [(time.monotonic() - began, line) for line in process.stdout or ()]
        if process.returncode:
            output = "".join(line for _, line in lines)
            sys.exit(f"{output}{process.args} exited with {process.returncode}")
        return lines


def verify_arguments(site: Inventory) -> list[str]:
    """Return the arguments of ``verify HOST`` for the site's only node."""
    ((name, node),) = site.nodes.items()
    login = site.ssh_of(name)
    if login is None or login.key is None or login.known_hosts is None:
        sys.exit(f"the inventory must give `key:` and `known_hosts:` for {name}")
    return [
        "verify",
        f"{login.user}@{node.address}:{login.port}",
        f"--ssh-key={resolve_path(login.key, None)}",
        f"--known-hosts={resolve_path(login.known_hosts, None, private=False)}",
    ]


def cpu_time_s(installation: Installation, arguments: list[str]) -> float:
    """Return the CPU time of a command, including its child processes."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    installation.run(*arguments)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def drill_times(
    installation: Installation, arguments: list[str], hold_s: float, meter: Meter
) -> dict[str, float]:
    """Return a drill's seconds without outage and hold time, their parts, and the host's CPU."""
    lines: list[tuple[float, str]] = []
    cost = meter.measure(lambda: lines.extend(installation.run(*arguments)))
    (verdict_s,) = (at for at, line in lines if line.startswith("PASS"))
    latest = max(installation.directory.glob("reports/drills/*/summary.json"))
    summary = json.loads(latest.read_text())
    marks = summary["marks"]
    total_s = verdict_s - (marks["recovered_at"] - marks["injected_at"]) - hold_s
    startup_s = verdict_s - summary["duration_s"]
    before_s = marks["injected_at"] - summary["began_at"]
    return {
        "drill": total_s,
        "startup": startup_s,
        "before": before_s,
        "after": total_s - startup_s - before_s,
        "host": cost["cpu_s"],
    }


def main() -> None:
    """Measure both installations in alternation, and store the medians."""
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("earlier", "current", "inventory"):
        parser.add_argument(name, type=Path)
    parser.add_argument("-k", dest="drill", required=True)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    site = load(options.inventory)
    verify = verify_arguments(site)
    drill = ["drill", "--inventory=site.yaml", f"--arm={site.site}", "-k", options.drill]
    rounds: dict[str, list[float]] = defaultdict(list)
    with TemporaryDirectory() as earlier, TemporaryDirectory() as current, connect(site) as live:
        meter = Meter(live.runner, next(iter(site.nodes)))
        meter.calibrate()
        installations = {
            "earlier": Installation(options.earlier.absolute(), Path(earlier)),
            "current": Installation(options.current.absolute(), Path(current)),
        }
        versions = {
            name: installation.run("--version")[0][1].split()[-1]
            for name, installation in installations.items()
        }
        for installation in installations.values():
            (installation.directory / "site.yaml").write_bytes(options.inventory.read_bytes())
            installation.run(*verify)
            installation.run(*drill, "--plan")
        for _ in range(options.rounds):
            for name, installation in installations.items():
                figures = {"verify": cpu_time_s(installation, verify)}
                figures |= drill_times(installation, drill, site.hold, meter)
                for figure, seconds in figures.items():
                    rounds[f"{name} {figure}"].append(seconds)
                    print(f"{name} {figure}: {seconds:.2f} s", flush=True)
    result = {
        **versions,
        "drill": options.drill,
        "services": len(site.services),
        "rounds": options.rounds,
        "medians": {name: round(median(seconds), 2) for name, seconds in rounds.items()},
    }
    results.keep("releases", result, rounds)


if __name__ == "__main__":
    main()
