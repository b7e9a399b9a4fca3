"""A follow-up fault's outage is not part of the first fault's recovery time."""

import pytest

from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.facts import facts_of
from blackstart.reports.drill.key_points import key_points_of
from blackstart.reports.drill.previous_times import past_drill
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.drill.terminal import brief_result_lines
from tests.support.reports.drill_directory import REBOOT_OF_PVE1, Story, make

RENEWAL_S = 50.0
LATE = (85.0, 86.0)


def read_drill(tmp_path, downs):
    story = Story(downs=downs, held_s=0.0, renewals={"app1": RENEWAL_S})
    recorded = read_directory(make(tmp_path, story))
    return recorded, summary_of(recorded)


def test_outage_after_a_renewal_has_its_own_time(tmp_path):
    recorded, summary = read_drill(tmp_path, {**REBOOT_OF_PVE1, "icmp app1": LATE})
    assert facts_of(summary, recorded.directory).recovery_s == pytest.approx(82.6, abs=0.1)
    terminal = "\n".join(brief_result_lines(summary, recorded.directory))
    for text in (terminal, key_points_of(recorded, summary).recovery):
        assert "lease-renewal app1: back after 36s" in text


@pytest.mark.parametrize(
    "downs", [{"icmp app1": (40.0, 86.0)}, {"icmp k3s2": LATE}], ids=["earlier", "another host"]
)
def test_other_outage_belongs_to_the_first_fault(tmp_path, downs):
    recorded, summary = read_drill(tmp_path, downs)
    assert facts_of(summary, recorded.directory).recovery_s == pytest.approx(86, abs=0.2)
    assert "lease-renewal" not in key_points_of(recorded, summary).recovery


def test_first_fault_without_an_outage_has_no_recovery_time(tmp_path):
    recorded, summary = read_drill(tmp_path, {"icmp app1": LATE})
    assert facts_of(summary, recorded.directory).recovery_s is None
    assert not past_drill(summary, recorded.directory).measured.seen
    assert "no outage was seen before the follow-up" in key_points_of(recorded, summary).recovery
