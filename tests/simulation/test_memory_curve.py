"""What a drill that fills memory reports about available memory, pressure and response times."""

from dataclasses import replace
from types import SimpleNamespace
from xml.etree.ElementTree import fromstring

import pytest

from blackstart import fill_memory
from blackstart.drills.engine.measurements.memory import PERIOD_S, MemorySampler
from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.drills.faults.memory_fill import UnmountMemoryFillerStep
from blackstart.errors import TimedOut
from blackstart.model.outages.memory_samples import MemorySample, MemorySeries
from blackstart.model.outages.samples import ProbeSample, ProbeSeries
from blackstart.reports.drill import memory_curve
from blackstart.reports.drill.allure_steps import html_description, list_attachments
from blackstart.reports.drill.files import write_files
from blackstart.reports.drill.terminal import lines
from tests.support.drills.service_drills import drill, run_to_end
from tests.support.hosts.scripted_runner import scripted

pytestmark = pytest.mark.extended

PLAN = FaultPlan("memory", "a1", FaultReversibility.REVERSIBLE, (), ())


class Entries(list):
    def write(self, step, **data):
        self.append(data)


def reading(available_mib, stalled_s):
    return (
        f"some avg10=1.50 avg60=0.00 avg300=0.00 total={round(stalled_s * 1e6)}\n"
        f"MemTotal: 2097152 kB\nMemAvailable: {available_mib * 1024} kB\nSwapFree: 0 kB\n"
    )


def stalled_host():
    """Return the samples of a host that answers nothing from 10 s to 40 s."""
    times = (0, 4, 8, 10, 40, 42, 44)
    samples = [
        MemorySample(at=at, available_mib=mib, pressure=pressure)
        for at, mib, pressure in zip(
            times, (900, 600, 200, 30, 700, 880, 5), (0, 1, 9, 40, 85, 3, 99), strict=True
        )
    ]
    requests = [
        ProbeSample(at=at, ok=not 20 <= at < 30, latency_s=1.5 if 10 < at < 40 else 0.002)
        for at in range(-3, 45)
    ]
    memory = MemorySeries(host="home", period_s=2, ended_at=45, samples=samples)
    probe = ProbeSeries(
        probe="http web", kind="http", subject="node/home", period_s=1, samples=requests
    )
    return memory_curve.MemoryCurve(memory, (probe,), injected_at=0.5, reverted_at=43)


def test_memory_drill_reports_its_effect_in_the_verdict_and_in_allure(tmp_path):
    _, made, block = drill(tmp_path, fill_memory("box", "80%"))
    run_to_end(made, block)
    directory = made.options.directory
    summary = write_files(directory, pictures=False)
    brief = {line.label: line.text for line in lines(summary, directory) if line.brief}
    assert brief["PASS"].endswith("; no recovery time, because no outage was seen")
    assert all(len(brief[label]) <= 90 for label in ("effect", "memory", "probes"))
    assert summary.memory.available_mib.during < summary.memory.available_mib.before / 2
    assert "pressure not reported" in brief["memory"]
    assert "image/svg+xml;base64" in html_description(summary, directory)
    (chart,) = (item for item in list_attachments(directory) if item.name == memory_curve.TITLE)
    assert fromstring(chart.path.read_text()).tag.endswith("svg")


def test_summary_has_the_worst_values_before_and_during_the_fault_and_the_longest_gap():
    assert stalled_host().impact().describe() == (
        "home at worst: available 900 MiB -> 30 MiB; pressure 0% -> 85%; no sample for 30 s; "
        "10 of 43 requests failed; slowest response 2 ms -> 1500 ms (http web)"
    )


def test_chart_interrupts_each_line_where_there_are_no_samples():
    chart = memory_curve.draw(stalled_host())
    curves = chart.findall(f"path[@stroke='{memory_curve.COLOURS[0]}']")
    assert [path.get("d").count("M") for path in curves] == [2, 2, 2]
    assert "no samples" in "".join(chart.itertext())


def test_pressure_is_the_stalled_share_of_the_time_since_the_last_answer():
    answers = iter([reading(900, 7), TimedOut("a1: no answer"), reading(40, 7 + PERIOD_S)])
    site, _ = scripted({"pressure": lambda: next(answers)})
    entries = Entries()
    plan = replace(PLAN, undo=(UnmountMemoryFillerStep(path="/run/blackstart/a"),))
    watch = MemorySampler(SimpleNamespace(site=site, plan=plan, log=entries))
    watch.start()
    site.clock.sleep(2.2 * PERIOD_S)
    watch.on_probe_wait_end()
    watch.close()
    (entry,) = entries
    assert [(one["available_mib"], one["pressure"]) for one in entry["samples"]] == [
        (900, 1.5),
        (40, 50.0),
    ]


def test_drill_that_fills_no_memory_takes_no_samples():
    site, shell = scripted({})
    entries = Entries()
    watch = MemorySampler(SimpleNamespace(site=site, plan=PLAN, log=entries))
    watch.start()
    watch.close()
    assert (entries, shell.asked) == ([], [])
