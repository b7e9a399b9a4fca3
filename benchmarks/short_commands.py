"""Compare the CPU time of short commands in two installations of blackstart.

    tox -e bench -- short_commands REVISION=EARLIER REVISION=CURRENT

EARLIER and CURRENT are ``blackstart`` executables, each installed from a wheel of its revision. In
each round, both run at the same time on one CPU, so that other load slows both alike.
"""

import argparse
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import results

SAMPLE = Path(__file__).parents[1] / "tests/released/0.9.0"
COMMANDS = {
    "drill --simulated": (),
    "history": ("--inventory=site.yaml",),
    "findings list": ("--inventory=site.yaml",),
}


def cpu_time_s(executable: Path, command: str) -> float:
    """Return the CPU time of a command and its children, in a new copy of the stored sample."""
    # PYTHONPATH would replace the installed package, and other variables its bytecode.
    inherited = {key: value for key, value in os.environ.items() if not key.startswith("PYTHON")}
    with (
        TemporaryDirectory() as scratch,
        subprocess.Popen(
            ["timeout", "600", executable, *command.split(), *COMMANDS[command]],
            cwd=shutil.copytree(SAMPLE, Path(scratch, "site")),
            env={**inherited, "BLACKSTART_STATE": scratch},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
        ) as process,
    ):
        _, status, used = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        sys.exit(f"{process.args} exited with {process.returncode}")
    return used.ru_utime + used.ru_stime


def main() -> None:
    """Measure both installations, and store the medians."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("installations", metavar="REVISION=EXECUTABLE", nargs=2)
    parser.add_argument("--rounds", type=int, default=7)
    options = parser.parse_args()
    revisions, paths = zip(*(text.split("=", 1) for text in options.installations), strict=True)
    executables = [Path(path).absolute() for path in paths]
    os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
    earlier, current = ({"revision": revision, "cpu_s": {}} for revision in revisions)
    ratios = {}
    with ThreadPoolExecutor() as pool:
        for command in COMMANDS:
            _, *rounds = (  # the first round fills the caches
                [*pool.map(cpu_time_s, executables, [command] * 2)]
                for _ in range(options.rounds + 1)
            )
            for version, times in zip((earlier, current), zip(*rounds, strict=True), strict=True):
                version["cpu_s"][command] = round(median(times), 2)
            ratios[command] = [new / old for old, new in rounds]
            print(f"{command}: {median(ratios[command]):.2f}", flush=True)
    result = {"rounds": options.rounds, "earlier": earlier, "current": current}
    results.keep("short_commands", result, ratios)


if __name__ == "__main__":
    main()
