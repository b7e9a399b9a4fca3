"""What ``blackstart verify`` itself costs, beside the time that its hosts take.

    tox -e bench -- verify

The whole command is measured, with all programs that it starts, on sites whose guests are addresses
of loopback with a real sshd, and on the rack if one is up. The hosts' own work is not counted. In
turn with it run ``pytest checks``, and a bare ``ssh HOST sh`` for each host, which judges nothing.
The results are written as JSON and as the page ``docs/speed.md``.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

import profiles
import results
from loopback_hosts import listening
from verification import floor, used

from blackstart.loader.inventory import load
from blackstart.pace import VARIABLE
from blackstart.rack import record

ROUNDS = 3
SIZES = {3: ROUNDS, 30: 1}
"""Guests, and rounds: the hosts of the larger site need minutes for each."""
SHARED = "20"
"""Guests of a real site have processors of their own; these share the ones of this computer."""
GOAL_S = 3.0
ROOT = Path(__file__).parents[1]
INVENTORIES = {"pve": "inventory/rack.yaml", "libvirt": "inventory/rack-libvirt.yaml"}
VERIFY = ("blackstart", "verify")
PYTEST = ("pytest", str(ROOT / "checks"), "-q", "--tb=no", "-p", "no:cacheprovider")
PARTS = {
    **profiles.MODELS,
    **profiles.IMPORTS,
    "parsing the answers": r"understand \(",
    "ssh": r"paramiko/|drivers/ssh/",
    "checks and findings": r"pytest_pyfunc_call|finding_of|call_fixture_func",
    "pytest and its plugins": r"_pytest/",
}


def ran(words: Sequence[str], inventory: Path) -> dict[str, Any]:
    """One run: its exit code, its processor seconds (user and system), its elapsed ones, and the
    peak memory of its largest process."""
    command = [sys.executable, "-m", *words, "--inventory", str(inventory)]
    began = time.monotonic()
    with (
        TemporaryDirectory() as scratch,  # for the decision that it keeps
        subprocess.Popen(command, cwd=scratch, stdout=subprocess.DEVNULL) as process,
    ):
        _, status, took = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode not in (0, 1, 3):
        raise subprocess.CalledProcessError(process.returncode, command)
    return {
        "exit": process.returncode,
        "processor_s": round(took.ru_utime + took.ru_stime, 2),
        "elapsed_s": round(time.monotonic() - began, 1),
        "memory_mib": round(took.ru_maxrss / 1024),
    }


def summed_up(inventory: Path, rounds: list[dict[str, Any]]) -> dict[str, Any]:
    """Several runs, and their medians."""
    site = load(inventory)
    medians = {name: median(it[name] for it in rounds) for name in rounds[0] if name != "exit"}
    print(f"{len(site.guests)} guests:", *(f"{name} {it}" for name, it in medians.items()))
    size = {"hosts": len(site.nodes), "guests": len(site.guests)}
    return {"site": size, **medians, "rounds": rounds}


def of_guests(guests: int, rounds: int) -> dict[str, Any]:
    """A site of one host and many guests, all of which it logs in to."""
    with listening(1 + guests) as hosts:
        on, *addresses = hosts.addresses
        site = {
            "site": "bench",
            "domain": "bench.test",
            "ssh": hosts.access,
            "compare": {"requests": False},  # the listeners are those of this computer
            "nodes": {"host1": {"address": on}},
            "guests": {
                f"guest{number}": {
                    **{"vmid": 100 + number, "kind": "qemu", "node": "host1", "ssh": True},
                    **{"address": address, "mac": number.to_bytes(6).hex(":")},
                }
                for number, address in enumerate(addresses, 1)
            },
        }
        inventory = hosts.directory / "site.yaml"
        inventory.write_text(json.dumps(site))

        def in_turn() -> dict[str, Any]:
            ours, plain = ran(VERIFY, inventory), ran(PYTEST, inventory)
            bare_s = round(used(hosts, floor).caller, 2)
            return {**ours, "pytest_s": plain["processor_s"], "ssh_s": bare_s}

        os.environ[VARIABLE] = SHARED
        try:
            measured = summed_up(inventory, [in_turn() for _ in range(rounds)])
            if rounds > 1:
                words = [*VERIFY, "--inventory", str(inventory)]
                measured["profile"] = profiles.shares(words, PARTS, runs=1)
            return measured
        finally:
            del os.environ[VARIABLE]


def main() -> None:
    """Print a line for each site, and keep all."""
    result: dict[str, Any] = {"goal_s": GOAL_S}
    running = record.read()
    if running is not None and running.is_controller_running and running.topology in INVENTORIES:
        inventory = ROOT / INVENTORIES[running.topology]
        result["rack"] = summed_up(inventory, [ran(VERIFY, inventory) for _ in range(ROUNDS)])
    result["guests"], result["ten times"] = (of_guests(*size) for size in SIZES.items())
    figures = {
        f"{name}{results.SECONDS}": [it["processor_s"] for it in of["rounds"]]
        for name, of in result.items()
        if name != "goal_s"
    }
    results.keep("verify", {**results.earlier("verify", "rack"), **result}, figures)


if __name__ == "__main__":
    main()
