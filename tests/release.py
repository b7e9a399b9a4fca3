"""Run the stages of the release check that have not yet passed at this commit.

The stages are the tox environments with the label ``release``. Their results and logs are kept in
``build/release/``, in one directory for each state of the source.
"""

import argparse
import hashlib
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

TOX = (sys.executable, "-m", "tox")
RESULTS = Path("build/release")
PASSED = "passed"


@dataclass(frozen=True)
class StageResult:
    outcome: str
    seconds: float


def git(*arguments: str) -> bytes:
    # Under sudo, tox hides the variables by which git would recognise the clone's owner.
    command = ["git", "-c", f"safe.directory={Path.cwd()}", *arguments]
    return subprocess.check_output(command, timeout=120)


def source_id() -> str:
    """Return the commit, followed by a digest of any uncommitted changes."""
    commit = git("rev-parse", "--short=12", "HEAD").decode().strip()
    changes = git("diff", "--binary", "--no-ext-diff", "HEAD")
    for name in git("ls-files", "-z", "--others", "--exclude-standard").split(b"\0")[:-1]:
        path = Path(os.fsdecode(name))
        changes += name + (path.read_bytes() if path.is_file() else b"")
    return f"{commit}-modified-{hashlib.sha256(changes).hexdigest()[:8]}" if changes else commit


def list_stages() -> list[str]:
    command = [*TOX, "list", "--no-desc", "--quiet", "-m", "release"]
    return subprocess.check_output(command, text=True, timeout=120).split()


def read_result(source: str, stage: str) -> StageResult | None:
    try:
        return StageResult(**json.loads((RESULTS / source / f"{stage}.json").read_text()))
    except FileNotFoundError, ValueError:
        return None


def run_stage(source: str, stage: str) -> None:
    """Run a stage, copy its output to a log, and store its result."""
    directory = RESULTS / source
    directory.mkdir(parents=True, exist_ok=True)
    result_file = directory / f"{stage}.json"
    result_file.unlink(missing_ok=True)
    started = time.monotonic()
    with (
        (directory / f"{stage}.log").open("wb", buffering=0) as log,
        subprocess.Popen(
            [*TOX, "run", "-e", stage], stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        ) as process,
    ):
        while output := process.stdout.read1():
            log.write(output)
            sys.stdout.buffer.write(output)
            sys.stdout.flush()
    outcome = PASSED if process.returncode == 0 else "failed"
    if source_id() != source:
        outcome = "source changed"
    result_file.write_text(json.dumps(asdict(StageResult(outcome, time.monotonic() - started))))


def run_stages(source: str, stages: Sequence[str]) -> None:
    """Run each stage, whether or not the others pass. Ctrl-C stops after the stage's cleanup."""
    interrupts = []
    # The terminal sends SIGINT to the stage too.
    signal.signal(signal.SIGINT, lambda number, _: interrupts.append(number))
    for stage in stages:
        if interrupts or source_id() != source:
            return
        print(f"--- {stage}", flush=True)
        run_stage(source, stage)


def has_passed(source: str, stage: str) -> bool:
    result = read_result(source, stage)
    return result is not None and result.outcome == PASSED


def print_table(source: str, stages: Sequence[str]) -> None:
    width = max(map(len, stages))
    print(f"\n{'stage':{width}}  {'result':14}  {'time':>7}")
    for stage in stages:
        if result := read_result(source, stage):
            minutes, seconds = divmod(round(result.seconds), 60)
            print(f"{stage:{width}}  {result.outcome:14}  {minutes:3}m{seconds:02}s")
        else:
            print(f"{stage:{width}}  not run")
    passed = sum(has_passed(source, stage) for stage in stages)
    print(f"\n{passed} of {len(stages)} stages have passed at {source}; logs: {RESULTS / source}")


def main() -> int:
    """Return 0 if all stages, or all the named ones, have passed."""
    parser = argparse.ArgumentParser(prog="tox -e release --", description=__doc__)
    parser.add_argument("stages", nargs="*", metavar="STAGE", help="run only these, even if passed")
    parser.add_argument("--status", action="store_true", help="only print the table")
    options = parser.parse_args()
    source, stages = source_id(), list_stages()
    if unknown := [stage for stage in options.stages if stage not in stages]:
        parser.error(f"no such stage: {', '.join(unknown)}; choose from {', '.join(stages)}")
    if not options.status:
        pending = [stage for stage in stages if not has_passed(source, stage)]
        run_stages(source, options.stages or pending)
    print_table(source, stages)
    return 0 if all(has_passed(source, stage) for stage in options.stages or stages) else 1


if __name__ == "__main__":
    sys.exit(main())
