"""How many targets one core can ask by ICMP at 10 Hz, beside fping and a thread for each target.

    tox -e bench -- probes

Targets are addresses of loopback, and each measurement is a process of its own on one core. The
alternatives take turns with it, so that a busy computer slows all alike; ``own core`` is the same
runner on a clock that stands still while other programs have the processor. The results are written
as JSON.
"""

import argparse
import asyncio
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from statistics import median, quantiles
from typing import Any

import icmplib
import results
from own_core import OwnCore

from blackstart.drivers.time import SystemClock
from blackstart.observe.probes.icmp import IcmpEchoSocket, IcmpProbe
from blackstart.observe.probes.runner import ProbeRunner

SIZES = (100,) if results.SHORT else (100, 500, 1000, 2000)
RATE_HZ = 10.0
PERIOD_S = 1 / RATE_HZ
TIMEOUT_S = 1.0
ROUNDS = 1 if results.SHORT else 3
SECONDS = 2.0
WARM_S = 0.5
"""Left out of the lateness: all targets begin at once."""
GOAL_MS = 20.0
SIZE_S = 25.0
"""No new round begins after so many seconds with one number of targets."""
BOUND_S = 60.0
"""For one measurement; it takes 3 s where nothing else runs, and all of them two minutes."""
METHOD = (
    f"up to {ROUNDS} rounds of {SECONDS:g} s for each number of targets at {RATE_HZ:g} Hz. "
    "p99_late_ms: the median round's, on each target's own grid; missed: slots of all rounds "
    "without a good answer; us_each: microseconds of processor time (user and system) for a "
    "question, kernel_us_each: those of the kernel; blackstart_beside: that of blackstart as a "
    "share of this one's, in the same round: "
    "median, lowest, highest"
)
Asked = list[list[float]]
"""The instants of the answered questions, by target."""


def targets(count: int) -> list[str]:
    """So many addresses of loopback."""
    return [f"127.1.{number >> 8}.{number & 255}" for number in range(1, count + 1)]


def late_ms(asked: Asked) -> float:
    """The 99th percentile of lateness (ms): each target is due once a period, whenever it began.

    No question is early, so the one that was the least late shows when the others were due.
    """
    late = []
    for times in asked:
        warm = [at for at in times if at >= times[0] + WARM_S]
        beside = [at - PERIOD_S * round((at - warm[0]) / PERIOD_S) for at in warm]
        late += [at - min(beside) for at in beside]
    return quantiles(late, n=100)[-1] * 1000


def blackstart(count: int, own: bool = False) -> tuple[Asked, float, int]:
    """The runner of the drills. Returns what it asked, its processor seconds, and the missed."""
    sockets = IcmpEchoSocket()
    core = OwnCore(SECONDS, under_way=lambda: bool(sockets._waiting)) if own else None
    asyncio.set_event_loop_policy(core)
    probes = [IcmpProbe(f"icmp {at}", at, at, TIMEOUT_S, sockets) for at in targets(count)]
    runner = ProbeRunner(probes, core or SystemClock(), RATE_HZ)
    began = time.process_time()
    runner.start()
    (core.over if core else threading.Event()).wait(BOUND_S if core else SECONDS)
    seen = runner.stop()
    took = time.process_time() - began
    if broken := [series.broken for series in seen if series.broken]:
        raise OSError(broken[0])
    bad = sum(not sample.ok for series in seen for sample in series.samples)
    asked = [[sample.at for sample in series.samples if sample.ok] for series in seen]
    return asked, took, bad + sum(series.skipped for series in seen)


def own_core(count: int) -> tuple[Asked, float, int]:
    """The same, on a clock that counts only its own processor time."""
    return blackstart(count, own=True)


def threads(count: int) -> tuple[Asked, float, int]:
    """A thread for each target that sleeps until its next question, with icmplib's ping."""
    asked: Asked = [[] for _ in range(count)]
    missed = [0] * count
    began, start = time.process_time(), time.monotonic() + PERIOD_S

    def keep_asking(place: int, address: str) -> None:
        due = start + PERIOD_S * place / count
        while due < start + SECONDS:
            time.sleep(max(0.0, due - time.monotonic()))
            at = time.monotonic()
            if icmplib.ping(address, count=1, timeout=TIMEOUT_S, privileged=True).is_alive:
                asked[place].append(at)
            else:
                missed[place] += 1
            skipped = int((time.monotonic() - due) / PERIOD_S)
            missed[place] += skipped
            due += (skipped + 1) * PERIOD_S

    asking = [
        threading.Thread(target=keep_asking, args=(place, address))
        for place, address in enumerate(targets(count))
    ]
    for thread in asking:
        thread.start()
    for thread in asking:
        thread.join()
    return asked, time.process_time() - began, sum(missed)


