"""The readers of behaviour against real processes, sockets and files."""

import json
import os
import socket
import subprocess
import sys
import time
from tempfile import TemporaryDirectory

import pytest

from blackstart.linux.mounts import MountInfoEntry
from blackstart.observe.hoststate.agent import behaviour_logs
from blackstart.observe.hoststate.agent.behaviour import describe_services
from blackstart.observe.hoststate.agent.behaviour_evidence import ProcessFileView
from blackstart.observe.hoststate.agent.behaviour_logs import read_journal, read_log_file
from blackstart.observe.hoststate.agent.behaviour_processes import (
    ProcessFileDescriptors,
    _covers,
    generalise,
)
from blackstart.observe.hoststate.agent.processes import HostProcess
from tests.support.hosts.process_services import services_of

CLIENT = """
import socket, sys
data = open("readings.csv", "a")
peer = socket.socket(socket.AF_UNIX if sys.argv[1] == "peer" else socket.AF_INET)
peer.connect("peer" if sys.argv[1] == "peer" else ("127.0.0.1", int(sys.argv[1])))
listener = socket.create_server(("127.0.0.1", 0))
peer.send(b"hello")
sys.stdin.read()
"""


@pytest.fixture(params=[socket.AF_INET, socket.AF_UNIX], ids=["tcp", "unix"])
def client(request, tmp_path, monkeypatch):
    """Run a program that is connected to this process, and return its process id."""
    monkeypatch.chdir(tmp_path)
    is_unix = request.param == socket.AF_UNIX
    settings = tmp_path / "settings"
    settings.write_text("port 45001\n# port 45002\n")
    os.utime(settings, (0, 0))
    with socket.create_server(
        "peer" if is_unix else ("127.0.0.1", 0), family=request.param
    ) as server:
        server.settimeout(60)
        target = "peer" if is_unix else str(server.getsockname()[1])
        command = [sys.executable, "-ISc", CLIENT, target, str(settings)]
        with subprocess.Popen(command, stdin=subprocess.PIPE) as process, server.accept()[0] as end:
            end.recv(5)
            yield process.pid


def test_open_connection_is_recorded_under_the_name_of_the_peer_service(client):
    report = describe_services(services_of(app=client, server=os.getpid()))["services"]
    app = report["app.service"]
    if reason := app["gaps"].get("connections"):
        pytest.skip(reason)
    connection = app["connections"]["server.service"]
    assert (connection["descriptor"], connection["first_listener"]) == (4, 5)
    assert connection.get("segments") == (1 if connection["port"] else None)
    assert "app.service" not in report["server.service"]["connections"]
    assert [listener["is_local"] for listener in app["listeners"].values()] == [True]


def test_socket_pair_over_loopback_is_no_connection_to_a_peer():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        first = socket.create_connection(listener.getsockname())
        second = listener.accept()[0]
    with first, second:
        ports = {first.getsockname()[1], second.getsockname()[1]}
        app = describe_services(services_of(app=os.getpid()))["services"]["app.service"]
    assert ports.isdisjoint(connection["port"] for connection in app["connections"].values())


def test_open_file_of_a_service_is_recorded_unless_the_path_is_excluded(client, tmp_path):
    def modes(*excluded):
        files = describe_services(services_of(excluded, app=client))["services"]
        files = files["app.service"]["files"]
        return [file["mode"] for path, file in files.items() if path.endswith("readings.csv")]

    assert (modes(), modes(str(tmp_path))) == (["append"], [])


def files_of(pid):
    return ProcessFileView(
        services_of(), ProcessFileDescriptors(HostProcess(pid, 0, "app", "", ""))
    )


def test_port_in_a_config_file_is_ignored_if_the_file_changed_after_the_service_started(
    client, tmp_path
):
    assert files_of(client).configured_ports(["45001", "45002"]) == {"45001"}
    os.utime(tmp_path / "settings", (time.time() + 5,) * 2)
    assert files_of(client).configured_ports(["45001"]) == set()


