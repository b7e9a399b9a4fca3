"""The rows with which a verdict begins count what was observed, under the right question."""

import io
from dataclasses import replace
from datetime import date

import pytest
from rich.console import Console

from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.drills.safety.journal import DrillJournalEntry
from blackstart.model.outages.service_outages import HostOutages, ServiceOutage
from blackstart.model.results.coverage import ComparisonCoverage
from blackstart.model.results.host_comparison import HostStateDiff, HostStateDifference
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Tolerance
from blackstart.model.values.observed import unknown_fact
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.model import ContainerState, MountedFilesystemState
from blackstart.practice.rack.demo.drills import DEFECTS
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.forecast.model import (
    Forecast,
    ForecastBasis,
    ForecastOutcome,
    ForecastScore,
    PredictionInterval,
    RecoveryForecast,
    ScoredRecoveryForecast,
)
from blackstart.predict.forecast.report import measured_score, notes
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.key_points import describe_gaps
from blackstart.reports.drill.questions import rows_of_drill
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.drill.terminal import brief_result_lines, show
from blackstart.reports.questions import RecoveryMeasurements
from blackstart.ui.terminal import LABEL_WIDTH, count_rows
from tests.support.invariants.drill_evidence import site
from tests.support.reports.drill_directory import Story, make
from tests.support.states.came_back import judge_host
from tests.support.states.host_states import address, answer, nginx, state


def container(status="running"):
    return {
        "containers": {"web/web": ContainerState(name="web", image="", image_id="", status=status)}
    }


def host(**changed):
    parts = {
        **nginx("active"),
        **container(),
        **address("192.0.2.10/24"),
        **answer("dns", result="NOERROR"),
        "workloads": {"default/deployment/shop": (1, 1)},
        "mounts": {"/srv": MountedFilesystemState(source="/dev/sdb", type="ext4")},
    }
    return state(**parts | changed)


def host_rows(coverage, verdict):
    measured = RecoveryMeasurements()
    measured.add_host("nas", coverage, verdict)
    return measured.rows()


def problems(rows):
    return [(row.verdict, str(row)) for row in rows if row.verdict is not Verdict.PASS]


@pytest.fixture(scope="module")
def recorded(tmp_path_factory):
    return read_directory(make(tmp_path_factory.mktemp("drills"), Story(held_s=0.0)))


def judged(recorded, *judgements, **update):
    """Return the drill's summary with judgements that replace those of the same targets."""
    summary, keys = summary_of(recorded), {(one.name, one.target) for one in judgements}
    kept = (one for one in summary.invariants if (one.name, one.target) not in keys)
    return summary.model_copy(update={"invariants": (*kept, *judgements), **update})


def compared(recorded, after, *more, error=""):
    record = HostStatesAroundFault(host(), after, error=error)
    judgements, table = judge_host(site(), "docker1", record, date(2026, 1, 1))
    return judged(recorded, *judgements, *more, hosts=(table,))


def failure(name, target):
    return Judgement(name=name, target=target, verdict=Verdict.FAIL, reason="broken")


def test_host_without_guests_has_no_row_for_them_and_workloads_count_as_containers():
    rows = host_rows(assess("nas", host(), host()).coverage, Verdict.PASS)
    assert [*map(str, rows)] == [
        "DNS resolves: 1 of 1",
        "containers redeploy: 2 of 2",
        "addresses stay: 1 of 1",
        "mounts respond: 1 of 1",
        "other services: 1 of 1",
    ]


@pytest.mark.parametrize(
    ("changed", "row"),
    [
        (answer("dns", result="NXDOMAIN"), "DNS resolves: 0 of 1; failed: nginx"),
        (container("exited"), "containers redeploy: 1 of 2; failed: web/web"),
        ({"workloads": {}}, "containers redeploy: 1 of 2; failed: default/deployment/shop"),
        (address("192.0.2.99/24"), "addresses stay: 0 of 1; failed: eth0/192.0.2.10/24"),
        ({"mounts": {}}, "mounts respond: 0 of 1; failed: /srv"),
        (nginx("failed"), "other services: 0 of 1; failed: nginx"),
    ],
)
def test_each_kind_of_loss_fails_only_its_own_row(changed, row):
    coverage = assess("nas", host(), host(**changed)).coverage
    assert problems(host_rows(coverage, Verdict.FAIL)) == [("fail", row)]


