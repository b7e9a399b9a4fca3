"""Generate ``docs/reference/speed.md`` and ``benchmarks/README.md`` from the stored results."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from statistics import median
from typing import Any

PAGE = Path(__file__).parents[1] / "docs/reference/speed.md"
DETAILS_PAGE = Path(__file__).with_name("README.md")
RESULTS = Path(__file__).parent / "results"
DRILL_LINK = "../docs/reference/speed.md#a-drill-on-one-host-releases"
VERIFY_LINK = "../docs/reference/speed.md#checking-one-host-verify_host"
ALIKE = 10
"""The percentage by which two runs may always differ, since a single round has no spread."""
HEAD = """\
<!-- Generated: tox -e bench -- NAME -->

# Performance

    tox -e bench -- NAME

Each heading ends with the benchmark's NAME. A load average above the number of CPUs inflates the
times. [Component benchmarks](../../benchmarks/README.md) cover host reads, probes, large sites,
years of stored drills, and the comparisons with plain scripts."""
DETAILS_HEAD = """\
<!-- Generated: tox -e bench -- NAME -->

# Component benchmarks

    tox -e bench -- NAME

[Performance](../docs/reference/speed.md) has the times of whole commands; this page measures
their parts and alternatives, each on a host of its own. Each heading ends with the benchmark's
NAME. Where possible, figures are ratios within one run, so they do not depend on the computer's
speed. Not every benchmark is repeated for each release, so each section ends with its date.

`benchmarks/results/` has the full data of both pages. A run also prints whether it meets its goal.
Some benchmarks take an earlier installation, and print the comparison with it."""

Sections = dict[str, tuple[str, Callable[[dict[str, Any]], Iterator[str]]]]
"""The title and the formatter of each benchmark on a page."""


class Remark(str):
    """A line for maintainers, which a benchmark prints and the manual omits."""

    __slots__ = ()


def goal(what: str, met: bool, why: str = "") -> Remark:
    """Format a section's goal, whether it is met, and if not, why."""
    return Remark(f"Goal: {what}. {'Met.' if met else f'Not met: {why}.'}")


def profiled(of: dict[str, Any], what: str) -> Iterator[str]:
    """Format a result's CPU profile, if it has one."""
    if shares := of.get("profile"):
        parts = ", ".join(f"{name} {percent}%" for name, percent in shares.items())
        yield Remark(f"Profile of {what}: {parts}.")


def dated(name: str, part: dict[str, Any]) -> str:
    """Return a row's name, with its date if it was kept from an earlier run."""
    return f"{name} ({part['day']})" if "day" in part else name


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


def first_drill(result: dict[str, Any]) -> Iterator[str]:
    """Describe the duration of the quick demo, beside that of the full demo."""
    titles = {"baseline": "full demo", "current": "`--quick`"}
    names = [name for name in titles if name in result]
    runs = [result[name] for name in names]
    yield "`tox -e demo` runs four drills on emulated machines, or with `--quick` two on a"
    yield "container. It starts in a clean clone on a bare Debian, with no cache and no KVM (one"
    yield "run each, back to back).\n"
    yield "| |" + "".join(f" {titles[name]} (`{result[name]['revision']}`) |" for name in names)
    yield "|---|" + "---|" * len(runs)
    for key, title in FIRST_DRILL_ROWS.items():
        yield f"| {title} |" + "".join(f" {run[key]} |" for run in runs)
    if len(runs) == 2:
        ratio = runs[1]["total_s"] / runs[0]["total_s"]
        yield f"\nThe quick demo takes {ratio:.2f} times as long."
        yield goal("at most 0.4 times the baseline", ratio <= 0.4, f"{ratio:.2f}")
    memory_mib, silence_s = runs[-1]["memory_mib"], runs[-1]["silence_s"]
    yield goal("at most 4 GiB", memory_mib <= 4096, f"{memory_mib} MiB")
    yield goal("a line at least every 30 s", silence_s <= 30, f"{silence_s} s without one")


