"""Run each benchmark once, with few rounds and without storing its result. Needs root."""

import os
import subprocess
import sys

import pytest

from tests.support.paths import ROOT

BENCHMARKS = ROOT / "benchmarks"
SHORT_RUNS = {
    "analysis": "",
    "commands": "small",
    "detection": "",
    "first_drill": "{python} -m blackstart rack demo --quick --only=reboot",
    "forecast": "2 --one-host --keep={scratch}",
    "nut_histories": "",
    "overhead": "",
    "probes": "",
    "races": "",
    "releases": "HEAD --rounds=1",
    "twin": "--rounds=1",
    "verification": "--hosts 2 --rounds=2",
}
"""The arguments of each benchmark."""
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
    assert programs == {*SHORT_RUNS, *HELPERS}


@pytest.mark.parametrize("name", SHORT_RUNS)
def test_short_run_succeeds_and_stores_nothing(name, tmp_path):
    stored = read_stored_results()
    arguments = SHORT_RUNS[name].split()

    run_benchmark(
        name, *(text.format(python=sys.executable, scratch=tmp_path) for text in arguments)
    )

    assert read_stored_results() == stored
