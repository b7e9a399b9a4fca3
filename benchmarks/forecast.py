"""Whether returns lie within their forecast: drills of five kinds, after a cold start.

    tox -e bench -- forecast                  # on the rack that is up, of either topology
    tox -e bench -- forecast --one-host       # on a host as fast as this computer; needs root
    tox -e bench -- forecast --processors 1   # the site's machines get only so much time; root
    tox -e bench -- forecast --replay         # today's calculation on the drills that are kept

Every drill is kept below ``reports/forecast/``. Ctrl-C reverts the running one, and the same
command continues. A limited rack needs longer time limits: start it with ``BLACKSTART_SLOWNESS``.

Two alternatives are scored on the same drills: the declared budgets, and as long as the last drill
of the kind, give or take a sixth. Hindsight shows how well the site repeats itself; it is no strict
bound, as the goal is for the median width. The results are written as JSON and as
``benchmarks/README.md``.
"""

import argparse
import json
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from statistics import median
from typing import Any

import page
import results
from one_host import one_host

from blackstart.drills.safety import journal
from blackstart.drills.safety.open_faults import open_faults
from blackstart.loader.inventory import load
from blackstart.model.site.pacing import scale_for_slow_hosts
from blackstart.pace import SLOWNESS
from blackstart.plugin.drill_forecast import BOOTS, PAST_BOOTS, inputs_of_a_drill
from blackstart.practice.rack import record
from blackstart.predict.forecast.collect import calculate_expectation
from blackstart.predict.forecast.model import (
    Forecast,
    ForecastBasis,
    ForecastScore,
    PastDrill,
    PredictionInterval,
    RecoveryForecast,
)
from blackstart.predict.forecast.report import format_score
from blackstart.predict.forecast.scoring import score, summarise_accuracy
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.previous_times import past_drill, past_drills
from blackstart.reports.drill.summary import stored_summary
from tests.support.machines.machine import controllers, set_quota

ROOT = Path(__file__).parents[1]
SCENARIOS = Path(__file__).with_name("forecast_drills.py")
COLD_START = "test_cold_start"
KINDS = {
    "rack": (
        *("test_guest_stop[app1]", "test_docker_restart[docker1]", "test_guest_reboot[maas]"),
        *("test_reboot[pve1]", "test_power_cut[pve2]"),
    ),
    "rack-libvirt": (
        *("test_guest_stop[app1]", "test_nas_stop[nas1]", "test_nas_block[nas1]"),
        *("test_reboot[kvm1]", "test_power_cut[kvm2]"),
    ),
    "bench": (
        *("test_web_restart[host1]", "test_web_kill[host1]", "test_web_stop[host1]"),
        *("test_database_restart[host1]", "test_database_stop[host1]"),
    ),
}
"""By site. The one host cannot lose its power, so it has no cold start. libvirt cannot reboot the
rack's containers."""
INVENTORIES = {"pve": "rack.yaml", "libvirt": "rack-libvirt.yaml"}
TRIES, PAUSE_S = 10, 30.0
"""For a drill that is refused, as it is while a backup runs."""
DRILL_S = 3600.0
GIVE_OR_TAKE = 1 / 6
"""Of the outage: the widest interval that the goal allows."""


@dataclass(frozen=True)
class Series:
    """The drills of one site at one speed, with the inventory and the slowness that they had."""

    directory: Path

    @property
    def drills(self) -> Path:
        return self.directory / "drills"

    @property
    def about(self) -> dict[str, Any]:
        about: dict[str, Any] = json.loads((self.directory / "series.json").read_text())
        return about

    def measured(self) -> list[PastDrill]:
        """Every drill that got as far as a measurement, the oldest first."""
        directories = (file.parent for file in journal.journals(self.drills))
        drills = (past_drill(stored_summary(it), it) for it in directories if _has_recovered(it))
        return [it for it in drills if it is not None]


def _has_recovered(directory: Path) -> bool:
    """Whether it waited for recovery to the end, whatever its verdict."""
    return bool(journal.read(directory / journal.FILE_NAME).of("recover.end"))


# --- Drilling.


@dataclass(frozen=True)
class Bench:
    """A site that is up; ``prefix`` begins a command that reaches it."""

    name: str
    inventory: Path
    slowness: float = 1.0
    prefix: Sequence[str] = ()


@contextmanager
def rack(processors: float | None) -> Iterator[Bench]:
    running = record.read()
    if running is None or running.controller is None or not running.is_controller_running:
        sys.exit("no rack is up; run: blackstart rack up (or give --one-host)")
    with ExitStack() as stack:
        if processors is not None:
            processes = [running.controller, *record.recorded_machine_processes()]
            stack.enter_context(limited([it.pid for it in processes if it.is_running], processors))
        inventory = ROOT / "inventory" / INVENTORIES[running.topology]
        yield Bench(load(inventory).site, inventory, running.slowness)


