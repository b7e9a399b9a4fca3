"""A pytest plugin that runs the collected tests against mutants.

Tests are collected once. Each mutant runs in a fork, against the tests that execute its line,
until one fails. A mutant exists only in that fork's memory, so no source file is changed.
"""

import gc
import hashlib
import json
import os
import select
import shutil
import signal
import tempfile
import time
import tomllib
import traceback
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import suppress
from importlib import import_module
from itertools import groupby, zip_longest
from pathlib import Path
from types import CodeType, FunctionType

import coverage
import pytest

from blackstart.observe.hoststate.reading import agent_runner
from tests import preloaded
from tests.coverage import agent_processes
from tests.mutation import keys, mutants, scope
from tests.mutation.mutants import SOURCES, Mutant
from tests.pidfd import pidfd_open
from tests.suites import ROOT

CACHE = ROOT / ".tox/mutation-cache"
KILLERS = CACHE / "killers.json"
"""The test that last killed each mutant. It runs first the next time."""
EQUIVALENT = tomllib.loads(Path(__file__).with_name("equivalent.toml").read_text())
BUDGET_S = 8.0
"""The processor time of the tests for one mutant. It survives if they all pass."""
TIMEOUT_S = 240.0
"""The wall time of the tests for one mutant."""
MOST_FAILURES = 10
"""The run stops if more tests than this fail without a mutant. Such tests kill nothing."""
REQUIRED_PERCENT = 95
REQUIRED_AGENT_PERCENT = 85
"""Many of the agent's numbers are timeouts and size limits, whose exact values no test fixes."""
REQUIRED_KEY_PERCENT = 90
REPORTS = pytest.StashKey[list[pytest.TestReport]]()


def pytest_addoption(parser):
    parser.addoption("--seed", type=int, default=1, help="decides which mutants are drawn")
    parser.addoption("--sample", type=int, default=300, help="the number of mutants to run")
    parser.addoption(
        "--only", action="append", help="run the sampled mutants with this in the name"
    )
    parser.addoption(
        "--keys", action="store_true", help="misspell the agent's keys; mypy may reject them too"
    )


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config):
    # Each fork empties and reuses this directory. Otherwise each would leave one of its own.
    if config.option.basetemp is None:
        scratch = tempfile.mkdtemp(prefix="blackstart-mutation-")
        config.add_cleanup(lambda: shutil.rmtree(scratch, ignore_errors=True))
        config.option.basetemp = f"{scratch}/tmp"
    files = (it for pattern in scope.TESTS for it in sorted((ROOT / "tests").glob(pattern)))
    if config.args_source is not pytest.Config.ArgsSource.ARGS:
        config.args = [str(it) for it in files]


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session):
    if session.testsfailed:
        raise session.Interrupted("errors during collection")
    option = session.config.option
    write = session.config.get_terminal_writer().line
    preloaded.executable()  # All forks share this server.
    runner = Runner(session.items)
    total, killed = Counter(), Counter()
    drawn = equivalent = 0
    for mutant in (keys if option.keys else mutants).draw(option.seed):
        if mutant.name in EQUIVALENT:
            equivalent += 1
            continue
        if not option.only or any(it in mutant.name for it in option.only):
            killer = runner.find_killer(mutant)
            if killer is None and option.keys and keys.fails_type_check(mutant):
                killer = "mypy"
            total[SOURCES[mutant.file]] += 1
            killed[SOURCES[mutant.file]] += killer is not None
            if killer is None:
                write(f"survived (line {mutant.line}): {mutant.name}")
            elif option.verbose > 0:
                write(f"killed: {mutant.name}\n    by {killer}")
            session.config.get_terminal_writer().flush()
        if (drawn := drawn + 1) == option.sample:
            break
    for test in sorted(runner.failing):
        write(f"fails without a mutant: {test}")
    for area in filter(total.get, scope.AREAS):
        write(f"{area}: {killed[area]} of {total[area]} killed")
    write(f"{killed.total()} of {total.total()} killed; {equivalent} equivalent mutants left out")
    _require_scores(total, killed, REQUIRED_KEY_PERCENT if option.keys else REQUIRED_AGENT_PERCENT)
    return True


def _require_scores(total: Counter, killed: Counter, agent_percent: int) -> None:
    """Fail the run if too few of the agent's mutants are killed, or too few of the others."""
    if not total:
        raise pytest.Session.Failed("no mutant was run")
    if 100 * killed.pop("agent", 0) < agent_percent * total.pop("agent", 0):
        raise pytest.Session.Failed(f"the agent's mutation score is below {agent_percent}%")
    if 100 * killed.total() < REQUIRED_PERCENT * total.total():
        raise pytest.Session.Failed(f"the mutation score is below {REQUIRED_PERCENT}%")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item, nextitem):
    """Run a test silently, inside the hook's wrappers, which apply its warning filters."""
    reports = item.stash[REPORTS] = [_run_phase(item, "setup")]
    if reports[0].passed:
        reports.append(_run_phase(item, "call"))
    reports.append(_run_phase(item, "teardown", nextitem=nextitem))
    return True