@pytest.mark.parametrize(
    ("part", "row"),
    [
        ("containers", "containers redeploy: 1 of 1; not read: nas"),
        ("mounts", "mounts respond: unknown; not read: nas"),
        ("answers", "DNS resolves: unknown; not read: nas"),
    ],
)
def test_row_is_unproven_if_its_items_could_not_be_read(part, row):
    after = host().model_copy(update={part: unknown_fact("ssh", "timed out")})
    rows = host_rows(assess("nas", host(), after).coverage, Verdict.UNPROVEN)
    assert ("unproven", row) in problems(rows)


def test_tolerated_loss_passes_its_row_without_counting_as_back():
    entry = Tolerance(path="hosts/nas/mounts/*", reason="known", until=date.max)
    coverage = assess("nas", host(), host(mounts={}), tolerate=[entry]).coverage
    rows = host_rows(coverage, Verdict.PASS)
    assert not problems(rows)
    assert "mounts respond: 0 of 1; tolerated: /srv" in map(str, rows)


def test_result_of_an_earlier_version_gets_its_rows_from_the_counts_and_keeps_its_json():
    counts = {"compared": {"unit": 9, "container": 3}, "came_back": {"unit": 9, "container": 2}}
    coverage = ComparisonCoverage(**counts)
    assert problems(host_rows(coverage, Verdict.FAIL)) == [
        ("fail", "containers redeploy: 2 of 3; 1 failed")
    ]
    assert coverage.model_dump(mode="json") == counts | {"not_compared": []}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("defect", "title"),
    [
        ("autostart", "guests boot"),
        ("reservation", "addresses stay"),
        ("nas-client", "other services"),
        ("low-memory", "other services"),
    ],
)
def test_each_defect_of_the_demo_fails_its_row(recorded, defect, title):
    if (invariant := DEFECTS[defect].invariant) == "came-back":
        summary = compared(recorded, host(**nginx("failed")))
    else:
        summary = judged(recorded, failure(invariant, DEFECTS[defect].culprit))
    rows = rows_of_drill(recorded, summary)
    assert [row.title for row in rows if row.verdict is not Verdict.PASS] == [title]


def test_loss_that_several_invariants_report_counts_once(recorded):
    declared = failure("addresses-stable", "docker1"), failure("reservations-kept", "maas")
    summary = compared(recorded, host(**address("192.0.2.99/24")), *declared)
    assert problems(rows_of_drill(recorded, summary)) == [
        ("fail", "addresses stay: 6 of 7; failed: eth0/192.0.2.10/24")
    ]


def test_rows_are_unproven_for_a_host_whose_login_was_lost(recorded):
    rows = rows_of_drill(recorded, compared(recorded, None, error="no route to host"))
    assert problems(rows) == [
        ("unproven", "addresses stay: 7 of 7; not read: docker1"),
        ("unproven", "mounts respond: unknown; not read: docker1"),
        ("fail", "other services: 0 of 1; failed: docker1"),
    ]


def test_drill_that_ended_before_the_comparison_has_no_rows(recorded):
    assert rows_of_drill(recorded, judged(recorded, compared=False)) == ()


def test_rows_of_a_twin_have_no_times(recorded):
    assert {row.details for row in rows_of_drill(recorded, judged(recorded, twin=True))} == {""}


def test_undeclared_dns_server_is_timed_by_its_service():
    outage = ServiceOutage(service="unbound", down_s=2, lower_s=30, upper_s=31)
    measured = RecoveryMeasurements()
    measured.add_host("nas", ComparisonCoverage(dns_servers=("unbound",)), Verdict.PASS)
    measured.add_outages(HostOutages(host="nas", budget_s=60, services=(outage,)), ["unbound"])
    assert str(*measured.rows()) == "DNS resolves: 1 of 1; away for 28s to 31s, back after 31s"


