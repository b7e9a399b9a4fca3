"""Without real drills, ``blackstart report`` names the reports of simulated and twin drills."""

import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.report import report
from blackstart.drills.safety.journal import DrillJournal
from blackstart.reports.drill import allure_program
from tests.support.reports.drill_directory import ScriptedClock


@pytest.mark.parametrize(
    ("folder", "begin"), [("simulated", {"simulated": True}), ("twin", {"twin_of": "home"})]
)
def test_printed_command_writes_the_separate_report(tmp_path, monkeypatch, folder, begin):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(allure_program, "_node_candidates", lambda: iter(()))
    journal = DrillJournal(Path("reports", folder, "drills/20260101-000000-a"), ScriptedClock())
    journal.write("drill.begin", scenario="test_a", site="home", **begin)
    journal.close()
    page = f"reports/{folder}/html/index.html"

    error = CliRunner().invoke(report, ["--open-hint"]).exception
    assert error.exit_code == 1
    assert page not in str(error)
    command = shlex.split(str(error).partition("run: ")[2])
    result = CliRunner().invoke(report, command[command.index("report") + 1 :])
    assert (tmp_path / page).as_uri() in result.output

    assert page in str(CliRunner().invoke(report).exception)
    assert not Path("reports/html").exists()
