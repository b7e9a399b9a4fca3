"""The canary's writer on this computer's file system."""

import ast
import errno
import os
import signal
import stat
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.drills.safety.open_canaries import CanaryLocation
from blackstart.drills.workloads import canary, canary_writer
from blackstart.drills.workloads.canary import CanaryClient
from blackstart.drills.workloads.canary_writer import CanaryDirectory
from blackstart.errors import InventoryError, Rejected, Unreachable
from blackstart.loader.inventory import load
from tests.support.drills.workloads import local_stream
from tests.support.hosts.local_runner import LocalRunner
from tests.support.sites.inventories import small_site

KEYS = [f"blackstart-abc-{number}" for number in range(4)]
NAME = ".blackstart-canary-data-0"


def client_for(path, **inventory):
    site = SimpleNamespace(
        inventory=small_site(**inventory), runner=LocalRunner(), stream=local_stream
    )
    location = CanaryLocation(name="data", host="a1", path=str(path), directory=NAME)
    return closing(CanaryClient(site, location))


@pytest.fixture
def client(tmp_path):
    with client_for(tmp_path) as client:
        client.locate()
        yield client


@pytest.fixture
def workload(client):
    workload = client.workload(0)
    for key in KEYS:
        workload.write(key)
    return workload


@pytest.fixture
def request_of(tmp_path):
    """Return a function that sends a request to a writer in this process."""
    directory = CanaryDirectory(str(tmp_path), NAME)
    file_system = " ".join(directory.respond("locate").split()[1:3])
    return lambda operation, key="": directory.respond(f"{operation} {file_system} {key}".strip())


def test_missing_empty_and_corrupt_files_are_lost(tmp_path, workload):
    assert workload.read(KEYS) == KEYS
    (tmp_path / NAME / KEYS[0]).unlink()
    (tmp_path / NAME / KEYS[1]).write_bytes(b"")
    (tmp_path / NAME / KEYS[2]).write_bytes((tmp_path / NAME / KEYS[3]).read_bytes())
    assert workload.read(KEYS) == KEYS[3:]


def test_lost_directory_is_a_loss_and_is_created_again(tmp_path, workload):
    (tmp_path / NAME).rename(tmp_path / "gone")
    assert workload.read(KEYS) == []
    workload.write(KEYS[0])
    assert workload.read(KEYS) == KEYS[:1]


def test_removal_leaves_nothing_and_no_write_follows(tmp_path, client, workload):
    for number in range(2 * canary_writer.FILES_PER_REMOVAL):
        (tmp_path / NAME / f"blackstart-earlier-{number}").touch()
    client.remove()
    with pytest.raises(Rejected):
        workload.write(KEYS[0])
    assert not [*tmp_path.iterdir()]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("umask", [0o000, 0o027, 0o077])
def test_everyone_can_read_and_only_the_owner_can_write(tmp_path, umask):
    previous = os.umask(umask)
    try:
        with client_for(tmp_path) as client:
            client.locate()
            client.workload(0).write(KEYS[0])
    finally:
        os.umask(previous)
    paths = (tmp_path / NAME, tmp_path / NAME / KEYS[0])
    assert [stat.S_IMODE(path.stat().st_mode) & 0o777 for path in paths] == [0o755, 0o644]


def test_directory_that_was_moved_into_place_stays_private(tmp_path, client):
    (tmp_path / NAME).mkdir(0o700)
    client.workload(0).write(KEYS[0])
    assert not (tmp_path / NAME).stat().st_mode & 0o077


def test_removal_keeps_other_files(tmp_path, client, workload):
    (tmp_path / NAME / "photo.jpg").touch()
    with pytest.raises(Rejected, match="not empty"):
        client.remove()
    assert os.listdir(tmp_path / NAME) == ["photo.jpg"]  # noqa: PTH208


def test_symbolic_link_is_not_followed(tmp_path, client):
    (tmp_path / "photos").mkdir()
    (tmp_path / "photos" / KEYS[0]).touch()
    (tmp_path / NAME).symlink_to("photos")
    with pytest.raises(Rejected):
        client.workload(0).write(KEYS[1])
    with pytest.raises(Rejected):
        client.remove()
    assert [path.name for path in (tmp_path / "photos").iterdir()] == KEYS[:1]


def test_nothing_is_written_after_an_unmount(tmp_path, client):
    client.location = client.location.model_copy(update={"file_system": f"{tmp_path} nfs"})
    with pytest.raises(Rejected, match="is not mounted"):
        client.workload(0).write(KEYS[0])
    assert not [*tmp_path.iterdir()]


def test_declared_share_must_be_mounted_at_the_start():
    mount = {"host": "a1", "path": "/usr/lib", "server": "a2", "export": "/export"}
    with (
        client_for("/usr/lib", mounts={"share": mount}) as client,
        pytest.raises(Rejected, match="/usr/lib is not mounted"),
    ):
        client.locate()


