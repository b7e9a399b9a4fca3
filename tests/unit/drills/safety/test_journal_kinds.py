"""Journals of real, twin and simulated drills, and which of their faults count as open."""

import json
from pathlib import Path

import pytest

from blackstart.drills.safety.journal import (
    DrillJournal,
    journals,
    read,
    read_site_kind,
)
from blackstart.drills.safety.journal_steps import DrillBegin
from blackstart.drills.safety.open_drills import read_open_drills, register_open_drill
from blackstart.drills.safety.open_faults import (
    find_open_faults,
    open_faults,
    open_faults_of_other_sites,
    unregister_closed_drills,
)
from blackstart.errors import JournalError
from blackstart.model.site.site_kind import SiteKind
from tests.support.drills.journals import CLOCK, planned, write

BEGIN = ("drill.begin", {"site": "lab", "inventory": "home.yaml"})
START = {"kind": "start-unit", "unit": "a.service"}


def site_fields(site, kind):
    twin_of = site if kind is SiteKind.TWIN else ""
    return DrillBegin(
        site=kind.qualify(site), simulated=kind is not SiteKind.REAL, twin_of=twin_of
    ).document()


@pytest.mark.parametrize("kind", SiteKind)
def test_journal_is_listed_only_with_those_of_its_own_kind(tmp_path, kind):
    path = write(tmp_path / "a", ("drill.begin", site_fields("lab", kind)))
    assert {it: [*journals(tmp_path, it)] for it in SiteKind} == {
        it: [path] * (it is kind) for it in SiteKind
    }
    assert read(path).entries[0].data.get("simulated", False) is (kind is not SiteKind.REAL)


def test_unreadable_journal_counts_as_real(tmp_path, monkeypatch):
    path = write(tmp_path, ("drill.begin", site_fields("lab", SiteKind.TWIN)))

    def refuse(*_):
        raise PermissionError

    monkeypatch.setattr(Path, "open", refuse)
    assert read_site_kind(path) is SiteKind.REAL


def test_journal_in_an_unusable_directory_raises_journal_error(tmp_path):
    (tmp_path / "file").touch()
    with pytest.raises(JournalError, match="cannot write"):
        DrillJournal(tmp_path / "file" / "drill", CLOCK)
    with pytest.raises(JournalError, match="cannot list"):
        journals(tmp_path / "file")


def test_reopened_journal_continues_its_numbering_with_times_in_milliseconds(tmp_path):
    write(tmp_path, BEGIN, BEGIN, BEGIN)
    entries = read(write(tmp_path, BEGIN)).entries
    assert [(it.seq, it.wall, it.at) for it in entries] == [(it, 100.123, 1.123) for it in range(4)]


def test_journal_with_only_an_incomplete_line_starts_anew(tmp_path):
    write(tmp_path).write_text('{"seq"')
    assert len(read(write(tmp_path, BEGIN)).entries) == 1


def test_damaged_journal_is_reported_with_the_number_of_the_line(tmp_path):
    path = write(tmp_path, BEGIN)
    path.write_text(f"{path.read_text()}damaged\n")
    with pytest.raises(JournalError, match=r"jsonl:2: "):
        read(path)


@pytest.mark.parametrize(
    ("steps", "since", "targets", "error"),
    [
        ([], 0, [], None),
        ([planned()], 0, [], "does not start"),
        ([BEGIN, planned()], 100.123, ["a1"], None),
        ([BEGIN, planned()], 101, [], None),
        ([BEGIN, planned(), ("drill.begin", {"site": "other"})], 0, ["a1"], None),
        (
            [
                BEGIN,
                planned(),
                planned(target="a2"),
                ("fault.closed", {"fault": "reboot", "target": "a1"}),
            ],
            0,
            ["a2"],
            None,
        ),
        ([BEGIN, planned("future")], 0, [], "does not know the fault future"),
        ([BEGIN, planned("future", undo=[START])], 0, ["a1"], None),
        ([BEGIN, planned(off_s="x", needs=1)], 0, [], "off_s"),
        ([BEGIN, ("fault.planned", {})], 0, [], "cannot parse"),
        (
            [BEGIN, ("fault.planned", {"plan": 1}), ("fault.closed", {"fault": "", "target": ""})],
            0,
            [],
            "parse",
        ),
    ],
)
def test_fault_is_open_until_closed_and_an_unclear_journal_is_an_error(
    tmp_path, steps, since, targets, error
):
    write(tmp_path / "a", *steps)
    found = find_open_faults(tmp_path, "lab", since=since)
    assert [(it.plan.target, it.inventory) for it in found.open] == [
        (it, "home.yaml") for it in targets
    ]
    assert [error in str(it) for it in found.unread] == [True] * bool(error)


def test_newest_unreadable_journal_is_raised(tmp_path):
    for name in "ab":
        write(tmp_path / name, planned())
    with pytest.raises(JournalError, match="b/journal"):
        open_faults(tmp_path, "lab")


@pytest.mark.parametrize(
    ("steps", "since", "stays"),
    [([BEGIN], 0, False), ([], 0, True), ([BEGIN, planned()], 0, True), ([], 2**40, False)],
)
def test_drill_stays_registered_while_it_may_have_an_open_fault(tmp_path, steps, since, stays):
    register_open_drill(tmp_path, "lab", write(tmp_path / "a", *steps), ())
    unregister_closed_drills(tmp_path, "lab", since)
    assert len(read_open_drills(tmp_path, "lab")[0]) == stays


@pytest.mark.parametrize(("site", "others"), [("lab", []), ("home", ["lab"])])
def test_open_faults_of_other_sites_leave_out_the_sites_own(tmp_path, site, others):
    register_open_drill(tmp_path, "lab", write(tmp_path / "a", BEGIN, planned()), ())
    assert [*open_faults_of_other_sites(tmp_path / "none", site, tmp_path)] == others


def test_journal_is_private_and_masks_secrets_except_in_a_plan(tmp_path):
    secret = {"password": "hunter2-hunter2"}
    path = write(tmp_path, ("fault.planned", {"plan": secret, "other": secret}))
    data = read(path).entries[0].data
    assert (data["plan"], "hunter2" in str(data["other"])) == (secret, False)
    assert path.stat().st_mode & 0o777 == 0o600


def test_journal_stays_valid_when_another_program_reorders_its_keys(tmp_path):
    path = write(tmp_path, BEGIN)
    path.write_text(json.dumps(dict(reversed(json.loads(path.read_text()).items()))) + "\n")
    assert read(path).entries[0].step == "drill.begin"
