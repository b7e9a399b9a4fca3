"""Test the extraction of errors from the journal, container logs and log files."""

import json
import stat
from datetime import UTC, datetime

import pytest

from blackstart.observe.hoststate.agent import behaviour_logs
from blackstart.observe.hoststate.agent.behaviour_logs import (
    read_docker_log,
    read_journal,
    read_log_file,
    read_pod_log,
    summarise,
)
from tests.support.agent.live_host import BOOTED_AT, STARTED, LiveHost

APP, LOG, POD = "app.service", "/var/log/app.log", "/var/log/pods/web"


@pytest.fixture
def host(tmp_path, monkeypatch):
    with LiveHost(tmp_path, monkeypatch) as host:
        yield host


def errors_in(*entries):
    return summarise(entries, since=0, has_start=True)["errors"]


def times_by_line(log):
    return {error["line"]: error["times"] for error in log["errors"]}


def timestamp(at):
    return f"{datetime.fromtimestamp(BOOTED_AT + at, UTC):%Y-%m-%dT%H:%M:%S.%f}000Z"


def record(at, message, unit=APP, **fields):
    timestamp = str(round(at * 1e6))
    return {"__MONOTONIC_TIMESTAMP": timestamp, "MESSAGE": message, "_SYSTEMD_UNIT": unit} | fields


def install_journal(host, responses):
    """Install a journalctl that prints the records whose key ends its command line."""
    cases = [
        f"*' {arguments}') printf '%s\\n' "
        + " ".join(f"'{json.dumps(entry)}'" for entry in records)
        for arguments, records in responses.items()
    ]
    host.install("journalctl", f'case "$*" in {";; ".join(cases)};; esac')


def query_for_start(first, last, *units):
    matches = [f"_SYSTEMD_{kind}={unit}" for kind in ("UNIT", "USER_UNIT") for unit in units]
    period = f"--since=@{BOOTED_AT + first - 1} --until=@{BOOTED_AT + last + 120}"
    return f"{period} {' + '.join(matches)}"


def serve_docker_log(host, query, *entries):
    body = "".join(f"\2\0\0\0\0\0\0 {timestamp(at)} {line}\n" for at, line in entries)
    host.serve_docker(f"/containers/web/logs?stdout=1&stderr=1&timestamps=1&{query}", body)


def write_pod_log(host, name, *entries):
    lines = (f"{timestamp(at)} stdout F {line}\n" for at, line in entries)
    host.write(f"{POD}/{name}", "".join(lines))
    host.set_status(f"{POD}/{name}", modified=entries[-1][0])


def write_log(host, text, modified=STARTED + 30):
    host.write(LOG, text)
    host.set_status(LOG, modified=modified)


def test_lines_that_differ_only_in_numbers_are_one_error():
    entries = (20.126, "job 2 failed", False), (10, "job 1 failed", False), (15, "ready", False)
    error = {"first_at": 10, "times": [10, 20.13], "line": "job 2 failed"}
    assert summarise(entries, since=5, has_start=True) == {
        "errors": [error | {"is_marked": False, "details": []}],
        "since": 5,
        "has_start": True,
    }


def test_repeats_within_a_second_count_once():
    (error,) = errors_in(*((at, "failed", False) for at in (0, 0.9, 0.95, 1.5, 3, 3.5)))
    assert error["times"] == [0, 0.95, 3]


def test_only_the_latest_times_of_an_error_are_kept():
    (error,) = errors_in(*((at, "failed", False) for at in range(1, 21)))
    assert (error["first_at"], error["times"]) == (1, [*range(5, 21)])


@pytest.mark.parametrize(("names", "kept"), [("abcd", "abcd"), ("abcde", "abde")])
def test_log_with_too_many_errors_keeps_both_ends_and_is_incomplete(monkeypatch, names, kept):
    monkeypatch.setattr(behaviour_logs, "MOST_KINDS", 4)
    log = summarise([(at, name, True) for at, name in enumerate(names)], since=0, has_start=True)
    assert ("".join(times_by_line(log)), log["has_start"]) == (kept, names == kept)