def test_fstab_entry_must_be_mounted_at_the_start(tmp_path, monkeypatch):
    read_lines = canary_writer.read_lines
    fstab = ["# a comment", f"nas:/backups {tmp_path}/ nfs nofail 0 0"]
    monkeypatch.setattr(os.path, "exists", lambda path: True)
    monkeypatch.setattr(
        canary_writer, "read_lines", lambda path: fstab if "fstab" in path else read_lines(path)
    )
    assert "is not mounted" in CanaryDirectory(str(tmp_path), NAME).respond("locate")


def test_write_flushes_the_file_and_both_directories(request_of, monkeypatch):
    flushed = []
    monkeypatch.setattr(os, "fsync", lambda file: flushed.append(os.fstat(file).st_mode))
    assert request_of("write", KEYS[0]) == "ok "
    assert [*map(stat.S_ISDIR, flushed)] == [True, False, True]


@pytest.mark.parametrize("has_direct_io", [True, False])
def test_read_bypasses_the_cache(request_of, monkeypatch, has_direct_io):
    request_of("write", KEYS[0])
    transfer_once, attempts, advice = canary_writer.transfer_once, [], []

    def transfer(directory, key, flags):
        attempts.append(bool(flags & os.O_DIRECT))
        if attempts[-1] and not has_direct_io:
            raise OSError(errno.EINVAL, "")
        return transfer_once(directory, key, flags & ~os.O_DIRECT)

    monkeypatch.setattr(canary_writer, "transfer_once", transfer)
    monkeypatch.setattr(os, "posix_fadvise", lambda *arguments: advice.append(arguments[-1]))
    assert request_of("read", KEYS[0]) == f"ok {KEYS[0]}"
    assert attempts == [True] if has_direct_io else attempts == [True, False]
    assert advice == [os.POSIX_FADV_DONTNEED]


def test_failed_automount_is_not_triggered_again_at_once(request_of, monkeypatch):
    opened = []

    def fail(path, flags):
        opened.append(path)
        raise OSError(errno.ENODEV, "No such device")

    with monkeypatch.context() as patch:
        patch.setattr(os, "open", fail)
        responses = [request_of("write", key) for key in KEYS]
    assert all(response.startswith("error") for response in responses)
    assert len(opened) == 1


@pytest.mark.extended
def test_blocked_write_is_killed_and_the_writer_continues(tmp_path, monkeypatch):
    monkeypatch.setattr(canary, "WRITE_TIMEOUT_S", 1.0)
    (tmp_path / NAME).mkdir()
    os.mkfifo(tmp_path / NAME / KEYS[0])  # opening it blocks, like a hard mount
    with client_for(tmp_path) as client:
        client.locate()
        with pytest.raises(Rejected, match="no response within"):
            client.workload(0).write(KEYS[0])
        (tmp_path / NAME / KEYS[0]).unlink()
        client.remove()
    assert not [*tmp_path.iterdir()]


def test_writer_holds_nothing_and_ends_with_its_controller(tmp_path, client, workload):
    process = client._channel.process
    (worker,) = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
    for pid in (process.pid, worker):
        links = [Path(f"/proc/{pid}/cwd"), *Path(f"/proc/{pid}/fd").iterdir()]
        assert not any(link.readlink().is_relative_to(tmp_path) for link in links)
    client.close()
    assert process.returncode == 0


def test_writer_is_started_again_after_its_host_has_ended_it(client, workload):
    client._channel.process.send_signal(signal.SIGKILL)
    with pytest.raises(Unreachable):
        workload.read(KEYS)
    assert workload.read(KEYS) == KEYS


def test_writer_has_the_syntax_of_python_3_6():
    assert ast.parse(Path(canary_writer.__file__).read_text(), feature_version=(3, 6))


@pytest.mark.parametrize(
    ("entry", "error"),
    [
        ("{host: nas, path: /srv, max_data_loss: 1h}", "from 0s to 10m"),
        ("{host: nsa, path: /srv}", "neither a node nor a guest"),
        ("{host: closed, path: /srv}", "has `ssh: none`"),
        ("{host: nas, path: /etc/pve}", "name a data directory"),
        ("{host: nas, path: /srv/../etc}", "canaries.data.path|inventory.yaml:6"),
    ],
)
def test_invalid_entry_is_rejected(tmp_path, entry, error):
    nodes = "  nas: {address: 192.0.2.1}\n  closed: {address: 192.0.2.2, ssh: none}"
    file = tmp_path / "inventory.yaml"
    file.write_text(f"site: lab\ndomain: lab.test\nnodes:\n{nodes}\ncanaries: {{data: {entry}}}\n")
    with pytest.raises(InventoryError, match=error):
        load(file)
