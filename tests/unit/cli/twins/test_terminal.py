"""A real terminal that the checks, a twin and its passphrase prompt share."""

import os
import pty
import subprocess
import sys
import termios
import threading
from contextlib import contextmanager

import pytest

from tests.support.common.terminal import read_all
from tests.support.copies.twin_host import wait_until
from tests.support.paths import ROOT

pytestmark = pytest.mark.integration

COMMAND = """
import fcntl, sys, termios, time
from pathlib import Path
from blackstart.cli.verify_twin import TwinOptions, boot_twins
from blackstart.model.site.inventory import Inventory
from blackstart.copies.twin.trial import TwinBootTest

def twin(trial):
    trial.stage = "at the prompt"
    Path("typed").write_text(trial.settings.passphrase("nas", "Unlock vda2:"))

fcntl.ioctl(0, termios.TIOCSCTTY, 0)
TwinBootTest._run = twin
nodes = {"nas": {"address": "127.0.0.8"}}
inventory = Inventory.model_validate({"site": "home", "domain": "lan", "nodes": nodes})
try:
    boot_twins(TwinOptions(False, 1, None), inventory, None, (), "verify")
except KeyboardInterrupt:
    sys.exit(3)
"""


@contextmanager
def at_prompt(directory):
    """Yield the process and its terminal once it prompts."""
    master, slave = pty.openpty()
    printed = []
    reader = threading.Thread(target=read_all, args=(master, printed), daemon=True)
    reader.start()
    process = subprocess.Popen(
        [sys.executable, "-c", COMMAND],
        cwd=directory,
        env={**os.environ, "PYTHONPATH": str(ROOT), "TERM": "xterm"},
        stdin=slave,
        stdout=slave,
        stderr=slave,
        start_new_session=True,
    )
    try:
        wait_until(lambda: b"Passphrase to send" in b"".join(printed))
        assert not termios.tcgetattr(master)[3] & termios.ECHO
        yield process, master
    finally:
        process.kill()
        process.wait()
        os.close(slave)
        reader.join(60)
        os.close(master)


def test_passphrase_reaches_the_twin(tmp_path):
    with at_prompt(tmp_path) as (process, terminal):
        os.write(terminal, b"sesame\n")
        assert process.wait(60) == 0
    assert (tmp_path / "typed").read_text() == "sesame"


def test_ctrl_c_at_a_prompt_ends_the_command_and_restores_the_echo(tmp_path):
    with at_prompt(tmp_path) as (process, terminal):
        os.write(terminal, b"\x03")
        assert process.wait(60) == 3
        assert termios.tcgetattr(terminal)[3] & termios.ECHO