def startup(result: dict[str, Any]) -> Iterator[str]:
    """Describe the startup time of commands."""
    yield "| command | relative CPU time | compared with |"
    yield "|---|---|---|"
    for name, row in result["commands"].items():
        yield f"| `{name}` | {row['ratio']:.2f} | `{row['beside']}` |"
    most = {name: row["ratio"] for name, row in result["commands"].items()}
    bare = most.pop("pytest")
    why = f"{max(most.values()):.2f} and {bare:.2f}"
    met = bare <= 1.05 and max(most.values()) <= 1.5
    yield goal("a ratio of at most 1.5 for blackstart's commands, and 1.05 for pytest", met, why)
    yield from profiled(result, "`inventory check`")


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


def workers(result: dict[str, Any]) -> Iterator[str]:
    """Describe fact collection on a Dask cluster."""
    yield "Times are relative to a single process. Workers and hosts share one computer's CPUs."
    yield "\n| hosts | workers | elapsed time |"
    yield "|---|---|---|"
    for row in result["rows"]:
        yield f"| {row['hosts']} | {row['workers']} | {row['ratio']:.2f} |"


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


def overhead(result: dict[str, Any]) -> Iterator[str]:
    """Describe the time that a drill adds to its outage."""
    yield "The overhead is the time that a drill takes before and after the outage, excluding the"
    yield f"hold time. [Performance]({DRILL_LINK})"
    yield "has it in seconds. The rack's machines are emulated. The phases include all reads of"
    yield "each host's state: `host states` before the fault, and `judge` after it.\n"
    yield "| site | drills | longest phases |"
    yield "|---|---|---|"
    for name in ("rack", "one host"):
        of = result[name]
        longest = sorted(of["phases"].items(), key=lambda phase: -phase[1])[:3]
        phases = ", ".join(f"{phase} {took:.0f} s" for phase, took in longest if took >= 1)
        yield f"| {dated(name, of)} | {of['drills']} | {phases} |"
    one = result["one host"]
    ratio = one["command_s"] / one["by_hand_s"]
    yield "\nOn the single host, the whole command, including startup and the report, adds"
    yield f"{ratio:.1f} times as much as a minimal script using fabric and tenacity in the same"
    yield "run. That script has no guards, undo or evidence."
    yield f"\nFrom the injection to the verdict, its slowest drill took {one['verdict_s']:.1f} s"
    yield "longer than the service's known start time and the hold time together."
    limit_s = one["verdict_goal_s"]
    yield goal(f"at most {limit_s:.0f} s", one["verdict_s"] <= limit_s, "see the phases above")
    host = median(one["rounds"])
    why = f"{host:.0f} s on a normal host. A drill must observe a steady state for 3 s"
    why += " before the fault; the rest is spent on guards and waiting for the next probe sample"
    yield goal("an overhead of at most 3 s, or 5%", host <= result["goal_s"], why)


def verify(result: dict[str, Any]) -> Iterator[str]:
    """Describe the cost of the whole ``verify`` command."""
    yield "`verify` says GO for these hosts, which run on the measuring computer. The last two"
    yield f"columns show [its CPU time]({VERIFY_LINK})"
    yield "relative to two alternatives in the same run: `pytest checks` with one test per target,"
    yield "and one `ssh HOST sh` per host, which runs no checks.\n"
    yield "| hosts | elapsed | memory | relative to `pytest checks` | relative to ssh |"
    yield "|---" * 5 + "|"
    sites = result["sites"].values()
    for site in sites:
        row = "| {hosts} | {elapsed_s:.0f} s | {memory_mib:.0f} MiB ".format_map(site)
        cpu_s = site["processor_s"]
        yield f"{row}| {cpu_s / site['pytest_s']:.2f} | {cpu_s / site['ssh_s']:.0f} |"
    used_s = max(site["processor_s"] for site in sites)
    yield goal("at most 3 s of CPU time", used_s <= result["goal_s"], f"{used_s} s")
    for site in sites:
        yield from profiled(site, "the two processes of `verify`")


RELEASE_ROWS = {
    "drill": "from the command to its verdict, without outage and hold time",
    "startup": "of which startup",
    "before": "of which guards, baselines and the steady state",
    "after": "of which the last reads and the verdict",
    "host": "CPU time on the host, less its idle use",
}