def test_agent_finds_the_directory_that_only_members_of_a_given_unix_group_can_access(tmp_path):
    for name, mode in (("a", 0o755), ("b", 0o750)):
        (tmp_path / name).mkdir()
        (tmp_path / name).chmod(mode)
    path = files_of(os.getpid()).reserved_for(os.getegid(), os.geteuid() + 1, [str(tmp_path)])
    assert path == str(tmp_path / "b")


@pytest.mark.parametrize(
    ("device", "root", "covers"), [("8:2", "/", True), ("8:1", "/b", True), ("8:1", "/srv", False)]
)
def test_mount_counts_as_hiding_the_files_beneath_unless_it_is_a_self_bind_mount(
    device, root, covers
):
    lower = MountInfoEntry("1", "8:1", "/", "/", "ext4", "", True)
    assert _covers(MountInfoEntry("2", device, root, "/srv", "ext4", "", True), lower) is covers


def test_time_only_log_lines_are_dated_from_the_file_mtime_even_across_midnight(tmp_path):
    file = tmp_path / "app.log"
    file.write_text("23:59:50 start\n23:59:55 crash\nOSError: gone\n00:00:25 ready\n")
    modified = file.stat().st_mtime - time.time() + time.monotonic()
    log = read_log_file(str(file), modified - 35)
    (error,) = log["errors"]
    assert (error["line"], log["has_start"]) == ("OSError: gone", True)
    assert error["times"] == [pytest.approx(modified - 30, abs=2)]
    assert not read_log_file(str(file), modified - 3600)["has_start"]
    assert not read_log_file(str(file), modified - 35, rotated=str(file))["has_start"]


@pytest.mark.parametrize("is_rotated", [False, True])
def test_long_journal_is_read_only_at_its_end_and_around_the_service_start(
    tmp_path, monkeypatch, is_rotated
):
    def entry(seconds, message):
        fields = {"__MONOTONIC_TIMESTAMP": f"{seconds}000000", "_SYSTEMD_UNIT": "a.service"}
        return json.dumps(fields | {"MESSAGE": message})

    start = ":" if is_rotated else f"echo '{entry(11, [*b'early error'])}'"
    program = tmp_path / "journalctl"
    program.write_text(
        f"#!/bin/sh\ncase $* in *--since*) {start};; *) exec yes '{entry(900, 'late error')}';; "
        "esac"
    )
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setattr(behaviour_logs, "MOST_ENTRIES", 5)
    log = read_journal({"a.service": 10}, {})["a.service"]
    expected = ["late error"] if is_rotated else ["early error", "late error"]
    assert [error["line"] for error in log["errors"]] == expected
    assert log["has_start"] is not is_rotated


def test_error_parsed_from_a_log_includes_the_continuation_line(tmp_path):
    file = tmp_path / "app.log"
    file.write_text("10:00:00 Missing modules:\n10:00:00 - smooth\n10:00:00 ready\n")
    (error,) = read_log_file(str(file), 0)["errors"]
    assert error["details"] == ["10:00:00 - smooth"]


def test_sockets_in_the_environment_are_recorded_without_other_values():
    with TemporaryDirectory(dir="/tmp") as directory:  # the path of a socket must be short
        path = f"{directory}/keys"
        environment = {"A": path, "B": "unix:///run/absent.sock", "WEBSOCKET_KEY": "/c2VjcmV0"}
        with (
            socket.create_server(path, family=socket.AF_UNIX),
            subprocess.Popen(
                ["/bin/cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment
            ) as process,
        ):
            # Popen can return before the kernel has set up the environment in /proc.
            os.write(process.stdin.fileno(), b"ready\n")
            process.stdout.readline()
            report = describe_services(services_of(app=process.pid, server=os.getpid()))
    app = report["services"]["app.service"]
    if reason := app["gaps"].get("connections"):
        pytest.skip(reason)
    assert app["named_sockets"] == {generalise(path): "server.service", "/run/absent.sock": ""}