def _run_phase(item, phase, **arguments) -> pytest.TestReport:
    hook = getattr(item.ihook, f"pytest_runtest_{phase}")
    call = pytest.CallInfo.from_call(
        lambda: hook(item=item, **arguments), phase, (pytest.exit.Exception, KeyboardInterrupt)
    )
    return item.ihook.pytest_runtest_makereport(item=item, call=call)


class Runner:
    """Find the tests that execute each line, and run them against a mutant."""

    def __init__(self, items):
        self.items = {it.nodeid: it for it in items}
        self.seconds = {}
        self.covering = defaultdict(list)
        self.outcomes = {}
        self.failing = set()
        CACHE.mkdir(parents=True, exist_ok=True)
        self.killers = json.loads(KILLERS.read_text()) if KILLERS.exists() else {}
        for path, tests in groupby(items, key=lambda it: it.path):
            for record in _coverage_of(path, list(tests)):
                if record["failed"]:
                    self._note_failure(f"{record['test']} ({record['failed']})")
                elif record["test"] in self.items:
                    self._add(record["test"], record["seconds"], record["lines"])
        for file in SOURCES:
            import_module(_module_name(file))
        gc.unfreeze()
        files = set(map(str, SOURCES))
        self.functions = [
            it
            for it in gc.get_objects()
            if type(it) is FunctionType and it.__code__.co_filename in files
        ]
        gc.freeze()

    def _add(self, test, seconds, lines):
        self.seconds[test] = seconds
        for file, numbers in lines.items():
            for number in numbers:
                self.covering[file, number].append(test)

    def _note_failure(self, test):
        self.failing.add(test)
        if len(self.failing) > MOST_FAILURES:
            names = "\n".join(sorted(self.failing))
            pytest.exit(f"these tests fail without a mutant; fix them first:\n{names}", 1)

    def find_killer(self, mutant: Mutant) -> str | None:
        """Return a test that fails or hangs with the mutant, and passes without it."""
        tests = self._select(mutant)
        if (last := self.killers.get(mutant.name)) in self.seconds:
            tests = [last, *(it for it in tests if it != last)]
        while tests:
            started, status = _in_fork(self._run, tests, mutant)
            if status == 0:
                return None
            if not started:
                pytest.exit(f"cannot apply {mutant.name}", returncode=1)
            killer = started[-1]
            fails_alone = len(started) == 1 or not self._passes(killer, mutant)
            if fails_alone and not self._passes(killer, None):
                self._note_failure(killer)
            elif fails_alone:
                self.killers[mutant.name] = killer
                KILLERS.write_text(json.dumps(self.killers))
                return killer
            tests = tests[len(started) :]
        return None

    def _passes(self, test, mutant):
        if (test, mutant) not in self.outcomes:
            self.outcomes[test, mutant] = _in_fork(self._run, [test], mutant)[1] == 0
        return self.outcomes[test, mutant]

    def _select(self, mutant):
        """Return the tests that execute the line and fit the budget, the cheapest first."""
        file = str(mutant.file.relative_to(ROOT))
        # A line that holds only a constant may have no instruction of its own.
        tests = self.covering[file, mutant.line] or {
            it for line in mutant.statement for it in self.covering[file, line]
        }
        by_file, ends_at = Counter(), {}
        for test in sorted(tests, key=lambda it: (self.seconds[it], it)):
            by_file[self.items[test].path] += self.seconds[test]
            ends_at[test] = by_file[self.items[test].path]
        package = mutant.file.parent.relative_to(ROOT / "blackstart")
        own_tests = ROOT.joinpath("tests/unit", *package.parts[:2])

        def distance(test):
            path = self.items[test].path
            return not path.is_relative_to(own_tests), mutant.file.stem not in path.stem

        # Tests of the mutant's own package and module come first. Each file gets equal time.
        turns = sorted(ends_at, key=ends_at.get)
        selected, spent = [], 0.0
        for test in sorted(turns, key=distance):
            if not selected or spent + self.seconds[test] <= BUDGET_S:
                selected.append(test)
                spent += self.seconds[test]
        return selected

    def _run(self, report, tests, mutant):
        if mutant is not None:
            self._apply(mutant)
        items = [self.items[it] for it in tests]
        for item, following in zip_longest(items, items[1:]):
            report(item.nodeid)
            # SIGPROF ends an endless loop.
            signal.setitimer(signal.ITIMER_PROF, 5 + 3 * self.seconds[item.nodeid])
            if _failure(item, following):
                os._exit(1)

    def _apply(self, mutant):
        old, new = (
            [
                it
                for it in _codes(compile(text, str(mutant.file), "exec", dont_inherit=True))
                if it.co_qualname == mutant.function
            ]
            for text in (mutant.file.read_text(), mutant.source)
        )
        replacements = dict(zip(old, new, strict=True))
        found = [it for it in self.functions if it.__code__ in replacements]
        assert found, f"no function is named {mutant.function}"
        for function in found:
            function.__code__ = replacements[function.__code__]
        _send_to_agent(mutant)


