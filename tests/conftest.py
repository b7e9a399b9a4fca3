"""For every test: nothing of this machine's own locks and open drills is touched."""

from __future__ import annotations

import atexit
import gc
import os
import shutil
import signal
import sys
import tempfile
import zlib
from collections.abc import Generator, Iterator, Sequence
from pathlib import Path

import pytest
from execnet import XSpec

from blackstart.runtime import redaction
from blackstart.runtime.invocation import repeating_options
from tests import fast_disk, fast_metadata, hypothesis_settings, preloaded, programs, reach, suites  # noqa: F401
from tests.scheduling import SharedCacheScheduling
from tests.skips import Skips

programs.to_path()
# As in an activated environment, where printed commands begin with the bare name.
os.environ["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
os.environ.pop("TOX_ENV_DIR", None)
# Scripts under test must not become root on the computer that runs the tests.
os.environ["BLACKSTART_SUDO"] = "no"
# Nor may verify send requests to the services of that computer.
os.environ["BLACKSTART_NO_STATE"] = "1"
# Tests neither read nor write the default site of whoever runs them.
os.environ["BLACKSTART_INVENTORY"] = ""

STATE = pytest.StashKey[str]()

LONG = frozenset(
    f"tests/unit/{name}.py"
    for name in (
        *("cli/test_interrupted", "cli/test_stopped_terminal"),
        *("cli/test_verify", "cli/test_verify_isolation", "forecast/test_predict"),
        *("plugin/test_plugin", "power/test_outlook", "reports/test_browser"),
        *("reports/test_report", "project/test_stored", "project/test_wheel"),
    )
)
"""Small tests that take long together: begun last, one such file would keep one worker busy while
the others have nothing left to do."""

gc.disable()  # Until all tests are collected: hardly anything of it is ever garbage.


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--for",
        dest="changed",
        action="append",
        default=[],
        metavar="PATH",
        help="only the tests that reach this file or folder; may be given several times",
    )
    parser.addoption("--map", action="store_true", help="record what the tests reach, for --for")
    parser.addoption(
        "--suite",
        choices=("fast", "integration"),
        help="only this suite (tests/suites.py); --for and --map always cover both",
    )
    parser.addoption(
        "--allow-skips",
        choices=("any", "expected", "none"),
        default="any",
        help="fail the run on any other skip; tests/skips.py lists the expected ones",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Skips(config.option.allow_skips))
    # Not on import: the workers fork from a process that may have imported this module.
    state = config.stash[STATE] = tempfile.mkdtemp(prefix=f"blackstart-state-{os.getpid()}-")
    os.environ.update(BLACKSTART_STATE=f"{state}/machine", XDG_STATE_HOME=f"{state}/home")
    atexit.register(shutil.rmtree, state, ignore_errors=True)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, object, object]:
    """Narrow the paths for ``--for`` and ``--suite``, before any worker is started."""
    if config.option.changed or config.option.map:
        config.option.suite = None
    if config.option.suite == "integration":
        config.args = [str(it) for it in suites.integration_files(config.args)]
        if not config.args:
            raise pytest.UsageError("--suite: these paths have no integration test")
    if changed := [Path(it).resolve() for it in config.option.changed]:
        for path in changed:
            if not path.exists() or not path.is_relative_to(reach.ROOT):
                raise pytest.UsageError(f"--for: {path} is not a file or folder of this clone")
        places = [Path(it).resolve() for it in config.args]
        tests = [it for it in reach.reaching(changed) if any(map(it.is_relative_to, places))]
        if not tests:
            raise pytest.UsageError("--for: no test is known to reach it; --map looks further")
        config.args = [str(it) for it in tests]
    return (yield)


