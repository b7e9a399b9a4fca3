"""A drill that passes without a recovery time gives the same reason in every view."""

import pytest

from blackstart import fill_memory
from blackstart.model.outages.service_outages import HostOutages, ServiceOutage
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.facts import facts_of
from blackstart.reports.drill.key_points import key_points_of
from blackstart.reports.drill.missing_time import explain_missing_time
from blackstart.reports.drill.recovery_times import DurationBounds
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.history.record import read_stored_drill
from blackstart.verify.automation.message import compose_drill_message
from tests.support.drills.service_drills import drill, run_to_end

pytestmark = pytest.mark.extended


@pytest.fixture
def recorded(tmp_path):
    _, made, block = drill(tmp_path, fill_memory("box", "80%"))
    run_to_end(made, block)
    return read_directory(made.options.directory)


def test_history_report_and_notification_give_the_reason(recorded):
    reason = read_stored_drill(recorded.directory).attempt.no_time_reason
    assert reason == "no outage was seen"
    assert reason in key_points_of(recorded, summary_of(recorded)).recovery
    assert reason in compose_drill_message("lab", [recorded]).title


def test_lost_and_untimed_services_are_named(recorded):
    summary = summary_of(recorded)
    untimed = HostOutages(host="box", budget_s=90, untimed=("hello",))
    reason = explain_missing_time(summary.model_copy(update={"services": (untimed,)}))
    assert reason == "no start time shows the return of hello on box"
    outage = ServiceOutage(service="wiki", down_s=1, lower_s=9, upper_s=None)
    lost = untimed.model_copy(update={"services": (outage,)})
    reason = explain_missing_time(summary.model_copy(update={"services": (lost,)}))
    assert reason.startswith("wiki on box had not recovered")


def test_unreliable_probe_gives_its_reason_and_no_time(recorded):
    summary = summary_of(recorded)
    back_at = summary.marks.injected_at + 5
    outage = DurationBounds(lower_s=1, upper_s=5)
    fields = {"outage": outage, "recovered_at": back_at, "distrusted": "probe ping lost samples"}
    probe = summary.probes[0].model_copy(update=fields)
    marks = summary.marks.model_copy(update={"recovered_at": back_at})
    summary = summary.model_copy(update={"probes": (probe,), "marks": marks})
    assert facts_of(summary, recorded.directory).recovery_s is None
    assert explain_missing_time(summary) == "probe ping lost samples"
