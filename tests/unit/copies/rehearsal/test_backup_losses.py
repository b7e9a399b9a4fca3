"""Each fault of a backup, beside the similar difference that its age or the isolation explains."""

from contextlib import suppress

import pytest

from blackstart import (
    RestoreBatch,
    RestoredGuestMonitor,
    restore_and_start_guests,
    restored_guests_healthy,
)
from blackstart.copies.rehearsal.report import coverage_document
from blackstart.drills.engine import DrillFailed
from blackstart.errors import Rejected
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill import terminal
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summary_of
from tests.support.copies.backup_cases import (
    CASES,
    NO_DISK,
    app,
    compared,
    database,
    page,
    verdict,
)
from tests.support.drills.fault_families import copies, shared_site
from tests.support.drills.guest_copies import LiesOfCopies
from tests.support.drills.harness import Harness

__all__ = ["compared"]  # fixtures


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("case", CASES)
def test_restored_guest_fails_for_lost_data_but_not_for_differences_due_to_backup_age(
    compared, case: str
) -> None:
    expected, original, copy, options = CASES[case]
    assert verdict(compared(original, copy, **options)) == expected


def test_restore_test_passes_when_a_service_returns_503_at_first_and_then_200(compared) -> None:
    assert verdict(compared(page(200), page(503), page(503), page(200))) == "pass"


def test_restore_failure_names_the_empty_database_and_the_excluded_disk(compared) -> None:
    (reason,) = compared(database(20), database(0), **NO_DISK).failed
    assert "database shop had data in 20 of 20 tables" in reason
    assert reason.endswith("not in the backup: mp0")


def test_passing_restore_test_summary_lists_tolerated_differences_and_skipped_comparisons(
    compared,
) -> None:
    assert compared(app(age_s=60), app("")).summary.endswith("(app.service)")
    assert compared(Rejected("no agent"), {}).summary.endswith("were not compared: no agent")


def test_allowlisted_failure_in_a_restored_guest_is_listed_and_not_counted_as_recovered(
    compared,
) -> None:
    table = compared(app(age_s=60), app("")).table
    assert table.coverage.describe().startswith("0 of 1 unit")
    assert [(row.result, row.path) for row in table.rows] == [
        ("tolerated", "hosts/box/units/app.service")
    ]


def test_failed_restore_test_reports_how_many_systemd_units_and_routes_of_the_guest_recovered(
    compared, tmp_path
) -> None:
    comparison = compared(app(), app("failed"))
    harness = Harness(tmp_path, SimulatedSiteState(shared_site(), LiesOfCopies()))
    drill, turn = harness.drill(budget_s=900.0), RestoreBatch(host="a1", copies=copies("box"))
    rehearsal = restore_and_start_guests(turn)
    with suppress(DrillFailed), drill.fault(rehearsal):
        asked = RestoredGuestMonitor(drill.site, rehearsal, runner=drill.runner)
        drill.recovers(restored_guests_healthy(turn, asked.facts))
        drill.hold_until(asked.settled, drill.inventory.rehearse.boot_budget)
        asked.facts["box"] = asked.facts["box"].model_copy(update={"comparison": comparison})
    recorded = read_directory(harness.drills / "one")
    assert coverage_document([recorded])["coverage"]["box"]["came_back"]["unit"] == 0
    lines = [line.text for line in terminal._host_lines(summary_of(recorded))]
    assert "copy of box: 0 of 1 unit and 1 route came back" in lines
