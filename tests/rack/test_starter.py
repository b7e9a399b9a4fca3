"""Use a new project from the wheel: plan, check, kill a drill, recover, and drill again."""

import os
import subprocess
import time
from collections.abc import Iterator
from datetime import date
from pathlib import Path

import pytest
from ruamel.yaml import YAML

from blackstart.drills.safety.journal import journals, read
from tests.support.common import wheel
from tests.support.machines.running_site import running_site
from tests.support.rack.command import eventually
from tests.support.rack.network_namespace import within

STEP_S = 900.0
SCENARIO = "scenarios/test_hidden_page.py"
CHECKS = ("test_has_booted_within_a_year", "test_guest_starts_with_its_node")
"""The project's own check and a shipped one. Some others fail on a node in a container."""

pytestmark = pytest.mark.topology(None)


@pytest.fixture
def commands(tmp_path: Path) -> Path:
    """The directory of the commands that the wheel installs."""
    return wheel.installed(tmp_path)


@pytest.fixture
def folder(commands: Path, tmp_path: Path) -> Iterator[Path]:
    """Return a project from ``init`` with a running site's inventory, and enter its network."""
    mine = tmp_path / "mine"
    mine.mkdir()
    done = run(mine, commands / "blackstart", "init")
    assert done.returncode == 0, done.stderr
    yaml = YAML(pure=True)
    with running_site(tmp_path, "maas", "app1") as site, within(site.network):
        inventory = yaml.load(site.inventory)
        inventory["guests"]["app1"]["may_break"]["hidden-page"] = {"until": date(2099, 12, 31)}
        yaml.dump(inventory, mine / "inventory/site.yaml")
        yield mine


def run(folder: Path, *words: str | Path) -> subprocess.CompletedProcess[str]:
    """A command of the tutorial."""
    return subprocess.run(
        words,
        cwd=folder,
        env=wheel.environment(),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=STEP_S,
        check=False,
    )


def steps(folder: Path) -> list[str]:
    """What its drills have written down."""
    return [
        entry.step for path in journals(folder / "reports/drills") for entry in read(path).entries
    ]


@pytest.mark.timeout(4 * STEP_S)
def test_starter_project_drill_passes_after_a_killed_run_is_cleaned_up_by_the_recover_command(
    commands: Path, folder: Path
) -> None:
    # -P: as the command `pytest`, which does not look for modules in the current directory.
    by_pytest = (commands / "python", "-P", "-m", "pytest")
    planned = run(folder, *by_pytest, SCENARIO, "--plan")
    assert planned.returncode == 0, planned.stdout + planned.stderr
    assert "hidden-page" in planned.stdout
    checked = run(folder, *by_pytest, "checks", "-v", "-k", " or ".join(CHECKS))
    assert checked.returncode == 0, checked.stdout + checked.stderr
    assert all(name in checked.stdout for name in CHECKS)
    with (folder / "killed.log").open("wb") as log:
        harness = subprocess.Popen(
            [*by_pytest, SCENARIO, "--arm", "rack"],
            cwd=folder,
            env=wheel.environment(),
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
        )
    eventually(lambda: "fault.active" in steps(folder) or harness.poll() is not None, within=STEP_S)
    assert harness.poll() is None, (folder / "killed.log").read_text()
    os.kill(harness.pid, 9)
    harness.wait(60)
    time.sleep(1)  # its last words to the disk
    recovered = run(
        folder, commands / "blackstart", "recover", "--inventory", "inventory/site.yaml"
    )
    assert recovered.returncode == 0, recovered.stdout + recovered.stderr
    assert steps(folder)[-1] == "recover.ended"
    drilled = run(folder, *by_pytest, SCENARIO, "--arm", "rack")
    assert drilled.returncode == 0, drilled.stdout + drilled.stderr
