"""The client's script, run on this computer with a local file system in place of a share."""

import mmap
import os
import re
import sqlite3
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from blackstart.linux.mounts import parse_mountinfo
from blackstart.observe.collect.writes import client
from blackstart.observe.collect.writes.contents import identify


def open_files(directory: Path, header_s: float = 30) -> dict[str, tuple[str, str | None]]:
    """Return the holder and content of each file in ``directory`` that is open for writing."""
    mounts = parse_mountinfo(Path("/proc/self/mountinfo").read_text().splitlines())
    above = [mount for mount in reversed(mounts) if directory.is_relative_to(mount.path)]
    kind = max(above, key=lambda mount: len(mount.path)).type
    section = client.sections(kind, f"{directory}/sys", f"{directory}/swaps")[-1]
    # Other processes of this computer are left out, so that their files are not read.
    script = section.line.replace("/proc/[0-9]*", f"/proc/{os.getpid()}")
    script = re.sub(r"(?<=bytes=\$\(timeout -k 1 )\d+", str(header_s), script)
    result = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True)
    files = client.parse({"files": result.stdout.splitlines(), "addresses": ()}).files
    return {
        Path(file.path).name: (file.holder, file.content)
        for file in files
        if Path(file.path).parent == directory
    }


def test_script_finds_descriptors_and_mappings_that_allow_writes(tmp_path: Path) -> None:
    for name in ("mapped.mdb", "golden.img", "scratch"):
        (tmp_path / name).write_bytes(bytes(4096))
    os.mkfifo(tmp_path / "pipe")
    with ExitStack() as stack:
        database = stack.enter_context(closing(sqlite3.connect(tmp_path / "my library")))
        database.execute("create table books (title)")
        modes = {"app.log": "a", "vm.qcow2": "w+", "golden.img": "r", "scratch": "r+"}
        for name, mode in modes.items():
            stack.enter_context((tmp_path / name).open(mode))
        stack.callback(os.close, os.open(tmp_path / "pipe", os.O_RDWR))
        with (tmp_path / "mapped.mdb").open("r+") as file:
            stack.enter_context(mmap.mmap(file.fileno(), 0))
        # mmap keeps a duplicate of the descriptor, which would hide whether mappings are found.
        with (tmp_path / "golden.img").open() as other:
            for link in Path("/proc/self/fd").iterdir():
                if link.resolve().name == "mapped.mdb":
                    os.dup2(other.fileno(), int(link.name))
        files = open_files(tmp_path)
    assert {name: content for name, (_, content) in files.items()} == {
        "my library": "database",
        "mapped.mdb": "database",
        "vm.qcow2": "disk image",
        "app.log": None,
        "scratch": None,
        "pipe": None,
    }
    assert f"(pid {os.getpid()}" in files["my library"][0]


def test_script_finds_swap_files_and_writable_loop_devices(tmp_path: Path) -> None:
    for device, read_only, name in (("loop0", 0, "root fs"), ("loop1", 1, "installer")):
        directory = tmp_path / "sys/block" / device
        (directory / "loop").mkdir(parents=True)
        (directory / "ro").write_text(f"{read_only}\n")
        (directory / "loop/backing_file").write_text(f"{tmp_path}/{name}\n")
    (tmp_path / "swaps").write_text(f"Filename Type Size\n{tmp_path}/more\\040swap file 4092\n")
    assert open_files(tmp_path) == {
        "root fs": ("/dev/loop0", "disk image"),
        "more swap": ("the kernel", "swap file"),
    }


def test_file_on_a_dead_mount_stays_unidentified(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "od").write_text("#!/bin/sh\nexec sleep 60\n")
    (tmp_path / "od").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    with (tmp_path / "state").open("w+"):
        assert open_files(tmp_path, header_s=0.2)["state"][1] == "unidentified file"


def test_incomplete_output_is_an_error() -> None:
    with pytest.raises(ValueError, match="incomplete"):
        client.parse({"files": (), "addresses": ()})


@pytest.mark.parametrize(
    ("path", "program", "is_readable", "expected"),
    [
        ("/n/vm-100-disk-0", "kvm", True, "guest disk"),
        ("/n/console", "qemu-system-x86", False, None),
        ("/n/raspios.img", "wget", False, None),
        ("/n/film.mkv", "transmission-da", True, None),
        ("/n/base/5/1259", "postgres", True, "database"),
        ("/n/postgresql.log", "postgres", False, None),
        ("/n/library-wal", "jellyfin", True, "database"),
        ("/n/state", "app", True, "unidentified file"),
        ("/n/output", "app", False, None),
    ],
)
def test_file_without_a_header_is_identified_by_name_and_program(
    path: str, program: str, is_readable: bool, expected: str | None
) -> None:
    assert identify(path, program, is_readable=is_readable, header=None) == expected
