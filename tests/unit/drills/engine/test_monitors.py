"""The drill engine with scripted monitors: the guard, the silence, the verdict and the reports."""

from dataclasses import replace
from datetime import date
from math import inf
from xml.etree.ElementTree import Element, tostring

import pytest

from blackstart import alert_fires, guests_boot, reboot
from blackstart.drills.engine import Drill, DrillFailed
from blackstart.drills.engine.recover import LeftoverFaultReverter
from blackstart.drills.safety.options import DrillOptions
from blackstart.errors import Refusal
from blackstart.model.outages.service_outages import HostOutages, ServiceOutage
from blackstart.model.site.monitors import Monitors
from blackstart.observe.monitors.reader import MonitorReader
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill import question_table, timeline_table, trend
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.questions import rows_of_drill
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.drill.terminal import lines
from blackstart.reports.history.record import history
from tests.support.drills.harness import Watcher
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of
from tests.support.vendors.monitor_responses import Rule, Stack, Target, declared


class Lab:
    holds = True

    def __init__(self, root, monkeypatch, *, silence=False):
        self.root, self.watcher, inventory = root, Watcher(), small_site()
        self.node, *_, other = inventory.nodes
        monitors = Monitors(**declared("prometheus", "alertmanager", host=other, silence=silence))
        inventory = inventory.model_copy(update={"monitors": monitors})
        self.site = replace(
            site_of(SimulatedSiteState(inventory)), monitors=MonitorReader(inventory, None)
        )
        self.probe = Target("<b>", f"http://{self.node}/a.b", red=[(10, 40)])
        self.rule = Rule("Down", "probe_success == 0", self.probe, [(23, 53)], delay=0)
        clock = self.site.clock
        self.stack = Stack(clock, clock.wall(), targets=[self.probe], rules=[self.rule]).install(
            monkeypatch
        )

    def run(self, *invariants, **options):
        drills = self.root / "drills"
        terms = DrillOptions(
            "test", 300.0, "lab", drills / "one", drills, self.root / "leases", **options
        )
        drill = Drill(self.site, terms, self.watcher)
        with drill.fault(reboot(self.node)):
            drill.recovers(guests_boot(self.node), *invariants)
            self.silences = [*self.stack.silences]
            assert self.holds

    @property
    def recorded(self):
        return read_directory(self.root / "drills/one")


def test_drill_reports_the_alert_and_writes_nothing(tmp_path, monkeypatch):
    lab = Lab(tmp_path, monkeypatch)
    lab.stack.counters = {"alertmanager_notification_requests_total": [40]}
    lab.run(alert_fires(within="1m"))
    summary, page = summary_of(lab.recorded), Element("body")
    printed = {line.label: line.text for line in lines(summary, lab.recorded.directory)}
    assert "sent a webhook after" in printed["alerting"]
    timeline_table.draw(page, timeline_table.timeline_of(lab.recorded, summary))
    question_table.add_questions(page, rows_of_drill(lab.recorded, summary))
    for line in history(lab.site.inventory, tmp_path / "drills", date.today()).lines:
        trend.add_chart(page, line)
    for text in (b"time to the alert", b"alert fired", b"monitors agree", b"last: &lt;b&gt;"):
        assert text in tostring(page)
    assert {method for method, _ in lab.stack.requests} == {"GET"}


def test_red_probe_fails_and_ends_the_silence_before_the_verdict(tmp_path, monkeypatch):
    lab = Lab(tmp_path, monkeypatch, silence=True)
    lab.probe.red = [(10, inf)]
    with pytest.raises(DrillFailed, match="is still red"):
        lab.run()
    assert lab.silences[0]["matchers"][0]["value"] == rf"http://{lab.node}/a\.b"
    assert not lab.stack.silences
    steps = [entry.step for entry in lab.recorded.journal.entries]
    order = ["silence.creating", "fault.injecting", "silence.ended", "judgement"]
    assert sorted(order, key=steps.index) == order
    assert "delivery was not tested" in summary_of(lab.recorded).alerting.text


def test_sample_from_before_the_last_services_return_does_not_count(tmp_path, monkeypatch):
    lab = Lab(tmp_path, monkeypatch)
    lab.probe.interval, lab.probe.red = 120, ()
    late = ServiceOutage(service="wiki.service", down_s=0.0, lower_s=280.0, upper_s=290.0)
    host = HostOutages(host=lab.node, budget_s=300.0, services=(late,))
    monkeypatch.setattr(
        "blackstart.drills.engine.measurements.pods.PodOutageTimer.refine", lambda *_: iter([host])
    )
    lab.run()
    assert "no sample since the recovery" in summary_of(lab.recorded).monitors.gaps[0]


@pytest.mark.extended
def test_drill_that_fails_early_ends_the_silence_and_reports_the_alert(tmp_path, monkeypatch):
    lab = Lab(tmp_path, monkeypatch, silence=True)
    lab.holds = False
    with pytest.raises(DrillFailed):
        lab.run()
    assert lab.silences
    assert not lab.stack.silences
    assert summary_of(lab.recorded).alerting.fired_s


def test_recover_ends_only_the_sites_own_silence(tmp_path, monkeypatch):
    lab = Lab(tmp_path, monkeypatch, silence=True)
    for key, author in enumerate(("owner", "blackstart (lab)")):
        lab.stack.silences.append(
            {"id": str(key), "createdBy": author, "status": {"state": "active"}}
        )
    LeftoverFaultReverter(lab.site, tmp_path / "drills", tmp_path / "leases", print).run()
    assert [silence["createdBy"] for silence in lab.stack.silences] == ["owner"]


@pytest.mark.parametrize("waived", ["alerts", "alerts:Down", "alerts:Other"])
def test_critical_alert_refuses_unless_it_is_waived(tmp_path, monkeypatch, waived):
    lab = Lab(tmp_path, monkeypatch)
    lab.rule.active = [(-99, inf)]
    if waived == "alerts:Other":
        with pytest.raises(Refusal, match="--waive alerts:Down=REASON"):
            lab.run(plan_only=True, waive={waived: "repair"})
    else:
        lab.run(plan_only=True, waive={waived: "repair"})
        assert "this drill may notify you" in repr(lab.watcher)


@pytest.mark.parametrize(("waive", "guard"), [({}, "alerts"), ({"alerts": "known"}, "silence")])
def test_unreadable_alertmanager_refuses(tmp_path, monkeypatch, waive, guard):
    lab = Lab(tmp_path, monkeypatch, silence=True)
    lab.stack.stopped["alertmanager"] = [(-1, inf)]
    with pytest.raises(Refusal, match=f"{guard}: Alertmanager on .* was not read"):
        lab.run(waive=waive)


def test_twin_drill_sends_no_request(tmp_path, monkeypatch):
    lab = Lab(tmp_path, monkeypatch, silence=True)
    lab.site = replace(lab.site, twin=True)
    lab.run()
    assert not lab.stack.requests
