"""A run's short output names each gap once, and only counts what was not tested."""

import pytest

from blackstart.model.results.host_comparison import HostStateDiff
from blackstart.reports.drill.omissions import omission_lines
from blackstart.reports.drill.summary import FILE_NAME, summarise
from blackstart.reports.drill.terminal import brief_result_lines, lines
from tests.support.reports.drill_directory import Story, make

MOUNTD = "mountd: port 4001/tcp: unknown protocol"


@pytest.fixture
def store_drill(tmp_path):
    template = summarise(make(tmp_path / "template", Story()))

    def store(name, *gaps, host="nas", **changes):
        hosts = (HostStateDiff(host=host, uncompared=gaps),)
        summary = template.model_copy(update={"hosts": hosts, **changes})
        directory = tmp_path / "drills" / name
        directory.mkdir(parents=True)
        (directory / FILE_NAME).write_text(summary.model_dump_json())
        return {directory: summary}

    return store


def gaps_of(summaries):
    return [text for label, text in omission_lines(summaries, 0) if label == "gaps"]


def test_first_drill_names_its_gaps(store_drill):
    assert gaps_of(store_drill("1", MOUNTD, "smbd: no answer")) == [
        "nas: not fully compared: mountd, smbd; the report says why"
    ]


def test_gap_of_the_hosts_previous_drill_is_omitted_even_if_its_port_changes(store_drill):
    store_drill("1", MOUNTD)
    store_drill("2", host="nuc")
    assert gaps_of(store_drill("3", MOUNTD.replace("4001", "5002"))) == []


@pytest.mark.parametrize("gap", ["mountd: port 4001/tcp: timed out", "mountd2" + MOUNTD[6:]])
def test_gap_with_another_reason_or_service_is_new(store_drill, gap):
    store_drill("1", MOUNTD)
    assert gaps_of(store_drill("2", gap)) == [f"nas: not compared: {gap}"]


def test_gap_is_new_if_it_returns_or_was_seen_on_another_site(store_drill):
    store_drill("1", MOUNTD)
    store_drill("2")
    store_drill("3", MOUNTD, site="elsewhere")
    assert gaps_of(store_drill("4", MOUNTD)) == [f"nas: not compared: {MOUNTD}"]


def test_damaged_earlier_drill_hides_no_gap(store_drill):
    (directory,) = store_drill("1", MOUNTD)
    (directory / FILE_NAME).write_text("{")
    assert len(gaps_of(store_drill("2", MOUNTD))) == 1


def test_untested_cases_are_counted_and_listed_only_in_the_full_result(tmp_path):
    directory = make(tmp_path / "drill", Story())
    summary = summarise(directory)
    changes = {"values": {"duration": 20.0}, "untested": ("an hour", "a day")}
    summary = summary.model_copy(update={"strength": summary.strength.model_copy(update=changes)})

    *_, (label, text) = omission_lines({directory: summary}, 3)
    assert label == "untested"
    assert "2 harsher cases and 3 other services" in text
    assert "an hour" not in "".join(brief_result_lines(summary, directory))
    assert "an hour" in [line.text for line in lines(summary, directory)]