def releases(result: dict[str, Any]) -> Iterator[str]:
    """Describe the time of a drill on one host."""
    medians = result["medians"]
    yield f"Version {result['current']} is installed from a wheel, and its caches are filled"
    yield f"({describe_rounds(result)}). The drill is `{result['drill']}`, and the"
    yield f"inventory declares {result['services']} services. If it declares any, their probes"
    yield "add up to 3 s before the fault.\n"
    yield "| | time |"
    yield "|---|---|"
    for name, title in RELEASE_ROWS.items():
        yield f"| {title} | {medians[f'current {name}']:.1f} s |"
    for name in ("verify", *RELEASE_ROWS):
        ratio = medians[f"current {name}"] / medians[f"earlier {name}"]
        yield Remark(f"{name}: {ratio:.2f} times the figure of {result['earlier']}")


def verify_host(result: dict[str, Any]) -> Iterator[str]:
    """Describe the controller's CPU time for ``verify HOST``."""
    current = result["current"]
    yield f"`verify HOST` takes {current['cpu_s']:.1f} s of CPU time on your computer, installed"
    yield f"from a wheel and with filled caches ({describe_rounds(result)}). The host is"
    yield "a Debian home server in a container, which the benchmark does not start."
    _, ratio, _ = result["figures"]["ratio"]
    earlier = result["earlier"]["revision"]
    yield goal(f"at most 0.8 times the CPU time of {earlier}", ratio <= 0.8, f"{ratio:.2f}")


def short_commands(result: dict[str, Any]) -> Iterator[str]:
    """Describe the CPU time of short commands, beside an earlier version."""
    earlier = result["earlier"]["revision"]
    yield f"Both versions are installed from wheels, and share one CPU ({describe_rounds(result)})."
    yield "The simulation runs two drills, and the other commands read `tests/released/0.9.0`.\n"
    yield f"| command | CPU time | as a share of `{earlier}` |\n|---|---|---|"
    for command, cpu_s in result["current"]["cpu_s"].items():
        yield f"| `{command}` | {cpu_s:.1f} s | {spread(result['figures'][command])} |"


def stored_drills(result: dict[str, Any]) -> Iterator[str]:
    """Describe how the number of stored drills affects whole commands."""
    yield "The commands run against one real host, and publish a status page and metrics. `drill`"
    yield "includes the report with Allure. The stored drills are copies of a real one, and all are"
    yield f"kept. The host is small, and `verify` says NO-GO for it. Rounds: {result['rounds']}.\n"
    yield "| | {} drills | {} drills | ratio |".format(*result["counts"])
    yield "|---" * 4 + "|"
    ratios = []
    for command, (few, many) in result["commands"].items():
        for key, title in (("elapsed_s", "elapsed"), ("processor_s", "CPU time")):
            ratios.append(ratio := many[key] / few[key])
            yield f"| `{command}`, {title} | {few[key]:.1f} s | {many[key]:.1f} s | {ratio:.2f} |"
    few, many = result["commands"]["drill"]
    yield "\nWithout the cache and the pages, as after an upgrade of blackstart, the first drill"
    yield f"takes {few['first_s']:.0f} s and {many['first_s']:.0f} s."
    limit = result["goal"]
    yield goal(f"at most {limit} times as long", max(ratios) <= limit, f"{max(ratios):.2f} times")


def report_growth(result: dict[str, Any]) -> Iterator[str]:
    """Describe how the number of unchanged drills affects ``report``."""
    yield "The drills are copies of a real one, under five scenario names. The CPU time includes"
    yield f"Allure ({describe_rounds(result)}).\n"
    yield "| | {} drills | {} drills |".format(*result["counts"])
    yield "|---" * 3 + "|"
    yield "| CPU time | {:.1f} s | {:.1f} s |".format(*result["processor_s"])
    yield "| the same without caches and pages | {:.1f} s | {:.1f} s |".format(*result["first_s"])
    yield "| size of the overview | {} kB | {} kB |".format(*result["overview_kb"])
    (few_s, many_s), size_kb = result["processor_s"], result["overview_kb"][-1]
    limit, limit_kb, ratio = result["goal"], result["goal_kb"], many_s / few_s
    yield goal(f"at most {limit:g} times the CPU time", ratio <= limit, f"{ratio:.2f} times")
    yield goal(f"an overview under {limit_kb} kB", size_kb < limit_kb, f"{size_kb} kB")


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


