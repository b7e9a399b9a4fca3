"""Control the rack during a replay by running blackstart's own commands as child processes."""

import json
import os
import shlex
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Any

from ruamel.yaml import YAML

from blackstart.errors import Unproven, UsageError
from blackstart.model.faults.drift_mark import MARK, print_marker_command
from blackstart.model.results.finding import Finding
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.encodings import decode
from blackstart.practice.replay.model import Changes, IncidentDrill, ScriptStep
from blackstart.practice.replay.records import ReplayDrillResult, ReplayVerifyResult
from blackstart.runtime.invocation import module_command, pytest_command
from blackstart.runtime.redaction import mask_and_shorten
from blackstart.runtime.shipped import shipped_argument
from blackstart.runtime.signals import child_environment, deferring_signals

# --- Runs one of our commands as a child process, and ends it gracefully if possible.
#
# After SIGINT (Ctrl-C) a drill rolls back first; after SIGKILL the rollback is left to others.

COLOURING = frozenset({"FORCE_COLOR", "PY_COLORS", "CLICOLOR_FORCE"})
ENDS = ((signal.SIGINT, 600.0), (signal.SIGTERM, 20.0), (signal.SIGKILL, 10.0))
"""The signals that stop a child, in order, with the seconds to wait after each. A drill rolls back
after the first, and reports its open faults after the second.
"""
LEFT_S = 10.0
"""The seconds to wait for processes that a stopped child leaves running."""
POLL_S = 0.05


def run(
    module: str, words: Sequence[str], *, directory: Path, log: Path, timeout_s: float
) -> subprocess.CompletedProcess[str]:
    """Run ``python -m MODULE WORDS`` in a directory, and append its output to ``log``.

    After ``timeout_s`` seconds the child is stopped, and ``Unproven`` is raised. It is also stopped
    before any other exception, such as Ctrl-C, propagates. The child has its own process group, so
    that a terminal's Ctrl-C reaches it only once, through this process.
    """
    child: subprocess.Popen[bytes] | None = None
    late = False
    command = pytest_command(*words) if module == "pytest" else module_command(module, *words)
    with TemporaryFile() as out, TemporaryFile() as err:
        try:
            with deferring_signals():  # otherwise a signal could leave an unknown child
                child = _spawn(command, directory, out, err)
            try:
                child.wait(timeout_s)
            except subprocess.TimeoutExpired:
                late = True
                _stop_child(child)
        except BaseException:
            if child is not None:
                _stop_child(child)
            raise
        finally:
            code = child.returncode if child is not None else None
            printed = _read_output(out), _read_output(err)
            log.parent.mkdir(parents=True, exist_ok=True)
            with log.open("a") as file:
                file.write(f"$ {shlex.join([module, *words])}\n{''.join(printed)}exit {code}\n")
    if late:
        raise Unproven(f"{module} {words[0]} did not end within {timeout_s:.0f} s")
    return subprocess.CompletedProcess(words, child.returncode, *printed)


def _spawn(
    command: Sequence[str], directory: Path, out: IO[bytes], err: IO[bytes]
) -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        command,
        cwd=directory,
        env={key: text for key, text in child_environment().items() if key not in COLOURING},
        stdin=subprocess.DEVNULL,
        stdout=out,
        stderr=err,
        process_group=0,
    )


def _stop_child(child: subprocess.Popen[bytes]) -> None:
    """Stop the child with the escalating signals in ``ENDS``; Ctrl-C skips to the next one."""
    again: KeyboardInterrupt | None = None
    for number, bound_s in ENDS:
        _signal_group(child, number)
        try:
            child.wait(bound_s)
            break
        except subprocess.TimeoutExpired:
            continue
        except KeyboardInterrupt as error:
            again = error
    try:
        deadline = time.monotonic() + LEFT_S
        while _signal_group(child, 0) and time.monotonic() < deadline:
            time.sleep(POLL_S)
    finally:
        _signal_group(child, signal.SIGKILL)
    if again is not None:
        raise again


