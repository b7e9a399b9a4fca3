"""Combine the data of a run, and print the line coverage of each package."""

import sys
from collections import Counter
from pathlib import Path

import coverage

from tests.coverage.agent_processes import take_lines
from tests.suites import ROOT

AGENT_LOG = ROOT / "build/coverage/agent.log"
AGENT = Path("blackstart/observe/hoststate/agent")
REQUIRED_AGENT_PERCENT = 90


def source_files() -> list[Path]:
    """Return the package's modules, without the files that ``init`` copies."""
    return [file for file in (ROOT / "blackstart").rglob("*.py") if "starter" not in file.parts]


def percent_by_package(measurement: coverage.Coverage) -> dict[Path, float]:
    """Return the coverage of each package's own modules, without its subpackages."""
    statements, missing = Counter(), Counter()
    for file in source_files():
        package = file.parent.relative_to(ROOT)
        _, file_statements, _, file_missing, _ = measurement.analysis2(str(file))
        statements[package] += len(file_statements)
        missing[package] += len(file_missing)
    return {
        package: 100 - 100 * missing[package] / count
        for package, count in sorted(statements.items())
        if count
    }


def main() -> str | None:
    """Print the table. Return an error if the agent's coverage is too low."""
    measurement = coverage.Coverage(data_suffix=False)
    measurement.combine(strict=True)
    agent_lines = {str(file): lines for file, lines in take_lines(AGENT_LOG).items()}
    measurement.get_data().add_lines(agent_lines)
    measurement.get_data().touch_files([str(file) for file in source_files()])
    measurement.save()
    percents = percent_by_package(measurement)
    for package, percent in percents.items():
        print(f"{percent:5.1f}%  {package}")
    if percents[AGENT] < REQUIRED_AGENT_PERCENT:
        return f"the coverage of {AGENT} is below {REQUIRED_AGENT_PERCENT}%"
    return None


if __name__ == "__main__":
    sys.exit(main())
