"""No view presents a drill from inside as a client's view."""

from datetime import UTC, datetime

import pytest

from blackstart.model.faults.strength import FaultStrength
from blackstart.reports.drill.allure_steps import html_description
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.files import write_files
from blackstart.reports.drill.key_points import explain_verdict
from blackstart.reports.drill.overview import AllureLinks, page
from blackstart.reports.drill.terminal import brief_result_lines
from tests.support.reports.drill_directory import Story, make

INSIDE = FaultStrength(from_inside=True)


@pytest.mark.parametrize("strength", [INSIDE, None])
def test_every_view_says_whether_the_drill_ran_inside(tmp_path, strength):
    directory = make(tmp_path / "drills", Story(strength=strength))
    summary = write_files(directory)
    contents = load_report_contents(tmp_path / "results", tmp_path / "drills")

    views = {
        "terminal": "\n".join(brief_result_lines(summary, directory)),
        "headline": explain_verdict(read_directory(directory), summary),
        "report": page(contents, AllureLinks(missing="not installed"), datetime.now(UTC)),
        "allure": html_description(summary, directory),
    }

    marked = [name for name, text in views.items() if "from inside" in text]
    assert marked == (list(views) if strength else [])


def test_pass_from_inside_does_not_cover_a_failure_from_outside():
    assert not INSIDE.covers(FaultStrength())
    assert FaultStrength().covers(INSIDE)


def test_retest_of_a_drill_from_inside_repeats_the_option():
    assert INSIDE.options() == ["--allow-self"]
