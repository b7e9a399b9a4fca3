"""Run ``blackstart verify`` on simulated sites."""

import io
import json
import os
import subprocess
import sys
from contextlib import chdir, redirect_stderr, redirect_stdout
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from blackstart.cli.main import main
from blackstart.ui import progress
from tests import preloaded
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import CONFTEST, inventory_text
from tests.support.paths import ROOT

FEW = """
from blackstart.plugin import custom_tests
# There are hundreds of checks, which have tests of their own.
custom_tests.WITH = {**custom_tests.WITH, "checks": ()}
"""


@dataclass
class Home:
    """A directory like a checkout: checks, a conftest with a simulated site, an inventory."""

    path: Path
    package: Path = ROOT
    """Where blackstart itself is imported from."""

    def site(self, lies: str = "", inventory: str | None = None) -> None:
        self.path.joinpath("conftest.py").write_text(CONFTEST.format(lies=lies) + FEW)
        self.path.joinpath("lab.yaml").write_text(inventory or inventory_text())

    def environment(self) -> dict[str, str]:
        """For the command, and for the run of pytest that it starts."""
        paths = os.pathsep.join((str(self.package), str(ROOT)))  # the simulated site is of tests/
        usual = {"PYTEST_ADDOPTS": " ".join(inline_pytest.UNUSED)}
        return usual | os.environ | {"PYTHONPATH": paths, "NO_COLOR": "1", "COLUMNS": "100"}

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        """The command in this process; the checks run in one that has imported everything."""
        out, err = (io.TextIOWrapper(io.BytesIO(), "utf-8") for _ in range(2))
        with (
            chdir(self.path),
            patch.dict(os.environ, self.environment()),
            patch.object(sys, "argv", ["blackstart", *words]),
            patch.object(sys, "executable", preloaded.executable()),
            redirect_stdout(out),
            redirect_stderr(err),
            pytest.raises(SystemExit) as ended,
        ):
            main()
        said = []
        for stream in (out, err):
            stream.seek(0)
            said.append(stream.read())
        assert isinstance(ended.value.code, int)
        return subprocess.CompletedProcess(words, ended.value.code, *said)

    def run_apart(self, *words: str) -> subprocess.CompletedProcess[str]:
        """The command in a process of its own, as a person starts it."""
        return subprocess.run(
            [sys.executable, "-m", "blackstart", *words],
            cwd=self.path,
            env=self.environment(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=inline_pytest.BOUND_S,
            check=False,
        )

    def verify(self, *words: str) -> subprocess.CompletedProcess[str]:
        with patch.object(
            progress, "LINE_S", inline_pytest.BOUND_S
        ):  # none, however slow this machine is
            return self.run("verify", "--inventory", "lab.yaml", *words)

    def document(self, *words: str) -> dict[str, Any]:
        self.verify("--json", "out.json", *words)
        document: dict[str, Any] = json.loads(self.path.joinpath("out.json").read_text())
        return document