@contextmanager
def limited(pids: Sequence[int], processors: float) -> Iterator[None]:
    """These processes, and those that they start, share so many processors."""
    above = controllers().get("cpu", Path("/sys/fs/cgroup"))
    group = above / "blackstart-forecast"
    group.mkdir(exist_ok=True)  # a run that was killed has left it
    try:
        set_quota(group, processors)
        for pid in pids:
            (group / "cgroup.procs").write_text(str(pid))
        yield
    finally:
        for member in (group / "cgroup.procs").read_text().split():
            with suppress(ProcessLookupError):
                (above / "cgroup.procs").write_text(member)
        group.rmdir()


@contextmanager
def host(processors: float | None) -> Iterator[Bench]:
    with one_host(database=True, processors=processors) as (site, prefix):
        own_locks = ("env", f"BLACKSTART_STATE={site}/state")
        yield Bench("one host", site / "site.yaml", SLOWNESS, (*prefix, *own_locks))


def run(bench: Bench, series: Series, *words: str) -> None:
    """A module of Python on the site. After a signal it ends in order, before this does."""
    given = ["--inventory", str(bench.inventory), "--drills", str(series.drills)]
    command = [*bench.prefix, sys.executable, "-m", *words, *given]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True) as process:
        try:
            process.wait(DRILL_S * bench.slowness)
        except KeyboardInterrupt, subprocess.TimeoutExpired:
            process.send_signal(signal.SIGINT)
            process.wait()
            raise


def drill(bench: Bench, series: Series, kind: str) -> None:
    """One more measurement of this kind."""
    file = ROOT / "scenarios/test_cold_start.py" if kind == COLD_START else SCENARIOS
    site, done = load(bench.inventory).site, len(series.measured())
    words = ["pytest", f"{file}::{kind}", f"--rootdir={ROOT}", "-pno:cacheprovider", "--arm", site]
    words += [f"--drill-log={series.directory}/drill.log", "-qq", "--no-header", "--tb=line"]
    for _ in range(TRIES):
        if open_faults(series.drills, site):
            run(bench, series, "blackstart", "recover")
        run(bench, series, *words)
        if len(series.measured()) > done:
            return
        time.sleep(PAUSE_S)
    sys.exit(f"{kind} measured nothing in {TRIES} tries; see {series.directory}/drill.log")


def drill_until(bench: Bench, series: Series, count: int, until: float) -> None:
    """The kinds in turn, until there are so many drills or the monotonic clock is at ``until``."""
    kinds = KINDS[load(bench.inventory).site]
    while time.monotonic() < until:
        done = Counter(it.occasion.scenario for it in series.measured())
        number = sum(done[kind] for kind in kinds)
        if number >= count:
            return
        kind = min(kinds, key=done.__getitem__) if done or bench.prefix else COLD_START
        print(f"\n{number} of {count} drills are done; next: {kind}", flush=True)
        drill(bench, series, kind)


# --- Scoring.


def replayed(series: Series, drill: PastDrill) -> Forecast | None:
    """What today's calculation says from all that the drill knew."""
    directory = series.drills / drill.id
    inventory = load(series.directory / "inventory.yaml")
    if inventory.rack is not None:
        inventory = scale_for_slow_hosts(inventory, series.about["slowness"])
    before, file = read_directory(directory).facts_before, directory / PAST_BOOTS
    assert before is not None
    expectation = calculate_expectation(
        inputs_of_a_drill(inventory, before),
        drill.occasion,
        lambda: past_drills(inventory.site, series.drills, before=drill.id),
        BOOTS.validate_json(file.read_bytes()) if file.exists() else {},
        advise=False,
    )
    if expectation.error:
        sys.exit(f"{drill.id}: {expectation.error}")
    return expectation.forecast


def _scored(drill: PastDrill, intervals: Mapping[str, tuple[float, float]]) -> ForecastScore:
    """Intervals that count from the end of what was held, as budgets do."""
    returns = (
        RecoveryForecast(
            subject=subject,
            basis=ForecastBasis.DRILLS,
            source="",
            counted_from="revert",
            back=PredictionInterval(
                lower_s=lower_s, likely_s=(lower_s + upper_s) / 2, upper_s=upper_s
            ),
        )
        for subject, (lower_s, upper_s) in intervals.items()
    )
    forecast = Forecast(occasion=drill.occasion, counted_from="revert", returns=tuple(returns))
    return score(forecast, drill.measured)


def by_budgets(series: Series, drill: PastDrill) -> ForecastScore:
    subjects = read_directory(series.drills / drill.id).subjects
    went_down = (it for it in subjects if it.name in drill.measured.seen)
    return _scored(drill, {it.name: (0.0, it.budget_s) for it in went_down})


def as_last_time(drill: PastDrill, last: PastDrill | None) -> ForecastScore:
    intervals = {}
    if last is not None:
        held_s = last.measured.held_s
        for subject, seen in last.measured.seen.items():
            margin_s = GIVE_OR_TAKE * abs(seen.recovery_midpoint_s - max(seen.gone_s, held_s))
            intervals[subject] = (
                seen.recovery_midpoint_s - held_s - margin_s,
                seen.recovery_midpoint_s - held_s + margin_s,
            )
    return _scored(drill, intervals)


