"""Test the search for sockets and devices whose permissions a boot would reset."""

import os
import stat

import pytest

from blackstart.observe.hoststate.agent.accounts import ProcessCredentials
from blackstart.observe.hoststate.agent.permissions import Permissions
from blackstart.observe.hoststate.model import UnsavedChange
from tests.support.agent.live_host import APP_GID, APP_UID, DIALOUT, DOCKER, LiveHost

APP, SERVER, CLIENT = "app.service", 50, 100
SOCKET, DEVICE, UDEV_RECORD = "/run/api/api.sock", "/dev/ttyUSB0", "/run/udev/data/c188:0"
CREATED, CHANGED = 10, 500
UNUSED = ("", "nothing relies on them")


@pytest.fixture
def host(tmp_path, monkeypatch):
    with LiveHost(tmp_path, monkeypatch) as host:
        yield host


def doubts(host):
    return [(change.owner, change.doubt) for change in host.unsaved_changes()]


def install_socket_unit(host, **properties):
    unit = {"Listen": f"{SOCKET} (Stream)", "SocketMode": "0660", "SocketUser": ""}
    unit |= {"SocketGroup": "docker", "NeedDaemonReload": "no"} | properties
    lines = " ".join(f"'{name}={value}'" for name, value in unit.items())
    host.install("systemctl", f"printf '%s\\n' Id=idle.socket '' {lines}")


def add_socket(host, server="api", *, uid=0, changed=CHANGED):
    """Add a socket that was opened to everyone after its creation."""
    host.start(SERVER, server, uid=uid)
    host.bind_unix(SERVER, SOCKET, 0o666, gid=DOCKER, modified=CREATED, changed=changed)
    install_socket_unit(host)


def add_device(host, mode=0o666, *, path=DEVICE, kind=stat.S_IFCHR, record="", **status):
    status = {"gid": DIALOUT, "modified": CREATED, "changed": CHANGED} | status
    host.set_status(path, kind | mode, device=os.makedev(188, 0), **status)
    if record is not None:
        file = UDEV_RECORD if kind == stat.S_IFCHR else UDEV_RECORD.replace("c188", "b188")
        host.write(file, record)
        host.set_status(file, modified=CREATED)


def start_client(host, path, **options):
    host.start(CLIENT, "app", uid=APP_UID, **options)
    host.open_file(CLIENT, path)


@pytest.mark.parametrize(
    ("permissions", "rights"),
    [
        (Permissions(0o567, APP_UID, DIALOUT), 0o4),
        (Permissions(0o426, 0, DIALOUT), 0o2),
        (Permissions(0o664, 0, 0), 0o4),
        (Permissions(0o660, 0, 0, [("user", APP_UID, 0o6)]), 0o6),
        (Permissions(0o640, 0, 0, [("group", DIALOUT, 0o6)]), 0o4),
        (Permissions(0o660, 0, 0, [("user", DIALOUT, 0o6), ("group", APP_UID, 0o6)]), 0),
    ],
)
def test_rights_follow_from_the_mode_and_the_masked_acl(permissions, rights):
    assert permissions.rights_of(ProcessCredentials(APP_UID, frozenset([DIALOUT]))) == rights


def test_client_of_a_changed_socket_will_lose_its_access(host):
    add_socket(host)
    host.start(CLIENT, "app", uid=APP_UID)
    host.connect_unix(CLIENT, SOCKET, SERVER)
    assert host.unsaved_changes() == [
        UnsavedChange(
            kind="permissions",
            owner=APP,
            path=SOCKET,
            now="0666 root:docker",
            at_boot="0660 root:docker",
            group="docker",
            gid=DOCKER,
            changed_s=CHANGED,
        )
    ]


@pytest.mark.parametrize(("delay_s", "expected"), [(1, []), (1.5, [UNUSED])])
def test_change_right_after_the_creation_is_that_of_the_server(host, delay_s, expected):
    add_socket(host, changed=CREATED + delay_s)
    assert doubts(host) == expected


@pytest.mark.parametrize(
    ("properties", "expected"),
    [
        ({"SocketGroup": ""}, [("0660 root:root", "", "")]),
        ({"SocketMode": "0640"}, [("0640 root:docker", "", "")]),
        ({"SocketUser": "5"}, [("0660 5:docker", "docker", "")]),
        ({"SocketUser": "5", "SocketGroup": ""}, [("", "", "it belongs to the group of its user")]),
        ({"NeedDaemonReload": "yes"}, [("", "docker", "the edit of its socket unit sets them")]),
        ({"SocketUser": "ldap-user"}, []),
        ({"SocketGroup": "ldap-group"}, []),
        ({"ExecStartPost": "{ path=/bin/chmod }"}, []),
    ],
)
def test_socket_unit_declares_the_permissions_at_boot(host, properties, expected):
    add_socket(host)
    install_socket_unit(host, **properties)
    host.start(CLIENT, f"app {SOCKET}", uid=APP_UID)
    changes = host.unsaved_changes()
    assert [(change.at_boot, change.group, change.doubt) for change in changes] == expected


