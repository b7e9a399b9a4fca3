"""A precondition blocks only the run of ``--before`` that has found it."""

from dataclasses import replace

import pytest

from blackstart.drills.preconditions.problem import PreconditionProblem, PreconditionSeverity
from blackstart.reports.findings.store import findings_file, read
from blackstart.runtime.directories import DRILLS
from blackstart.verify.verification import run as running
from blackstart.verify.verification.preconditions import NOT_EVALUATED, WORK

BACKUP = PreconditionProblem(
    effect=PreconditionSeverity.BLOCKS, key="nas/restic", text="nas: restic is running", fix="wait"
)


@pytest.fixture
def problems(home, monkeypatch):
    """Return the problems that the host has if its preconditions are evaluated."""
    found = {WORK: [BACKUP]}

    def run_checks(*arguments, planned, **options):
        results = home.run_checks(*arguments, **options)
        return replace(results, preconditions=found if planned else {})

    monkeypatch.setattr(running, "run_checks", run_checks)
    return found


@pytest.mark.usefixtures("problems")
def test_backup_blocks_before_and_is_not_recorded(home):
    result = home.run("verify --before reboot:nas")
    assert (result.exit_code, "restic is running" in result.output) == (1, True)
    assert not read(findings_file(DRILLS, "rack")).findings
    assert set(home.views().values()) == {"go"}
    assert not home.needs_attention()
    assert "restic is running" in home.run("explain 1").output


@pytest.mark.usefixtures("problems")
@pytest.mark.parametrize("options", ["", "--unattended --before reboot:nas", "--after reboot:nas"])
def test_backup_does_not_affect_other_runs(home, options):
    home.run("verify --before reboot:nas")
    home.reboot()
    assert home.run(f"verify {options}").exit_code == 0


def test_preconditions_without_a_result_are_unproven(home, problems):
    problems |= NOT_EVALUATED
    assert home.run("verify --before reboot:nas").exit_code == 3
