"""The shortcut for ldd(1) lists the same libraries as ldd, and never runs the program."""

import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from blackstart.drivers.sections import ShellScriptFile
from blackstart.observe.collect.host import services

LDD = Path("/usr/bin/ldd")
SCRIPT = ShellScriptFile(services.__file__)("ldd")
LOADERS = "".join(re.findall(r"(?m)^RTLDLIST=(.*)", LDD.read_text("latin-1")))


def output(*command):
    """Return what a command prints, without the addresses that differ between runs."""
    text = subprocess.getoutput(f"{shlex.join(map(str, command))} </dev/null")
    return re.sub(r" \(0x\w+\)", "", text)


def program(directory, old=b"", new=b""):
    """Copy a real program, with one string replaced."""
    path = directory / "my program"
    path.write_bytes(Path(shutil.which("sh")).read_bytes().replace(old, new))
    path.chmod(0o755)
    return path


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (b"", b"", "libc.so.6 => /"),
        (b"libc.so.6", b"libq.so.6", "libq.so.6 => not found"),
        (b"GLIBC_2.", b"GLIBC_9.", "not found (required by"),
        (b"\x7fELF", b"text", "not a dynamic executable"),
    ],
)
@pytest.mark.parametrize("loaders", [LOADERS, "", '"/nonexistent /bin/false"'])
def test_output_equals_that_of_ldd(tmp_path, old, new, expected, loaders):
    path = program(tmp_path, old, new)
    listed = output("sh", "-c", SCRIPT, "sh", path, loaders)
    assert expected in listed
    assert listed == output(LDD, path)


def test_ldd_is_not_needed_and_the_program_does_not_run():
    script = SCRIPT.replace(str(LDD), "/nonexistent")
    listed = output("sh", "-c", script, "sh", shutil.which("uname"), LOADERS)
    assert "libc.so.6 => /" in listed
    assert "Linux" not in listed.splitlines()