@pytest.mark.parametrize(
    ("lines", "delay_s", "details"),
    [
        (["failed", " a", "b", " c", " d"], 0, [" a", "b", " c"]),
        (["failed", "\ta", "10:00:01 ready"], 0, ["\ta"]),
        (["failed: ", "a", "b"], 0, ["a"]),
        (["failed", "a"], 0, []),
        (["failed:", " a"], 0.1, []),
    ],
)
def test_details_are_the_lines_that_continue_an_error(lines, delay_s, details):
    (error,) = errors_in((0, lines[0], False), *((delay_s, line, False) for line in lines[1:]))
    assert error["details"] == details


def test_journal_entries_go_to_the_container_user_unit_or_unit(host):
    records = [
        record(14, "error in a container", CONTAINER_ID_FULL="abc"),
        record(13, "error of a user", "user@1000.service", _SYSTEMD_USER_UNIT="sync.service"),
        record(12, "error of a unit"),
        record(11, None),
        record(10, "error of another unit", "other.service"),
    ]
    install_journal(host, {"--reverse": records})
    logs = read_journal({APP: 5, "sync.service": 9, "container web": 10}, {"container web": "abc"})
    assert {owner: times_by_line(log) for owner, log in logs.items()} == {
        APP: {"error of a unit": [12]},
        "sync.service": {"error of a user": [13]},
        "container web": {"error in a container": [14]},
    }
    assert [(log["since"], log["has_start"]) for log in logs.values()] == [
        (10, False),
        (10, True),
        (10, True),
    ]


def test_journal_priority_marks_an_error_except_in_a_container(host):
    records = [
        record(12, "lost the disk", PRIORITY="3"),
        record(11, "slow disk", PRIORITY="4"),
        record(10, "listening", PRIORITY="3", CONTAINER_ID_FULL="abc"),
    ]
    install_journal(host, {"--reverse": records})
    logs = read_journal({APP: 10, "container web": 10}, {"container web": "abc"})
    (error,) = logs[APP]["errors"]
    assert (error["line"], error["is_marked"]) == ("lost the disk", True)
    assert logs["container web"]["errors"] == []


def test_journal_lines_with_the_same_time_keep_their_order(host):
    install_journal(host, {"--reverse": [record(10, "no table"), record(10, "failed:")]})
    assert read_journal({APP: 10}, {})[APP]["errors"][0]["details"] == ["no table"]


def test_starts_that_are_close_together_share_one_query(host, monkeypatch):
    monkeypatch.setattr(behaviour_logs, "MOST_ENTRIES", 3)
    responses = {
        "--reverse": [record(at, "ready") for at in (903, 902, 901)],
        query_for_start(10, 129, "a", "b"): [record(11, "a failed", "a")],
        query_for_start(130, 130, "c"): [record(131, "c failed", "c")],
    }
    install_journal(host, responses)
    logs = read_journal({"c": 130, "a": 10, "b": 129, "rotated": 500}, {})
    assert {owner: ([*times_by_line(log)], log["has_start"]) for owner, log in logs.items()} == {
        "a": (["a failed"], True),
        "b": ([], True),
        "c": (["c failed"], True),
        "rotated": ([], False),
    }


@pytest.mark.parametrize(("last_at", "has_start"), [(40, False), (41, True)])
def test_truncated_start_counts_if_it_covers_half_a_minute(host, monkeypatch, last_at, has_start):
    monkeypatch.setattr(behaviour_logs, "MOST_ENTRIES", 3)
    monkeypatch.setattr(behaviour_logs, "MOST_LINES", 2)
    start = [record(at, "loading") for at in (11, last_at, 100)]
    latest = [record(at, "ready") for at in (903, 902, 901)]
    install_journal(host, {"--reverse": latest, query_for_start(10, 10, APP): start})
    assert read_journal({APP: 10}, {})[APP]["has_start"] is has_start


def test_docker_log_is_dated_on_the_monotonic_clock(host):
    serve_docker_log(host, "tail=400", (STARTED + 119, "ready"), (STARTED + 200.25, "failed"))
    log = read_docker_log("web", STARTED)
    assert times_by_line(log) == {"failed": [STARTED + 200.25]}
    assert (log["since"], log["has_start"]) == (STARTED + 119, True)


def test_empty_docker_log_is_complete(host):
    serve_docker_log(host, "tail=400")
    assert read_docker_log("web", STARTED) == {"errors": [], "since": STARTED, "has_start": True}