def rack_start(result: dict[str, Any]) -> Iterator[str]:
    """Describe the startup time of the rack."""
    here = result["here"]
    yield f"Once the image is built, a cold start of the rack takes {here['cold_s']} s, which is"
    yield f"{here['ratio']:.2f} times the boot time of its machines."
    yield f"A start from the saved state takes {here['warm_s']:.0f} s."
    why = "two thirds of a start from saved state is spent logging in to set the machines' clocks"
    met = here["ratio"] <= 1.3 and here["warm_s"] <= 10
    yield goal("at most 1.3 times the boot time, and at most 10 s from the saved state", met, why)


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
    yield "A plain twin boots twice; the table has the further boots.\n"
    yield "| Services | Providers | Pairs (untested) | Boots if healthy | Races | Boots with them |"
    yield "|---|---|---|---|---|---|"
    for services, row in result["planner"].items():
        yield (
            f"| {services} | {row['providers']} | {row['pairs']} ({row['untested']}) "
            f"| {row['boots']} | {row['races']} | {row['boots_with_races']} |"
        )
    if run := result.get("command"):
        yield f"\n{dated('On a healthy host', run)}, `verify --twin --races` took {run['boots']}"
        yield f"boots and {run['seconds']} s, of which the plain twin took {run['plain_boots']}"
        yield f"boots and {run['plain_s']} s ({run['emulator']}; hold time: {run['hold_s']:g} s;"
        yield "one run)."
        if run["has_cache"]:
            yield "The disk blocks were cached with `--twin-cache`."
    else:
        yield "\nThe time of the whole command has not been measured."


def sibling(result: dict[str, Any]) -> Iterator[str]:
    """Describe the boot of a guest's twin."""
    local, remote = result["local_s"], result["twin_s"]
    yield "The guest is the demo machine as a qcow2 image with a backing file, served by an sshd"
    yield f"with a round trip of 1 ms; {result['emulator']}. Its own sshd answered after {remote} s"
    yield f"in a twin, and after {local} s when QEMU opened a local copy"
    yield f"(medians; rounds: {result['rounds']})."
    what = f"at most 1.3 times the local boot (measured: {remote / local:.2f})"
    yield goal(what, remote <= 1.3 * local, "see above")


def host_state(result: dict[str, Any]) -> Iterator[str]:
    """Describe the cost of reading one host's state."""
    yield "The host is a Debian 12 home server in a container, read over ssh. Each added port is a"
    yield "service of its own. The plain script runs one command for each unit, page and directory."
    yield "The benchmark takes an inventory and the name of a disposable host, whose firewall"
    yield "admits the ports from 8200.\n"
    yield "| containers | ports | files | one read | plain script |"
    yield "|---|---|---|---|---|"
    for it in result["hosts"]:
        sizes = f"| {it['containers']} | {it['ports']} | {it['files']} "
        yield f"{sizes}| {it['read_s']:.2f} s | {it['script_s']:.2f} s |"
    small, large = (it["read_s"] for it in result["hosts"])
    met, why = small <= 2 and large <= 3 * small, f"{large / small:.1f} times {small:.2f} s"
    yield goal("at most 2 s, and at most three times as long for ten times as much", met, why)


BEHAVIOUR_ROWS = {
    "current": "an ordinary host",
    "grown": "the same, with 2 GB of journal and 10,000 connections",
}


def behaviour(result: dict[str, Any]) -> Iterator[str]:
    """Describe how a large journal and many connections affect one read of a host."""
    medians = result["medians"]
    yield "The table shows the median cost of one read of a host with real applications."
    yield "Elapsed times depend heavily on the load.\n"
    yield "| | CPU time on the host | elapsed |"
    yield "|---|---|---|"
    for name, title in BEHAVIOUR_ROWS.items():
        cpu_s, wall_s = medians[f"{name}, host, s"], medians[f"{name}, wall, s"]
        yield f"| {title} | {cpu_s:.2f} s | {wall_s:.1f} s |"
    ratio = medians["current, host, s"] / medians["earlier, host, s"]
    yield Remark(f"The host's CPU time is {ratio:.2f} times that with the earlier release.")