def _module_name(file: Path) -> str:
    return ".".join(file.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")


def _send_to_agent(mutant: Mutant) -> None:
    """Replace the mutated module in the source that a new agent process receives."""
    agent_modules, name = agent_runner.agent_modules, _module_name(mutant.file)

    def mutated_modules(*package):
        sources = agent_modules(*package)
        return sources | {name: mutant.source} if name in sources else sources

    agent_runner.agent_modules = mutated_modules
    agent_runner._sources.cache_clear()


def _codes(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _codes(constant)


def _failure(item, following) -> str:
    """Run a test. Return the last line of its error, or an empty string if it does not fail."""
    item.ihook.pytest_runtest_protocol(item=item, nextitem=following)
    errors = (it.longreprtext.rpartition("\n")[2] for it in item.stash[REPORTS] if it.failed)
    return next((it or "failed" for it in errors), "")


def _coverage_of(path: Path, items: list) -> list[dict]:
    """Return the coverage of a test file. Measure it again if it or what it executes has changed.

    An outdated cache can only hide a test from a mutant, so it cannot raise the score.
    """

    def digest(records):
        executed = sorted({ROOT / file for it in records for file in it["lines"]} & set(SOURCES))
        return hashlib.sha256(b"".join(it.read_bytes() for it in (path, *executed))).hexdigest()

    file = CACHE / f"{'.'.join(path.relative_to(ROOT).with_suffix('').parts)}.json"
    if file.exists():
        cached = json.loads(file.read_text())
        if cached["digest"] == digest(cached["records"]):
            return cached["records"]
    records, status = _in_fork(_trace, items, timeout_s=None)
    if status != 0:
        pytest.exit(f"cannot measure the coverage of {path}", returncode=1)
    if not any(it["failed"] for it in records):
        file.write_text(json.dumps({"digest": digest(records), "records": records}))
    return records


def _processor_s() -> float:
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


def _trace(report, items):
    """Report the processor time of each test, and the lines in scope that it executes."""
    tracer = coverage.Coverage(data_file=None, config_file=False, include=list(map(str, SOURCES)))
    tracer.set_option("run:disable_warnings", ["no-data-collected"])
    tracer.set_option("run:core", "ctrace")  # the default core cannot switch contexts
    results, agent_log = [], CACHE / "agent.log"
    agent_processes.trace_agent(agent_log)
    tracer.start()
    for number, (item, following) in enumerate(zip_longest(items, items[1:])):
        tracer.switch_context(str(number))
        began = _processor_s()
        failed = _failure(item, following)
        seconds = _processor_s() - began
        lines = defaultdict(list)
        for file, numbers in agent_processes.take_lines(agent_log).items():
            if file in SOURCES:
                lines[str(file.relative_to(ROOT))] += numbers
        results.append({"test": item.nodeid, "failed": failed, "seconds": seconds, "lines": lines})
    tracer.stop()
    data = tracer.get_data()
    for file in data.measured_files():
        name = str(Path(file).relative_to(ROOT))
        for line, contexts in data.contexts_by_lineno(file).items():
            for context in filter(None, contexts):
                if line not in (lines := results[int(context)]["lines"][name]):
                    lines.append(line)
    for result in results:
        report(result)


def _in_fork(function: Callable, *arguments, timeout_s=TIMEOUT_S) -> tuple[list, int]:
    """Call a function in a fork; return the values that it reported, and its wait status."""
    with tempfile.TemporaryFile() as file:
        if (child := os.fork()) == 0:
            try:
                os.setpgid(0, 0)
                function(
                    lambda it: os.write(file.fileno(), f"{json.dumps(it)}\n".encode()), *arguments
                )
                os._exit(0)
            except Exception:
                traceback.print_exc()
            finally:
                os._exit(2)
        try:
            handle = pidfd_open(child)
            select.select([handle], [], [], timeout_s)
            os.close(handle)
        finally:
            with suppress(ProcessLookupError):  # Also ends what a failed test has left running.
                os.killpg(child, signal.SIGKILL)
            _, status = os.waitpid(child, 0)
        file.seek(0)
        return [json.loads(it) for it in file], status
