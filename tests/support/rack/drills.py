"""A drill on the rack by the command that a person types, and the places that tell of it."""

import itertools
import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from blackstart.loader.inventory import load
from blackstart.model.results.reasons import PLAIN_NAMES
from tests.support.paths import ROOT
from tests.support.rack.command import slowness

INVENTORY = ROOT / "inventory" / "rack.yaml"
BOUND_S = 900.0
"""Guard, baseline, boot, the scenario's budget of 8 m, settling, and evidence: with room."""
LABELLED = re.compile(
    r"(?P<verdict>fail|unproven) +(?P<name>[a-z -]+) \[(?P<target>\S+)\]: (?P<why>.*)"
)
STORED_NAMES = {plain: stored for stored, plain in PLAIN_NAMES.items()}
COLOURING = {"FORCE_COLOR", "PY_COLORS", "CLICOLOR_FORCE"}
COMPARISONS = {"nothing-else-changed", "came-back"}

Named = tuple[str, str]
"""An invariant and its target."""


@dataclass(frozen=True)
class Told:
    """What one drill told: its exit code, the terminal, ``summary.json``, its Allure result."""

    exit_code: int
    terminal: str
    summary: dict[str, Any]
    allure: dict[str, Any]

    def judgement(self, name: str, target: str) -> dict[str, Any]:
        """Return the entry of ``summary.json`` for an invariant and its target."""
        judgements = self.summary["invariants"]
        return next(item for item in judgements if (item["name"], item["target"]) == (name, target))

    def assert_failures(
        self, first: Named, *others: Named, may_fail: Collection[Named] = ()
    ) -> None:
        """Assert that exactly these invariants failed, and that every view reports the first.

        The two comparisons of the whole site are ignored, because they notice most failures too.
        """
        assert self.exit_code == 1
        assert (self.summary["verdict"], self.allure["status"]) == ("fail", "failed")
        failed = {key for key in self.in_summary("fail") if key[0] not in COMPARISONS}
        assert failed - {*may_fail} == {first, *others}
        assert first in self.in_terminal("fail")
        assert first in self.in_allure("failed")

    def in_terminal(self, verdict: str) -> dict[Named, str]:
        """Reasons by invariant and target, as the terminal's last lines give them."""
        found = (LABELLED.fullmatch(line) for line in self.terminal.splitlines())
        return {
            (STORED_NAMES.get(match["name"], match["name"]), match["target"]): match["why"]
            for match in found
            if match is not None and match["verdict"] == verdict
        }

    def in_summary(self, verdict: str) -> dict[Named, str]:
        """The same out of ``summary.json``."""
        return {
            (item["name"], item["target"]): item["reason"]
            for item in self.summary["invariants"]
            if item["verdict"] == verdict
        }

    def in_allure(self, status: str) -> dict[Named, str]:
        """The same out of the Allure step "assertions", which has each invariant's targets."""
        return {
            (step["name"].partition(":")[0], inner["name"]): inner["statusDetails"]["message"]
            for step in self.allure["steps"][-1].get("steps", ())
            for inner in step.get("steps", ())
            if inner["status"] == status and "message" in inner.get("statusDetails", {})
        }


VERBOSE = ("-v", "--no-report")
"""The options that print every phase, and leave the checkout's report as it is."""
NO_GATE = "--waive=blockers=the test is about what follows the fault"


@dataclass
class DrillRoom:
    """Runs drills one after the other, their evidence below one directory."""

    directory: Path
    inventory: Path = INVENTORY
    waivers: tuple[str, ...] = (NO_GATE,)
    _turns: Iterator[int] = field(default_factory=itertools.count)

    @property
    def drills(self) -> Path:
        """Where they keep their evidence: a fault that one leaves open blocks the next."""
        return self.directory / "drills"

    @contextmanager
    def under_way(self, *chosen: str) -> Iterator[subprocess.Popen[bytes]]:
        """The chosen drill in a process group of its own; killed at the end."""
        words = [*chosen, "--inventory", str(self.inventory), "--arm", load(self.inventory).site]
        words += self.waivers
        with (self.directory / "terminal").open("wb") as terminal:
            harness = subprocess.Popen(
                [sys.executable, "-m", "pytest", *words, "--drills", str(self.drills), *VERBOSE],
                cwd=ROOT,
                stdin=subprocess.DEVNULL,
                stdout=terminal,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
            try:
                yield harness
            finally:
                if harness.poll() is None:
                    os.killpg(harness.pid, signal.SIGKILL)
                harness.wait(10)

    def run(self, scenario: str, node: str, *, file: str | Path = "test_node_reboot.py") -> Told:
        """Run one scenario on one node. Raises ``TimeoutExpired`` if it hangs."""
        results = self.directory / f"results-{next(self._turns)}"
        before = set(self.drills.glob("*/summary.json"))
        site = load(self.inventory).site
        words = ["-k", f"{scenario}[{node}]", "--inventory", str(self.inventory), "--arm", site]
        words += ["--alluredir", str(results), "--drills", str(self.drills), *VERBOSE]
        words += self.waivers
        done = subprocess.run(
            [sys.executable, "-m", "pytest", str(Path("scenarios") / file), *words],
            cwd=ROOT,
            env={name: text for name, text in os.environ.items() if name not in COLOURING},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=BOUND_S * slowness(),
            check=False,
        )
        print(done.stdout)
        (summary,) = set(self.drills.glob("*/summary.json")) - before
        (result,) = results.glob("*-result.json")
        return Told(
            done.returncode,
            done.stdout,
            json.loads(summary.read_text()),
            json.loads(result.read_text()),
        )