def clients(result: dict[str, Any]) -> Iterator[str]:
    """Describe how networks and a silent resolver affect one read of a host."""
    medians = result["medians"]
    yield f"The host is a Debian 12 home server with {result['containers']} added Docker containers"
    yield "and one resolver, which gets at most five queries a second.\n"
    yield "| | one read (median) |"
    yield "|---|---|"
    for count in result["networks"]:
        old, new = (
            medians[f"{name}, {count} networks, wall, s"] for name in ("earlier", "current")
        )
        yield f"| {count} networks | {new:.2f} s |"
        ratio = new / old
        yield goal(f"at most 1.15 times on {count} networks", ratio <= 1.15, f"{ratio:.2f} times")
    dead = medians["dead, wall, s"]
    yield f"| the same, while the resolver is silent | {dead:.2f} s |"
    yield goal("dead resolvers add at most 10 s", dead - new <= 10, f"{dead - new:.1f} s")


def monitors(result: dict[str, Any]) -> Iterator[str]:
    """Describe one read of Prometheus, and what a site without a monitor pays."""
    yield "| targets | requests for one read | time | one query for each target instead |"
    yield "|---|---|---|---|"
    for size, read in result["reads"].items():
        yield f"| {size} | {read['requests']} | {read['read_s']:.2f} s | {read['each_s']:.2f} s |"
    small, large = (read["requests"] for read in result["reads"].values())
    yield goal("the same number of requests", small == large, f"{small} and {large}")
    medians = result["medians"]
    share = medians["search, s"] / medians["verify without, s"]
    on, off = (
        "{0:.1f} to {2:.1f} s".format(*result["figures"][f"verify {mode}, s"])
        for mode in ("with", "without")
    )
    yield f"\nOn a host without a monitor, the search takes {1000 * medians['search, s']:.0f} ms,"
    yield f"or {share:.1%} of `verify`. Whole runs vary by more: {on} with the search,"
    yield f"and {off} with `discover: false`."
    yield goal("under 3%", share < 0.03, f"{share:.1%}")


def workloads(result: dict[str, Any]) -> Iterator[str]:
    """Describe what a canary adds to a drill, and the time for judging many writes."""
    medians = result["medians"]
    without, with_canary, judging = (
        medians[f"{name}, s"] for name in ("without", "with", "judging")
    )
    yield f"A drill of one host takes {without:.1f} s, and {with_canary:.1f} s with a canary"
    yield f"(medians of {result['rounds']} whole commands each, in alternation)."
    yield goal("at most 3 s more", with_canary - without <= 3, f"{with_canary - without:.1f} s")
    yield f"Judging {result['writes']:,} writes takes {judging:.2f} s; a bare set difference of"
    yield f"their keys takes {medians['set difference, s']:.2f} s."
    yield goal("under 1 s", judging < 1, f"{judging:.2f} s")


def kubernetes(result: dict[str, Any]) -> Iterator[str]:
    """Describe how the read of a Kubernetes cluster grows with its pods."""
    medians, requests = result["medians"], result["requests"]
    yield "A genuine API server has a Deployment, Service, Ingress and Secret for every two pods."
    yield "It has no kubelet, so the reads of the containers themselves are not included"
    yield f"(medians of {result['rounds']} rounds).\n"
    yield "| pods | API requests | read and compare | `kubectl get -o json` of fewer kinds |"
    yield "|---|---|---|---|"
    for pods, count in requests.items():
        ours, theirs = medians[f"{pods} pods, s"], medians[f"kubectl, {pods} pods, s"]
        yield f"| {pods} | {count} | {ours:.2f} s | {theirs:.2f} s |"
    ratio = medians["500 pods, s"] / medians["50 pods, s"]
    yield goal("at most 10 times as long for 500 pods as for 50", ratio <= 10, f"{ratio:.1f} times")


def guests(result: dict[str, Any]) -> Iterator[str]:
    """Describe how the time to read a hypervisor grows with its containers."""
    yield f"An Incus host runs BusyBox containers, which are read {result['at_once']} at a time.\n"
    yield "| read | median and quartiles |"
    yield "|---|---|"
    for name, figure in result["figures"].items():
        yield f"| {name} | {spread(figure)} |"


HOST_COST_PARTS = {
    "state": "one read of the host's state: Python, `systemctl show`, Docker, the requests",
    "refused": "the services' own configuration tests, such as `nginx -t`",
    "unit_needs": "the libraries, modules and accounts of each service",
    "docker": "`docker ps`, `inspect` and `volume ls`",
    "engine_settings": "validating Docker's settings",
    "firewall": "loading the saved firewall, and listing both",
    "changed_services": "finding the files that changed after their service started",
    "unit_loading": "`systemd-analyze verify`",
    "units": "`systemctl show` of all units",
}


