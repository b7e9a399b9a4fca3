"""Test the search for directories, groups, mount sources and links that a boot would lose."""

import os
import stat

import pytest

from blackstart.observe.hoststate.agent.unsaved import INVOCATIONS, read_unsaved_changes
from blackstart.observe.hoststate.model import UnsavedChange
from tests.support.agent.live_host import APP_GID, APP_UID, DIALOUT, DOCKER, STARTED, LiveHost

APP, WEB = "app.service", "container web"
DEVICE, LINK, UDEV_RECORD = "/dev/ttyUSB0", "/dev/zigbee", "/run/udev/data/c188:0"


@pytest.fixture
def host(tmp_path, monkeypatch):
    with LiveHost(tmp_path, monkeypatch) as host:
        yield host


def start_service(host, unit=APP, **options):
    host.start(100, "app", unit=unit, **options)
    host.set_status(INVOCATIONS + unit, modified=STARTED)


def start_group_member(host, *, edited=STARTED + 1, groups=(DIALOUT,), **properties):
    """Start a service with groups of which its user is not a member."""
    start_service(host, uid=APP_UID, groups=groups)
    host.set_status("/etc/group", modified=edited)
    unit = {"Id": APP, "User": "app", "Group": "", "SupplementaryGroups": ""} | properties
    host.install("systemctl", "\n".join(f"echo '{name}={value}'" for name, value in unit.items()))


def start_with_volume(host, source="/srv/web", *, kind="ext4", device="8:1", **options):
    host.start_container(200, "web", volumes={"/data": source}, **options)
    host.mount("/data", kind, pid=200, device=device)
    host.write("/proc/200/root/data/index.html")


def add_link(host, record="S:serial/by-id/stick\n", *, path=LINK, target=DEVICE):
    host.set_status(target, stat.S_IFCHR | 0o660, gid=DIALOUT, device=os.makedev(188, 0))
    host.link(path, target)
    host.set_status(path, modified=500)
    if record:
        host.write(UDEV_RECORD, record)


def test_changes_are_unavailable_without_root(host, monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: APP_UID)
    assert read_unsaved_changes(host.services(), {}) == {
        "unavailable": "reading them requires root"
    }


def test_changes_are_read_even_if_the_behaviour_was_not(host):
    assert read_unsaved_changes(host.services(), {"failed": "timed out"}) == {"changes": []}


@pytest.mark.parametrize("path", ["/run/app/api.sock", "/var/run/app/api.sock", "/run/app/app.pid"])
def test_runtime_directory_that_predates_its_service_is_reported(host, path):
    start_service(host)
    if path.endswith(".pid"):
        host.write(path, "100\n")
    else:
        host.bind_unix(100, path)
    host.set_birth_time("/run/app", 500)
    change = UnsavedChange(kind="directory", owner=APP, path="/run/app", changed_s=500)
    assert host.unsaved_changes() == [change]


@pytest.mark.parametrize(
    ("unit", "pid", "born", "is_reported"),
    [
        pytest.param(APP, 100, STARTED - 0.03, True, id="just before the start"),
        pytest.param(APP, 100, STARTED - 0.01, False, id="created by systemd"),
        pytest.param(APP, 100, None, False, id="no birth time"),
        pytest.param(APP, 77, 500, False, id="stale PID file"),
        pytest.param("cron.service", 100, 500, False, id="cron job"),
        pytest.param("run-1.scope", 100, 500, False, id="scope"),
    ],
)
def test_runtime_directory_must_be_older_than_a_service(host, unit, pid, born, is_reported):
    start_service(host, unit)
    host.write("/run/app/app.pid", f"{pid}\n")
    if born:
        host.set_birth_time("/run/app", born)
    assert [change.path for change in host.unsaved_changes()] == ["/run/app"] * is_reported


@pytest.mark.parametrize(
    ("mode", "status", "is_needed"),
    [
        (0o660, {"gid": DIALOUT}, True),
        (0o661, {"gid": DIALOUT}, True),
        (0o664, {"gid": DIALOUT}, False),
        (0o660, {"gid": DOCKER}, False),
        (0o660, {"gid": DIALOUT, "uid": APP_UID}, False),
    ],
)
def test_group_that_the_user_has_left_is_needed_for_an_open_device(host, mode, status, is_needed):
    start_group_member(host)
    host.set_status(DEVICE, stat.S_IFCHR | mode, **status)
    host.open_file(100, "/dev/unplugged")
    host.open_file(100, DEVICE)
    use = {"path": DEVICE} if is_needed else {"doubt": "it does not need that group"}
    assert host.unsaved_changes() == [
        UnsavedChange(kind="group", owner=APP, group="dialout", **use)
    ]


