"""A supervised program reaches no server but DNS, and can open logs on a read-only file system."""

import select
import shlex
import socket
import subprocess
import sys

import pytest

from blackstart.observe.collect.host import syscall_supervisor
from blackstart.observe.collect.host.syscall_supervisor import BLOCKED
from tests.support.common.privileges import need_namespaces, need_syscall_supervisor

SUPERVISOR = (sys.executable, "-IS", syscall_supervisor.__file__)
PYTHON = (sys.executable, "-IS", "-c")
STREAM, DATAGRAM = socket.SOCK_STREAM, socket.SOCK_DGRAM

pytestmark = pytest.mark.usefixtures("directory")


@pytest.fixture
def directory(tmp_path, monkeypatch):
    need_syscall_supervisor()
    monkeypatch.chdir(tmp_path)  # a socket's path may have only 107 bytes
    return tmp_path


def supervise(code, *, network="dns", prefix=()):
    command = [*prefix, *SUPERVISOR, network, *PYTHON, f"import os, socket\n{code}"]
    return subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("kind", "request_code"),
    [
        (STREAM, "client.connect(address)"),
        (STREAM, "os.wait() if os.fork() else client.connect(address)"),
        (DATAGRAM, "client.sendto(b'x', address)"),
        (DATAGRAM, "client.sendmsg([b'x'], [], 0, address)"),
        (DATAGRAM, "client.connect(address); client.send(b'x')"),
        (DATAGRAM, "client.connect(address); os.dup2(client.fileno(), 1); os.write(1, b'x')"),
    ],
)
@pytest.mark.parametrize("place", [("127.0.0.1", 0), "server", ""], ids=["ip", "path", "abstract"])
def test_a_request_is_not_sent_and_is_reported(kind, request_code, place):
    family = socket.AF_UNIX if isinstance(place, str) else socket.AF_INET
    with socket.socket(family, kind) as server:
        server.bind(place)
        if kind == STREAM:
            server.listen()
        address = server.getsockname()
        client = f"client, address = socket.socket({family:d}, {kind:d}), {address!r}"
        result = supervise(f"{client}\ntry: {request_code}\nexcept OSError: pass")
        assert select.select([server], [], [], 0)[0] == []
    assert result.returncode == BLOCKED
    name = f"127.0.0.1 port {address[1]}" if family == socket.AF_INET else place or "@"
    assert result.stderr.splitlines()[-1].startswith(f"it sends a request to {name}")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "code",
    [
        "socket.getaddrinfo(None, 22, flags=socket.AI_PASSIVE)",
        "socket.socket(type=socket.SOCK_DGRAM).connect(('127.0.0.1', 9))",
        "assert socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).connect_ex('/dev/log')",
        "left, right = socket.socketpair(); left.send(b'x'); right.recv(1)",
    ],
)
def test_what_libraries_do_on_their_own_does_not_hide_the_result(code):
    result = supervise(f"{code}; print('rejected'); raise SystemExit(7)")
    assert (result.returncode, result.stdout) == (7, "rejected\n")


def test_a_program_cannot_take_over_the_udp_port_of_its_daemon():
    with socket.socket(type=DATAGRAM) as server:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.bind(("127.0.0.1", 0))
        result = supervise(
            "rival = socket.socket(type=socket.SOCK_DGRAM)\n"
            "rival.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)\n"
            f"rival.bind({server.getsockname()})"
        )
    assert "already in use" in result.stderr


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(("network", "output"), [("dns", "b'query'\n"), ("none", "")])
def test_dns_is_reachable_if_it_is_allowed(network, output):
    need_namespaces("net")
    server = (
        "import socket, subprocess, sys\n"
        "subprocess.run(['ip', 'link', 'set', 'lo', 'up'], check=True)\n"
        "server = socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)\n"
        "server.bind(('127.0.0.11', 53)); subprocess.run(sys.argv[1:]); print(server.recv(9))"
    )
    client = (
        "client = socket.socket(type=socket.SOCK_DGRAM)\n"
        "client.connect(('127.0.0.11', 53)); client.send(b'query')"
    )
    result = supervise(client, network=network, prefix=("unshare", "--net", *PYTHON, server))
    assert result.stdout == output
    assert "sends a request" not in result.stderr


def test_no_child_outlives_the_program():
    """The output is read to its end, which a surviving child would delay beyond the timeout."""
    assert supervise("os.system('sleep 60 &')").returncode == 0


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("path", "mode", "error"),
    [
        ("old.log", "a", ""),
        ("new.log", "a", ""),
        ("deleted/new.log", "a", "No such file"),
        ("old.log", "w", "Read-only"),
        ("old.log", "r+", "Read-only"),
    ],
)
def test_only_a_missing_directory_keeps_a_log_from_being_opened(directory, path, mode, error):
    need_namespaces("mount")
    (directory / "old.log").write_text("old")
    place = shlex.quote(str(directory))
    prefix = ("unshare", "--mount", "sh", "-c", f'mount -o bind,ro {place} {place}; "$@"', "sh")
    result = supervise(f"open('{directory}/{path}', '{mode}').write('new')", prefix=prefix)
    assert bool(result.returncode) == bool(error)
    assert error in result.stderr
    assert [file.read_text() for file in directory.iterdir()] == ["old"]
