"""A fork server for ``python -m blackstart``, ``python -m pytest`` and pytest-xdist's workers.

``executable()`` replaces ``sys.executable``. A server imports everything once, and forks for each
command. The fork takes the command's arguments, environment, directory and streams. Other command
lines go to the real interpreter. Workers fork from a server that has also imported the tests.
Do not use it to test imports, signals, or variables that are read on import.

``tests/speed_patches.py`` has the measured saving, and the switch that turns the server off.
"""

import atexit
import compileall
import gc
import json
import os
import re
import runpy
import select
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import traceback
import warnings
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from importlib import import_module
from importlib.util import find_spec, module_from_spec
from pathlib import Path
from typing import Any, TextIO

import pytest
from pydantic import BaseModel

from blackstart.runtime.lazy_imports import resolve_lazy_imports
from tests import reach, speed_patches
from tests.pidfd import pidfd_open

ROOT = Path(__file__).parents[1]
PARTS = (
    *("plugin", "cli", "drills", "reports", "practice/simulation", "checks", "scenarios"),
    *("observe/collect", "drivers", "observe/probes", "predict", "copies/rehearsal", "verify"),
)
PRODUCT = (
    *(
        "blackstart.connect.wiring",
        "blackstart.practice.rack.location",
        "blackstart.practice.rack.status",
    ),
    *(
        ".".join(file.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
        for part in PARTS
        for file in sorted((ROOT / "blackstart" / part).rglob("*.py"))
        if "starter" not in file.parts
    ),
)
"""The modules that each command or pytest run would otherwise import."""
IMPORTED = (
    *("allure_pytest.plugin", "anyio.pytest_plugin", "testinfra.plugin"),
    *("pytest_timeout", "xdist.plugin", "xdist.looponfail"),
    *("platformdirs", "tomllib"),  # pytest imports these while it starts
    *(*PRODUCT, "hypothesis", "tests.support.sites.simulated"),
)
SHARED = "BLACKSTART_TESTS_PYTHON"
"""The variable that passes the path of the launcher to all processes of one run."""
COMMAND = """\
#!/bin/sh
case "$1 $2 $3 " in
"-m pytest "* | "-m blackstart "* | "-mpytest "* | "-P -m pytest " | "-P -m blackstart ")
    exec {python} -I -S {client} {home}/commands "$@" ;;
*) exec {python} "$@" ;;
esac
"""
WORKER = """\
#!/bin/sh
exec {python} -I -S {client} {home}/workers "$@"
"""
CLIENT = """\
import json, os, signal, socket, sys

if os.readlink("/proc/self/ns/net") != {network!r}:  # a fork would be in the wrong namespace
    os.execv({python!r}, [{python!r}, *sys.argv[2:]])
with socket.socket(socket.AF_UNIX) as server:
    server.connect(sys.argv[1])
    arguments = sys.argv[2:]
    safe_path = arguments[0] == "-P"
    arguments = arguments[safe_path:]
    if arguments[0] == "-m":
        arguments = [arguments[0] + arguments[1], *arguments[2:]]
    request = dict(arguments=arguments, cwd=os.getcwd(), environment=dict(os.environ))
    request.update(safe_path=safe_path, hangup=signal.getsignal(signal.SIGHUP))
    text = json.dumps(request).encode()
    socket.send_fds(server, [len(text).to_bytes(4, "big")], [0, 1, 2])
    server.sendall(text)
    status = int(server.makefile().read() or 1)
if os.WIFSIGNALED(status):
    signal.signal(os.WTERMSIG(status), signal.SIG_DFL)
    os.kill(os.getpid(), os.WTERMSIG(status))
os._exit(os.waitstatus_to_exitcode(status))
"""


@cache
def executable() -> str:
    """Return the program to start instead of ``sys.executable``, valid until this process exits."""
    if not speed_patches.ENABLED:
        return sys.executable
    return os.environ.get(SHARED) or str(_start() / "python")


def share(files: Iterable[Path]) -> str:
    """Start one server for all child processes; return the launcher of workers for ``files``."""
    home = _start(*files)
    os.environ[SHARED] = str(home / "python")
    return str(home / "worker")


def disable_hypothesis_deadline() -> None:
    """Remove the deadline, which a slow machine would miss. A test copies it on import."""
    settings = import_module("hypothesis").settings
    settings.register_profile("blackstart", deadline=None)
    settings.load_profile("blackstart")


def _start(*tests: Path) -> Path:
    """Start the server, and return the directory with its sockets and launchers."""
    home = Path(tempfile.mkdtemp(prefix="blackstart-python-"))
    atexit.register(shutil.rmtree, home, ignore_errors=True)
    client = home / "client.py"
    network = str(Path("/proc/self/ns/net").readlink())
    client.write_text(CLIENT.format(network=network, python=sys.executable))
    paths = {"python": sys.executable, "client": str(client), "home": str(home)}
    quoted = {key: shlex.quote(path) for key, path in paths.items()}
    for name, text in {"python": COMMAND, "worker": WORKER}.items():
        (home / name).write_text(text.format_map(quoted))
        (home / name).chmod(0o755)
    process = subprocess.Popen(
        [sys.executable, "-m", __name__, str(home), *_modules(tests)],
        cwd=ROOT,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )
    assert process.stdin is not None
    assert process.stdout is not None
    atexit.register(process.wait)
    atexit.register(process.stdin.close)
    assert process.stdout.readline() == b"ready\n", "the fork server did not start"
    return home


def _modules(files: Iterable[Path]) -> Iterator[str]:
    """Yield the names under which pytest imports these test files."""
    for file in files:
        if file.is_relative_to(ROOT):
            yield ".".join(file.relative_to(ROOT).with_suffix("").parts)


def _import(modules: Iterable[str], load: Callable[[str], object] = import_module) -> None:
    """Import modules inside a pytest run, which rewrites the assertions of tests and plugins.

    A module that fails or warns is skipped. The fork that needs it then reports the error.
    """

    class Importer:
        @pytest.hookimpl(tryfirst=True)
        def pytest_cmdline_main(self) -> int:
            pytest.register_assert_rewrite("tests.support")
            with warnings.catch_warnings():
                warnings.simplefilter("error")
                for module in modules:
                    with suppress(Exception):
                        load(module)
            return 0

    # Hypothesis's plugin would warn about strategies that are evaluated before a session starts.
    pytest.main(["--noconftest", "--capture=no", "-pno:hypothesispytest"], plugins=[Importer()])


def _compile_without_running(name: str) -> None:
    """Make a module's loader cache its bytecode. Raises ``ImportError`` at the first import."""
    spec = find_spec(name)
    module = module_from_spec(spec)
    module.__builtins__ = {}
    spec.loader.exec_module(module)


def _compile_in_background(tests: Sequence[str]) -> None:
    """Write the bytecode that a new clone lacks, on another processor."""
    if sys.dont_write_bytecode or os.fork() != 0:
        return
    try:
        compileall.compile_dir(ROOT / "blackstart", rx=re.compile("/starter/"), quiet=2)
        # The server imports the tests from the first one on.
        _import(reversed(tests), _compile_without_running)
    finally:
        os._exit(0)


def _fill_caches() -> None:
    """Compile the patterns and parse the inventory that most commands need."""
    with suppress(Exception):  # the fork that needs them reports the error
        lines = import_module("blackstart.practice.simulation.command_patterns")
        lines.builtin_command_patterns()
        lines.example_patterns()
        import_module("blackstart.runtime.redaction").mask("")
        inventory = (ROOT / "inventory/rack.yaml").read_text()
        import_module("blackstart.loader.document").read_yaml(inventory)


def _ready_to_fork() -> None:
    """Build the pydantic models and tune the garbage collector, once for all forks."""
    models = BaseModel.__subclasses__()
    for model in models:  # some are built only when they are first used
        models += model.__subclasses__()
        with suppress(Exception):  # it fails again in the fork that needs it
            model.model_rebuild()
    gc.freeze()  # a fork copies each page that the collector marks
    gc.set_threshold(100_000, 10, 10)  # reference counting frees most objects before that
    gc.enable()


def _read_request(connection: socket.socket) -> tuple[dict[str, Any], list[int]]:
    length, streams, _, _ = socket.recv_fds(connection, 4, 3)
    with connection.makefile("rb") as text:
        return json.loads(text.read(int.from_bytes(length, "big"))), streams


def _supervise(connection: socket.socket, child: int) -> None:
    """Send the wait status to the client, or kill the command if the client disconnects."""
    handle = pidfd_open(child)
    ready, _, _ = select.select([connection, handle], [], [])
    if handle not in ready:
        os.kill(child, signal.SIGKILL)
    _, status = os.waitpid(child, 0)
    if handle in ready:
        connection.sendall(str(status).encode())
    os._exit(0)


def serve(listening: socket.socket) -> dict[str, Any] | None:
    """Fork for each request and return it in the fork. Return ``None`` when stdin is closed."""
    while True:
        ready, _, _ = select.select([listening, 0], [], [], 1.0)
        if 0 in ready:
            break
        if listening in ready:
            connection, _ = listening.accept()
            if os.fork() == 0:
                request, streams = _read_request(connection)
                if (child := os.fork()) != 0:
                    _supervise(connection, child)
                connection.close()
                _adopt_streams(streams)
                return request
            connection.close()
        _reap(os.WNOHANG)
    _reap(0)
    return None


def _reap(options: int) -> None:
    try:
        while os.waitpid(-1, options) != (0, 0):
            pass
    except ChildProcessError:
        return


def _adopt_streams(descriptors: list[int]) -> None:
    for number, stream in enumerate(descriptors):
        os.dup2(stream, number)
        os.close(stream)

    def opened(number: int, mode: str, errors: str) -> TextIO:
        buffering = 1 if number == 2 or os.isatty(number) else -1
        return open(number, mode, buffering, "utf-8", errors, closefd=False)

    sys.stdin = sys.__stdin__ = opened(0, "r", "strict")  # type: ignore[misc]
    sys.stdout = sys.__stdout__ = opened(1, "w", "strict")  # type: ignore[misc]
    sys.stderr = sys.__stderr__ = opened(2, "w", "backslashreplace")  # type: ignore[misc]


def main(home: Path, tests: Sequence[str]) -> None:
    """Import everything, and then run a command or a worker in a fork for each request.

    A client that connects during the imports waits until they are complete.
    """
    inherited = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    default_paths = [path for path in sys.path[1:] if path not in inherited]
    with socket.socket(socket.AF_UNIX) as commands, socket.socket(socket.AF_UNIX) as workers:
        for listening, name in ((commands, "commands"), (workers, "workers")):
            listening.bind(str(home / name))
            listening.listen()
        os.write(1, b"ready\n")
        gc.disable()
        if tests:
            _compile_in_background(tests)
        _import(IMPORTED)
        _fill_caches()
        speed_patches.skip_fsync()
        _ready_to_fork()
        serving = commands
        if tests and os.fork() == 0:
            gc.disable()
            disable_hypothesis_deadline()
            _import(tests)
            resolve_lazy_imports("blackstart")  # tests/conftest.py would do it in each worker
            _ready_to_fork()
            serving = workers
        request = serve(serving)
    if request is None:
        return
    signal.signal(signal.SIGHUP, signal.Handlers(request["hangup"]))  # nohup(1) ignores it
    os.chdir(request["cwd"])
    os.environ.clear()
    os.environ.update(request["environment"])
    paths = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    sys.path[:] = [request["cwd"], *filter(None, paths), *default_paths]
    if request["safe_path"]:
        del sys.path[0]
    if serving is commands:
        sys.executable = str(home / "python")
    sys.argv = request["arguments"]
    reach.record()
    speed_patches.exit_fork(_run(sys.argv))


def _run(arguments: Sequence[str]) -> int:
    """Run ``-mMODULE ...`` or ``-u -c CODE``, and return the exit code that Python would."""
    try:
        if arguments[0].startswith("-m"):
            runpy.run_module(arguments[0][2:], run_name="__main__", alter_sys=True)
        else:
            exec(arguments[-1], {"__name__": "__main__"})
    except SystemExit as ended:
        if ended.code is None or isinstance(ended.code, int):
            return ended.code or 0
        print(ended.code, file=sys.stderr)
        return 1
    except BaseException:
        traceback.print_exc()
        return 1
    return 0


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
