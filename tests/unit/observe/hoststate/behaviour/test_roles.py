"""The roles of a service's processes, and its pending scripts, read from real processes."""

import os
import re
import signal
import socket
import subprocess
import sys
import time
from contextlib import contextmanager

import pytest

from blackstart.observe.hoststate.agent import behaviour_upcoming
from blackstart.observe.hoststate.agent.behaviour import describe_services
from blackstart.observe.hoststate.agent.processes import HostProcess
from tests.support.hosts.process_services import services_of

SERVICE = """
import os, socket, sys, time
listener = socket.create_server(("127.0.0.1", 0))
os.set_inheritable(listener.fileno(), sys.argv[1] == "leak")
if sys.argv[1] in ("client", "server"):
    client = socket.create_connection(listener.getsockname())
if os.fork():
    time.sleep(60)
if sys.argv[1] in ("client", "server"):
    os.set_inheritable(listener.accept()[0].detach(), True)
elif sys.argv[1] == "passed":
    os.dup2(listener.fileno(), 20)
if sys.argv[1] in ("client", "server"):
    own = socket.create_server("admin.4711" if sys.argv[1] == "client" else "api", family=1)
    os.set_inheritable(own.detach(), True)
elif sys.argv[1] in ("recorder", "viewer"):
    camera = socket.create_connection(("127.0.0.1", int(sys.argv[2])))
    camera.recv(100)
    os.set_inheritable(camera.detach(), True)
    if sys.argv[1] == "recorder":
        os.set_inheritable(os.open("film.mkv", os.O_WRONLY | os.O_CREAT), True)
os.execvp("sh", ["sh", "-c", "echo $$; read -r line"])
"""


@contextmanager
def running(kind, directory):
    """Run a service with one child, and yield the report of it."""
    with socket.create_server(("127.0.0.1", 0)) as camera:
        camera.settimeout(60)
        command = [sys.executable, "-ISc", SERVICE, kind, str(camera.getsockname()[1])]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
        with subprocess.Popen(command, cwd=directory, start_new_session=True, **pipes) as main:
            try:
                stream = camera.accept()[0] if kind in ("recorder", "viewer") else socket.socket()
                with stream:
                    if kind in ("recorder", "viewer"):
                        stream.sendall(b"frame")
                    child = int(main.stdout.readline())
                    if kind in ("recorder", "viewer"):
                        stream.sendall(b"frame")
                    services = services_of(app=main.pid)
                    services.owners["app.service"].append(
                        HostProcess(child, main.pid, "sh", "", "")
                    )
                    yield describe_services(services)
            finally:
                os.killpg(main.pid, signal.SIGKILL)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("kind", "role"),
    [
        ("client", "on demand"),
        ("passed", "on demand"),
        ("server", None),
        ("leak", None),
        ("recorder", "worker"),
        ("viewer", None),
    ],
)
def test_role_of_a_child_follows_from_its_sockets_and_files(kind, role, tmp_path, monkeypatch):
    # The test's directory counts as scratch space.
    monkeypatch.setattr(
        "blackstart.observe.hoststate.agent.behaviour_roles.SCRATCH", re.compile("^$")
    )
    with running(kind, tmp_path) as report:
        app = report["services"]["app.service"]
    if reason := app["gaps"].get("connections"):
        pytest.skip(reason)
    assert [program.get("role") for program in app["processes"].values()] == [None, role]


@pytest.mark.parametrize(("kind", "scripts"), [("script", ["app.service"]), ("passed", [])])
def test_shell_in_a_service_counts_as_a_pending_script_unless_it_listens(kind, scripts, tmp_path):
    with running(kind, tmp_path) as report:
        if reason := report["services"]["app.service"]["gaps"].get("connections"):
            pytest.skip(reason)
        assert report["upcoming"]["scripts"] == scripts


@pytest.mark.parametrize(
    ("crontab", "minutes"),
    [
        ("*/5 * * * * root a", 4),
        ("5-55/10 * * * * root a\n0,3 12 * * * root b", 2),
        ("@hourly root a", 59),
        ("# * * * * * root a\n@reboot root a\n30 3 * * * root a\nMAILTO=a b c", 60),
        ("~ * * * * root a\n1~5 * * * * root a", 1),
    ],
)
def test_time_until_the_next_cron_job(crontab, minutes, tmp_path, monkeypatch):
    (tmp_path / "crontab").write_text(f"{crontab}\n")
    monkeypatch.setattr(behaviour_upcoming, "SYSTEM_CRONTABS", (f"{tmp_path}/*",))
    monkeypatch.setattr(behaviour_upcoming, "USER_CRONTABS", ())
    now = time.mktime((2030, 1, 1, 12, 1, 10, 0, 0, -1))
    assert behaviour_upcoming.next_cron_job_s(now) == pytest.approx(minutes * 60, abs=10)
