"""The container engine finds its cgroup in each layout, and cleans up after a crash."""

import pytest

from blackstart.practice.rack import container
from blackstart.practice.rack.errors import RackError, RackMachineError

V1 = "30 25 0:27 / /sys/fs/cgroup/memory rw shared:9 - cgroup cgroup rw,memory\n"
V2 = "31 25 0:26 {} rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"


def find_cgroup(monkeypatch, directory, memberships, mounts):
    (directory / "cgroup").write_text(memberships)
    (directory / "mountinfo").write_text(mounts)
    monkeypatch.setattr(container, "PROCESS", directory)
    return str(container.find_own_cgroup())


@pytest.mark.parametrize(
    ("memberships", "mounts", "expected"),
    [
        ("0::/user.slice/a.scope\n", V2.format("/ /sys/fs/cgroup"), "/user.slice/a.scope"),
        ("4:memory:/b\n0::/\n", V1 + V2.format("/ /sys/fs/cgroup/unified"), "/unified"),
        ("0::/docker/1/job\n", V2.format("/docker/1 /sys/fs/cgroup"), "/job"),
    ],
    ids=["v2", "hybrid", "bind-mounted"],
)
def test_own_cgroup_is_found(monkeypatch, tmp_path, memberships, mounts, expected):
    assert find_cgroup(monkeypatch, tmp_path, memberships, mounts) == f"/sys/fs/cgroup{expected}"


def test_cgroup_v1_alone_is_an_error(monkeypatch, tmp_path):
    with pytest.raises(RackMachineError, match="cgroup v2 is not mounted"):
        find_cgroup(monkeypatch, tmp_path, "4:memory:/b\n0::/\n", V1)


@pytest.fixture
def cgroup(monkeypatch, tmp_path):
    """Return a directory that stands for the cgroup of a container whose controller was killed."""
    directory = tmp_path / "session/blackstart-rack-1"
    (directory / "boot-1/payload/init.scope").mkdir(parents=True)
    monkeypatch.setattr(container, "CGROUP_LINK", tmp_path / "cgroup")
    monkeypatch.setattr(container, "DISK_LINK", tmp_path / "disk")
    container.CGROUP_LINK.symlink_to(directory)
    return directory


def test_release_removes_only_the_containers_cgroups(cgroup):
    container.release()
    assert list(cgroup.parent.iterdir()) == []
    assert not container.CGROUP_LINK.is_symlink()


def test_release_names_a_busy_cgroup_and_can_be_repeated(cgroup, monkeypatch):
    monkeypatch.setattr(container, "RELEASE_TIMEOUT_S", 0.0)
    (cgroup / "boot-1/process").touch()
    with pytest.raises(RackError, match=f"still uses {cgroup}"):
        container.release()
    (cgroup / "boot-1/process").unlink()
    container.release()
    assert not cgroup.exists()
