"""Isolate the tests from this computer's locks and open drills, and select and order them."""

import atexit
import gc
import os
import shutil
import signal
import sys
import tempfile
import zlib
from collections.abc import Generator, Iterator, Sequence
from importlib import import_module
from pathlib import Path

import pytest
from execnet import XSpec

from blackstart.runtime import redaction
from blackstart.runtime.invocation import repeating_options
from blackstart.runtime.lazy_imports import resolve_lazy_imports
from tests import preloaded, programs, reach, speed_patches, suites
from tests.skips import PERMITTED, Skips

pytest.register_assert_rewrite("tests.support")

programs.to_path()
# As in an activated environment, where printed commands begin with the bare name.
os.environ["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
os.environ.pop("TOX_ENV_DIR", None)
# Scripts under test must not become root on the computer that runs the tests.
os.environ["BLACKSTART_SUDO"] = "no"
# verify must not send requests to the services of that computer.
os.environ["BLACKSTART_NO_STATE"] = "1"
# Tests neither read nor write the user's default site.
os.environ["BLACKSTART_INVENTORY"] = ""

preloaded.disable_hypothesis_deadline()

STATE = pytest.StashKey[str]()
SHM = Path("/dev/shm")
HAS_SHM = os.access(SHM, os.W_OK) and not os.statvfs(SHM).f_flag & os.ST_NOEXEC
"""Whether tests can keep temporary files, including scripts, in memory."""

LONG = frozenset(
    f"tests/unit/{name}.py"
    for name in (
        *("cli/test_interrupted", "cli/test_stopped_terminal"),
        *("cli/test_verify", "cli/test_verify_isolation", "predict/forecast/test_predict"),
        *("plugin/test_plugin", "predict/power/test_outlook", "reports/test_browser"),
        *("reports/test_report", "project/test_stored", "project/test_wheel"),
        *("checks/test_every_check_can_fail", "drills/invariants/test_missing_evidence"),
    )
)
"""Slow files of unit tests. They start early, so that no worker finishes long after the others."""

gc.disable()  # Collection creates many objects and almost no garbage.


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--for",
        dest="changed",
        action="append",
        default=[],
        metavar="PATH",
        help="run only the tests that use this file or directory; may be repeated",
    )
    parser.addoption(
        "--map", action="store_true", help="record the files that tests use, for --for"
    )
    parser.addoption(
        "--suite",
        choices=suites.SUITES,
        help="only this suite (tests/suites.py); --for and --map always cover all",
    )
    parser.addoption(
        "--allow-skips",
        choices=PERMITTED,
        default="any",
        help="fail the run on any other skip; tests/skips.py lists the expected ones",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Skips(config.option.allow_skips))
    if speed_patches.ENABLED:
        speed_patches.skip_fsync()
        config.pluginmanager.register(speed_patches.BriefReports())
    # Not on import: the workers fork from a process that may have imported this module.
    state = config.stash[STATE] = tempfile.mkdtemp(prefix=f"blackstart-state-{os.getpid()}-")
    os.environ.update(BLACKSTART_STATE=f"{state}/machine", XDG_STATE_HOME=f"{state}/home")
    atexit.register(shutil.rmtree, state, ignore_errors=True)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, object, object]:
    """Narrow the paths for ``--for`` and ``--suite``, before any worker is started."""
    if config.option.changed or config.option.map:
        config.option.suite = None
    # pytest collects hundreds of file arguments slowly, so the larger suites ignore files instead.
    if (suite := config.option.suite) in suites.MARKED_SUITES:
        config.args = [str(file) for file in suites.files_with_marker(config.args, suite)]
        if not config.args:
            raise pytest.UsageError(f"--suite: these paths have no {suite} test")
    if changed := [Path(name).resolve() for name in config.option.changed]:
        for path in changed:
            if not path.exists() or not path.is_relative_to(reach.ROOT):
                raise pytest.UsageError(f"--for: {path} is not a file or folder of this clone")
        roots = [Path(argument).resolve() for argument in config.args]
        tests = [file for file in reach.reaching(changed) if any(map(file.is_relative_to, roots))]
        if not tests:
            raise pytest.UsageError("--for: no test is known to use it; run --map to find more")
        config.args = [str(file) for file in tests]
    return (yield)


