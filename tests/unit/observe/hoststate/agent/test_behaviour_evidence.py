"""Test the search of a service's files for its version, ports, devices and name servers."""

import stat

import pytest

from blackstart.observe.hoststate.agent.behaviour_evidence import ProcessFileView
from blackstart.observe.hoststate.agent.behaviour_processes import ProcessFileDescriptors
from tests.support.agent.live_host import APP_UID, DIALOUT, STARTED, LiveHost


@pytest.fixture
def host(tmp_path, monkeypatch):
    with LiveHost(tmp_path, monkeypatch) as host:
        yield host


def view_of(host, command="app", *, exclude_paths=(), **options):
    process = host.start(100, command, **options)
    services = host.services(exclude_paths=exclude_paths)
    return ProcessFileView(services, ProcessFileDescriptors(process))


def test_remote_idle_and_excluded_paths_are_not_read(host):
    host.mount("/mnt/share", "nfs4")
    host.mount("/mnt/auto", "autofs")
    view = view_of(host, exclude_paths=["/srv/private"])
    paths = ("/mnt/share/a", "/mnt/auto/a", "/srv/private/a", "/mnt/shared", "/srv/private2")
    assert [*filter(view.may_read, paths)] == ["/mnt/shared", "/srv/private2"]


@pytest.mark.parametrize("path", ["/usr/bin/python3", "/opt/app/main.py"])
def test_version_changes_with_the_size_or_time_of_the_program_or_script(host, path):
    host.start(100, "/usr/bin/python3 main.py", unit="app.service", cwd="/opt/app")
    host.write(path, "old")
    versions = [host.service().version, host.service().version]
    host.write(path, "longer")
    versions.append(host.service().version)
    host.set_status(path, modified=STARTED)
    versions.append(host.service().version)
    assert versions[0] == versions[1]
    assert len({*versions}) == 3


def test_version_ignores_a_script_that_was_replaced_after_the_start(host):
    view = view_of(host, "python3 /opt/main.py")
    without_script = view.version()
    host.set_status("/opt/main.py", changed=STARTED + 1)
    assert view.version() == without_script
    host.set_status("/opt/main.py", changed=STARTED + 0.5)
    assert view.version() != without_script


def test_kernel_files_are_not_read_as_settings(host):
    host.write("/sys/class/value", "45000")
    assert "45000" not in view_of(host, "app --path=/sys").settings()


@pytest.mark.parametrize(
    ("command", "environment", "is_configured"),
    [
        ("app --listen=:45000", {}, True),
        ("app", {"HTTP_PORT": "45000"}, True),
        ("app", {"TIMEOUT": "45000"}, False),
        ("app 145000 1.45000 45000s", {}, False),
    ],
)
def test_port_may_be_configured_by_an_argument_or_variable(
    host, command, environment, is_configured
):
    view = view_of(host, command, environment=environment)
    assert view.configured_ports(["45000"]) == ({"45000"} if is_configured else set())


@pytest.mark.parametrize(
    ("path", "is_read"),
    [
        ("/opt/settings.ini", True),
        ("/etc/app/conf.d/ports", True),
        ("/etc/web.conf", True),
        ("/etc/default/app", True),
        ("/etc/other.conf", False),
        ("/usr/bin/app", False),
    ],
)
def test_settings_come_from_the_arguments_and_the_usual_places(host, path, is_read):
    host.write(path, "port 45000\n")
    view = view_of(host, "/usr/bin/app / --config=/opt/settings.ini", unit="web@main.service")
    assert ("45000" in view.settings()) is is_read


@pytest.mark.parametrize(
    ("size", "modified", "is_read"),
    [((1 << 17) - 1, STARTED, True), (1 << 17, STARTED, False), (10, STARTED + 0.1, False)],
)
def test_large_or_recent_file_is_no_setting(host, size, modified, is_read):
    host.write("/etc/app.conf", "45000".ljust(size, "x"))
    host.set_status("/etc/app.conf", modified=modified)
    assert ("45000" in view_of(host).settings()) is is_read


def test_link_to_settings_is_followed_unless_it_leads_to_a_share(host):
    host.mount("/mnt/share", "nfs4")
    for name, target, port in (("a", "/mnt/share/ports", 45001), ("b", "/opt/ports", 45002)):
        host.write(target, f"port {port}\n")
        host.link(f"/etc/app/{name}", target)
    host.link("/etc/app/loop", "/etc/app")
    assert view_of(host).configured_ports(["45001", "45002"]) == {"45002"}


@pytest.mark.parametrize(
    ("mode", "status", "is_usable"),
    [
        (0o600, {"uid": APP_UID}, True),
        (0o466, {"uid": APP_UID}, False),
        (0o060, {"gid": DIALOUT}, True),
        (0o646, {"gid": DIALOUT}, False),
        (0o006, {}, True),
        (0o662, {}, False),
        (0o660, {"acl": [("user", APP_UID, 6)]}, True),
    ],
)
def test_device_is_usable_with_read_and_write_permission(host, mode, status, is_usable):
    host.set_status("/dev/video0", stat.S_IFCHR | mode, **status)
    host.write("/dev/video1")
    view = view_of(host, "app /dev/video0 /dev/video1 /dev/video2")
    assert view.configured_devices(APP_UID, [DIALOUT]) == {"/dev/video0": is_usable}


@pytest.mark.parametrize(
    ("content", "expected"),
    [("nameserver 192.0.2.1\n", True), ("search lan\n", False), (None, None)],
)
def test_name_server_of_a_container_comes_from_its_own_resolv_conf(host, content, expected):
    host.write("/etc/resolv.conf", "nameserver 192.0.2.53\n")
    host.start_container(200, "web")
    if content:
        host.write("/proc/200/root/etc/resolv.conf", content)
    assert host.service("container web").has_name_server is expected


@pytest.mark.parametrize(
    ("mode", "uid", "gid", "is_reserved"),
    [
        (0o640, 0, DIALOUT, True),
        (0o664, 0, DIALOUT, True),
        (0o610, 0, DIALOUT, True),
        (0o644, 0, DIALOUT, False),
        (0o660, APP_UID, DIALOUT, False),
        (0o660, 0, 0, False),
    ],
)
def test_path_is_reserved_if_only_the_group_gives_the_user_a_right(
    host, mode, uid, gid, is_reserved
):
    host.set_status("/srv/media/films", mode, uid=uid, gid=gid)
    path = view_of(host).reserved_for(DIALOUT, APP_UID, [])
    assert path == ("/srv/media/films" if is_reserved else "")
