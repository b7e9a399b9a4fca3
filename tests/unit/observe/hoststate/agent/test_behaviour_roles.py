"""Test which programs of a service count as workers, and which run on demand."""

import os

import pytest

from blackstart.observe.hoststate.agent.behaviour_roles import WriteCounters, read_write_counters
from tests.support.agent.fake_sock_diag import TcpInfo
from tests.support.agent.live_host import ADDRESS, NOW, LiveHost

MAIN, CHILD, OTHER = 100, 101, 102
CAMERA = ("198.51.100.1", 554)
UPLOAD = TcpInfo(sent=9000, received=100, segments_out=50)
DOWNLOAD = TcpInfo(sent=100, received=9000, segments_in=50)


@pytest.fixture
def host(tmp_path, monkeypatch):
    """Return a host with a server on port 80, whose child has run for 600 seconds."""
    with LiveHost(tmp_path, monkeypatch) as host:
        host.start(MAIN, "app")
        host.bind(MAIN, 80, inode=80)
        start_child(host, CHILD, "child")
        yield host


def start_child(host, pid, name, parent=MAIN, age_s=600):
    host.start(pid, name, unit="app.service", parent=parent, started=NOW - age_s)


def roles(host):
    programs = host.service().processes
    return {name: program.role for name, program in programs.items() if program.role}


def test_child_with_a_client_runs_on_demand_and_so_do_its_helpers(host):
    host.accept(CHILD, (ADDRESS, 80))
    start_child(host, OTHER, "grandchild", parent=CHILD)
    start_child(host, 103, "partner")
    host.connect_unix(103, "", CHILD)
    start_child(host, 104, "unrelated")
    assert roles(host) == dict.fromkeys(("child", "grandchild", "partner"), "on demand")


@pytest.mark.parametrize(("number", "expected"), [(0, {"child": "on demand"}), (3, {})])
def test_listener_counts_as_passed_only_under_a_new_descriptor(host, number, expected):
    host.open_socket(CHILD, 80, number)
    assert roles(host) == expected


@pytest.mark.parametrize(
    ("path", "expected"), [("/run/child.sock", {}), ("/run/child-101.sock", {"child": "on demand"})]
)
def test_child_with_a_listener_at_a_fixed_address_is_a_server(host, path, expected):
    host.bind_unix(CHILD, path)
    host.accept(CHILD, (ADDRESS, 80))
    host.connect(CHILD, CAMERA, traffic=UPLOAD)
    assert roles(host) == expected


def test_program_with_an_idle_process_does_not_run_on_demand(host):
    start_child(host, OTHER, "child")
    host.accept(OTHER, (ADDRESS, 80))
    assert roles(host) == {}


def test_main_program_has_no_role(host):
    start_child(host, OTHER, "app")
    host.accept(OTHER, (ADDRESS, 80))
    assert roles(host) == {}


@pytest.mark.parametrize(
    ("age_s", "traffic", "is_worker"),
    [
        (600, UPLOAD, True),
        (600, None, False),
        (600, DOWNLOAD, False),
        (600, UPLOAD._replace(received=9000), False),
        (600, UPLOAD._replace(segments_out=4), True),
        (600, UPLOAD._replace(segments_out=3), False),
        (600, UPLOAD._replace(last_sent_ms=150_000, last_received_ms=150_000), True),
        (600, UPLOAD._replace(last_sent_ms=151_000, last_received_ms=151_000), False),
        (100, UPLOAD._replace(last_sent_ms=50_000, last_received_ms=50_000), True),
        (100, UPLOAD._replace(last_sent_ms=51_000, last_received_ms=51_000), False),
    ],
)
def test_child_that_keeps_sending_is_a_worker(host, age_s, traffic, is_worker):
    start_child(host, OTHER, "child", age_s=age_s)
    host.connect(OTHER, CAMERA, traffic=traffic)
    assert roles(host) == ({"child": "worker"} if is_worker else {})


@pytest.mark.parametrize(
    ("path", "flags", "is_worker"),
    [
        ("/srv/video.mkv", os.O_WRONLY, True),
        ("/srv/video.mkv", os.O_RDONLY, False),
        ("/srv/child.err", os.O_WRONLY, False),
        ("/srv/cache/video.mkv", os.O_WRONLY, False),
        ("/dev/fb", os.O_WRONLY, False),
    ],
)
def test_receiver_is_a_worker_if_it_writes_a_data_file(host, path, flags, is_worker):
    host.connect(CHILD, CAMERA, traffic=DOWNLOAD)
    host.open_file(CHILD, path, flags)
    assert roles(host) == ({"child": "worker"} if is_worker else {})


@pytest.mark.parametrize("transport", ["tcp", "unix"])
@pytest.mark.parametrize(("calls", "expected"), [(6, {"child": "worker"}), (5, {})])
def test_receiver_is_a_worker_if_it_writes_steadily(host, transport, calls, expected):
    if transport == "tcp":
        host.connect(CHILD, CAMERA, traffic=DOWNLOAD)
    else:
        host.start(200, "broker")
        host.connect_unix(CHILD, "/run/broker.sock", 200)
    host.set_writes(CHILD, calls)
    assert roles(host) == expected


def test_connections_to_its_own_service_and_the_system_bus_make_no_worker(host):
    host.connect(CHILD, (ADDRESS, 80), server=MAIN, traffic=UPLOAD)
    host.connect_unix(CHILD, "/run/systemd/journal/stdout", 1)
    host.connect_unix(CHILD, "", 1)
    host.set_writes(CHILD, 1000)
    assert roles(host) == {}


def test_write_counters_are_summed_over_the_processes_that_have_them(host):
    host.set_writes(MAIN, 3, size=40)
    host.set_writes(CHILD, 4, size=500)
    assert read_write_counters([MAIN, CHILD, OTHER]) == WriteCounters(calls=7, size=540)
    assert read_write_counters([OTHER]) is None