def host_cost(result: dict[str, Any]) -> Iterator[str]:
    """Describe what ``verify`` costs the host that it reads."""

    def cells(cost: dict[str, float]) -> str:
        return f"{cost['processes']:.0f} | {cost['cpu_s']:.2f} s"

    old, now, parts = result["earlier"], result["now"], result["parts"]
    revision = f"`{result['revision']}`"
    yield "`verify --before reboot:HOST` reads a Debian 12 home server in a container, with"
    yield f"{result['services']} running services. The host's kernel counts new processes and"
    yield "threads, and the CPU time of the whole host, less its idle use"
    yield f"(medians; rounds: {result['rounds']}). The benchmark takes an inventory and a host."
    yield "As after an upgrade, the libraries of the distribution's own services are checked too."
    yield "A container has no kernel images, whose decompression adds to the cost on a machine.\n"
    yield "| | processes | CPU time |"
    yield "|---|---|---|"
    yield f"| the first run, which reads the host's state twice | {cells(now['first'])} |"
    yield f"| each later run | {cells(now['later'])} |\n"
    is_same = old["findings"] == now["findings"]
    yield Remark(f"{'The same' if is_same else 'Different'} checks fail in both revisions.")
    yield "| part | processes | CPU time |"
    yield "|---|---|---|"
    for name, title in HOST_COST_PARTS.items():
        yield f"| {title} | {cells(parts[name])} |"
    others = [cost for name, cost in parts.items() if name not in HOST_COST_PARTS]
    rest = {key: sum(it[key] for it in others) for key in now["later"]}
    yield f"| {len(others)} other sections of the checks' script | {cells(rest)} |"
    yield "\nThe remainder is the ssh login, and short calls such as the one for past boots."
    processes, cpu = (now["later"][key] / old["later"][key] for key in ("processes", "cpu_s"))
    largest = [parts[name] for name in ("state", "refused", "unit_needs")]
    shares = [sum(it[key] for it in largest) / old["later"][key] for key in ("processes", "cpu_s")]
    why = f"{processes:.2f} times the processes and {cpu:.2f} times the CPU time. The first three"
    why += f" parts alone take {shares[0]:.2f} and {shares[1]:.2f} times, mostly in programs whose"
    why += " answers are the findings. Each section or test that can hang also needs one process"
    why += " for its own timeout"
    yield goal(f"a third of both figures of {revision}", max(processes, cpu) <= 1 / 3, why)


def suite_time(result: dict[str, Any]) -> Iterator[str]:
    """Describe the duration of the README's test command."""
    if current := result.get("current"):
        yield "In a clean clone, `tox -e test` takes {total_s:.0f} s,".format_map(current)
        yield "including the installation. pytest runs {passed:,} tests in".format_map(current)
        yield "{pytest_s:.0f} s (one run).".format_map(current)
    if current and "baseline" in result:
        ratio = current["total_s"] / result["baseline"]["total_s"]
        yield goal("at most 0.5 times the baseline", ratio <= 0.5, f"{ratio:.2f}")


def after_reboot(result: dict[str, Any]) -> Iterator[str]:
    """Format the time from a reboot to its verdict, and the verdicts on a busy computer."""
    yield "A Debian 12 home server in a container is rebooted, and `verify --after reboot` runs"
    yield "once it has started, with the default hold time. Each figure is one run. The benchmark"
    yield "needs a suite of test hosts that is not part of this repository."
    if current := result.get("current"):
        yield "\n| host | verdict | time |"
        yield "|---|---|---|"
        for name, row in current["cases"].items():
            yield f"| {name} | {row['after']} | {row['after_s']:.0f} s |"
        healthy, *broken = current["cases"].values()
        ratio = max(row["after_s"] for row in broken) / healthy["after_s"]
        is_right = healthy["after"] == "GO" and all(row["after"] == "NO-GO" for row in broken)
        why = f"{ratio:.2f} times" if is_right else "a verdict is wrong"
        yield goal("a NO-GO within 1.2 times the time of a GO", is_right and ratio <= 1.2, why)
    if busy := result.get("busy"):
        rows = busy["cases"].values()
        passed = sum(row["before"] == row["after"] == "GO" for row in rows)
        yield f"\nBeside {busy['processes']} busy processes, {passed} of {len(rows)} simultaneous"
        yield "healthy reboots got GO from both `--before` and `--after`."
        yield goal("GO for each healthy reboot under load", passed == len(rows), f"only {passed}")


