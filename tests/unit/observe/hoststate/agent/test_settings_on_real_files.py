"""The agent finds data directories in a service's settings."""

import pytest

from blackstart.linux.mounts import parse_mountinfo
from blackstart.observe.hoststate.agent import settings
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.agent.processes import HostProcess

FOLDERS = """<configuration>
<folder id="a" label="Letters" path="~/In &amp; Out/"></folder>
<folder id="b" label="Photos" path="/srv/photos"></folder>
<defaults><folder id="" label="" path="/srv"></folder></defaults>
</configuration>"""


def configured(home, file, text, *arguments):
    (home / file).parent.mkdir(parents=True)
    (home / file).write_text(text)
    process = HostProcess(1, 0, "example", "example@user.service", "")
    vars(process).update(arguments=["example", *arguments], environment={"HOME": str(home)})
    return settings.configured_paths(process, FilesystemDeviceIndex({}, ["250:1"]))


@pytest.fixture(autouse=True)
def mounts(monkeypatch):
    table = parse_mountinfo(["1 0 8:1 / / rw - ext4 /dev/sda1 rw"])
    monkeypatch.setattr(settings, "mounts_of", lambda _: table)
    return table


@pytest.mark.parametrize("place", [".config", ".local/state"])
def test_shared_folders_are_found_in_the_users_configuration(tmp_path, place):
    assert configured(tmp_path, f"{place}/example/config.xml", FOLDERS) == {
        "folder a": f"{tmp_path}/In & Out",
        "folder b": "/srv/photos",
    }


def test_download_directory_is_read_from_a_settings_file_under_the_config_dir_argument(tmp_path):
    text = '{\n"download-dir": "/srv/new",\n"rpc-url": "/rpc/"\n}'
    paths = configured(tmp_path, "own/settings.json", text, f"--config-dir={tmp_path}/own")
    assert paths == {"download-dir": "/srv/new"}


def test_every_directory_of_a_repeated_configuration_key_is_found(tmp_path):
    paths = configured(tmp_path, ".config/example/a.conf", "media_dir=/srv/a\nmedia_dir=/srv/b\n")
    assert sorted(paths.values()) == ["/srv/a", "/srv/b"]


@pytest.mark.parametrize(("device", "kind"), [("0:9", "nfs"), ("0:9", "autofs"), ("250:1", "xfs")])
def test_config_files_on_nfs_autofs_or_a_possibly_spun_down_disk_are_not_read(
    tmp_path, mounts, device, kind
):
    mounts += parse_mountinfo([f"2 1 {device} / {tmp_path} rw - {kind} source rw"])
    assert configured(tmp_path, ".config/example/config.xml", FOLDERS) == {}