@pytest.mark.parametrize(
    ("measured", "text"),
    [
        (
            {"result": "back", "away_s": (40, 42), "back_s": 50},
            "2 of 2; pihole was away for 40s to 42s, back after 50s",
        ),
        ({"result": "untimed"}, "1 of 1; 1 not timed"),
    ],
)
def test_probed_resolver_counts_only_with_a_result(recorded, measured, text):
    summary = compared(recorded, host())
    undeclared = [result for result in summary.invariants if result.name == "came-back"]
    summary = summary.model_copy(update={"probes": (), "invariants": undeclared})
    data = {"resolvers": [{"machine": "pihole", "address": "", **measured}]}
    entries = (
        *recorded.journal.entries,
        DrillJournalEntry(0, 0.0, 0.0, "resolvers.timed", data, ""),
    )
    recorded = replace(recorded, journal=replace(recorded.journal, entries=entries))
    assert f"DNS resolves: {text}" in [*map(str, rows_of_drill(recorded, summary))]


def test_all_times_of_a_held_fault_count_from_its_end(tmp_path):
    held = read_directory(make(tmp_path, Story(held_s=20.0)))
    output = "\n".join(
        brief_result_lines(judged(held, failure("services-answer", "x")), held.directory)
    )
    assert "everything was back 63s after the fault ended (budget 4m00s)" in output
    assert "last: k3s1 after 51s" in output
    assert "duration  reboot pve1 lasted 20s" in output


@pytest.mark.parametrize(("changed", "limit"), [({}, 12), (container("exited"), 20)])
def test_short_result_fits_its_rows_at_100_columns(recorded, changed, limit):
    lines = brief_result_lines(compared(recorded, host(**changed)), recorded.directory)
    assert sum(count_rows(line[LABEL_WIDTH:], 100) for line in lines) <= limit


def test_failed_row_is_marked_and_red(recorded, monkeypatch):
    monkeypatch.delenv("NO_COLOR", raising=False)
    console = Console(file=io.StringIO(), force_terminal=True, color_system="standard")
    show(console, judged(recorded, failure("guests-boot", "maas")), recorded.directory)
    assert "\x1b[1;31m!!        \x1b[0m\x1b[1;31mguests boot " in console.file.getvalue()


def test_each_warning_has_a_line_and_is_counted_in_the_headline(recorded):
    rows = [
        HostStateDifference(result="warning", path="", before="", after="", details=text)
        for text in "ab"
    ]
    summary = judged(recorded, hosts=(HostStateDiff(host="nas", rows=rows),))
    headline, *others = brief_result_lines(summary, recorded.directory)
    assert headline.endswith("; 2 warnings")
    assert others[-2:] == ["warning   nas: a", "warning   nas: b"]


def test_gap_is_listed_once_for_a_run_even_if_its_port_changes(recorded):
    summaries = [
        judged(recorded, hosts=(HostStateDiff(host="nas", uncompared=(f"mountd: port {port}",)),))
        for port in (1, 2)
    ]
    assert [*describe_gaps(summaries)] == ["nas: not compared: mountd: port 1"]
    assert "mountd" not in "".join(brief_result_lines(summaries[0], recorded.directory))


@pytest.mark.parametrize(
    ("basis", "is_shown"), [(ForecastBasis.ESTIMATE, False), (ForecastBasis.BOOTS, True)]
)
def test_forecast_is_scored_only_if_it_rests_on_measurements(basis, is_shown):
    expected = PredictionInterval(lower_s=70, likely_s=90, upper_s=339)
    hit = ScoredRecoveryForecast(
        subject="node/a", outcome=ForecastOutcome.WITHIN, basis=basis, expected=expected
    )
    assert (measured_score(ForecastScore(returns=(hit,))) is not None) is is_shown


@pytest.mark.parametrize(("upper_s", "is_shown"), [(222, False), (40, True)])
def test_forecast_that_is_too_wide_to_plan_with_is_neither_printed_nor_scored(upper_s, is_shown):
    back = PredictionInterval(lower_s=4.7, likely_s=30, upper_s=upper_s)
    item = RecoveryForecast(
        subject="node/a", basis=ForecastBasis.BOOTS, back=back, source="2 boots"
    )
    forecast = Forecast.model_construct(returns=(item,), counted_from="start")
    assert ("4.7s" in " ".join(notes(ExplainedForecast(forecast=forecast)))) is is_shown
    hit = ScoredRecoveryForecast(
        subject="node/a", outcome=ForecastOutcome.WITHIN, basis=ForecastBasis.BOOTS, expected=back
    )
    assert (measured_score(ForecastScore(returns=(hit,))) is not None) is is_shown
    assert not back.is_too_wide, "the JSON keeps it"
