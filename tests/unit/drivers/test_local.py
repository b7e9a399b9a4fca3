"""Commands on this machine itself have the bounds and errors of those over ssh."""

import time
from pathlib import Path

import pytest

from blackstart.drivers.local import LocalCommandRunner
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.errors import TimedOut, Unreachable

HERE = LocalCommandRunner({"nas"}, SshRunner({}))


def test_a_command_gets_its_input_and_gives_all_that_it_says() -> None:
    done = HERE.run("nas", "cat; echo no >&2; exit 3", timeout_s=10, stdin="a\nb")
    assert (done.exit_code, done.stdout, done.stderr) == (3, "a\nb", "no\n")


@pytest.mark.extended
def test_a_command_that_hangs_ends_with_its_processes(tmp_path: Path) -> None:
    began = time.monotonic()
    with pytest.raises(TimedOut, match="nas: the command timed out after 1 s") as late:
        HERE.run("nas", f"echo begun; sleep 3; touch {tmp_path}/on", timeout_s=1)
    assert late.value.stdout == "begun\n"
    time.sleep(max(0.0, 4 - (time.monotonic() - began)))
    assert not (tmp_path / "on").exists()


def test_another_host_is_asked_over_ssh() -> None:
    with pytest.raises(Unreachable, match="pi: the inventory declares no ssh access to this host"):
        HERE.run("pi", "true", timeout_s=1)
