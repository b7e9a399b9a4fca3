"""Commands import only what they need, and a real drill imports everything before its fault."""

import shutil
import subprocess
import sys

import pytest

from tests.support.paths import ROOT

pytestmark = pytest.mark.extended

RECORDER = """
import atexit, os, sys

@atexit.register  # a fork inherits this
def record():
    with open(f"modules-{os.getpid()}", "w") as file:
        print(*(name for name in sys.modules if name.startswith("blackstart")), file=file)

import blackstart.__main__
"""
RESOLVER = """
import sys, types
import blackstart.drills.engine
from blackstart.runtime.lazy_imports import resolve_lazy_imports

def count():
    modules = [module for name, module in sys.modules.items() if name.startswith(PREFIX)]
    return sum(type(value) is types.LazyImportType for m in modules for value in vars(m).values())

PREFIX = "blackstart.drills."
before = count()
resolve_lazy_imports(PREFIX)
assert before > count() == 0
"""


def modules_of_each_process(directory, *arguments, exit_codes=(0, 1)):
    command = [sys.executable, "-c", RECORDER, *arguments]
    result = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
    assert result.returncode in exit_codes, result.stdout + result.stderr
    return [set(file.read_text().split()) for file in directory.glob("modules-*")]


def test_simulated_drill_loads_at_most_650_modules_and_no_twin_or_rehearsal(tmp_path):
    processes = modules_of_each_process(tmp_path, "drill", "--simulated")
    loaded = set().union(*processes)
    assert "blackstart.drills.engine.run" in loaded
    assert max(map(len, processes)) <= 650
    unwanted = ("blackstart.copies", "blackstart.practice.replay", "blackstart.practice.rack")
    assert [name for name in loaded if name.startswith(unwanted)] == []


def test_verify_does_not_load_the_engine_of_drills(tmp_path):
    site = "site: lab\ndomain: lab.test\nssh: none\nnodes: {box: {address: 127.0.0.9}}\n"
    (tmp_path / "site.yaml").write_text(site)
    processes = modules_of_each_process(tmp_path, "verify", "--inventory=site.yaml", exit_codes=[3])
    loaded = set().union(*processes)
    assert "blackstart.plugin.checks" in loaded
    assert "blackstart.drills.engine" not in loaded


@pytest.mark.parametrize("command", ["history", "findings list"])
def test_review_of_stored_results_loads_neither_the_engine_nor_host_states(tmp_path, command):
    site = shutil.copytree(ROOT / "tests/released/0.9.0", tmp_path / "site")
    (loaded,) = modules_of_each_process(site, *command.split(), "--inventory=site.yaml")
    assert len(loaded) <= 200
    assert not loaded & {"blackstart.drills.engine", "blackstart.observe.hoststate.model"}


def test_resolving_leaves_no_lazy_import_in_a_package():
    subprocess.run([sys.executable, "-c", RESOLVER], check=True)
