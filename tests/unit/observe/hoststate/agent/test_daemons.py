"""The state of running daemons, and programs that no unit starts."""

import os
import socket
import subprocess
import sys
import threading
from types import SimpleNamespace

import pytest

from blackstart.observe.hoststate.agent.behaviour_processes import ProcessFileDescriptors
from blackstart.observe.hoststate.agent.daemons import _read_haproxy, _read_unbound, read_programs
from blackstart.observe.hoststate.agent.databases import _read_redis
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import OsVersion, ResourceServedByDaemon
from tests.support.states.host_states import state

STATISTICS = b"# pxname,svname,status\nweb,a,UP\nweb,BACKEND,UP\nredis,BACKEND,DOWN\n\n"


def process(*arguments, pid=-1):
    found = HostProcess(pid, 0, arguments[0], "", "")
    found.__dict__["arguments"] = arguments
    return found


def test_haproxy_backend_is_listed_only_while_it_is_up(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # a socket's path may have only 107 bytes
    (tmp_path / "cfg").write_text("global\n  stats socket /proc/self/cwd/admin mode 660\n")
    received = []

    def serve():
        with server.accept()[0] as client:
            received.append(client.recv(100))
            client.sendall(STATISTICS)

    with socket.socket(socket.AF_UNIX) as server:
        server.bind("admin")
        server.listen()
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        assert _read_haproxy(process("haproxy", "-f", "cfg", pid=os.getpid())) == {
            "the backend web of HAProxy": {"is_backend": True}
        }
        thread.join()
    assert received == [b"show stat\n"]


def test_unbound_zones_are_listed_without_the_root_hints(tmp_path, monkeypatch):
    program = tmp_path / "unbound-control"
    program.write_text("#!/bin/sh\necho 'lab. IN forward 192.0.2.9'; echo '. IN stub prime a.b.'\n")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    assert [*_read_unbound(process("unbound"))] == ["the forward zone lab. of Unbound"]


def test_program_running_in_a_login_session_is_recorded_without_its_arguments():
    session = [process("bash"), process("python3", "/opt/meter.py", "secret")]
    owners = {"session-x1.scope": session, "web.service": [process("nginx")]}
    assert read_programs(SimpleNamespace(owners=owners)) == {"python3 meter.py": "a login session"}


PROGRAM = """
import os, sys, time, tty
if sys.argv[1] in ("prompt", "in a terminal"):
    os.dup2(os.open(sys.argv[2], os.O_RDWR), 0)  # it becomes the controlling terminal
if sys.argv[1] == "prompt":
    tty.setcbreak(0)
os.close(2)
time.sleep(60)
"""


@pytest.mark.parametrize(
    ("kind", "is_recorded"),
    [("prompt", False), ("bridge", False), ("in a terminal", True), ("detached", True)],
)
def test_program_of_a_login_is_recorded_unless_it_serves_that_login(kind, is_recorded):
    terminal = os.openpty()
    command = [sys.executable, "-ISc", PROGRAM, kind, os.ttyname(terminal[1])]
    streams = subprocess.PIPE if kind == "bridge" else subprocess.DEVNULL
    with subprocess.Popen(
        command, stdin=streams, stdout=streams, stderr=subprocess.PIPE, start_new_session=True
    ) as running:
        try:
            assert running.stderr.read() == b""
            owners = {"session-x1.scope": [HostProcess(running.pid, 1, "meter", "", "")]}
            assert bool(read_programs(SimpleNamespace(owners=owners))) is is_recorded
        finally:
            running.kill()
            for descriptor in terminal:
                os.close(descriptor)


@pytest.mark.parametrize(
    ("daemon_s", "job_s", "is_recorded"),
    [(5000, 30, False), (5000, 4999, True), (10**6, 10**5, True), (30, 5000, True)],
    ids=["scheduled", "@reboot", "running for a day", "older than cron"],
)
def test_program_of_cron_is_recorded_unless_it_is_a_scheduled_job(
    monkeypatch, daemon_s, job_s, is_recorded
):
    ages = {-1: daemon_s, -2: job_s}
    monkeypatch.setattr(ProcessFileDescriptors, "age_s", property(lambda holder: ages[holder.pid]))
    names = ("cron", "cron", "restic")
    jobs = [HostProcess(-number - 1, -number, name, "", "") for number, name in enumerate(names)]
    assert bool(read_programs(SimpleNamespace(owners={"cron.service": jobs}))) is is_recorded


def test_program_from_a_login_session_that_is_gone_after_a_reboot_is_only_a_warning():
    before = state(system=OsVersion(kernel="6", boot_id="a"), programs={"meter": "a login session"})
    changes = compare(before, state(system=OsVersion(kernel="6", boot_id="b"), programs={}))
    assert changes.lost == ()
    assert "meter was started by a login session" in changes.warnings[0].text


@pytest.mark.parametrize(("is_backend", "text"), [(True, "web is down"), (False, "web is missing")])
def test_object_that_a_daemon_no_longer_lists_is_reported_as_down_if_a_backend_else_as_missing(
    is_backend, text
):
    before = state(
        daemons={"web": ResourceServedByDaemon(owner="a.service", is_backend=is_backend)}
    )
    assert text in compare(before, state(daemons={})).lost[0].text


@pytest.mark.parametrize(("replicas", "read_only"), [(0, True), (1, False)])
def test_redis_counts_as_read_only_when_it_has_too_few_replicas_to_accept_writes(
    replicas, read_only
):
    info = f"role:master\r\nmin_slaves_good_slaves:{replicas}\r\n".encode()

    def serve():
        with server.accept()[0] as client:
            for reply in (b"$%d\r\n%s\r\n" % (len(info), info), b"*0\r\n"):
                client.recv(100)
                client.sendall(reply)

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=serve, daemon=True).start()
        redis = process("redis-server", f"127.0.0.1:{server.getsockname()[1]}", pid=os.getpid())
        assert _read_redis(redis, "127.0.0.1")["read_only"] is read_only