@pytest.mark.parametrize(
    ("server", "group", "doubt"),
    [("dockerd", "docker", ""), ("api", "app", "api.service sets them itself")],
)
def test_permissions_of_a_socket_without_a_unit_are_estimated(host, server, group, doubt):
    add_socket(host, server, uid=5)
    install_socket_unit(host, Listen="/run/other.sock (Stream)")
    host.start(CLIENT, f"app {SOCKET}", uid=APP_UID)
    host.write(f"/proc/{CLIENT}/status", "Uid:\t7\t7\nGid:\t7\t7\nGroups:\nCapEff:\t0\n")
    (change,) = host.unsaved_changes()
    assert (change.owner, change.at_boot, change.group, change.doubt) == (APP, "", group, doubt)


def test_socket_of_systemd_itself_is_ignored(host):
    host.bind_unix(1, "/run/systemd/private", 0o666, changed=CHANGED)
    install_socket_unit(host)
    start_client(host, "/run/systemd/private")
    assert doubts(host) == []


def test_server_does_not_lose_access_to_its_own_socket(host):
    add_socket(host, f"api {SOCKET}", uid=APP_UID)
    assert doubts(host) == [UNUSED]


def test_holder_of_a_changed_device_will_lose_its_access(host):
    add_device(host)
    start_client(host, DEVICE)
    (change,) = host.unsaved_changes()
    assert (change.owner, change.path, change.now) == (APP, DEVICE, "0666 root:dialout")
    assert (change.at_boot, change.group, change.gid, change.doubt) == ("", "dialout", DIALOUT, "")


@pytest.mark.parametrize(
    "options",
    [
        {"groups": [DIALOUT]},
        {"capabilities": 0b10},
        {"unit": "cron.service"},
        {"unit": "session-2.scope"},
    ],
    ids=["group member", "privileged", "cron job", "login"],
)
def test_process_that_keeps_its_access_or_is_no_service_is_not_affected(host, options):
    add_device(host)
    start_client(host, DEVICE, **options)
    assert doubts(host) == [UNUSED]


@pytest.mark.parametrize(
    ("status", "now", "group"),
    [
        ({"uid": APP_UID}, "0660 app:dialout", "dialout"),
        ({"gid": APP_GID}, "0660 root:app", ""),
        ({"acl": [("user", APP_UID, 6)]}, "0660 root:dialout with an ACL", "dialout"),
    ],
    ids=["chown", "chgrp", "setfacl"],
)
def test_changed_owner_or_acl_of_a_device_is_found(host, status, now, group):
    add_device(host, 0o660, **status)
    start_client(host, DEVICE)
    (change,) = host.unsaved_changes()
    assert (change.owner, change.now, change.group) == (APP, now, group)


@pytest.mark.parametrize(
    ("device", "expected"),
    [
        pytest.param({"changed": CREATED + 1.5}, [UNUSED], id="chmod"),
        pytest.param({"changed": CREATED + 1}, [], id="set by udev"),
        pytest.param({"mode": 0o664}, [], id="usual mode"),
        pytest.param({"mode": 0o660, "uid": APP_UID}, [], id="unused chown"),
        pytest.param({"mode": 0o660, "acl": [("owning group", 0, 6)]}, [], id="trivial ACL"),
        pytest.param({"mode": 0o660, "acl": [("user", 5, 6)]}, [UNUSED], id="unused ACL"),
        pytest.param({"path": "/dev/fuse"}, [], id="public"),
        pytest.param({"kind": stat.S_IFREG}, [], id="no device"),
        pytest.param({"kind": stat.S_IFBLK}, [UNUSED], id="chmod of a disk"),
        pytest.param({"kind": stat.S_IFBLK, "modified": CHANGED}, [], id="write to a disk"),
        pytest.param({"modified": CHANGED}, [UNUSED], id="write to a port"),
        pytest.param({"record": "G:uaccess\n", "acl": [("user", 5, 6)]}, [], id="seat"),
        pytest.param({"record": "G:uaccess\n"}, [UNUSED], id="chmod at a seat"),
        pytest.param({"record": None}, [], id="unknown age"),
    ],
)
def test_only_a_later_change_that_opens_a_device_is_reported(host, device, expected):
    add_device(host, **device)
    assert doubts(host) == expected


