"""Where a command's JSON goes: a file at once or not at all, and no device is replaced by one."""

import os
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from blackstart.ui.output import STDOUT, console, write_atomically


def test_atomic_write_replaces_the_file_and_leaves_no_temporary_file(tmp_path: Path) -> None:
    file = tmp_path / "out.json"
    file.write_text("old")
    write_atomically("new\n", file)
    assert file.read_text() == "new\n"
    assert [it.name for it in tmp_path.iterdir()] == ["out.json"]


def test_atomic_write_preserves_a_symlink(tmp_path: Path) -> None:
    link = tmp_path / "latest.json"
    link.symlink_to("out.json")
    write_atomically("new\n", link)
    assert link.is_symlink()
    assert (tmp_path / "out.json").read_text() == "new\n"


def test_atomic_write_writes_into_a_fifo_without_replacing_it(tmp_path: Path) -> None:
    """As ``/dev/stdout`` and ``/dev/null`` are, which root could replace."""
    pipe, read = tmp_path / "pipe", []
    os.mkfifo(pipe)
    reader = threading.Thread(target=lambda: read.append(pipe.read_text()), daemon=True)
    reader.start()
    write_atomically("new\n", pipe)
    if not pipe.is_fifo():
        pytest.fail("the pipe was replaced by a file")
    reader.join(5)
    assert read == ["new\n"]


def test_human_output_goes_to_stderr_when_json_goes_to_stdout(
    capsys: pytest.CaptureFixture[str],
) -> None:
    console(STDOUT).print("for a person")
    write_atomically("{}\n", STDOUT)
    assert capsys.readouterr() == ("{}\n", "for a person\n")


def test_human_output_goes_to_stdout_by_default(capsys: pytest.CaptureFixture[str]) -> None:
    console(None).print("for a person")
    assert capsys.readouterr() == ("for a person\n", "")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("name", ["-", "/dev/stdout", "/dev/fd/1"])
def test_json_to_redirected_stdout_appends_to_the_file(tmp_path: Path, name: str) -> None:
    """``--json /dev/stdout >>history`` must neither replace that file nor cut it."""
    history = tmp_path / "history"
    history.write_text("before\n")
    words = "console(to).print('for a person'); write_atomically('new', to)"
    code = f"from blackstart.ui.output import *; to = Path({name!r}); {words}"
    with history.open("a") as file:
        subprocess.run(
            [sys.executable, "-c", code], stdout=file, stderr=subprocess.DEVNULL, check=True
        )
    assert history.read_text() == "before\nnew"


def test_failed_atomic_write_keeps_the_old_file(tmp_path: Path) -> None:
    file = tmp_path / "out.json"
    file.write_text("old")
    with pytest.raises(UnicodeEncodeError):
        write_atomically("\ud800", file)
    assert file.read_text() == "old"
    assert [it.name for it in tmp_path.iterdir()] == ["out.json"]


def test_atomic_write_preserves_the_file_mode(tmp_path: Path) -> None:
    file = tmp_path / "out.json"
    file.write_text("old")
    file.chmod(0o600)
    write_atomically("new\n", file)
    assert file.read_text() == "new\n"
    assert file.stat().st_mode & 0o777 == 0o600
