"""Measure the agent's processes, in which coverage.py records nothing.

The agent starts without ``site``, from source on its standard input. Its workers end by SIGKILL.
"""

from collections import defaultdict
from pathlib import Path

from blackstart.observe.hoststate.agent import jobs
from blackstart.observe.hoststate.reading import agent_runner
from tests.coverage import tracer
from tests.suites import ROOT


def trace_agent(log: Path) -> None:
    """Make each agent and worker that this process starts append its executed lines to a log."""
    serve, agent_modules = jobs._serve, agent_runner.agent_modules
    source = f"{Path(tracer.__file__).read_text()}\nstart({str(log)!r})\n"

    def traced_serve(*arguments):
        tracer.start(log)
        serve(*arguments)

    log.touch()
    jobs._serve = traced_serve
    agent_runner.agent_modules = lambda *package: {"tracer": source, **agent_modules(*package)}
    agent_runner._sources.cache_clear()


def take_lines(log: Path) -> dict[Path, set[int]]:
    """Return the logged line numbers of each file, and empty the log."""
    lines = defaultdict(set)
    for entry in set(log.read_text().splitlines()):
        module, number = entry.split()
        lines[ROOT / f"{module.replace('.', '/')}.py"].add(int(number))
    log.write_text("")
    return lines
