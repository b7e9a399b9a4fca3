"""The agent finds data directories in the settings of a system service."""

import pytest

from blackstart.observe.hoststate.agent import settings
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from tests.support.agent.fake_host import ROOT_MOUNT


@pytest.fixture(autouse=True)
def _clear_cached_listings():
    settings._list_directory.cache_clear()
    yield
    settings._list_directory.cache_clear()


def configured_paths(host, command="wiki", **environment):
    process = host.start(20, command, unit="wiki@main.service", environment=environment)
    return settings.configured_paths(process, FilesystemDeviceIndex({}, []))


@pytest.mark.parametrize("file", ["/etc/wiki.conf", "/etc/wiki/main.toml", "/opt/site/app.yaml"])
def test_settings_are_read_from_etc_and_the_command_line(host, file):
    host.write(file, 'data_dir = "/srv/wiki/"\nlog_dir = /var/log/wiki\n')
    host.write("/etc/wikipedia.conf", "storage = /srv/other\n")
    host.write("/etc/wiki/.hidden.conf", "storage = /srv/other\n")
    assert configured_paths(host, "wiki --file=/opt/site/app.yaml") == {"data_dir": "/srv/wiki"}


def test_last_value_of_a_repeated_system_setting_keeps_the_plain_name(host):
    host.write("/etc/wiki.conf", "media = /srv/a\nmedia = /srv/b\nmedia = /srv/b\n")
    assert configured_paths(host) == {"media /srv/a": "/srv/a", "media": "/srv/b"}


def test_users_setting_does_not_replace_the_systems(host):
    host.write("/etc/wiki.conf", "media = /srv/a\n")
    host.write("/home/ann/.config/wiki/config.ini", "media = /srv/a\nmedia = /srv/b\n")
    assert configured_paths(host, HOME="/home/ann") == {"media": "/srv/a", "media /srv/b": "/srv/b"}


@pytest.mark.parametrize("variable", ["XDG_CONFIG_HOME", "XDG_STATE_HOME"])
def test_xdg_variables_move_the_users_settings(host, variable):
    host.write("/var/lib/xdg/wiki/config.ini", "media = /srv/a\n")
    assert configured_paths(host, **{variable: "/var/lib/xdg"}) == {"media": "/srv/a"}


def test_at_most_four_settings_of_four_files_are_read(host):
    for file in "abcde":
        lines = (f"data_{file}{number} = /srv/{file}\n" for number in range(5))
        host.write(f"/etc/wiki/{file}.conf", "".join(lines))
    names = [f"data_{file}{number}" for file in "abcd" for number in range(4)]
    assert [*configured_paths(host, "wiki /etc/wiki/a.conf")] == names


@pytest.mark.parametrize(("kind", "paths"), [("ext4", {"media": "/srv/a"}), ("nfs4", {})])
def test_link_to_a_network_mount_is_not_followed(host, kind, paths):
    host.write("/proc/1/mountinfo", f"{ROOT_MOUNT}21 20 0:9 / /mnt rw - {kind} source rw\n")
    host.write("/mnt/wiki.conf", "media = /srv/a\n")
    host.link("/etc/wiki.conf", "/mnt/wiki.conf")
    assert configured_paths(host) == paths


def test_settings_are_read_from_a_root_file_system_on_nfs(host):
    host.write("/proc/1/mountinfo", "20 1 0:9 / / rw - nfs4 nas:/root rw\n")
    host.write("/etc/wiki.conf", "media = /srv/a\n")
    assert configured_paths(host) == {"media": "/srv/a"}
