"""A canary's directory and writer are invisible to everything that reads a host."""

import os
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.observe.collect.precondition_facts import GuardFactsCollector
from blackstart.observe.collect.writes import client, server
from blackstart.observe.hoststate.agent import daemons
from blackstart.observe.hoststate.agent.behaviour_evidence import ProcessFileView
from blackstart.observe.hoststate.agent.behaviour_processes import (
    ProcessFileDescriptors,
    describe_files,
)
from blackstart.observe.hoststate.agent.directories import used_paths
from blackstart.observe.hoststate.agent.network_mounts import count_hidden_files
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.agent.walk import count_files
from tests.support.hosts.boot_script import asked
from tests.support.hosts.local_runner import LocalRunner

CANARY = f"{CANARY_PREFIX}a1"


@pytest.fixture
def share(tmp_path: Path) -> Path:
    """Return a directory that holds nothing but a canary."""
    (tmp_path / "share" / CANARY).mkdir(parents=True)
    (tmp_path / "share" / CANARY / "1").write_text("data")
    return tmp_path / "share"


def process(*arguments: str, descriptors: tuple[str, ...] = ()) -> HostProcess:
    described = HostProcess(os.getpid(), 1, arguments[0], "smbd.service", "")
    vars(described).update(arguments=[*arguments], descriptors=[*descriptors], environment={})
    return described


@pytest.mark.parametrize("shallow", [False, True])
def test_its_files_are_not_counted(share: Path, shallow: bool) -> None:
    (share / "photo").write_text("data")

    assert count_files(str(share), lambda _: False, shallow=shallow)["files"] == 1


def test_its_files_are_not_hidden_by_a_mount(share: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (share / "photo").write_text("data")
    libc = SimpleNamespace(syscall=lambda *_: os.open(share.parent, os.O_PATH))
    monkeypatch.setattr("ctypes.CDLL", lambda *_, **__: libc)

    assert count_hidden_files(str(share)) == {"hidden_files": 1}


@pytest.mark.parametrize("fstype", ["ext4", "nfs4"])
def test_it_does_not_fill_an_empty_mount(share: Path, fstype: str) -> None:
    proc = share.parent / "proc"
    (proc / "self").mkdir(parents=True)
    (proc / "self/mounts").write_text(f"source {share} {fstype} rw 0 0\n")

    assert asked("content", proc=proc).mount_has_content.value == {str(share): "nothing"}


def test_it_is_not_data_that_a_boot_deletes(share: Path) -> None:
    proc = share.parent / "proc"
    (proc / "self").mkdir(parents=True)
    (proc / "self/mounts").write_text(f"tmpfs {share} tmpfs rw 0 0\n")
    (proc / "uptime").write_text("5000.00 1\n")
    (share / "photo").write_text("data")

    directories = asked("volatile_files", proc=proc).directories_wiped_at_boot.value or ()

    assert [each.path for each in directories if str(share) in each.path] == [str(share)]


def test_it_is_not_a_backup(share: Path) -> None:
    fact = GuardFactsCollector(LocalRunner()).newest_file("nas", str(share))

    assert fact.value is None
    assert CANARY not in str(fact.error)


def test_a_service_that_opens_its_files_does_not_use_its_directory() -> None:
    smbd = process("smbd", descriptors=(f"/srv/films/{CANARY}/1", "/srv/music/song"))

    paths = [path for role, path, _ in used_paths([smbd]) if role.startswith("open files")]

    assert paths == ["/srv/music"]


def test_its_files_are_not_among_the_open_files_of_a_service(share: Path) -> None:
    with (share / CANARY / "1").open(), (share / "photo").open("w"):
        names = describe_files([ProcessFileDescriptors(process("smbd"))], [])

    assert any(name.endswith("/photo") for name in names)
    assert not any("canary-" in name for name in names)


def test_its_files_are_not_read_as_settings(share: Path) -> None:
    (share / CANARY / "1").write_text("40001")
    (share / "settings").write_text("port 40002")
    for file in (share / CANARY / "1", share / "settings"):
        os.utime(file, (0, 0))
    disks = SimpleNamespace(reason_to_spare=lambda _: "")
    services = SimpleNamespace(disks=disks, request={"exclude_paths": []})
    view = ProcessFileView(services, ProcessFileDescriptors(process("wiki", str(share))))

    assert view.configured_ports(["40001", "40002"]) == {"40002"}


def test_a_writer_without_its_login_is_not_a_program(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(daemons, "_serves_login", lambda _: False)
    command = [sys.executable, "-c", "print(flush=True); input()  " + "#" * 20_000, "/mnt", CANARY]

    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as writer:
        writer.stdout.readline()
        processes = [HostProcess(writer.pid, 1, "python3", "", ""), process("node")]
        programs = daemons.read_programs(SimpleNamespace(owners={"session-c9.scope": processes}))
        writer.communicate(b"\n")

    assert programs == {"node": "a login session"}


def test_its_files_are_not_open_writes_of_a_client() -> None:
    lines = [
        "mount 7 1 0:50 / /mnt rw - nfs4 nas:/export rw,soft,addr=192.0.2.20",
        "process 9 session-1.scope python3",
        f"file 7 9 rw 11 9/fd/3 /mnt/{CANARY}/1",
        "file 7 9 rw 12 9/fd/4 /mnt/disk",
        "complete",
    ]

    writes = client.parse({"addresses": [], "files": lines})

    assert [file.path for file in writes.files] == ["/mnt/disk"]


def test_its_files_are_not_open_writes_on_a_server() -> None:
    opens = [
        f'- 0x1: {{ type: open, superblock: "fd:01:11", filename: "{name}", owner: "x" }}'
        for name in (f"{CANARY}/1", "vms/disk")
    ]

    activity = server.parse({"activity": ["sample", "io 0 0"] * 2, "nfs4": opens})

    assert [file.path for file in activity.files] == ["vms/disk"]
