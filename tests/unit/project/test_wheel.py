"""The tutorial from the wheel, in an empty folder: ``blackstart init``, a plan, checks, a drill.

The machines are simulated; ``tests/rack/test_starter.py`` does the same on real ones.
"""

import json
import re
import subprocess
from pathlib import Path
from zipfile import ZipFile

import pytest

from tests.support.common import wheel
from tests.support.drills.plugin_runner import inventory_text
from tests.support.paths import ROOT

pytestmark = pytest.mark.integration

SIMULATED = f"""
import sys
import pytest
sys.path.append({str(ROOT)!r})  # last: blackstart is that of the wheel
sys.modules.setdefault("matplotlib", None)  # pictures have tests of their own, and take seconds
from tests.support.sites.simulated import site_of
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState

@pytest.fixture(scope="session")
def site(inventory):
    return site_of(SimulatedSiteState(inventory, SimulatedFailures()))

def pytest_report_header():
    return "blackstart is " + sys.modules["blackstart"].__file__
"""


@pytest.fixture(scope="module")
def commands(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The directory of the commands that the wheel installs."""
    pytest.importorskip("hatchling", reason="builds the wheel; it comes with the extra dev")
    return wheel.installed(tmp_path_factory.mktemp("wheel"))


@pytest.fixture
def folder(commands: Path, tmp_path: Path) -> Path:
    """What ``blackstart init`` writes into an empty folder, with a simulated site in it."""
    done = run(tmp_path, commands / "blackstart", "init")
    assert done.returncode == 0, done.stderr
    site = json.loads(inventory_text())
    site["guests"]["box"]["may_break"] = {"hidden-page": {"until": "2099-12-31"}}
    (tmp_path / "inventory/site.yaml").write_text(json.dumps(site))
    with (tmp_path / "conftest.py").open("a") as conftest:
        conftest.write(SIMULATED)
    return tmp_path


def run(where: Path, *words: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        words,
        cwd=where,
        env=wheel.environment(),
        capture_output=True,
        text=True,
        timeout=wheel.BOUND_S,
        check=False,
    )


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("--plan",), "hidden-page box"),
        (("checks", "--shipped=none"), "2 passed"),
        (("scenarios/test_hidden_page.py", "--arm", "lab"), "1 passed"),
    ],
    ids=["plan", "checks", "drill"],
)
def test_the_tutorial(commands: Path, folder: Path, words: tuple[str, ...], said: str) -> None:
    # -P: as the command `pytest`, which does not look for modules in the current directory.
    done = run(folder, commands / "python", "-P", "-m", "pytest", *words)
    assert done.returncode == 0, done.stdout + done.stderr
    assert said in done.stdout
    assert f"blackstart is {commands.parent}" in done.stdout


def test_verify_asks_every_shipped_check_and_the_own_one(commands: Path, folder: Path) -> None:
    words = ("--inventory", "inventory/site.yaml", "--before", "upgrade", "--json", "decision.json")
    done = run(folder, commands / "blackstart", "verify", *words)
    assert "and yours in checks/ (2 " in done.stdout, done.stderr
    found = json.loads((folder / "decision.json").read_text())["findings"]
    written = "\n".join(path.read_text() for path in ROOT.glob("checks/test_*.py"))
    shipped = set(re.findall(r"^def test_(\w+)", written, re.MULTILINE))
    assert {item["check"] for item in found if "own" not in item} >= shipped
    assert {item["check"] for item in found if "own" in item} == {"has_booted_within_a_year"}


def test_what_is_shipped_as_files_is_in_it(commands: Path, tmp_path: Path) -> None:
    done = run(tmp_path, commands / "blackstart", "incidents", "list")
    assert done.returncode == 0, done.stderr
    assert all(path.parent.name in done.stdout for path in ROOT.glob("incidents/*/incident.yaml"))


def test_git_and_an_sdist_carry_what_is_shipped_as_files(tmp_path: Path) -> None:
    """The package links to them. What pip clones has the same files as the index of git."""
    pytest.importorskip("hatchling", reason="builds the wheel; it comes with the extra dev")
    cloned, unpacked = tmp_path / "cloned", tmp_path / "unpacked"
    export = ["git", "checkout-index", "--all", f"--prefix={cloned}/"]
    subprocess.run(export, cwd=ROOT, check=True, timeout=wheel.BOUND_S)
    unpacked.mkdir()
    sdist = wheel.build("sdist", cloned, tmp_path)
    subprocess.run(["tar", "-xf", sdist, "-C", unpacked], check=True, timeout=wheel.BOUND_S)
    (source,) = unpacked.iterdir()
    folders = ("checks", "scenarios", "incidents", "inventory")
    shipped = {
        f"blackstart/{path.relative_to(cloned)}"
        for folder in folders
        for path in (cloned / folder).rglob("*")
        if path.is_file()
    }
    assert len(shipped) > len(folders)
    scripts = {str(path.relative_to(cloned)) for path in cloned.glob("blackstart/**/*.sh")}
    assert "blackstart/observe/collect/host/docker.sh" in scripts
    for place in (cloned, source):
        with ZipFile(wheel.build("wheel", place, place)) as made:
            assert shipped | scripts <= {*made.namelist()}