@pytest.mark.parametrize(
    "start", [[(STARTED, "early error")], [], None], ids=["kept", "rotated", "fails"]
)
def test_start_of_a_long_docker_log_is_requested_separately(host, monkeypatch, start):
    monkeypatch.setattr(behaviour_logs, "MOST_LINES", 1)
    # The request for the start has a timeout of one second, which a loaded machine may exceed.
    monkeypatch.setattr(behaviour_logs.socket.socket, "settimeout", lambda *_: None)
    serve_docker_log(host, "tail=1", (STARTED, "late error"))
    if start is not None:
        period = f"since={BOOTED_AT + STARTED - 1}&until={BOOTED_AT + STARTED + 120}"
        serve_docker_log(host, period, *start)
    log = read_docker_log("web", STARTED)
    assert [*times_by_line(log)] == ["early error"] * bool(start) + ["late error"]
    assert log["has_start"] is bool(start)


def test_pod_without_a_log_file_is_an_error(host):
    with pytest.raises(OSError, match="no log"):
        read_pod_log(POD, STARTED)


@pytest.mark.parametrize("is_rotated", [False, True])
def test_newest_log_of_a_pod_is_complete_unless_it_was_rotated(host, is_rotated):
    write_pod_log(host, "9.log", (STARTED - 50, "error of the previous run"))
    write_pod_log(host, "10.log", (STARTED + 5, "ready"), (STARTED + 200.5, "failed"))
    if is_rotated:
        host.write(f"{POD}/10.log.20270115-074000")
    log = read_pod_log(POD, STARTED)
    assert times_by_line(log) == {"failed": [STARTED + 200.5]}
    assert (log["since"], log["has_start"]) == (STARTED + 5 * is_rotated, not is_rotated)


def test_long_log_of_a_pod_is_read_at_its_start_and_end(host, monkeypatch):
    monkeypatch.setattr(behaviour_logs, "MOST_LINES", 1)
    lines = {
        119: "early error",
        120: "later error",
        200: "x" * 400,
        300: "ready",
        310: "last error",
    }
    write_pod_log(host, "0.log", *((STARTED + at, line) for at, line in lines.items()))
    log = read_pod_log(POD, STARTED)
    assert [*times_by_line(log)] == ["early error", "last error"]
    assert (log["since"], log["has_start"]) == (STARTED + 300, True)


@pytest.mark.parametrize(
    ("first", "last", "distance_s"),
    [
        ("Jan 15 01:58:10", "Jan 15 03:00:15.5", 3725.5),
        ("[1700000000]", "[1700000042]", 42),
        ("10:00:05", "10:00:00", -5),
        ("10:00:06", "10:00:00", 86394),
    ],
)
def test_line_of_a_file_is_dated_by_its_distance_from_the_last(host, first, last, distance_s):
    write_log(host, f"{first} failed\n{last} ready\n", modified=STARTED)
    log = read_log_file(LOG, STARTED)
    assert times_by_line(log) == {f"{first} failed": [STARTED - distance_s]}


@pytest.mark.parametrize(
    ("text", "delay_s", "has_start"),
    [
        ("10:00:00 ready\n", 59, True),
        ("10:00:00 ready\n", 60, False),
        ("", 4, True),
        ("", 5, False),
        ("ready\n", 0, False),
    ],
)
def test_file_has_the_start_if_its_first_time_is_close_to_it(host, text, delay_s, has_start):
    write_log(host, text, modified=STARTED + delay_s)
    log = read_log_file(LOG, STARTED)
    assert (log["since"], log["has_start"]) == (STARTED + delay_s, has_start)


def test_only_whole_lines_at_the_end_of_a_long_file_are_read(host, monkeypatch):
    monkeypatch.setattr(behaviour_logs, "MOST_BYTES", 30)
    write_log(host, "10:00:00 first error\n10:00:01 cut error\n10:00:02 last error\n")
    log = read_log_file(LOG, STARTED)
    assert ([*times_by_line(log)], log["has_start"]) == (["10:00:02 last error"], False)


def test_binary_file_is_no_log_but_a_sparse_one_is(host):
    write_log(host, "\0\nfailed\nready\n")
    with pytest.raises(OSError, match="not a text file"):
        read_log_file(LOG, STARTED)
    write_log(host, "\0\nfailed\nready\nready\n")
    assert [*times_by_line(read_log_file(LOG, STARTED))] == ["failed"]


def test_pipe_is_not_read_as_a_log(host):
    host.set_status(LOG, stat.S_IFIFO | 0o600)
    with pytest.raises(OSError, match="not a regular file"):
        read_log_file(LOG, STARTED)
