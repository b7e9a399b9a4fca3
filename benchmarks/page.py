"""Generate ``docs/reference/speed.md`` and ``benchmarks/README.md`` from the stored results."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from statistics import median
from typing import Any

PAGE = Path(__file__).parents[1] / "docs/reference/speed.md"
DETAILS_PAGE = Path(__file__).with_name("README.md")
RESULTS = Path(__file__).parent / "results"
ALIKE = 10
"""The percentage by which two runs may always differ, since a single round has no spread."""
HEAD = """\
<!-- Generated: tox -e bench -- NAME -->

# Performance

    tox -e bench -- NAME

Each heading ends with the benchmark's NAME. A load average above the number of CPUs inflates the
times. [Component benchmarks](../../benchmarks/README.md) cover probes, forecasts, and the
comparisons with plain scripts and other tools."""
DETAILS_HEAD = """\
<!-- Generated: tox -e bench -- NAME -->

# Component benchmarks

    tox -e bench -- NAME

[Performance](../docs/reference/speed.md) has the times of whole commands; this page measures
their parts and alternatives, each on a host of its own. Each heading ends with the benchmark's
NAME. Where possible, figures are ratios within one run, so they do not depend on the computer's
speed. Not every benchmark is repeated for each release, so each section ends with its date.

`benchmarks/results/` has the full data of both pages. A run also prints its goals."""

Sections = dict[str, tuple[str, Callable[[dict[str, Any]], Iterator[str]]]]
"""The title and the formatter of each benchmark on a page."""


class Remark(str):
    """A line for maintainers, which a benchmark prints and the manual omits."""

    __slots__ = ()


def goal(what: str, met: bool, why: str = "") -> Remark:
    """Format a section's goal, whether it is met, and if not, why."""
    return Remark(f"Goal: {what}. {'Met.' if met else f'Not met: {why}.'}")


FIRST_DRILL_ROWS = {
    "first_verdict_s": "until the first verdict, s",
    "total_s": "the whole command, s",
    "before_s": "of that, before the faults: guards, baselines and the steady state, s",
    "judging_s": "of that, judging after the recoveries, s",
    "memory_mib": "peak memory, MiB",
}


def describe_rounds(result: dict[str, Any]) -> str:
    """Say how many runs a figure has."""
    return "one run" if result["rounds"] == 1 else f"median of {result['rounds']}"


def verification(result: dict[str, Any]) -> Iterator[str]:
    """Describe the cost of collecting facts from hosts."""
    yield "Times are relative to running the same script with a plain `ssh HOST sh` for each host."
    yield "All ssh servers are local.\n"
    yield "| hosts | CPU time | elapsed time | memory |"
    yield "|---|---|---|---|"
    for row in result["sizes"]:
        ratio, wall = row["ratio"]["median"], row["wall"]["median"]
        yield f"| {row['hosts']} | {ratio:.2f} | {wall:.2f} | {row['memory_mib']} MiB |"
    beside, hanging = result["one by one"], result["hanging"]
    yield f"\npytest-testinfra uses {beside['paramiko']} times blackstart's CPU time with paramiko,"
    yield f"and {beside['ssh']} times with ssh."
    if "pyinfra" in beside:
        yield f"pyinfra uses {beside['pyinfra']} times blackstart's CPU time."
    yield f"{hanging['hosts']} unresponsive hosts together delay the run by"
    yield f"{hanging['time_outs']:.2f} times the timeout."
    worst = max(result["sizes"], key=lambda row: row["ratio"]["median"])
    most = worst["ratio"]["median"]
    why = f"{most:.2f} times with {worst['hosts']} hosts, where blackstart itself takes"
    why += f" {worst['caller_ms_a_host']} of {worst['ms_a_host']} ms per host"
    yield goal("at most 1.25 times the CPU time of plain ssh", most <= 1.25, why)


def probes(result: dict[str, Any]) -> Iterator[str]:
    """Describe how many targets can be probed."""
    yield "Each target is pinged at 10 Hz from one core. Each cell shows the 99th percentile of the"
    yield "scheduling delay (limit: 20 ms) and the CPU time per ping. `own core` is blackstart,"
    yield "excluding the time that other programs used the core. `threads` uses one thread per"
    yield "target.\n"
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
    why = f"{held} are sustained. One core has {1e5 / most:.0f} µs per ping, and a ping takes"
    why += f" {last['us_each']:.0f}: {last['kernel_us_each']:.0f} in the kernel, a third for the"
    why += " asyncio tasks, and the rest for recording the sample"
    yield goal(f"{most} targets within the limit", held >= most, why)


