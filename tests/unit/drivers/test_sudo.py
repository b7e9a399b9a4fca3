"""Input reaches the command whatever sudo reads with the password. A script stands in for sudo."""

import os
import subprocess

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.sudo import SudoRefused, SudoSession

SUDO = """\
[ "$1" != -n ] || {{ echo '{asks}' >&2; exit 1; }}
case " $* " in *' -p '*) exit 1 ;; esac  # as sudo-rs before 0.2.5
printf 'Password: ' >&2
{reads} >/dev/null 2>&1
while [ "$1" != -- ]; do shift; done
shift
exec "$@"
"""


def run_through_sudo(directory, reads, command, stdin, asks="sudo: a password is required"):
    for name, text in {"id": "echo 1000", "sudo": SUDO.format(reads=reads, asks=asks)}.items():
        (directory / name).write_text(f"#!/bin/sh\n{text}\n")
        (directory / name).chmod(0o755)

    def run(line, timeout_s, text):
        # A file, unlike a pipe, always fills the reader's buffer.
        (directory / "input").write_text(text or "")
        done = subprocess.run(
            ["sh", "-c", f"exec <{directory}/input; {line}"],
            env={"PATH": f"{directory}:{os.defpath}"},
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
        )
        return CommandResult(done.returncode, done.stdout, done.stderr)

    return SudoSession("secret").run(run, "nas", command, 60, stdin)


@pytest.mark.parametrize("stdin", ["", "a\nb", "line\n" * 5000], ids=["empty", "short", "long"])
@pytest.mark.parametrize(
    "reads", ["read -r line", "dd bs=8192 count=1", ":"], ids=["line", "buffer", "nothing"]
)
def test_command_gets_exactly_its_input(tmp_path, reads, stdin):
    assert run_through_sudo(tmp_path, reads, "cat", stdin) == CommandResult(0, stdin, "")


def test_command_does_not_run_when_sudo_consumes_its_input(tmp_path):
    with pytest.raises(SudoRefused, match="consumed the input"):
        run_through_sudo(tmp_path, "cat", f"touch {tmp_path}/ran; sh -s", "echo ran\n")
    assert not (tmp_path / "ran").exists()


def test_old_sudo_rs_gets_the_password(tmp_path):
    reads = f'read -r line; echo "$line" >{tmp_path}/sent; :'
    result = run_through_sudo(tmp_path, reads, "cat", "a", "sudo-rs: interaction required")
    assert (result, (tmp_path / "sent").read_text()) == (CommandResult(0, "a", ""), "secret\n")
