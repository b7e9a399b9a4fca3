"""Run each benchmark once, with few rounds and without storing its result. Needs root."""

import os
import subprocess
import sys

import pytest

from tests.support.paths import ROOT

BENCHMARKS = ROOT / "benchmarks"
SHORT_RUNS = {
    "analysis": "",
    "detection": "",
    "first_drill": "{python} -m blackstart rack demo --quick --only=reboot",
    "forecast": "2 --one-host --keep={scratch}",
    "kubernetes": "",
    "monitors": "",
    "nut_histories": "",
    "overhead": "{scratch}",
    "probes": "",
    "races": "",
    "rack_start": "",
    "report_growth": "",
    "sibling": "--rounds=1",
    "startup": "",
    "stored_drills": "",
    "suite_time": "{python} -m pytest tests/unit/test_pace.py",
    "twin": "--rounds=1",
    "verification": "--hosts 2 --rounds=2",
    "workers": "--hosts 4 --workers 1 --rounds=1",
    "workloads": "",
}
"""The arguments of each benchmark that brings its own hosts."""
NEED_OUTSIDE_FILES = (
    *("after_reboot", "behaviour", "clients", "containers", "guests", "host_cost", "host_state"),
    *("gate", "releases", "short_commands", "verify", "verify_host"),
)
"""These need an inventory of disposable hosts, an earlier installation or the reboot test suite."""
HELPERS = ("delay_proxy", "loopback_hosts", "page")

pytestmark = pytest.mark.timeout(1800)


def run_benchmark(name, *arguments):
    environment = os.environ | {"BLACKSTART_SHORT_BENCHMARK": "1", "PYTHONPATH": str(ROOT)}
    # The tests' isolation would change what the benchmarks measure.
    del environment["BLACKSTART_NO_STATE"], environment["BLACKSTART_SUDO"]
    command = [sys.executable, BENCHMARKS / f"{name}.py", *arguments]
    subprocess.run(command, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, check=True)


def read_stored_results():
    return {file.name: file.read_text() for file in BENCHMARKS.glob("results/*.json")}


def test_every_benchmark_is_listed():
    programs = {file.stem for file in BENCHMARKS.glob("*.py") if "__main__" in file.read_text()}
    assert programs == {*SHORT_RUNS, *NEED_OUTSIDE_FILES, *HELPERS}


@pytest.mark.parametrize("name", SHORT_RUNS)
def test_short_run_succeeds_and_stores_nothing(name, tmp_path):
    stored = read_stored_results()
    arguments = SHORT_RUNS[name].split()

    run_benchmark(
        name, *(text.format(python=sys.executable, scratch=tmp_path) for text in arguments)
    )

    assert read_stored_results() == stored


@pytest.mark.parametrize("name", NEED_OUTSIDE_FILES)
def test_benchmark_with_outside_files_prints_its_usage(name, capfd):
    run_benchmark(name, "--help")

    assert f"usage: {name}.py" in capfd.readouterr().out
