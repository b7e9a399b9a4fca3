"""Count the boots of ``verify --twin --races``, and time them beside those of a plain twin.

The planner runs on generated hosts. With ``--inventory``, the command also runs against that
site's only host. Its first boots are exactly those of a plain twin, so one run gives both times.
"""

import argparse
import json
import subprocess
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import results

from blackstart.copies.twin.races.trial import BOOT_KIND, SURVEYING
from blackstart.loader.inventory import load
from blackstart.model.hosts.races import NETWORK
from blackstart.runtime.invocation import module_command
from tests.support.copies.boot_race_model import AFTER, REDIS, World, home

DEPTH = 3


def plan(services: int) -> dict[str, float]:
    """Plan a home server with chains of three services, in which each uses the one before."""
    names = [f"service{number}.service" for number in range(services - len(AFTER))]
    uses = [(name, names[n - 1] if n % DEPTH else REDIS) for n, name in enumerate(names)]
    topology = home(dict.fromkeys(names, (NETWORK,)), uses)
    began = time.process_time()
    healthy = World(topology).search()
    seconds = time.process_time() - began
    harmful = set(uses[::DEPTH])
    racing = World(topology, harmful).search()
    assert healthy.survived >= set(uses)
    assert {(race.consumer, race.provider) for race in racing.races if race.is_fixed} == harmful
    return {
        "providers": len(topology.providers),
        "pairs": len(healthy.pairs),
        "untested": len(healthy.untested),
        "boots": len(healthy.rounds),
        "races": len(harmful),
        "boots_with_races": len(racing.rounds),
        "seconds": round(seconds, 3),
    }


def run_command(inventory: Path, cache: Path | None) -> dict[str, Any]:
    """Run ``verify --twin --races``, and split its time where the test for races begins."""
    options = (f"--inventory={inventory}", "--twin", "--races", "--json=result.json")
    if cache is not None:
        options += (f"--twin-cache={cache.resolve()}",)
    command = module_command("blackstart", "verify", *options)
    began, plain_s = time.monotonic(), 0.0
    with TemporaryDirectory() as directory:
        with subprocess.Popen(command, cwd=directory, stderr=subprocess.PIPE, text=True) as process:
            for line in process.stderr:
                print(line, end="", file=sys.stderr)
                if not plain_s and SURVEYING in line:
                    plain_s = time.monotonic() - began
        if process.returncode:
            sys.exit(f"verify exited with {process.returncode}; measure a host without races")
        (twin,) = json.loads(Path(directory, "result.json").read_text())["twins"].values()
    return {
        "emulator": twin["emulator"],
        "hold_s": load(inventory).hold,
        "has_cache": cache is not None,
        "plain_boots": twin["boots"].index(BOOT_KIND),
        "plain_s": round(plain_s),
        "boots": len(twin["boots"]),
        "seconds": round(time.monotonic() - began),
    }


def main() -> None:
    """Measure, and store the result."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--inventory", type=Path, help="a site with one running host")
    parser.add_argument("--twin-cache", type=Path, help="the disk blocks of an earlier run")
    arguments = parser.parse_args()
    inventory = arguments.inventory
    result = {"planner": {services: plan(services) for services in (10, 100)}}
    if inventory is None:
        result |= results.earlier("races", "command")
    else:
        result["command"] = run_command(inventory.resolve(), arguments.twin_cache)
    results.keep("races", result, {})


if __name__ == "__main__":
    main()
