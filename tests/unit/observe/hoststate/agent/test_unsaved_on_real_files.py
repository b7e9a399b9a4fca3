"""The agent finds what running services rely on, and a boot resets."""

import os
import socket
import subprocess
import tempfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.observe.hoststate.agent import permissions, unsaved
from blackstart.observe.hoststate.agent.accounts import ProcessCredentials
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.subjects.unsaved_changes import parse_unsaved_changes

SOCKET_UNIT = {"SocketMode": "0660", "SocketUser": "", "SocketGroup": "4998"}


def host_with_container(**fields):
    container = {"volumes": {}, "devices": [], "starts_as_root": False} | fields
    container |= {"one_off": False, "engine": "docker", "pid": os.getpid()}
    process = HostProcess(os.getpid(), 0, "web", "", "")
    return SimpleNamespace(
        owners={"init.scope": [process], "container web": [process]},
        containers={"web": container},
        container_of={"container web": container}.get,
        disks=FilesystemDeviceIndex({}, []),
    )


@pytest.mark.parametrize(
    ("groups", "unit", "starts_as_root", "expected"),
    [
        ((), {}, False, [("container web", False)]),
        ((), {}, True, [("container web", True)]),
        ((), {"NeedDaemonReload": "yes"}, False, [("container web", True)]),
        ((4998,), {}, False, [("", True)]),
        ((), {"SocketMode": "0666"}, False, []),
        ((), {"ExecStartPost": "{ path=/bin/chmod }"}, False, []),
    ],
)
def test_chmod_of_a_socket_is_compared_with_its_unit(
    monkeypatch, groups, unit, starts_as_root, expected
):
    with tempfile.TemporaryDirectory(dir="/tmp") as short, socket.socket(socket.AF_UNIX) as server:
        server.bind(path := f"{short}/api")
        os.utime(path, (1, 1))
        Path(path).chmod(0o666)
        shown = {path: SOCKET_UNIT | {"NeedDaemonReload": "no"} | unit}
        account = ProcessCredentials(4000, frozenset(groups))
        monkeypatch.setattr(permissions, "DEVICES", ())
        monkeypatch.setattr(permissions, "local_listeners", lambda _: {path: "init.scope"})
        monkeypatch.setattr(permissions, "_socket_units", lambda: shown)
        monkeypatch.setattr(permissions, "credentials_of", lambda _: account)
        services = host_with_container(volumes={"/api": path}, starts_as_root=starts_as_root)
        changes = permissions.find_changed_permissions(services, {})
        assert [(change["owner"], bool(change["doubt"])) for change in changes] == expected


def test_device_of_a_container_is_missing_only_if_the_host_lacks_it():
    services = host_with_container(devices=["/dev/null", "/dev/no-such-stick"])
    paths = [change["path"] for change in unsaved._find_missing_sources(services)]
    assert paths == ["/dev/no-such-stick"]


@pytest.mark.parametrize(
    "report",
    [{}, {"unsaved": {"failed": "timed out"}}, {"errors": {"unsaved": "the reader failed"}}],
)
def test_changes_that_were_not_read_are_unknown(report):
    assert not parse_unsaved_changes(report).known


@pytest.mark.parametrize(
    ("how", "mode", "starts_as_root", "is_reported"),
    [
        ("a", 0o644, False, True),
        ("a", 0o666, False, False),
        ("r", 0o644, False, False),
        ("a", 0o644, True, False),
    ],
)
def test_open_file_that_its_user_may_no_longer_write(
    monkeypatch, how, mode, starts_as_root, is_reported
):
    monkeypatch.setattr(unsaved, "credentials_of", lambda _: ProcessCredentials(4000, frozenset()))
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        (path := Path(directory, "wal")).touch()
        path.chmod(mode)
        with (
            path.open(how) as file,
            subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[file.fileno()]) as holder,
        ):
            services = host_with_container(starts_as_root=starts_as_root, user="")
            services.owners["container web"] = [HostProcess(holder.pid, 0, "web", "", "")]
            changes = [*unsaved._find_unwritable_files(services)]
    assert [change["path"] for change in changes] == [str(path)] * is_reported