def pytest_report_header(config: pytest.Config) -> list[str]:
    if not config.option.changed:
        return []
    source = "the map" if reach.MAP.is_dir() else "imports; `tox -e test -- --map` finds more"
    return [f"--for: {len(config.args)} test files, found by {source}"]


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Avoid importing files that have no test of the selected suite."""
    return suites.is_ignored(collection_path, config.option.suite) or None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Select the suite, and run slow files first, but the rack last. ``--for`` keeps its order."""
    if config.option.changed:
        return
    if suite := config.option.suite:
        selected = dict.fromkeys(suites.select(items, suite))
        config.hook.pytest_deselected(items=[item for item in items if item not in selected])
        items[:] = selected

    def sort_key(item: pytest.Item) -> tuple[bool, bool, bool, bool, int]:
        file = item.nodeid.partition("::")[0]
        is_unit = file.startswith("tests/unit/")
        # Mix the directories, so that the workers do not all wait for timeouts at once.
        position = zlib.crc32(file.encode()) if is_unit else 0
        is_on_rack, needs_machine = (
            file.startswith("tests/rack/"),
            file.startswith("tests/machine/"),
        )
        return is_on_rack, is_unit, not needs_machine, file not in LONG, position

    items.sort(key=sort_key)


def pytest_collection_finish() -> None:
    """Resolve lazy imports, and enable garbage collection for all objects that are created later.

    A lazy import that a test resolves during a monkeypatch would keep the patched value.
    """
    resolve_lazy_imports("blackstart")
    # httpx imports it late, and keeps its exceptions even if pytester then forgets the module.
    import_module("httpcore")
    gc.freeze()
    gc.set_threshold(100_000, 10, 10)  # reference counting frees most objects before that
    gc.enable()


@pytest.fixture(scope="module", autouse=True)
def _isolate_file(request: pytest.FixtureRequest) -> Iterator[None]:
    """Isolate a test file. This is one fixture because each autouse fixture slows every test."""
    if request.config.option.map:
        reach.begin(request.path)
    secrets = set(redaction._known)
    # A command that is invoked without its group, and fails to parse, leaves its options behind.
    with pytest.MonkeyPatch.context() as patched, repeating_options():
        # ProbeRunner.stop() calls this, after which the garbage collector rescans every test item.
        patched.setattr(gc, "unfreeze", lambda: None)
        # Each host of a .look file is a tree of files that lives for milliseconds.
        if HAS_SHM and request.path.parent.name in {"looks", "sites"}:
            request.getfixturevalue("tmp_path_factory").getbasetemp()  # keep pytest's own on disk
            patched.setattr(tempfile, "tempdir", str(SHM))
        yield
    # A fault that one file leaves open would make `verify` NO-GO in the next.
    shutil.rmtree(f"{request.config.stash[STATE]}/machine", ignore_errors=True)
    # A secret of one test file is ordinary text in the next.
    redaction._known.intersection_update(secrets)
    gc.collect()
    gc.freeze()


@pytest.fixture
def hangup() -> Iterator[None]:
    """Restore the default action of SIGHUP, in case nohup(1) started the tests."""
    before = signal.signal(signal.SIGHUP, signal.SIG_DFL)
    yield
    signal.signal(signal.SIGHUP, before)


@pytest.fixture
def anyio_backend() -> str:
    """Run async tests on asyncio."""
    return "asyncio"


def pytest_xdist_setupnodes(config: pytest.Config, specs: Sequence[XSpec]) -> None:
    """Start the workers from the fork server, so that the tests are imported only once."""
    if not speed_patches.ENABLED:
        return
    files = suites.files_in(config.args)
    worker = preloaded.share(it for it in files if not suites.is_ignored(it, config.option.suite))
    for spec in specs:
        spec.python = worker


def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """Start more workers than processors, because many tests wait for a program or a timeout.

    The fast and extended tests wait less, and each further worker collects all of them again.
    """
    maximum = (2 if config.option.suite in {"fast", "extended"} else 3) * (os.cpu_count() or 1)
    return min(maximum, len(config.args) // 2) if config.option.changed else maximum


@pytest.fixture(autouse=True, scope="session")
def _same_on_every_computer() -> Generator[None]:
    """Choose the same probes for every user, and the same timeouts under any load."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("blackstart.observe.probes.icmp.may_ping", lambda: True)
        patch.setattr("blackstart.observe.probes.icmp.find_silent", lambda *_: frozenset())
        patch.setattr("blackstart.drivers.host_speed.may_adapt_timeouts", lambda **_: False)
        yield
