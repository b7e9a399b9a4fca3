"""The permissions of Unix sockets."""

import os
import re
import socket
import struct
import tempfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.observe.hoststate.agent import sockets
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import InstalledPackageState, UnixSocket, UnsavedChange
from tests.support.states.behaviour_states import host
from tests.support.states.host_states import state


def open_to(*clients, **more):
    return state(sockets={"/run/a.sock": UnixSocket(owner="a.service", clients=clients)}, **more)


def test_listening_socket_is_read_with_its_service_and_mode(monkeypatch):
    monkeypatch.setattr(sockets, "_PRIVATE", re.compile("/run/user/"))
    with tempfile.TemporaryDirectory(dir="/tmp") as short, socket.socket(socket.AF_UNIX) as server:
        server.bind(path := f"{short}/api")
        server.listen()
        owners = {"api.service": [HostProcess(os.getpid(), 0, "api", "api.service", "")]}
        services = SimpleNamespace(
            owners=owners, disks=FilesystemDeviceIndex({}, []), timeout_s=30, failures={}
        )
        Path(path).chmod(0o666)
        assert sockets.read_sockets(services)[path] == {
            "owner": "api.service",
            "clients": ["everyone"],
            "gid": Path(path).stat().st_gid,
        }
        Path(path).chmod(0o444)
        assert sockets.read_sockets(services)[path]["clients"] == []


@pytest.mark.parametrize(
    ("mode", "clients"), [(0o660, ["group 4002", "user 4001"]), (0o640, []), (0o666, ["everyone"])]
)
def test_socket_acl_entries_are_limited_by_the_acl_mask(monkeypatch, mode, clients):
    entries = [(1, 6, 0), (2, 6, 4001), (2, 6, 61500), (4, 4, 0), (8, 6, 4002), (16, 6, 0)]
    acl = b"\2\0\0\0" + b"".join(struct.pack("<HHI", *it) for it in entries)
    status = SimpleNamespace(st_mode=mode, st_uid=0, st_gid=4003)
    with monkeypatch.context() as patch:
        patch.setattr(os, "stat", lambda _: status)
        patch.setattr(os, "getxattr", lambda *_: acl)
        found = sockets.clients_of("/run/a.sock")
    assert found == clients


@pytest.mark.parametrize("was", ["everyone", "user www-data"])
def test_unix_socket_that_a_client_can_no_longer_access_is_a_regression(was):
    (loss,) = compare(open_to(was), open_to("group docker")).lost
    assert loss.text == f"the socket /run/a.sock was open to {was}, and now only to group docker"
    assert loss.owner == ""  # the server still works


@pytest.mark.parametrize(("scripts", "is_final"), [([], True), (["rc-local.service"], False)])
def test_socket_that_a_boot_has_closed_names_its_client_and_the_group(scripts, is_final):
    def socket_of(*clients):
        return {"/run/a.sock": UnixSocket(owner="a.service", clients=clients, gid=998)}

    change = UnsavedChange(kind="permissions", owner="container web", path="/run/a.sock")
    before = host({}, sockets=socket_of("everyone"), unsaved_changes=(change,))
    upcoming = {"upcoming": {"next_job_s": 3600, "scripts": scripts}}
    after = host({}, "second", more=upcoming, sockets=socket_of("group docker"))
    (loss,) = compare(before, after).lost
    assert (loss.owner, loss.final) == ("container web", is_final)
    assert "--group-add 998" in loss.fix


@pytest.mark.parametrize("now", [("everyone",), ("group a", "group b")])
def test_wider_socket_permissions_are_not_a_regression(now):
    assert compare(open_to("group a"), open_to(*now)).lost == ()


def test_socket_that_becomes_root_only_after_an_upgrade_is_a_warning_not_a_regression():
    old, new = (InstalledPackageState(versions={"a": it}) for it in "12")
    changes = compare(open_to("everyone", packages=old), open_to(packages=new))
    assert changes.lost == ()
    assert changes.warnings[0].text.endswith("now only to root")


@pytest.mark.parametrize("clients", [(), ("group docker",)])
def test_restricted_socket_with_unchanged_permissions_is_not_a_regression(clients):
    assert compare(open_to(*clients), open_to(*clients)).lost == ()


def test_restricted_socket_is_a_regression_if_packages_and_other_sockets_are_unchanged():
    public, private = (UnixSocket(owner="a.service", clients=own) for own in (("everyone",), ()))
    before, after = (
        state(
            sockets={"/run/a": public, "/run/b": second},
            packages=InstalledPackageState(versions={"a": "1"}),
        )
        for second in (public, private)
    )
    assert [loss.subject for loss in compare(before, after).lost] == ["/run/b"]