def detection(result: dict[str, Any]) -> Iterator[str]:
    """Describe how quickly a recovery is detected."""
    found = result["real time"]
    yield f"In {found['outages']} outages of a service probed at 10 Hz, recovery was detected in"
    yield f"{found['p50_ms']:.0f} ms (median) and {found['p99_ms']:.0f} ms (99th percentile)."
    yield f"The true duration was outside the reported range in {len(found['violations'])} outages."
    why = "the longest single step took {longest_step_ms:.0f} ms".format_map(found)
    yield goal("the 99th percentile under 200 ms", found["p99_ms"] < result["goal_ms"], why)


def analysis(result: dict[str, Any]) -> Iterator[str]:
    """Describe the cost of analysing the boot graph of large sites."""
    yield "| guests | CPU time | growth exponent |"
    yield "|---|---|---|"
    for row in result["sizes"]:
        yield f"| {row['guests']} | {row['seconds']:.2f} s | {row.get('exponent', '')} |"
    last = result["sizes"][-1]
    why = "building the graph takes a third of the time, computing start times a fifth, and"
    why += " simulating each failure a fifth; creating records takes a sixth of the total"
    yield goal(f"analyse {last['guests']} guests in 5 s", last["seconds"] <= 5, why)


def forecast(result: dict[str, Any]) -> Iterator[str]:
    """Describe how often recovery times fall within their forecast."""
    yield "Each cell shows how many recovery times fell within the predicted interval, and the"
    yield "interval's median width as a fraction of the outage. The forecast is compared with two"
    yield "simpler predictions: the declared budgets, and the previous drill's time. `hindsight` is"
    yield "the best result of a fixed interval, a third of the outage wide, chosen afterwards.\n"
    yield "| site | drills | recoveries | forecast | budgets | previous drill | hindsight |"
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
    yield goal("90% of recoveries in intervals at most a third of the outage wide", not short, why)


TWIN_ROWS = {
    "floor": "QEMU boots a local file (the baseline)",
    "near": "twin, 1 ms round trip",
    "large": "the same, on a disk ten times as large",
    "far": "twin, 20 ms round trip",
    "far_again": "the same, prefetching what the last twin read",
    "dd": "`dd` copies the disk over ssh at 1 ms, without booting",
}


def twin(result: dict[str, Any]) -> Iterator[str]:
    """Describe the boot of a twin."""
    rows = result["rows"]
    floor, near, large = rows["floor"], rows["near"], rows["large"]
    yield f"An sshd on loopback serves the demo disk; {result['emulator']}. The table shows the"
    yield f"time until login works and systemd has started all units ({describe_rounds(result)})."
    yield "The larger disk has the same file system, followed by empty space."
    yield "[Performance](../docs/reference/speed.md#booting-a-twin-twin) has the whole command.\n"
    yield "| | seconds | relative to the baseline | MiB read | blackstart's CPU time, s |"
    yield "|---|---|---|---|---|"
    for name, title in TWIN_ROWS.items():
        row = rows[name]
        times = f"{row['seconds']} | {row['seconds'] / floor['seconds']:.2f}"
        yield f"| {title} | {times} | {row['mib']:.0f} | {row.get('cpu_s', '')} |"
    growth = max(large[key] / near[key] for key in ("seconds", "mib"))
    for what, figure, most in (
        ("boot time at 1 ms, relative to the baseline", near["seconds"] / floor["seconds"], 1.3),
        ("bytes read, relative to the baseline", near["mib"] / floor["mib"], 1.5),
        ("time and bytes for a disk ten times as large, relative", growth, 1.1),
        ("peak memory in MiB, without QEMU", result["memory_mib"], 300),
    ):
        yield goal(
            f"{what}, at most {most} (measured: {figure:.4g})", figure <= most, "see the table"
        )


TWIN_STAGES = {
    "command": "starting, and waiting for the checks after the twin has ended",
    "reading": "reading the host's hardware, and its state twice",
    "first_boot": "the first boot, while the host serves its blocks and runs the checks",
    "shutdown": "shutting the twin down",
    "second_boot": "the second boot, from cached blocks",
    "comparing": "comparing after each boot: a read, the hold time, and another read",
}