@pytest.mark.parametrize(
    ("options", "lost"),
    [
        ({}, ["dialout", "docker"]),
        ({"Group": "dialout"}, ["docker"]),
        ({"SupplementaryGroups": f"ldap-group {DOCKER}"}, ["dialout"]),
        ({"User": ""}, []),
        ({"edited": STARTED}, []),
    ],
)
def test_group_is_kept_if_the_unit_grants_it_or_nothing_was_edited(host, options, lost):
    start_group_member(host, groups=[DOCKER, DIALOUT], **options)
    assert [change.group for change in host.unsaved_changes()] == lost


def test_group_of_which_the_user_is_still_a_member_is_kept(host, monkeypatch):
    monkeypatch.setattr(os, "getgrouplist", lambda *_: [APP_GID, DIALOUT])
    start_group_member(host)
    assert host.unsaved_changes() == []


def test_missing_source_of_a_volume_is_doubtful_if_the_volume_is_empty(host):
    start_with_volume(host)
    assert host.unsaved_changes() == [UnsavedChange(kind="source", owner=WEB, path="/srv/web")]
    host.path("/proc/200/root/data/index.html").unlink()
    assert [change.doubt for change in host.unsaved_changes()] == ["an empty directory will do"]


@pytest.mark.parametrize(
    "options",
    [
        pytest.param({"source": "/etc/passwd"}, id="exists"),
        pytest.param({"source": "/run/web"}, id="not on a disk"),
        pytest.param({"source": "/mnt/share/web"}, id="on a share"),
        pytest.param({"source": "/mnt/auto/web"}, id="on an idle automount"),
        pytest.param({"kind": "nfs4"}, id="network volume"),
        pytest.param({"device": "0:77"}, id="volume plugin"),
        pytest.param({"auto_remove": True}, id="one-off container"),
    ],
)
def test_source_that_exists_or_cannot_be_checked_is_not_reported(host, options):
    host.mount("/mnt/share", "nfs4")
    host.mount("/mnt/auto", "autofs")
    start_with_volume(host, **options)
    assert host.unsaved_changes() == []


@pytest.mark.parametrize(
    ("engine", "paths"), [("podman", [DEVICE, "/srv/web"]), ("kubernetes", [])]
)
def test_sources_are_checked_for_podman_but_not_for_pods(host, engine, paths):
    start_with_volume(host, devices=[DEVICE])
    services = host.services()
    services.containers["web"]["engine"] = engine
    assert [change["path"] for change in read_unsaved_changes(services, {})["changes"]] == paths


@pytest.mark.parametrize(
    ("owner", "options"),
    [
        (APP, {"command": f"app --port={LINK}"}),
        (APP, {"command": "app", "environment": {"STICK": LINK}}),
        (WEB, {"devices": [LINK]}),
        (WEB, {"volumes": {"/stick": LINK}}),
    ],
)
def test_device_link_that_udev_has_not_made_is_reported(host, owner, options):
    add_link(host)
    if owner == APP:
        host.start(100, **options)
    else:
        host.start_container(200, "web", **options)
    change = UnsavedChange(kind="link", owner=owner, path=LINK, changed_s=500)
    assert host.unsaved_changes() == [change]


@pytest.mark.parametrize(
    ("link", "argument", "unit"),
    [
        pytest.param({"record": "S:zigbee\n"}, LINK, APP, id="made by udev"),
        pytest.param({"target": "/dev/pts/3"}, LINK, APP, id="pseudo-terminal"),
        pytest.param({"path": "/dev/stdout"}, "/dev/stdout", APP, id="standard stream"),
        pytest.param({}, DEVICE, APP, id="no link"),
        pytest.param({}, "/dev/unplugged", APP, id="missing"),
        pytest.param({}, LINK, "cron.service", id="cron job"),
        pytest.param({}, LINK, "run-1.scope", id="scope"),
    ],
)
def test_other_paths_in_dev_are_not_reported(host, link, argument, unit):
    add_link(host, **link)
    host.start(100, f"app {argument}", unit=unit)
    assert host.unsaved_changes() == []


def test_link_to_a_device_that_udev_does_not_know_may_come_from_a_program(host):
    add_link(host, record="")
    host.start(100, f"app {LINK}")
    assert [change.doubt for change in host.unsaved_changes()] == ["a program creates it"]


def test_udev_rule_that_is_newer_than_the_device_may_create_the_link(host):
    rules = "/etc/udev/rules.d/99-zigbee.rules"
    host.write(rules, 'SYMLINK+="zigbee"\n')
    host.set_status(rules, modified=400)
    add_link(host)
    host.start(100, f"app {LINK}")
    assert [change.doubt for change in host.unsaved_changes()] == [f"{rules} creates it"]


def test_all_links_in_the_arguments_of_the_main_process_are_checked(host):
    add_link(host, "S:by-udev\n")
    host.link("/dev/by-udev", DEVICE)
    host.start(100, f"app /dev/by-udev {DEVICE} {LINK}")
    host.start(101, "worker", unit=APP, parent=100)
    assert [change.path for change in host.unsaved_changes()] == [LINK]
