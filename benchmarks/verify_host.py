"""Compare the controller's CPU time for ``verify HOST`` in two installations of blackstart.

    tox -e bench -- verify_host REVISION=EARLIER REVISION=CURRENT -- HOST [OPTION]...

EARLIER and CURRENT are ``blackstart`` executables, each installed from a wheel of its revision. The
remaining arguments are those of ``verify``, with absolute paths. Each installation keeps its own
record of the host, which an unmeasured round creates. In each round, both run at the same time on
one CPU, so that other load slows both alike.
"""

import argparse
import os
import re
import subprocess
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory, TemporaryFile
from typing import NamedTuple

import results

TIMEOUT_S = 600
HEADLINE = re.compile(r"^(GO|NO-GO|UNPROVEN) .*?(\d+ checks passed)", re.MULTILINE)


class Run(NamedTuple):
    """The CPU time of one ``verify``, including its child processes, and its result."""

    cpu_s: float
    verdict: str


def run_verify(executable: Path, directory: Path, arguments: Sequence[str]) -> Run:
    """Run ``verify`` with its state in ``directory``; exit if it gives no verdict."""
    state = str(directory / "state")
    # PYTHONPATH would replace the installed package, and other variables its bytecode.
    inherited = {key: value for key, value in os.environ.items() if not key.startswith("PYTHON")}
    with TemporaryFile("w+") as output:
        with subprocess.Popen(
            ["timeout", str(TIMEOUT_S), executable, "verify", *arguments],
            cwd=directory,
            env={**inherited, "BLACKSTART_STATE": state, "XDG_STATE_HOME": state},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
        ) as process:
            _, status, used = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
        output.seek(0)
        text = output.read()
    headline = HEADLINE.search(text)
    if headline is None:
        sys.exit(f"{text}{process.args} exited with {process.returncode}, and gave no verdict")
    return Run(used.ru_utime + used.ru_stime, ", ".join(headline.groups()))


def main() -> None:
    """Measure both installations, and store the medians."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("installations", metavar="REVISION=EXECUTABLE", nargs=2)
    parser.add_argument("arguments", metavar="ARGUMENT", nargs="+")
    parser.add_argument("--rounds", type=int, default=7)
    options = parser.parse_args()
    revisions, paths = zip(*(text.split("=", 1) for text in options.installations), strict=True)
    executables = [Path(path).absolute() for path in paths]
    os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
    rounds: list[list[Run]] = []
    with (
        TemporaryDirectory() as first,
        TemporaryDirectory() as second,
        ThreadPoolExecutor() as pool,
    ):
        directories = Path(first), Path(second)
        for _ in range(options.rounds + 1):
            rounds.append(
                [*pool.map(run_verify, executables, directories, [options.arguments] * 2)]
            )
            print(*(f"{run.cpu_s:.2f} s" for run in rounds[-1]), flush=True)
    del rounds[0]
    earlier, current = (
        {
            "revision": revision,
            "verdict": runs[-1].verdict,
            "cpu_s": round(median(run.cpu_s for run in runs), 2),
        }
        for revision, runs in zip(revisions, zip(*rounds, strict=True), strict=True)
    )
    result = {"rounds": options.rounds, "earlier": earlier, "current": current}
    results.keep("verify_host", result, {"ratio": [new.cpu_s / old.cpu_s for old, new in rounds]})


if __name__ == "__main__":
    main()