def fping(count: int) -> tuple[Asked, float, int]:
    """fping, which prints when each answer came and how long it took."""
    rounds = int(SECONDS * RATE_HZ)
    command = ["fping", "-D", "-c", str(rounds), "-p", f"{PERIOD_S * 1000:g}"]
    # With a pause between two packets it cannot keep the period of many targets.
    command += ["-i", "0", "-t", f"{TIMEOUT_S * 1000:g}", "-f", "-"]
    times: dict[str, list[float]] = {address: [] for address in targets(count)}
    before = os.times()
    with tempfile.TemporaryFile("w+") as out, tempfile.TemporaryFile("w+") as listed:
        listed.write("\n".join(times))
        listed.seek(0)
        files = {"stdin": listed, "stdout": out, "stderr": subprocess.DEVNULL}
        subprocess.run(command, **files, timeout=BOUND_S, check=False)
        after = os.times()
        out.seek(0)
        for line in out:
            if found := re.match(r"\[([\d.]+)\] (\S+) .* bytes, ([\d.]+) ms", line):
                times[found[2]].append(float(found[1]) - float(found[3]) / 1000)
    took = after.children_user + after.children_system
    took -= before.children_user + before.children_system
    asked = list(times.values())
    return asked, took, rounds * count - sum(map(len, asked))


OWN = "own core"
WAYS = {OWN: own_core, "blackstart": blackstart, "fping": fping, "threads": threads}


def one(way: str, count: int) -> None:
    """Measure on one core, and print it."""
    os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
    before = os.times()
    asked, took, missed = WAYS[way](count)
    after, questions = os.times(), sum(map(len, asked))
    kernel = after.system - before.system + after.children_system - before.children_system
    found = {"late_ms": late_ms(asked), "missed": missed}
    found |= {"us_each": took / questions * 1e6, "kernel_us_each": kernel / questions * 1e6}
    print(json.dumps(found))


def alone(way: str, count: int) -> dict[str, float] | None:
    """One measurement in a process of its own; ``None`` when it does not end in time."""
    command = [sys.executable, __file__, "--one", way, str(count)]
    try:
        done = subprocess.run(command, stdout=subprocess.PIPE, timeout=BOUND_S + 10, check=True)
    except subprocess.TimeoutExpired, subprocess.CalledProcessError:
        return None
    found: dict[str, float] = json.loads(done.stdout)
    return found


def summary(way: str, rounds: list[dict[str, dict[str, float] | None]]) -> dict[str, Any]:
    """All rounds of one way."""
    found = [each for measured in rounds if (each := measured[way])]
    if len(found) < len(rounds):
        return {"rounds": len(rounds), "unfinished": len(rounds) - len(found), "holds": False}
    row: dict[str, Any] = {
        "rounds": len(rounds),
        "p99_late_ms": round(median(each["late_ms"] for each in found), 1),
        "missed": sum(int(each["missed"]) for each in found),
        "us_each": round(median(each["us_each"] for each in found), 1),
        "kernel_us_each": round(median(each["kernel_us_each"] for each in found), 1),
    }
    row["holds"] = row["p99_late_ms"] < GOAL_MS and not row["missed"]
    pairs = [(measured["blackstart"], measured[way]) for measured in rounds]
    ratios = [ours["us_each"] / its["us_each"] for ours, its in pairs if ours and its]
    if ratios and way not in (OWN, "blackstart"):
        spread = (median(ratios), min(ratios), max(ratios))
        row["blackstart_beside"] = [round(ratio, 2) for ratio in spread]
    return row


def rows(ways: list[str]) -> Iterator[dict[str, Any]]:
    """A row for each number of targets and way.

    Threads are asked for more targets only while they hold: each of their raw sockets receives all
    answers, so that what cannot keep up takes the computer from others.
    """
    for count in SIZES:
        rounds: list[dict[str, dict[str, float] | None]] = []
        until = time.monotonic() + SIZE_S
        while not rounds or (len(rounds) < ROUNDS and time.monotonic() < until):
            rounds.append({way: alone(way, count) for way in ways})
        for way in tuple(ways):
            row = {"targets": count, "way": way, **summary(way, rounds)}
            if way == "threads" and not row["holds"]:
                ways.remove(way)
            yield row


def main() -> None:
    """Print a line for each measurement, and keep all."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--one", nargs=2, metavar=("WAY", "TARGETS"), help="only this, as JSON")
    if chosen := parser.parse_args().one:
        one(chosen[0], int(chosen[1]))
        return
    ways = list(WAYS)
    if shutil.which("fping") is None:
        ways.remove("fping")
        print("fping is not installed")
    measured: list[dict[str, Any]] = []
    for row in rows(ways):
        measured.append(row)
        print(", ".join(f"{name} {value}" for name, value in row.items()), flush=True)
    held = {
        way: max(
            (row["targets"] for row in measured if row["way"] == way and row["holds"]), default=0
        )
        for way in WAYS
        if any(row["way"] == way for row in measured)
    }
    result = {
        "method": METHOD,
        "holds": held,
        "rows": measured,
    }
    print("most targets that hold:", ", ".join(f"{way} {most}" for way, most in held.items()))
    figures = {f"targets that hold, {way}": (most,) for way, most in held.items()}
    results.keep("probes", result, figures)


if __name__ == "__main__":
    main()