def _signal_group(child: subprocess.Popen[bytes], number: int) -> bool:
    """Send a signal to the child's process group, and return whether the group exists.

    SIGCONT lets stopped processes handle it, such as sudo asking for a password in the background.
    """
    with suppress(ProcessLookupError, PermissionError):
        os.killpg(child.pid, number)
        os.killpg(child.pid, signal.SIGCONT)
        return True
    return False


def _read_output(file: IO[bytes]) -> str:
    file.seek(0)
    return file.read().decode(errors="replace")


# --- Copies an inventory with some values changed:
#
# shorter budgets, a guest that is meant to be off.


def inventory_with_changes(
    inventory: Path, values: Mapping[str, str | bool], directory: Path
) -> Path:
    """Write a copy of the inventory with some values changed, and return its path.

    Without ``values`` the original is returned. Their keys are paths like ``guests/k3s1/budget``.
    Raises ``UsageError`` for a path that does not exist.
    """
    if not values:
        return inventory
    yaml = YAML()
    document = yaml.load(decode(inventory.read_bytes()))
    for path, value in values.items():
        *parents, last = path.split("/")
        part: Any = document
        for step in parents:
            part = part.get(step) if isinstance(part, Mapping) else None
        if not isinstance(part, dict):
            raise UsageError(f"{inventory}: cannot set {last}: there is no {'/'.join(parents)}")
        part[last] = value
    directory.mkdir(parents=True, exist_ok=True)
    copy = directory / inventory.name
    with copy.open("w") as file:
        yaml.dump(document, file)
    return copy


# --- The rack for a replay: runs the same commands as a person, each in its own process.

READY = "/usr/lib/blackstart-rack/ready"
RESET_S, LOGIN_S, VERIFY_S, DRILL_S = 180.0, 30.0, 660.0, 1800.0
PAUSE_S = 3.0
SAID = 600
REPLAYED = "this drill demonstrates the effect of the deliberate misconfiguration"


