"""The project from ``blackstart init`` has the README's example, and its commands work."""

import re
import shlex
from configparser import ConfigParser
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.init import init
from blackstart.cli.main import blackstart
from blackstart.drills.safety.journal import journals, read
from blackstart.model.site.site_kind import SiteKind
from blackstart.reports.drill import allure_program
from blackstart.runtime.shipped import shipped_scenarios
from tests.support.common import inline_pytest
from tests.support.paths import ROOT

SCENARIO = Path("scenarios/test_reboot_recovery.py")
README_EXAMPLE = re.findall(r"(?s)```python\n(.*?)```", (ROOT / "README.md").read_text())[0]


@pytest.fixture
def next_steps(pytester, monkeypatch):
    """Run ``init`` in the working directory, and return the commands that it suggests."""
    monkeypatch.setattr("blackstart.reports.drill.files._draw_charts", lambda *_: None)
    monkeypatch.setattr(allure_program, "_node_candidates", lambda: iter(()))
    output = CliRunner().invoke(init).output
    return [shlex.split(line, comments=True) for line in output.partition("\nnext")[2].splitlines()]


def run_blackstart(command):
    result = CliRunner().invoke(blackstart, command[1:])
    assert result.exit_code == 0, result.output
    return result.output


@pytest.mark.usefixtures("next_steps")
def test_readme_example_begins_the_scenario_and_all_its_assertions_apply(pytester):
    imports, example, rest = SCENARIO.read_text().partition(README_EXAMPLE)
    assert example
    assert rest.lstrip().startswith("if drill.is_real:")

    SCENARIO.write_text(imports + example)
    inline_pytest.run(pytester, str(SCENARIO), "--simulated").assert_outcomes(passed=1)
    (journal,) = journals(Path("reports/simulated/drills"), SiteKind.SIMULATED)
    judgements = [entry.data for entry in read(journal).entries if entry.step == "judgement"]
    assert {
        ("guests-boot", "app"),
        ("names-resolve", "resolver"),
        ("containers-run", "web"),
        ("addresses-stable", "app"),
    } <= {(judgement["name"], judgement["target"]) for judgement in judgements}


@pytest.mark.usefixtures("next_steps")
def test_examples_do_not_share_a_name_with_a_shipped_scenario():
    """A shared name would replace the shipped scenario, or make ``-k`` select both."""
    files = (ROOT / "scenarios").glob("test_*.py")
    shipped = [name for file in files for name in (file.stem, *shipped_scenarios(file.name))]
    for file in Path("scenarios").glob("*.py"):
        names = [file.stem, *re.findall(r"def (test_\w+)", file.read_text())]
        assert not [name for name in shipped if name in " ".join(names)]


@pytest.mark.extended
def test_next_steps_and_the_report_environment_of_tox_work(pytester, next_steps):
    simulate, report, discover = next_steps
    assert (Path(simulate[0]).name, simulate[1:]) == ("pytest", ["--simulated"])
    result = inline_pytest.run(pytester, *simulate[1:])
    assert result.ret == 0
    result.assert_outcomes(passed=2)
    assert Path("reports/simulated/html/index.html").absolute().as_uri() in run_blackstart(report)
    assert "--host" in run_blackstart(discover)

    tox = ConfigParser(interpolation=None)
    tox.read("tox.ini")
    assert tox["testenv:report-simulated"]["commands"].split()[1:-1] == report[1:]
