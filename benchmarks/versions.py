"""Run a benchmark that measures one command, in this version or in an earlier one."""

import argparse
import re
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import results


def main(
    name: str, description: str, measure: Callable[[Sequence[str], Path], dict[str, Any]]
) -> None:
    """Measure the command, and store the result beside the other version's."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--baseline", action="store_true", help="measure the earlier version")
    parser.add_argument("--directory", type=Path, default=Path(), help="where COMMAND starts")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    if not options.command:
        parser.error("COMMAND is missing")
    revision = results.revision(options.directory)
    source = (options.directory / "blackstart/__init__.py").read_text()
    (version,) = re.findall(r'__version__ = "(.+)"', source)
    run = {"revision": revision, "version": version, **measure(options.command, options.directory)}
    part, other = ("baseline", "current") if options.baseline else ("current", "baseline")
    results.keep(name, results.earlier(name, other) | {part: run}, {})