@dataclass(frozen=True)
class RackReplayEnvironment:
    """The real rack as a replay uses it; commands run in ``checkout`` and write to ``log``."""

    file: Path
    inventory: Inventory
    checkout: Path
    log: Path

    def reset(self) -> None:
        """Run ``blackstart rack reset``. Raises ``Unproven``."""
        self._run_rack_command("reset", timeout_s=RESET_S)

    def mark(self, text: str) -> None:
        """Write the marker file on the last declared machine. Raises ``Unproven``."""
        self._run_on_host(
            self._marker_host, f"printf '%s\\n' {shlex.quote(text)} >{MARK} && sync", LOGIN_S
        )

    def marked(self) -> str:
        """Return the content of the drift marker file. Raises ``Unproven``."""
        return self._run_on_host(self._marker_host, print_marker_command(MARK), LOGIN_S).strip()

    def run(self, step: ScriptStep) -> None:
        """Run a step in root's shell. Raises ``Unproven``."""
        self._run_on_host(step.host, step.run, step.timeout)

    def wait_until_healthy(self, bound_s: float) -> str:
        """Poll the machines' health checks until they pass or time runs out; return what still
        fails.
        """
        deadline = time.monotonic() + bound_s
        while True:
            with ThreadPoolExecutor(len(self.inventory.nodes)) as pool:
                looks = list(pool.map(self._readiness_problem, self.inventory.nodes))
            wrong = "; ".join(filter(None, looks))
            if not wrong or time.monotonic() > deadline:
                return wrong
            time.sleep(PAUSE_S)

    def verify(self, act: str | None, declares: Changes) -> ReplayVerifyResult:
        """Run ``blackstart verify`` and return its result. Raises ``Unproven`` without
        a decision.
        """
        with tempfile.TemporaryDirectory() as scratch:
            os.chmod(scratch, 0o755)  # noqa: PTH101, S103 - the caller may be another user
            output = Path(scratch) / "decision.json"
            inventory = inventory_with_changes(self.file, declares, Path(scratch))
            words = ["verify", "--inventory", str(inventory), "--json", str(output)]
            words += ["--before", act] if act is not None else []
            done = self._run_module("blackstart", *words, timeout_s=VERIFY_S)
            if not output.exists():
                raise Unproven(f"verify gave no decision: {_output_tail(done)}")
            return parse_verify_result(json.loads(output.read_text()))

    def drill(self, drill: IncidentDrill, declares: Changes, directory: Path) -> ReplayDrillResult:
        """Run a drill on the rack, and return its result.

        Raises ``Unproven`` if it wrote no summary. The files of an earlier replay in ``directory``
        are deleted first: a drill that was killed would still be open in its journal after the
        rack's reset, and would cause this one to be refused.
        """
        if directory.exists():
            shutil.rmtree(directory)
        inventory = inventory_with_changes(self.file, {**declares, **drill.declares}, directory)
        words = [
            shipped_argument(f"scenarios/{drill.scenario}", self.checkout),
            "--inventory",
            str(inventory),
        ]
        words += ["--arm", self.inventory.site, "--drills", str(directory), "--no-report", "-v"]
        for guard, reason in {**drill.waive, "blockers": REPLAYED, "drift": REPLAYED}.items():
            words += ["--waive", f"{guard}={reason}"]
        done = self._run_module("pytest", *words, timeout_s=DRILL_S)
        made = [*directory.glob("*/summary.json")]
        if len(made) != 1:
            raise Unproven(f"{drill.scenario} left {len(made)} summaries: {_output_tail(done)}")
        return parse_drill_summary(json.loads(made.pop().read_text()))

    @property
    def _marker_host(self) -> str:
        return [*self.inventory.nodes][-1]

    def _readiness_problem(self, machine: str) -> str:
        try:
            done = self._run_module(
                "blackstart.practice.rack", "ssh", machine, "--", READY, timeout_s=LOGIN_S
            )
        except Unproven as error:
            return str(error)
        return "" if done.returncode == 0 else f"{machine}: {_output_tail(done)}"

    def _run_on_host(self, host: str, script: str, timeout_s: float) -> str:
        return self._run_rack_command("ssh", host, "--", script, timeout_s=timeout_s).stdout

    def _run_rack_command(self, *words: str, timeout_s: float) -> subprocess.CompletedProcess[str]:
        done = self._run_module("blackstart.practice.rack", *words, timeout_s=timeout_s)
        if done.returncode != 0:
            called = " ".join(words[:2])
            raise Unproven(f"rack {called} exited {done.returncode}: {_output_tail(done)}")
        return done

    def _run_module(
        self, module: str, *words: str, timeout_s: float
    ) -> subprocess.CompletedProcess[str]:
        """Run one of our commands, and keep its output.

        Raises ``Unproven`` after the time limit.
        """
        return run(module, words, directory=self.checkout, log=self.log, timeout_s=timeout_s)


def parse_verify_result(document: Mapping[str, Any]) -> ReplayVerifyResult:
    """Parse the output of ``verify --json``. Raises ``pydantic.ValidationError``."""
    fields = Finding.model_fields.keys()  # the output adds others, such as the fix's label
    found = [
        (
            Finding.model_validate({key: it[key] for key in it.keys() & fields}),
            "accepted" in it,
        )
        for it in document["findings"]
    ]
    holding = [it for it, _ in found if it.verdict is Verdict.PASS]
    return ReplayVerifyResult(
        decision=document["decision"],
        wrong=tuple(it for it, leave in found if it.verdict is not Verdict.PASS and not leave),
        accepted=tuple(it.key for it, leave in found if leave),
        good=tuple(it.key for it in holding if it.not_applicable is None),
        not_applicable=tuple(it.key for it in holding if it.not_applicable is not None),
    )


def parse_drill_summary(summary: Mapping[str, Any]) -> ReplayDrillResult:
    """Parse a drill's ``summary.json``."""
    return ReplayDrillResult(
        verdict=Verdict(summary["verdict"]),
        reason=summary["reason"],
        refused=tuple(summary["refused"]),
        judged=tuple(Judgement.model_validate(item) for item in summary["invariants"]),
    )


def _output_tail(done: subprocess.CompletedProcess[str]) -> str:
    return mask_and_shorten(f"{done.stdout} {done.stderr}", SAID, keep_end=True) or "no output"