def twin_command(result: dict[str, Any]) -> Iterator[str]:
    """Describe the time to a verdict, and where it goes."""
    command, floor_s = result["command"], 2 * result["rows"]["floor"]["seconds"]
    seconds, holds_s = command["seconds"], command["holds_s"]
    yield f"`verify --twin` takes {seconds:.0f} s to say GO for the running demo host, including"
    yield f"{holds_s} s of hold times ({result['emulator']}; {describe_rounds(result)})."
    yield "[Component benchmarks](../../benchmarks/README.md#booting-a-twin-twin) compare a twin's"
    yield "boot with that of a local file.\n"
    yield "| stage | seconds |"
    yield "|---|---|"
    for name, title in TWIN_STAGES.items():
        yield f"| {title} | {command[name]:.0f} |"
    yield f"\nThe host is emulated too, and spends {command['host_cpu_s']:.0f} s of CPU time on the"
    yield "reads, the checks and the blocks."
    most = 1.3 * floor_s + holds_s
    boots_s = command["first_boot"] + command["second_boot"]
    reads_s = command["reading"] + command["comparing"] - holds_s
    why = (
        f"the boots take {boots_s:.0f} s, but reading the state of the emulated host and twin, six "
        f"times in all, takes {reads_s:.0f} s, and the floor has no such reads"
    )
    yield goal(
        f"at most 1.3 times the floor plus the hold times ({most:.0f} s)", seconds <= most, why
    )


def races(result: dict[str, Any]) -> Iterator[str]:
    """Describe the boots that ``--races`` adds to those of a plain twin."""
    yield "The planner runs against a model of a home server with chains of three services."
    yield "A plain twin boots twice; the table has the further boots of `--races`.\n"
    yield "| Services | Providers | Pairs (untested) | Boots if healthy | Races | Boots with them |"
    yield "|---|---|---|---|---|---|"
    for services, row in result["planner"].items():
        yield (
            f"| {services} | {row['providers']} | {row['pairs']} ({row['untested']}) "
            f"| {row['boots']} | {row['races']} | {row['boots_with_races']} |"
        )


def first_drill(result: dict[str, Any]) -> Iterator[str]:
    """Describe the duration of the quick demo."""
    yield "`tox -e demo -- --quick` runs two drills on a container. It starts in a clean clone on a"
    yield "bare Debian, with no cache (one run).\n"
    yield "| | |\n|---|---|"
    for key, title in FIRST_DRILL_ROWS.items():
        yield f"| {title} | {result[key]} |"
    memory_mib, silence_s = result["memory_mib"], result["silence_s"]
    yield goal("at most 4 GiB", memory_mib <= 4096, f"{memory_mib} MiB")
    yield goal("a line at least every 30 s", silence_s <= 30, f"{silence_s} s without one")


def commands(result: dict[str, Any]) -> Iterator[str]:
    """Describe the cost of each command, and its growth with the site."""
    small, usage = result["small"], result["usage"]
    yield "The small site has {nodes} nodes, {containers} Docker containers on".format_map(small)
    yield f"the drilled server, and {small['drills']} stored drills. Each cell has the elapsed"
    yield "seconds, the controller's CPU seconds, and its largest process in MiB (one run). The"
    yield "hosts are containers that share the controller's CPUs. The hold and settle times are 3 s"
    yield "each, except for `verify HOST`, which has the defaults.\n"
    columns = [name if name == "small" else f"{10 * small[name]} {name}" for name in usage]
    yield f"| command | {' | '.join(columns)} |"
    yield "|---" * (1 + len(columns)) + "|"
    for title in usage["small"]:
        cells = ("{:.1f}/{:.1f}/{:.0f}".format(*site[title]) for site in usage.values())
        yield f"| {title} | {' | '.join(cells)} |"
    growth, title = max(
        (large / max(figure, 0.1), title)
        for site in usage.values()
        for title, figures in usage["small"].items()
        for figure, large in zip(figures, site[title], strict=True)
    )
    yield goal("growth no faster than the input", growth <= 10, f"{title}: {growth:.0f} times")


