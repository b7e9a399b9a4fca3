"""The state of running daemons, and programs that no unit starts."""

import os
import socket
import threading
from types import SimpleNamespace

from blackstart.hoststate.agent.daemons import _read_haproxy, _read_unbound, read_programs
from blackstart.hoststate.agent.processes import Process
from blackstart.hoststate.compare import compare
from blackstart.hoststate.model import System
from tests.unit.hoststate.states import state

STATISTICS = b"# pxname,svname,status\nweb,a,UP\nweb,BACKEND,UP\nredis,BACKEND,DOWN\n\n"


def process(*arguments):
    found = Process(os.getpid(), 0, arguments[0], "", "")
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
        assert [*_read_haproxy(process("haproxy", "-f", "cfg"))] == ["the backend web of HAProxy"]
        thread.join()
    assert received == [b"show stat\n"]


def test_unbound_zones_are_listed_without_the_root_hints(tmp_path, monkeypatch):
    program = tmp_path / "unbound-control"
    program.write_text("#!/bin/sh\necho 'lab. IN forward 192.0.2.9'; echo '. IN stub prime a.b.'\n")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    assert [*_read_unbound(process("unbound"))] == ["the forward zone lab. of Unbound"]


def test_program_in_a_login_session_is_named_without_its_arguments():
    session = [process("bash"), process("htop"), process("python3", "/opt/meter.py", "secret")]
    owners = {"session-x1.scope": session, "web.service": [process("nginx")]}
    assert read_programs(SimpleNamespace(owners=owners)) == {"python3 meter.py": "a login session"}


def test_program_that_a_reboot_ends_is_a_warning():
    before = state(system=System(kernel="6", boot_id="a"), programs={"meter": "a login session"})
    changes = compare(before, state(system=System(kernel="6", boot_id="b"), programs={}))
    assert changes.lost == ()
    assert "meter was started by a login session" in changes.warnings[0].text
