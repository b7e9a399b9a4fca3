"""A pytest session of its own, in which pretended drills tell Allure."""

import json
import subprocess
from pathlib import Path
from typing import Any

from tests import preloaded
from tests.support.paths import ROOT

SCENARIOS = '''
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.errors import BlackstartError
from blackstart.reports.drill.allure_live import AllureObserver
from blackstart.reports.drill.files import EvidenceFileWriter
from tests.support.reports import drill_directory as told

class Unproven(BlackstartError):
    exit_code = 3

ENDS = {
    "passed": (told.PASSED, None),
    "failed": (told.FAILED, AssertionError("FAIL guests-boot [k3s1]: stopped")),
    "idle": (told.DID_NOT_BITE, Unproven("UNPROVEN fault-bit [pve1]: it did not bite")),
    "refused": (told.REFUSED, Unproven("refused: consent: pve1 has not opted in")),
}

@pytest.mark.parametrize("node", ENDS)
def test_node_reboot(node):
    """Every guest of a rebooted hypervisor is back."""
    story, error = ENDS[node]
    story = replace(story, node=node)
    directory = told.make(Path("reports/drills"), story, list(ENDS).index(node))
    observer, files = AllureObserver(), EvidenceFileWriter()
    files.drill_end(directory)
    observer.drill_end(directory)
    if error is not None:
        raise error
'''


def run(directory: Path) -> Path:
    """Run the session in ``directory``; returns its ``reports/results``."""
    scenarios = directory / "scenarios"
    scenarios.mkdir()
    (scenarios / "test_node_reboot.py").write_text(SCENARIOS)
    results = directory / "reports" / "results"
    plugins = ["-p", "no:blackstart", "-p", "no:cacheprovider"]
    command = [preloaded.executable(), "-m", "pytest", "-q", *plugins, f"--alluredir={results}"]
    done = subprocess.run(
        [*command, "--rootdir", str(directory), "scenarios"],
        cwd=directory,
        env={"PYTHONPATH": str(ROOT), "PATH": "/usr/bin:/bin"},
        capture_output=True,
        text=True,
        timeout=280,
        check=False,
    )
    assert "3 failed, 1 passed" in done.stdout, done.stdout + done.stderr
    return results


def by_node(results: Path) -> dict[str, dict[str, Any]]:
    """Every result, by the value of its ``node``."""
    found = [json.loads(path.read_text()) for path in results.glob("*-result.json")]
    return {result["name"].partition("[")[2].rstrip("]"): result for result in found}