def test_age_of_a_device_without_a_udev_record_is_its_birth_time(host):
    add_device(host, record=None)
    host.set_birth_time(DEVICE, CREATED)
    assert doubts(host) == [UNUSED]


def test_device_that_is_passed_into_a_system_container_is_ignored(host):
    add_device(host)
    host.mount(DEVICE, "devtmpfs")
    assert doubts(host) == []


@pytest.mark.parametrize(
    ("rule", "edited", "is_pending"),
    [
        ('MODE="0666"', CREATED + 1, True),
        ('MODE="0666"', CREATED, False),
        ("TAG+=a", CHANGED, False),
    ],
)
def test_udev_rule_that_is_newer_than_the_device_may_set_them(host, rule, edited, is_pending):
    file = "/etc/udev/rules.d/99-serial.rules"
    host.write(file, rule)
    host.set_status(file, modified=edited)
    add_device(host)
    start_client(host, DEVICE)
    assert doubts(host) == [(APP, f"{file} sets them" if is_pending else "")]


def test_render_node_may_be_open_to_everyone_by_default(host):
    add_device(host, path="/dev/dri/renderD128")
    start_client(host, "/dev/dri/renderD128")
    assert doubts(host) == [(APP, "udev sets them")]


@pytest.mark.parametrize(
    ("line", "at_boot"),
    [
        (f"c {DEVICE} 0640 - docker - 188:0", ["0640 root:docker"]),
        ("c! /dev/ttyUSB* 0600 5", ["0600 5:root"]),
        (f"c {DEVICE} 0666 root dialout", []),
        (f"z {DEVICE} 0600 root root", []),
        (f"c {DEVICE} - root root", []),
        (f"c {DEVICE} 0600 ldap-user root", []),
        (f"c {DEVICE} 0600 root ldap-group", []),
        ("c /dev/ttyS0 0666 root root\n", [""]),
        (f"# {DEVICE} 0666 root root", [""]),
    ],
)
def test_tmpfiles_line_declares_the_permissions_of_a_device(host, line, at_boot):
    host.write("/etc/tmpfiles.d/serial.conf", f"{line}\n")
    add_device(host)
    start_client(host, DEVICE)
    assert [change.at_boot for change in host.unsaved_changes()] == at_boot


@pytest.mark.parametrize("source", ["argument", "variable", "settings", "script", "link"])
def test_service_that_names_a_device_relies_on_it(host, source):
    add_device(host, record="S:serial/by-id/stick\n")
    host.link("/dev/serial/by-id/stick", DEVICE)
    host.write("/etc/app.conf", f"port: {DEVICE}" * (source == "settings"))
    host.write("/opt/main.py", f"open('{DEVICE}')" * (source == "script"))
    argument = {"argument": DEVICE, "link": "/dev/serial/by-id/stick"}.get(source, "")
    environment = {"STICK": DEVICE} if source == "variable" else {}
    command = f"python3 main.py {argument}"
    host.start(CLIENT, command, unit=APP, uid=APP_UID, cwd="/opt", environment=environment)
    assert doubts(host) == [(APP, "")]


def test_excluded_script_is_not_searched_for_a_device(host):
    add_device(host)
    host.write("/opt/main.py", f"open('{DEVICE}')")
    host.start(CLIENT, "python3 /opt/main.py", unit=APP, uid=APP_UID)
    assert [change.owner for change in host.unsaved_changes(exclude_paths=["/opt"])] == [""]


def test_worker_of_a_privileged_service_certainly_needs_only_what_it_holds(host):
    add_device(host)
    host.start(CLIENT, f"app {DEVICE}")
    host.start(101, f"app {DEVICE}", uid=APP_UID, parent=CLIENT)
    assert doubts(host) == [(APP, "only its privileged processes use it")]
    host.open_file(101, DEVICE)
    assert doubts(host) == [(APP, "")]


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"devices": [DEVICE]}, ("container web", "")),
        ({"volumes": {"/stick": DEVICE}}, ("container web", "")),
        ({"devices": [DEVICE], "user": "root"}, ("container web", "its entry point sets them")),
        ({"volumes": {"/dev": "/dev"}, "command": f"web {DEVICE}"}, ("container web", "")),
        ({"volumes": {"/dev": "/dev"}}, UNUSED),
        ({"volumes": {"/data": "/etc"}, "command": f"web {DEVICE}"}, UNUSED),
    ],
)
def test_container_relies_only_on_a_device_that_it_is_given(host, options, expected):
    add_device(host)
    host.start_container(200, "web", uid=APP_UID, **options)
    assert doubts(host) == [expected]