def pytest_report_header(config: pytest.Config) -> list[str]:
    if not config.option.changed:
        return []
    how = "by the map" if reach.MAP.is_dir() else "by imports; `tox -e test -- --map` finds more"
    return [f"--for: {len(config.args)} files of tests, {how}"]


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Avoid importing files that have no fast test."""
    return (config.option.suite == "fast" and suites.is_integration_path(collection_path)) or None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """The small tests come last, and the long files of them first; ``--for`` has its own order."""
    if config.option.changed:
        return
    if config.option.suite:
        wanted = config.option.suite == "integration"
        others = [it for it in items if suites.is_integration(it.nodeid) != wanted]
        items[:] = [it for it in items if suites.is_integration(it.nodeid) == wanted]
        config.hook.pytest_deselected(items=others)

    def place(item: pytest.Item) -> tuple[bool, bool, int]:
        file = item.nodeid.partition("::")[0]
        is_unit = file.startswith("tests/unit/")
        # Mix the directories, so that the workers do not all wait for timeouts at once.
        return is_unit, file not in LONG, zlib.crc32(file.encode()) if is_unit else 0

    items.sort(key=place)


def pytest_collection_finish() -> None:
    """From here on there is garbage, none of it among what was collected."""
    gc.freeze()
    gc.set_threshold(100_000, 10, 10)  # most has died by then, and costs nothing
    gc.enable()


@pytest.fixture(scope="module", autouse=True)
def _each_file(request: pytest.FixtureRequest) -> Iterator[None]:
    """All in one fixture: every test pays for each automatic one, whatever its scope."""
    if request.config.option.map:
        reach.begin(request.path)
    secrets = set(redaction._known)
    # A command that is invoked without its group, and fails to parse, leaves its options behind.
    with pytest.MonkeyPatch.context() as patched, repeating_options():
        # ProbeRunner.stop() calls this, after which the garbage collector rescans every test item.
        patched.setattr(gc, "unfreeze", lambda: None)
        # Each host of a .look file is a tree of files that lives for milliseconds.
        if fast_disk.MEMORY and request.path.parent.name in {"looks", "sites"}:
            request.getfixturevalue("tmp_path_factory").getbasetemp()  # stays where it is
            patched.setattr(tempfile, "tempdir", str(fast_disk.MEMORY))
        yield
    # A fault that one file leaves open would make `verify` NO-GO in the next.
    shutil.rmtree(f"{request.config.stash[STATE]}/machine", ignore_errors=True)
    # What one file of tests takes for a secret is ordinary text in the next.
    redaction._known.intersection_update(secrets)
    gc.collect()
    gc.freeze()


@pytest.fixture
def hangup() -> Iterator[None]:
    """SIGHUP has its usual effect, also where nohup(1) started the tests."""
    before = signal.signal(signal.SIGHUP, signal.SIG_DFL)
    yield
    signal.signal(signal.SIGHUP, before)


@pytest.fixture
def anyio_backend() -> str:
    """What async tests run on."""
    return "asyncio"


def pytest_xdist_setupnodes(config: pytest.Config, specs: Sequence[XSpec]) -> None:
    """What tests and commands need is imported once, and not by each worker."""
    files = suites.files_in(config.args)
    if config.option.suite == "fast":
        files = (it for it in files if not suites.is_integration_path(it))
    worker = preloaded.share(files)
    for spec in specs:
        spec.python = worker


def pytest_xdist_make_scheduler(config: pytest.Config, log) -> SharedCacheScheduling | None:
    return SharedCacheScheduling(config, log) if config.option.dist == "loadfile" else None


def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """Start more workers than processors, because many tests wait for a program or a timeout.

    The fast tests wait less, and each further worker collects all of them again.
    """
    most = (2 if config.option.suite == "fast" else 3) * (os.cpu_count() or 1)
    return min(most, len(config.args) // 2) if config.option.changed else most


@pytest.fixture(autouse=True, scope="session")
def _may_ping() -> Generator[None]:
    """Choose the same probes whoever runs the tests."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("blackstart.probes.icmp.may_ping", lambda: True)
        yield
