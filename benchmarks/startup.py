"""Start-up of an installed blackstart, beside pytest in the same run.

    tox -e bench -- startup

Each figure is processor time as a share of the other command's. Both take turns, so that a busy
computer slows both. The results are written as JSON and as ``benchmarks/README.md``.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median, quantiles
from typing import Any

import profiles
import results

ROUNDS = 2 if results.SHORT else 15
ROOT = Path(__file__).parents[1]
BLACKSTART, PYTEST = ("-m", "blackstart"), ("-m", "pytest")
VERSION = (*PYTEST, "--version")
PARTS = {
    **profiles.MODELS,
    "importing pydantic": r"<module> \(pydantic",
    "YAML": r"ruamel|yaml/",
    **profiles.IMPORTS,
}
METHOD = (
    f"{ROUNDS} rounds after one that compiles, both commands in turn in each. ratio: the median of "
    "the rounds' ratios of processor time (user and system); quartiles: the first and third of them"
)


def processor_s(words: tuple[str, ...], where: Path) -> float:
    """Processor seconds of one command. Raises ``CalledProcessError`` when it fails."""
    command, quiet = [sys.executable, *words], subprocess.DEVNULL
    with subprocess.Popen(command, cwd=where, stdout=quiet, stderr=quiet) as process:
        _, status, used = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, command)
    return used.ru_utime + used.ru_stime


def beside(one: tuple[str, ...], other: tuple[str, ...], where: Path) -> dict[str, Any]:
    """How much longer the first command takes than the other."""
    rounds = [(processor_s(one, where), processor_s(other, where)) for _ in range(ROUNDS + 1)][1:]
    ratios = [ours / theirs for ours, theirs in rounds]
    first, _, third = quantiles(ratios, n=4)
    return {
        "ratio": round(median(ratios), 2),
        "quartiles": [round(first, 2), round(third, 2)],
        "best_s": [round(min(times), 3) for times in zip(*rounds, strict=True)],
    }


def main() -> None:
    """Print a line for each command, and keep all."""
    commands: dict[str, Any] = {}
    with tempfile.TemporaryDirectory() as temporary:
        empty = Path(temporary)
        (empty / "test_nothing.py").write_text("def test_nothing():\n    pass\n")
        check = (*BLACKSTART, "inventory", "check", str(ROOT / "inventory/rack.yaml"))
        run = (*PYTEST, "-q")
        for name, ours, other, theirs in (
            ("blackstart --version", (*BLACKSTART, "--version"), "pytest --version", VERSION),
            ("blackstart --help", (*BLACKSTART, "--help"), "pytest --version", VERSION),
            ("blackstart inventory check", check, "pytest --version", VERSION),
            ("pytest", run, "pytest -p no:blackstart", (*run, "-p", "no:blackstart")),
        ):
            row = commands[name] = {"beside": other, **beside(ours, theirs, empty)}
            low, high = row["quartiles"]
            print(f"{name}: {row['ratio']} ({low} to {high}) of {other}", flush=True)
    figures = {
        name: (row["quartiles"][0], row["ratio"], row["quartiles"][1])
        for name, row in commands.items()
    }
    profile = profiles.shares(check[1:], PARTS, runs=ROUNDS)
    results.keep("startup", {"method": METHOD, "commands": commands, "profile": profile}, figures)


if __name__ == "__main__":
    main()
