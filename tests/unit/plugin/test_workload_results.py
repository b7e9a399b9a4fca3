"""Every view shows a workload's figures, and only the same workload closes its finding."""

import json
from datetime import date

import pytest

from blackstart.reports.drill.allure_history import metrics_of
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.timeline_table import timeline_of
from blackstart.reports.drill.trend import describe_workload_trends
from blackstart.reports.drill.workloads import describe_unmeasured_loss
from blackstart.reports.evidence.pack import verify_pack
from blackstart.verify.automation.metrics import metrics
from tests.support.drills.owner_project import OwnerProject
from tests.support.reports.site_status import status_of
from tests.support.sites.inventories import small_site

pytestmark = pytest.mark.extended

SCENARIO = """
from tests.support.drills.workloads import use_virtual_clock

def test_orders(drill, monkeypatch):
    use_virtual_clock(monkeypatch)
    orders, answers = [], []
    if os.environ["LOSE"] != "unmeasured":
        drill.writes("orders", orders.append, orders.copy)
    drill.requests("basket", lambda: answers.pop() if answers else True)
    with outage(drill):
        answers += [False] * 4
        if os.environ["LOSE"] == "yes":
            del orders[:2]
"""


@pytest.fixture
def project(tmp_path):
    project = OwnerProject(tmp_path)
    project.write(SCENARIO)
    return project


def test_views_of_a_loss_and_its_retest(project):
    run = project.run("scenarios", LOSE="yes")
    (summary,) = run.summaries
    loss = f"2 of {summary.workloads[0].data.acknowledged} writes lost"
    assert run.exit_code == 1
    files = run.pack()
    assert verify_pack(files)
    assert json.loads(files["drill/writes.json"])["orders"][0][2]
    for text in (run.output, files["report.html"].decode(), project.allure_input()[1]):
        assert "data survives" in text
        assert f"orders: {loss}" in text
        assert "basket: 4 of " in text
    assert loss in run.notification.body
    assert {("orders.lost_writes", "2"), ("basket.failed_requests", "4")} <= {*run.junit}
    exported = metrics(
        status_of(small_site(), project.history, project.findings, date.today()), None
    )
    labels = 'site="lab",scenario="test_orders",fault="reboot",target="a1",workload='
    assert f'blackstart_drill_lost_writes{{{labels}"orders"}} 2\n' in exported
    assert f'blackstart_drill_failed_requests{{{labels}"basket"}} 4\n' in exported
    lanes = timeline_of(read_directory(run.drills[0]), summary).lanes
    assert (lanes[0].name, lanes[0].figure) == ("orders", "2 lost")
    assert "basket" in {lane.name for lane in lanes}

    (unmeasured,) = project.run("scenarios", LOSE="unmeasured").summaries
    assert unmeasured.verdict == "pass"
    assert len(project.findings.open_findings) == 1
    notes = [
        bool(describe_unmeasured_loss(drill.model_copy(update={"fault": fault})))
        for drill in (summary, unmeasured)
        for fault in ("reboot", "hard-reset")
    ]
    assert notes == [False, False, False, True]

    assert project.run("scenarios", LOSE="no").exit_code == 0
    assert not project.findings.open_findings
    (line,) = project.history.lines
    assert [text.rpartition(": ")[2] for text in describe_workload_trends(line)] == [
        "2, 0",
        "4, 4, 4",
    ]
    figures = {metric.group: metric.value for metric in metrics_of("key", line.attempts[0])}
    assert (figures["lost writes"], figures["failed requests"]) == (2, 4)
