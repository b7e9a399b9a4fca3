"""Starts simulated drills as people do, in an empty folder."""

import json
import os
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests import preloaded
from tests.support.paths import ROOT


@dataclass(frozen=True)
class Ran:
    """How a command ended, and what its drills left."""

    code: int
    said: str
    home: Path

    @property
    def drills(self) -> list[Path]:
        return sorted((self.home / "reports/simulated/drills").glob("*"))

    @property
    def summaries(self) -> list[dict[str, Any]]:
        return [json.loads((drill / "summary.json").read_text()) for drill in self.drills]

    @property
    def last_line(self) -> str:
        return self.said.rstrip().splitlines()[-1]


def run(home: Path, *words: str, environment: Mapping[str, str] | None = None) -> Ran:
    """``blackstart WORDS`` or ``pytest WORDS``."""
    first, *others = words
    return start([preloaded.executable(), "-m", first, *others], home, environment or {})


def start(command: Sequence[str], home: Path, environment: Mapping[str, str]) -> Ran:
    home.mkdir(exist_ok=True)
    done = subprocess.run(
        command,
        cwd=home,
        env={**os.environ, "PYTHONPATH": str(ROOT), "COLUMNS": "200", **environment},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=600,
        check=False,
    )
    return Ran(done.returncode, done.stdout, home)
