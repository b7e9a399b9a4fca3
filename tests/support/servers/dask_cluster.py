"""A real Dask cluster on loopback."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from blackstart.plugin import engine
from tests.support.paths import ROOT

BOUND_S = 120.0


def until(true: Callable[[], Any]) -> None:
    deadline = time.monotonic() + BOUND_S
    while not true():
        assert time.monotonic() < deadline
        time.sleep(0.05)


@contextmanager
def running(directory: Path, *words: str) -> Iterator[subprocess.Popen[bytes]]:
    """One process of Dask, ended by its id."""
    command = [sys.executable, "-m", "dask", *words, "--host", "127.0.0.1", "--no-dashboard"]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    with (directory / f"{words[0]}.log").open("a") as log:
        process = subprocess.Popen(command, cwd=directory, env=environment, stdout=log, stderr=log)
    try:
        yield process
    finally:
        process.kill()
        process.wait(timeout=BOUND_S)


class Cluster:
    """A scheduler, and workers for the site ``home``."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self._directory, self._stack = directory, stack
        file = directory / "scheduler.json"
        stack.enter_context(
            running(directory, "scheduler", "--port", "0", "--scheduler-file", str(file))
        )
        until(lambda: file.exists() and file.read_text().endswith("}"))
        self.address = json.loads(file.read_text())["address"]
        self.engine = self.address.replace("tcp://", "dask://")

    def worker(self) -> subprocess.Popen[bytes]:
        """One more, as the message about a missing one says to start it."""
        start = engine.START.format(scheduler=self.address, label="blackstart-home")
        words = [*start.split()[1:], "--no-nanny", "--nthreads", "1"]
        return self._stack.enter_context(running(self._directory, *words))
