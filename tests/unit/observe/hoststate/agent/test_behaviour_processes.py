"""Test the description of a service's processes and open files."""

import os

import pytest

from blackstart.observe.hoststate.agent import behaviour_processes
from blackstart.observe.hoststate.agent.behaviour_processes import generalise
from blackstart.observe.hoststate.behaviour.model import OpenFile, RunningProgram
from tests.support.agent.live_host import APP_GID, APP_UID, DIALOUT, STARTED, LiveHost

APP = "app.service"


@pytest.fixture
def host(tmp_path, monkeypatch):
    with LiveHost(tmp_path, monkeypatch) as host:
        yield host


@pytest.mark.parametrize(
    ("command", "name"),
    [
        ("/usr/sbin/php-fpm8.2 pool.conf", "php-fpm"),
        ("/usr/bin/python3.11 -u /opt/worker2.py --fast", "python worker*.py"),
        ("sh -c secret", "sh"),
        ("node token=secret main.js", "node"),
        (["/usr/bin/app (deleted)"], "app"),
        ("/opt/2048", "2048"),
    ],
)
def test_program_is_named_without_versions_and_arguments(host, command, name):
    host.start(100, command, unit=APP)
    assert [*host.service().processes] == [name]


def test_busybox_applet_is_named_after_its_process(host):
    host.start(100, "httpd", unit=APP)
    host.link("/proc/100/exe", "/bin/busybox")
    assert [*host.service().processes] == ["httpd"]


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("/var/log/app-2027-01-15.log", "/var/log/app*.log"),
        ("/run/php/php8.2-fpm.sock", "/run/php/php*.*-fpm.sock"),
        ("/tmp/aB3dE5gH7jK9mN1pQ3sT/db", "/tmp/*/db"),
        ("/opt/zigbee2mqtt/data", "/opt/zigbee2mqtt/data"),
        ("/srv/caf\udce9", "/srv/caf?"),
    ],
)
def test_variable_parts_of_a_path_are_replaced(path, expected):
    assert generalise(path) == expected


def test_program_has_its_oldest_process_and_the_accounts_of_all(host):
    host.start(101, "app", groups=[DIALOUT])
    host.start(100, "app", uid=APP_UID, groups=[DIALOUT, 77], started=STARTED + 1)
    host.start(102, "helper", unit=APP, uid=61184, started=STARTED + 30)
    accounts = {"root": {}, "app": {"app": APP_GID, "dialout": DIALOUT, "77": 77}}
    assert host.service().processes == {
        "app": RunningProgram(id=101, accounts=accounts),
        "helper": RunningProgram(id=102, delay_s=30, accounts={"dynamic": {"app": APP_GID}}),
    }


def test_accounts_in_a_container_do_not_get_the_names_of_the_host(host):
    host.start_container(200, "web", uid=APP_UID, groups=[0])
    accounts = host.service("container web").processes["web"].accounts
    assert accounts == {str(APP_UID): {str(APP_GID): APP_GID, "root": 0}}


def test_open_file_has_its_mode_lock_and_file_system(host):
    host.mount("/mnt/share", "nfs4", number=31)
    host.start(100, "app")
    host.open_file(100, "/srv/app.db", os.O_RDWR, info="lock:\t1: POSIX ADVISORY WRITE\n")
    host.bind(100, 80)
    host.open_file(100, "/mnt/share/film", os.O_CLOEXEC, mount=31)
    host.open_file(100, "/dev/ttyS", os.O_WRONLY | os.O_APPEND, mount=99)
    common = {"holder": "app", "first_listener": 4}
    assert host.service().files == {
        "/srv/app.db": OpenFile(descriptor=3, mode="write", is_locked=True, **common),
        "/mnt/share/film": OpenFile(descriptor=5, is_remote=True, **common),
        "/dev/ttyS": OpenFile(descriptor=6, kind="device", mode="append", **common),
    }


def test_numbered_files_are_counted_once_each(host):
    host.start(100, "app")
    for number in (1, 2, 2, 3):
        host.open_file(100, f"/srv/part{number}")
    assert {name: file.count for name, file in host.service().files.items()} == {"/srv/part*": 3}


def test_pseudo_files_deleted_files_and_the_terminal_are_ignored(host):
    host.start(100, "app")
    for path in ("pipe:[5]", "/dev/null", "/proc/stat", "/tmp/upload (deleted)", "/srv/data"):
        host.open_file(100, path)
    host.open_file(100, "/dev/pts/0", number=2)
    host.link("/proc/100/fd/20", "/srv/closed-meanwhile")
    assert [*host.service().files] == ["/srv/data"]


def test_terminal_that_a_service_has_opened_itself_is_a_device(host):
    host.start(100, "app")
    host.open_file(100, "/dev/pts/0", number=3)
    assert host.service().files["/dev/pts/*"].kind == "device"


def test_number_of_files_is_limited(host, monkeypatch):
    monkeypatch.setattr(behaviour_processes, "MOST_FILES", 2)
    host.start(100, "app")
    for name in "xyz":
        host.open_file(100, f"/srv/{name}")
    assert len(host.service().files) == 2


@pytest.mark.parametrize(
    ("kind", "mount", "beneath"), [("ext4", 20, "/srv"), ("ext4", 30, ""), ("autofs", 20, "")]
)
def test_file_that_was_opened_before_a_mount_lies_beneath_it(host, kind, mount, beneath):
    host.mount("/srv", kind, number=30)
    host.start(100, "app")
    host.open_file(100, "/srv/app.db", mount=mount)
    assert host.service().files["/srv/app.db"].beneath == beneath


def test_inotify_watches_are_reported_by_file_system(host):
    host.mount("/mnt/share", "nfs4", device="0:51")
    host.mount("/mnt/media", device="8:17")
    host.mount("/mnt/other", device="8:33")
    host.mount("/sys", "sysfs", device="0:22")
    host.start(100, "app")
    devices = (51, 8 << 20 | 17, 22, 99)
    info = "".join(f"inotify wd:1 ino:2 sdev:{device:x} mask:100\n" for device in devices)
    host.open_file(100, "anon_inode:inotify", info=info)
    assert host.service().files == {
        "/mnt/share/": OpenFile(kind="watch", holder="app", is_remote=True),
        "/mnt/media/": OpenFile(kind="watch", holder="app"),
    }
