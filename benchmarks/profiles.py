"""Where a command spends its processor time, sampled by py-spy (``pip install py-spy``)."""

import re
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

MODELS = {"building pydantic's models": r"ModelMetaclass\.__new__|model_rebuild"}
IMPORTS = {"other imports": r"_find_and_load|exec_module"}
BOUND_S = 1800


def shares(words: Sequence[str], parts: Mapping[str, str], *, runs: int = 1) -> dict[str, int]:
    """Percent of each part in ``python -m WORDS`` and all it starts; empty without py-spy.

    A sample belongs to the first part whose pattern is in its stack.
    """
    program = shutil.which("py-spy")
    if program is None:
        print("no profile: pip install py-spy")
        return {}
    found: Counter[str] = Counter()
    for _ in range(runs):
        with TemporaryDirectory() as scratch:
            options = ["--subprocesses", "--gil", "--function", "--format=raw", "--output=stacks"]
            command = [program, "record", *options, "--", sys.executable, "-m", *words]
            subprocess.run(command, cwd=scratch, capture_output=True, timeout=BOUND_S, check=False)
            for line in Path(scratch, "stacks").read_text().splitlines():
                stack, _, count = line.rpartition(" ")
                named = (name for name, pattern in parts.items() if re.search(pattern, stack))
                found[next(named, "the rest")] += int(count)
    return {name: round(100 * count / found.total()) for name, count in found.most_common()}
