"""Open an interactive shell in a twin, to try a fix there before the host gets it."""

import os
import select
import shlex
import shutil
import sys
import termios
import time
import tty
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress

from paramiko import Channel, SSHException

from blackstart.copies.twin.boot import COMMAND_S, twin_target
from blackstart.copies.twin.findings import describe
from blackstart.copies.twin.trial import TwinBootTest
from blackstart.drivers.ssh.connection import connect_verified
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.errors import DriverError
from blackstart.ui.streams import unfiltered


def visit(trial: TwinBootTest, echo: Callable[[str], None]) -> None:
    """Run shells in the twin until the user leaves one. A reboot there is compared again."""
    losses = trial.losses
    while True:
        for loss in losses:
            echo(f"{'unproven' if loss.lack else 'lost':<10}{describe(loss)}")
        if not trial.last.logged_in:
            echo(f"The twin of {trial.name} accepts no login, so there is no shell.")
            return
        echo(
            f"This shell is in the twin of {trial.name}; nothing here changes the host or the "
            "verdict.\n`reboot` boots and compares the twin again, `exit` discards it."
        )
        _session(trial)
        if not _is_rebooting(trial):
            return
        echo("The twin reboots.")
        deadline = time.monotonic() + trial.expected.timeout_s
        while not trial.machine.has_stopped() and time.monotonic() < deadline:
            time.sleep(1)
        trial.machine.restart()
        losses = list(trial.follow("shell").losses)
        trial.boots.pop()
        if not losses:
            echo("After this boot, the twin lacks nothing that the host has.")


def _run(trial: TwinBootTest, command: str) -> str | None:
    with closing(SshRunner({trial.name: twin_target(trial.machine, trial.expected)})) as runner:
        try:
            return runner.run(trial.name, command, timeout_s=COMMAND_S).stdout
        except DriverError:
            return None


def _is_rebooting(trial: TwinBootTest) -> bool:
    if trial.machine.has_stopped():
        return True
    state = _run(trial, "systemctl is-system-running; echo answered")
    return state is None or "stopping" in state or "answered" not in state


def _session(trial: TwinBootTest) -> None:
    # With the host's own name in the prompt, the user could take the host for the twin later.
    _run(trial, f"echo {shlex.quote(f'twin-of-{trial.name}'[:63])} >/proc/sys/kernel/hostname")
    connection = connect_verified(
        trial.name, twin_target(trial.machine, trial.expected), timeout_s=COMMAND_S
    )
    with closing(connection.client), suppress(OSError, EOFError, SSHException):
        channel = connection.transport.open_session(timeout=COMMAND_S)
        if sys.stdin.isatty():
            channel.get_pty(os.environ.get("TERM", "vt100"), *shutil.get_terminal_size())
        channel.set_combine_stderr(True)
        channel.invoke_shell()
        with _raw_terminal():
            _relay(channel, trial)


@contextmanager
def _raw_terminal() -> Iterator[None]:
    if not sys.stdin.isatty():
        yield
        return
    saved = termios.tcgetattr(0)
    tty.setraw(0)
    try:
        yield
    finally:
        termios.tcsetattr(0, termios.TCSADRAIN, saved)


def _relay(channel: Channel, trial: TwinBootTest) -> None:
    terminal = unfiltered(sys.stdout).buffer  # a shell needs its control sequences, as with ssh
    sources = [channel.fileno(), 0]
    size = shutil.get_terminal_size()
    while True:
        ready = select.select(sources, [], [], 1.0)[0]
        if channel.fileno() in ready:
            if not (output := channel.recv(65536)):
                return
            terminal.write(output)
            terminal.flush()
        if 0 in ready:
            if typed := os.read(0, 4096):
                channel.sendall(typed)
            else:
                channel.shutdown_write()
                sources.remove(0)
        if not ready and trial.machine.has_stopped():
            return
        if size != (size := shutil.get_terminal_size()):
            channel.resize_pty(*size)