def containers(result: dict[str, Any]) -> Iterator[str]:
    """Format the time of `verify --before reboot` on a host with many containers."""
    old, new = (result["figures"][f"{name}, s"][1] for name in ("baseline", "current"))
    yield f"A Debian 12 home server has {result['containers']} added Docker containers, of which"
    yield f"{result['daemons']} run nginx or Redis and get a configuration test."
    yield f"`verify --before reboot` takes {new:.1f} s (median of {result['rounds']} runs)."
    yield "The benchmark needs a suite of test hosts that is not part of this repository."
    yield goal("at most 1.15 times the baseline", new / old <= 1.15, f"{new / old:.2f} times")


def gate(result: dict[str, Any]) -> Iterator[str]:
    """Format the time that the gate adds to a reboot drill."""
    names = ("with the gate", "without a gate", "verify")
    gated, ungated, verified = (result["figures"][f"{name}, s"][1] for name in names)
    yield f"An idle Debian 12 host in a container runs {result['containers']} Docker containers."
    yield f"A reboot drill injects its fault {gated:.1f} s after the command starts. That is"
    yield f"{gated - ungated:.1f} s later than in version 0.9.0, which has no gate, and whose"
    yield f"`verify --before reboot` takes {verified:.1f} s (medians of {result['rounds']} runs)."
    yield goal("the gate adds at most 10 s", gated - ungated <= 10, f"{gated - ungated:.1f} s")


COMMANDS: Sections = {
    "first_drill": ("From a clone to the report", first_drill),
    "releases": ("A drill on one host", releases),
    "gate": ("The gate of a reboot drill", gate),
    "verify_host": ("Checking one host", verify_host),
    "short_commands": ("Start-up of short commands", short_commands),
    "after_reboot": ("From a reboot to its verdict", after_reboot),
    "containers": ("A host with 30 containers", containers),
    "twin": ("Booting a twin", twin_command),
    "races": ("Finding boot races", races),
}
COMPONENTS: Sections = {
    "startup": ("Command startup", startup),
    "overhead": ("A drill, beside a plain script", overhead),
    "verify": ("`verify`, beside pytest and ssh", verify),
    "stored_drills": ("Years of stored drills", stored_drills),
    "report_growth": ("A report of unchanged drills", report_growth),
    "verification": ("Collecting facts from hosts", verification),
    "workers": ("Collecting facts from hosts with Dask", workers),
    "probes": ("Probes", probes),
    "detection": ("Detecting a recovery", detection),
    "host_state": ("Reading a host's state", host_state),
    "clients": ("Testing lookups and paths as clients", clients),
    "behaviour": ("Reading the behaviour of services", behaviour),
    "monitors": ("Reading your monitoring", monitors),
    "workloads": ("Measuring lost writes", workloads),
    "kubernetes": ("Reading a Kubernetes cluster", kubernetes),
    "guests": ("Reading a hypervisor's guests", guests),
    "host_cost": ("What `verify` costs a host", host_cost),
    "rack_start": ("Rack startup", rack_start),
    "analysis": ("Boot graph of large sites", analysis),
    "forecast": ("Forecast of an outage", forecast),
    "twin": ("Booting a twin", twin),
    "sibling": ("Booting a guest's twin", sibling),
    "suite_time": ("The fast tests", suite_time),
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


def measured_commit(result: dict[str, Any]) -> str | None:
    """Return the commit that a benchmark has measured, if its result names one."""
    current = result.get("current")
    return current["revision"] if isinstance(current, dict) else result.get("checkout")


def render(sections: Sections, stored: dict[str, dict[str, Any]]) -> Iterator[str]:
    """Format each section that has a stored result, with its date, commit and hardware."""
    for name, (title, section) in sections.items():
        if result := stored.get(name):
            machine = result["machine"]
            yield f"\n## {title}: `{name}`\n"
            yield from (line for line in section(result) if not isinstance(line, Remark))
            commit, version = measured_commit(result), result.get("checkout_version")
            yield (
                f"\nMeasured {result['day']}{f' at `{commit}`' if commit else ''}"
                f"{f' (v{version})' if version else ''} on "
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
