"""Every report of a drill ends its recovery with the last compared service."""

from datetime import date

import pytest

from blackstart.loader.inventory import load
from blackstart.model.results.host_comparison import HostStateDiff
from blackstart.reports.drill.allure_steps import html_description, list_tables
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.facts import facts_of
from blackstart.reports.drill.key_points import key_points_of
from blackstart.reports.drill.previous_times import past_drill
from blackstart.reports.drill.service_times import TITLE
from blackstart.reports.drill.summary import summary_of, write_summary
from blackstart.reports.drill.terminal import LabelledOutputLine, brief_result_lines, lines
from blackstart.reports.drill.timeline_table import timeline_of
from blackstart.reports.history.record import history
from blackstart.reports.history.table import slower_recoveries
from blackstart.runtime.shipped import resolve_shipped
from tests.support.reports.drill_directory import Story, make, nginx_back
from tests.support.reports.page_text import drill_page


def drill(tmp_path, services):
    recorded = read_directory(make(tmp_path, Story(held_s=0.0, services=services)))
    return recorded, summary_of(recorded)


def terminal(recorded, summary):
    return "\n".join(brief_result_lines(summary, recorded.directory))


def test_reported_recovery_time_includes_a_service_that_recovers_later_than_all_probes(tmp_path):
    recorded, summary = drill(tmp_path, nginx_back(91, 95))
    output = terminal(recorded, summary)
    assert "everything was back 95s after the fault began" in output
    for html in (drill_page(recorded, summary), html_description(summary, recorded.directory)):
        assert "the last was nginx on pve1" in html
    for table in (drill_page(recorded, summary), dict(list_tables(summary))[TITLE]):
        assert "91s to 95s" in table
        assert "82s to 95s" in table, "nginx was down once pve1 stopped responding"
    timeline = timeline_of(recorded, summary)
    assert (timeline.lanes[0].name, timeline.lanes[0].figure) == ("nginx", "≤ 95s")
    assert timeline.scale.ended - timeline.scale.zero == 95
    assert past_drill(summary, recorded.directory).measured.seen["services/pve1"].upper_s == 95


def test_drill_report_has_no_recovery_time_when_a_service_never_recovers(tmp_path):
    recorded, summary = drill(tmp_path, nginx_back(95, None))
    assert facts_of(summary, recorded.directory).recovery_s is None
    assert "nginx on pve1 had not recovered" in key_points_of(recorded, summary).recovery
    assert "everything was back" not in terminal(recorded, summary)


@pytest.mark.parametrize(("excluded_s", "is_late"), [(0, True), (30, False)])
def test_service_that_recovers_after_the_boot_budget_of_its_host_is_a_warning(
    tmp_path, excluded_s, is_late
):
    output = terminal(*drill(tmp_path, nginx_back(95, 95, budget_s=90, excluded_s=excluded_s)))
    assert ("nginx on pve1 was back after 95s, over its host's budget" in output) is is_late


def test_terminal_lists_skipped_comparisons_even_for_a_guest_outside_the_drill_targets(tmp_path):
    recorded, summary = drill(tmp_path, ())
    router = HostStateDiff(host="router", uncompared=("answers: no Python",))
    result = lines(summary.model_copy(update={"hosts": (router,)}), recorded.directory)
    assert LabelledOutputLine("gaps", "router: not compared: answers: no Python") in result


@pytest.mark.extended
@pytest.mark.parametrize(
    ("earlier", "newest", "comparable", "slower"),
    [
        pytest.param((), (200, 200), 1, [], id="earlier drills timed only probes"),
        pytest.param(nginx_back(60, 60), (58, 90), 4, [], id="reads were far apart"),
        pytest.param(
            nginx_back(60, 60),
            (90, 90),
            4,
            ["services/pve1 recovered in 90s, usually 60s; the last was nginx"],
            id="slower",
        ),
    ],
)
def test_history_flags_a_slower_recovery_only_beyond_sampling_error_and_among_comparable_drills(
    tmp_path, earlier, newest, comparable, slower
):
    for number, services in enumerate([earlier] * 3 + [nginx_back(*newest)]):
        write_summary(make(tmp_path, Story(held_s=0.0, services=services), number))
    (line,) = history(
        load(resolve_shipped("inventory/rack.yaml")), tmp_path, date(2026, 3, 1)
    ).lines
    assert line.newest_drill.recovery_s == newest[1]
    assert len(line.comparable_attempts) == comparable
    assert [*slower_recoveries(line)] == slower