def in_hindsight(drills: Sequence[PastDrill]) -> int:
    """The most returns that intervals of the goal's width can hold: one for each subject and kind,
    placed when all its returns are known."""
    returns: dict[tuple[str, str], list[tuple[float, float]]] = {}
    for each in drills:
        held_s = each.measured.held_s
        for subject, seen in each.measured.seen.items():
            if seen.upper_s is not None:
                one = (
                    seen.recovery_midpoint_s - held_s,
                    abs(seen.upper_s - max(seen.gone_s, held_s)),
                )
                returns.setdefault((each.occasion.scenario, subject), []).append(one)
    hits = 0
    for of_one in returns.values():
        times, outages = zip(*of_one, strict=True)
        width_s = 2 * GIVE_OR_TAKE * median(outages)
        hits += max(sum(first <= it <= first + width_s for it in times) for first in times)
    return hits


def figures(scores: Sequence[ForecastScore]) -> dict[str, Any]:
    """``counted`` returns had an interval; ``width`` is the median share of the outage."""
    whole = summarise_accuracy(scores)
    return {
        "hits": whole.hits,
        "counted": whole.counted,
        "coverage": round(whole.coverage or 0.0, 3),
        "width": round(whole.width or 0.0, 3),
    }


def result_of(series: Series, *, replay: bool) -> dict[str, Any] | None:
    """The figures of a series, without its cold start; ``None`` before its first drill."""
    drills = [it for it in series.measured() if it.occasion.fault != "cold-start"]
    if not drills:
        return None
    ours: dict[str, list[ForecastScore]] = {}
    scores: dict[str, list[ForecastScore]] = {"forecast": [], "budgets": [], "last time": []}
    last: dict[str, PastDrill] = {}
    for each in drills:
        kind = each.occasion.scenario
        forecast = replayed(series, each) if replay else each.forecast
        scored = score(forecast, each.measured) if forecast else _scored(each, {})
        print(f"{each.id}: {format_score(scored)}")
        ours.setdefault(kind, []).append(scored)
        scores["forecast"].append(scored)
        scores["budgets"].append(by_budgets(series, each))
        scores["last time"].append(as_last_time(each, last.get(kind)))
        last[kind] = each
    return {
        **{key: value for key, value in series.about.items() if key != "name"},
        "replayed": replay,
        "drills": len(drills),
        "returns": sum(len(it.measured.seen) for it in drills),
        **{name: figures(each) for name, each in scores.items()},
        "hindsight": in_hindsight(drills),
        "kinds": {kind: figures(each) for kind, each in ours.items()},
    }


def keep(every: Sequence[Series], *, replay: bool) -> None:
    """Store the figures of these series beside those of the others."""
    made = {it.about["name"]: result_of(it, replay=replay) for it in every}
    sites = {name: of for name, of in made.items() if of is not None}
    if not sites:
        sys.exit("no drill has measured anything yet")
    print(json.dumps(sites, indent=1))
    file = page.RESULTS / "forecast.json"
    others = json.loads(file.read_text())["sites"] if file.exists() else {}
    results.keep("forecast", {"sites": dict(sorted((others | sites).items()))}, {})


def begin(bench: Bench, kept: Path, processors: float | None) -> Series:
    """The series of this site and speed, new or continued."""
    name = bench.name if processors is None else f"{bench.name}, {processors:g} processors"
    series = Series(kept.absolute() / name.replace(",", "").replace(" ", "-"))
    series.directory.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(bench.inventory, series.directory / "inventory.yaml")
    today = datetime.now(UTC).date().isoformat()
    about = {"name": name, "day": today, "processors": processors, "slowness": bench.slowness}
    (series.directory / "series.json").write_text(json.dumps(about))
    return series


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("count", type=int, nargs="?", default=20, help="drills in all (20)")
    parser.add_argument("--one-host", action="store_true", help="not the rack")
    parser.add_argument("--processors", type=float, help="for the site, by a control group")
    parser.add_argument("--minutes", type=float, default=24 * 60, help="begin no drill after that")
    parser.add_argument("--replay", action="store_true", help="no drill: calculate all anew")
    parser.add_argument("--keep", type=Path, default=ROOT / "reports/forecast", metavar="DIR")
    given = parser.parse_args()
    if given.replay:
        keep([Series(it.parent) for it in sorted(given.keep.glob("*/series.json"))], replay=True)
        return
    if given.processors is not None and given.processors < 0.05:
        parser.error("--processors: give at least 0.05")
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    with (host if given.one_host else rack)(given.processors) as bench:
        series = begin(bench, given.keep, given.processors)
        try:
            drill_until(bench, series, given.count, time.monotonic() + 60 * given.minutes)
        except KeyboardInterrupt:
            print("stopped; the same command continues")
    keep([series], replay=False)


if __name__ == "__main__":
    main()
