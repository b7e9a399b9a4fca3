"""Time a drill's three reads of one host on the running rack, beside an earlier release.

    blackstart rack exec -- python benchmarks/drill_reads.py EARLIER_PYTHON

Both releases read the same machine, so the ratio is the gain of the product alone.
"""

from __future__ import annotations

import argparse
import subprocess
import sys

import results

HOST = "pve2"
PROGRAM = f"""\
import time
from pathlib import Path
from blackstart.connect.locate import location_of
from blackstart.connect.wiring import connect
from blackstart.loader.inventory import load

inventory = load(Path("inventory/rack.yaml"))
with connect(inventory, rack_secrets=location_of(inventory).secrets) as site:
    site.runner.run("{HOST}", "true", timeout_s=120)
    reader, began = site.state_readers["{HOST}"], time.monotonic()
    reader.is_brief = True  # as in a drill; the earlier release ignores it
    state = reader.read(reader.read_baseline(reader.read()))
    assert not state.unread, state.unread
    print(round(time.monotonic() - began))
"""


def main() -> None:
    """Measure both releases, and store the result."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("earlier", help="a Python in which 776cf72b is installed")
    pythons = {"now_s": sys.executable, "before_s": parser.parse_args().earlier}
    seconds = {
        name: int(subprocess.check_output([python, "-Pc", PROGRAM], timeout=1800))
        for name, python in pythons.items()
    }
    results.keep("drill_reads", {"host": HOST, **seconds}, {})


if __name__ == "__main__":
    main()