def releases(result: dict[str, Any]) -> Iterator[str]:
    """Describe the cost of commands beside an earlier version."""
    yield f"The host is a Debian server with {result['containers']} Docker containers"
    yield f"({describe_rounds(result)}). The simulation runs two drills, and `history` and"
    yield "`findings list` read `tests/released/0.9.0`. The reboot drill writes no report.\n"
    yield f"| | `{result['earlier']}` | now | ratio |\n|---|---|---|---|"
    for title, pairs in result["seconds"].items():
        old_s, new_s = map(median, zip(*pairs, strict=True))
        yield f"| {title} | {old_s:.1f} s | {new_s:.1f} s | {result['figures'][title][1]:.2f} |"


def overhead(result: dict[str, Any]) -> Iterator[str]:
    """Describe the time that a drill adds to its outage."""
    longest = sorted(result["phases"].items(), key=lambda phase: -phase[1])[:3]
    phases = ", ".join(f"{phase} ({seconds:.1f} s)" for phase, seconds in longest)
    yield "A drill restarts a web server. Without the outage and the hold time, the whole command"
    yield f"takes {result['command_s']} s, including its report (median of {result['drills']})."
    yield f"Its longest phases are {phases}."
    yield f"A minimal test with fabric and tenacity takes {result['by_hand_s']} s, and has no"
    yield "guards, undo or evidence."
    limit_s, verdict_s = result["verdict_goal_s"], result["verdict_s"]
    what = f"a verdict at most {limit_s:.0f} s after the recovery and the hold time"
    yield goal(what, verdict_s <= limit_s, f"{verdict_s} s")


COMMANDS: Sections = {
    "first_drill": ("From a clone to the report", first_drill),
    "commands": ("Commands on small and large sites", commands),
    "releases": ("Beside an earlier version", releases),
    "twin": ("Booting a twin", twin_command),
    "races": ("Finding boot races", races),
}
COMPONENTS: Sections = {
    "overhead": ("A drill, beside a plain script", overhead),
    "verification": ("Collecting facts from hosts", verification),
    "probes": ("Probes", probes),
    "detection": ("Detecting a recovery", detection),
    "analysis": ("Boot graph of large sites", analysis),
    "forecast": ("Forecast of an outage", forecast),
    "twin": ("Booting a twin", twin),
}


def changed_figures(result: dict[str, Any]) -> Iterator[str]:
    """Describe the figures that differ from the previous run, scaled for the computer's speed."""
    for what, now in result.get("figures", {}).items():
        before = result.get("before", {}).get(what)
        if before and not agree(now, before):
            yield f"{what}: {spread(now)}; the previous run had {spread(before)}"


def agree(one: list[float], other: list[float]) -> bool:
    """Return whether two figures, each given as low, median and high, agree."""
    widest = max(one[2] - one[0], other[2] - other[0], max(one[1], other[1]) * ALIKE / 100)
    return abs(one[1] - other[1]) <= widest


def spread(figure: list[float]) -> str:
    """Format a median with its range."""
    low, middle, high = figure
    return f"{middle:g}" if low == high else f"{middle:g} ({low:g} to {high:g})"


def print_remarks(name: str, result: dict[str, Any]) -> None:
    """Print a benchmark's goals, its profile, and the figures that have changed."""
    for sections in (COMPONENTS, COMMANDS):
        if name in sections:
            _, section = sections[name]
            print(*(line for line in section(result) if isinstance(line, Remark)), sep="\n")
    for line in changed_figures(result):
        print(line)


def render(sections: Sections, stored: dict[str, dict[str, Any]]) -> Iterator[str]:
    """Format each section that has a stored result, with its date, commit and hardware."""
    for name, (title, section) in sections.items():
        if result := stored.get(name):
            machine = result["machine"]
            yield f"\n## {title}: `{name}`\n"
            yield from (line for line in section(result) if not isinstance(line, Remark))
            yield (
                f"\nMeasured {result['day']} at `{result['checkout']}` on "
                f"{machine['processors']} x {machine['processor']}, "
                f"load {machine['load']}, Python {machine['python']}."
            )


def write() -> None:
    """Write both pages from the stored results."""
    stored = {file.stem: json.loads(file.read_text()) for file in sorted(RESULTS.glob("*.json"))}
    PAGE.write_text("\n".join([HEAD, *render(COMMANDS, stored), ""]))
    details = [DETAILS_HEAD, *render(COMPONENTS, stored), ""]
    DETAILS_PAGE.write_text("\n".join(details))


if __name__ == "__main__":
    write()
