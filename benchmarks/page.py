"""Writes all results of benchmarks as one page of the manual: ``docs/speed.md``."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from statistics import median
from typing import Any

PAGE = Path(__file__).parents[1] / "docs/speed.md"
RESULTS = Path(__file__).parent / "results"
ALIKE = 10
"""Per cent; one round says nothing of its own spread."""
HEAD = """\
<!-- Generated: tox -e bench -- NAME -->

# How fast is it?

    tox -e bench -- NAME

Each heading ends with its NAME. Where possible, figures are ratios within one run, so that a slow
computer cancels out. `benchmarks/results/` has the full data."""


def goal(what: str, met: bool, why: str = "") -> str:
    """The last line of a section: what it should be, and what is between that and the figures."""
    return f"\nGoal: {what}. {'Met.' if met else f'Not met: {why}.'}"


def profiled(of: dict[str, Any], what: str) -> Iterator[str]:
    """The profile of a result, if it has one."""
    if shares := of.get("profile"):
        yield f"\nProfile of {what}: {', '.join(f'{name} {it}%' for name, it in shares.items())}."


def dated(name: str, part: dict[str, Any]) -> str:
    """The name of a row, with its day where it was kept from an earlier run."""
    return f"{name} ({part['day']})" if "day" in part else name


def startup(result: dict[str, Any]) -> Iterator[str]:
    """The start of a command."""
    yield "| command | processor time, relative | to |"
    yield "|---|---|---|"
    for name, row in result["commands"].items():
        yield f"| `{name}` | {row['ratio']:.2f} | `{row['beside']}` |"
    most = {name: row["ratio"] for name, row in result["commands"].items()}
    bare = most.pop("pytest")
    why = f"{max(most.values()):.2f} and {bare:.2f}"
    met = bare <= 1.05 and max(most.values()) <= 1.5
    yield goal("commands at most 1.5 times `pytest --version`, pytest at most 1.05", met, why)
    yield from profiled(result, "`inventory check`")


def verification(result: dict[str, Any]) -> Iterator[str]:
    """The reading of hosts."""
    yield "Relative to one bare `ssh HOST sh` with the same script, against local servers.\n"
    yield "| hosts | processor time | elapsed time | memory |"
    yield "|---|---|---|---|"
    for row in result["sizes"]:
        ratio, wall = row["ratio"]["median"], row["wall"]["median"]
        yield f"| {row['hosts']} | {ratio:.2f} | {wall:.2f} | {row['memory_mib']} MiB |"
    beside, hanging = result["one by one"], result["hanging"]
    yield f"\npytest-testinfra needs {beside['paramiko']} times our processor time over paramiko,"
    yield f"{beside['ssh']} times over ssh."
    if "pyinfra" in beside:
        yield f"pyinfra needs {beside['pyinfra']} times."
    yield f"{hanging['hosts']} hanging hosts cost {hanging['time_outs']:.2f} timeouts in all."
    worst = max(result["sizes"], key=lambda row: row["ratio"]["median"])
    most = worst["ratio"]["median"]
    why = f"{most:.2f} times with {worst['hosts']} hosts, where the reader itself takes"
    why += f" {worst['caller_ms_a_host']} of {worst['ms_a_host']} ms for a host"
    yield goal("at most 1.25 times the processor time of the bare commands", most <= 1.25, why)


def workers(result: dict[str, Any]) -> Iterator[str]:
    """The reading by a Dask cluster."""
    yield "Relative to one process; workers and hosts share this computer's processors."
    yield "\n| hosts | workers | elapsed time |"
    yield "|---|---|---|"
    for row in result["rows"]:
        yield f"| {row['hosts']} | {row['workers']} | {row['ratio']:.2f} |"


def probes(result: dict[str, Any]) -> Iterator[str]:
    """How many targets can be probed."""
    yield "ICMP at 10 Hz on one core: 99th percentile of lateness (limit: 20 ms), and processor"
    yield "time for a ping. `own core` is blackstart, not counting the time of other programs.\n"
    cells: dict[int, dict[str, str]] = {}
    for row in result["rows"]:
        if "us_each" in row:
            missed = f", {row['missed']} missed" if row["missed"] else ""
            cell = f"{row['p99_late_ms']} ms, {row['us_each']:.0f} µs{missed}"
            cells.setdefault(row["targets"], {})[row["way"]] = cell
    ways = list(dict.fromkeys(way for row in cells.values() for way in row))
    yield f"| targets | {' | '.join(ways)} |"
    yield "|---" * (len(ways) + 1) + "|"
    for targets, row in cells.items():
        yield f"| {targets} | {' | '.join(row.get(way, '') for way in ways)} |"
    held, most = result["holds"]["blackstart"], result["rows"][-1]["targets"]
    last = next(it for it in reversed(result["rows"]) if it["way"] == "blackstart")
    why = f"{held} hold. One core has {1e5 / most:.0f} µs for each question, and it takes"
    why += f" {last['us_each']:.0f}: {last['kernel_us_each']:.0f} in the kernel, a third for the"
    why += " tasks of asyncio, the rest for the sample and its bounds"
    yield goal(f"{most} targets", held >= most, why)


def detection(result: dict[str, Any]) -> Iterator[str]:
    """How soon a service counts as back."""
    found = result["real time"]
    yield f"In {found['outages']} outages of a real service at 10 Hz, recovery was seen after"
    yield f"{found['p50_ms']:.0f} ms (median) and {found['p99_ms']:.0f} ms (99th percentile);"
    yield f"{len(found['violations'])} lay outside the reported bounds."
    why = "the longest single step took {longest_step_ms:.0f} ms".format_map(found)
    yield goal("the 99th percentile under 200 ms", found["p99_ms"] < result["goal_ms"], why)


def analysis(result: dict[str, Any]) -> Iterator[str]:
    """The boot graph of large sites."""
    yield "| guests | processor time | growth exponent |"
    yield "|---|---|---|"
    for row in result["sizes"]:
        yield f"| {row['guests']} | {row['seconds']:.2f} s | {row.get('exponent', '')} |"
    last = result["sizes"][-1]
    why = "a third builds the graph, a fifth tells when each part is up, a fifth takes each away in"
    why += " turn, and a sixth of all is the making of its records"
    yield goal(f"{last['guests']} guests in 5 s", last["seconds"] <= 5, why)


def overhead(result: dict[str, Any]) -> Iterator[str]:
    """What a drill adds to its outage."""
    yield "Time before and after the outage, without `hold`. The rack is emulated.\n"
    yield "| site | drills | overhead | mostly |"
    yield "|---|---|---|---|"
    for name in ("rack", "one host"):
        of = result[name]
        longest = sorted(of["phases"].items(), key=lambda phase: -phase[1])[:3]
        phases = ", ".join(f"{phase} {took:.0f} s" for phase, took in longest if took >= 1)
        yield f"| {dated(name, of)} | {of['drills']} | {median(of['rounds']):.0f} s | {phases} |"
    one = result["one host"]
    yield f"\nOn the one host, the whole command adds {one['command_s']} s with its start and its"
    yield f"report. A test by hand (fabric, tenacity) in the same run adds {one['by_hand_s']} s,"
    yield "without guards, undo or evidence."
    host = median(one["rounds"])
    why = f"{host:.0f} s on a normal host. 3 s of it are the steady state that a drill must see"
    why += " before its fault; the rest are the guards and the wait for the next sample"
    yield goal("at most 3 s, or 5%", host <= result["goal_s"], why)


def verify(result: dict[str, Any]) -> Iterator[str]:
    """The whole command."""
    yield "The last two columns are the processor time of alternatives in the same run: an item of"
    yield "pytest for each target, and one `ssh HOST sh` for each host, which judges nothing.\n"
    yield "| site | hosts | guests | processor time | elapsed | memory | `pytest checks` | ssh |"
    yield "|---" * 8 + "|"
    figures = {"processor_s": "{:.1f} s", "elapsed_s": "{:.0f} s", "memory_mib": "{:.0f} MiB"}
    figures |= {"pytest_s": "{:.1f} s", "ssh_s": "{:.1f} s"}
    names = {"rack": "the rack", "guests": "guests with ssh", "ten times": "guests with ssh"}
    for key in filter(result.get, names):
        of = result[key]
        cells = [dated(names[key], of), *map(str, of["site"].values())]
        cells += (form.format(of[name]) if name in of else "" for name, form in figures.items())
        yield f"| {' | '.join(cells)} |"
    few, many = result["guests"], result.get("ten times")
    met = few["processor_s"] <= result["goal_s"]
    yield goal("at most 3 s of processor time for 30 guests", met, f"{few['processor_s']:.1f} s")
    yield from profiled(few, "its two processes")
    if many is not None:
        time, memory = (many[name] / few[name] for name in ("processor_s", "memory_mib"))
        yield f"\nTen times the guests: {time:.1f} times the time, {memory:.1f} times the memory."
        yield goal("at most ten times", max(time, memory) <= 10, "see above")


def forecast(result: dict[str, Any]) -> Iterator[str]:
    """Whether returns lie within their forecast."""
    yield "Returns within their interval, and its median width as a share of the outage. Hindsight:"
    yield "the most that a fixed interval of a third holds, placed after the drills.\n"
    yield "| site | drills | returns | forecast | budgets | as long as last time | hindsight |"
    yield "|---" * 7 + "|"
    short = []
    for name, of in result["sites"].items():
        ways = (of[way] for way in ("forecast", "budgets", "last time"))
        cells = [f"{it['hits']} of {it['counted']}, {it['width']:.2f}" for it in ways]
        cells.append(f"{of['hindsight']} of {of['returns']}")
        site = name + " (replayed)" * bool(of["replayed"])
        yield f"| {site} | {of['drills']} | {of['returns']} | {' | '.join(cells)} |"
        if of["forecast"]["coverage"] < 0.9 or of["forecast"]["width"] > 1 / 3:
            short.append(name)
    why = f"see {'; '.join(short)}"
    yield goal("90% within, at most a third as wide as the outage", not short, why)


def rack_start(result: dict[str, Any]) -> Iterator[str]:
    """The start of the rack."""
    here = result["here"]
    yield f"With its image built, a cold start takes {here['cold_s']} s: {here['ratio']:.2f} times"
    yield f"what its machines need to boot. From its saved state it takes {here['warm_s']:.0f} s."
    why = "two thirds of the latter are logins to the machines, whose clocks have to be set"
    met = here["ratio"] <= 1.3 and here["warm_s"] <= 10
    yield goal("1.3 times, and 10 s from saved state", met, why)


TWIN_ROWS = {
    "floor": "QEMU boots a local file (the floor)",
    "near": "twin, 1 ms round trip",
    "large": "the same, on a disk ten times as large",
    "far": "twin, 20 ms round trip",
    "far_again": "the same, prefetching what the last twin read",
    "dd": "`dd` copies the disk over ssh at 1 ms, and nothing boots",
}


def twin(result: dict[str, Any]) -> Iterator[str]:
    """Describe the boot of a twin."""
    rows = result["rows"]
    floor, near, large = rows["floor"], rows["near"], rows["large"]
    yield f"An sshd on loopback serves the demo disk; {result['emulator']}. Time until the"
    yield f"login works and systemd has started everything; medians (rounds: {result['rounds']})."
    yield "The larger disk has the same file system, followed by empty space.\n"
    yield "| | seconds | relative to the floor | MiB read | blackstart's processor time, s |"
    yield "|---|---|---|---|---|"
    for name, title in TWIN_ROWS.items():
        row = rows[name]
        times = f"{row['seconds']} | {row['seconds'] / floor['seconds']:.2f}"
        yield f"| {title} | {times} | {row['mib']:.0f} | {row.get('cpu_s', '')} |"
    growth = max(large[key] / near[key] for key in ("seconds", "mib"))
    for what, figure, most in (
        ("boot time at 1 ms, relative to the floor", near["seconds"] / floor["seconds"], 1.3),
        ("bytes read, relative to the floor", near["mib"] / floor["mib"], 1.5),
        ("time and bytes for a disk ten times as large, relative", growth, 1.1),
        ("peak memory in MiB, without QEMU", result["memory_mib"], 300),
    ):
        yield goal(f"{what}, at most {most} (it is {figure:.4g})", figure <= most, "see the table")


SECTIONS: dict[str, tuple[str, Callable[[dict[str, Any]], Iterator[str]]]] = {
    "startup": ("Start of a command", startup),
    "verification": ("Reading hosts", verification),
    "workers": ("Reading hosts with Dask", workers),
    "probes": ("Probes", probes),
    "detection": ("Detection", detection),
    "overhead": ("Overhead of a drill", overhead),
    "verify": ("Verification of a site", verify),
    "rack_start": ("Start of the rack", rack_start),
    "analysis": ("Boot graph of large sites", analysis),
    "forecast": ("Forecast of an outage", forecast),
    "twin": ("Booting a twin", twin),
}


def again(stored: dict[str, dict[str, Any]]) -> Iterator[str]:
    """Whether a benchmark says the same twice."""
    figures = [
        (f"{name}, {what}", now, result["before"][what])
        for name, result in stored.items()
        for what, now in result.get("figures", {}).items()
        if what in result.get("before", {})
    ]
    differing = [(what, now, before) for what, now, before in figures if not agree(now, before)]
    yield "\n## Repeatability\n"
    yield f"{len(figures) - len(differing)} of {len(figures)} figures agree with the run before,"
    yield f"scaled to the computer's speed: within one run's own spread, or {ALIKE}%."
    for what, now, before in differing:
        yield f"\n- {what}: {spread(now)}, before {spread(before)}"


def agree(one: list[float], other: list[float]) -> bool:
    """Whether two runs say the same; each is a median between the limits of its rounds."""
    widest = max(one[2] - one[0], other[2] - other[0], max(one[1], other[1]) * ALIKE / 100)
    return abs(one[1] - other[1]) <= widest


def spread(figure: list[float]) -> str:
    """A median with the limits of its rounds."""
    low, middle, high = figure
    return f"{middle:g}" if low == high else f"{middle:g} ({low:g} to {high:g})"


def write() -> None:
    """The page, from every result that is there."""
    lines = [HEAD]
    stored = {}
    for name, (title, section) in SECTIONS.items():
        file = RESULTS / f"{name}.json"
        if not file.exists():
            continue
        stored[name] = result = json.loads(file.read_text())
        on = result["machine"]
        lines += [f"\n## {title}: `{name}`\n", *section(result)]
        lines.append(
            f"\nMeasured {result['day']} on {on['processors']} x {on['processor']}, "
            f"load {on['load']}, Python {on['python']}."
        )
    lines += again(stored)
    PAGE.write_text("\n".join(lines) + "\n")


if __name__ == "__main__":
    write()
