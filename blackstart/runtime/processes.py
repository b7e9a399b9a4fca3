"""Start child processes, by a fork where that is safe.

Imports take most of a command's CPU time, and a new interpreter would repeat them. A fork keeps the
modules and their validators. It is still a separate process, which can be signalled and killed.
"""

import atexit
import gc
import os
import runpy
import signal
import sys
import time
import weakref
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from contextvars import Context
from importlib import import_module
from pathlib import Path
from typing import IO, NoReturn
lazy import ctypes
lazy import subprocess

from blackstart.pace import SLOWNESS, VARIABLE, parse_slowness
from blackstart.runtime.directories import SiteDirectories, using_directories
from blackstart.runtime.invocation import (
    CHILD_PLUGIN,
    clear_repeated_options,
    module_command,
    pytest_command,
)

POLL_S = 0.05
THREAD_EXIT_S = 0.5
"""How long a fork waits for threads that are ending, such as those of a closed ssh connection."""
_IGNORE_EARLY_IMPORTS = "-Wignore:Module already imported:pytest.PytestAssertRewriteWarning"
"""A library that blackstart has imported may also contain a pytest plugin, as anyio does."""
_startup_path: list[str] = []

Streams = tuple[IO[str], IO[str], IO[str]]
"""Standard input, output and error."""


def allow_forks() -> None:
    """Let ``start_process`` fork this process. Call it before a command is imported."""
    if sys.platform == "linux" and "pytest" not in sys.modules:
        _startup_path[:] = sys.path


def prepare_for_user_code() -> None:
    """Disable the optimisations that could duplicate or lose what the user's modules write.

    A fork would flush their buffers a second time. Frozen objects are not finalised at exit if they
    are part of a reference cycle, as a module's globals are.
    """
    _startup_path.clear()
    atexit.unregister(gc.unfreeze)
    atexit.register(gc.unfreeze)


def start_process(
    command: Sequence[str],
    environment: Mapping[str, str],
    streams: Streams | None = None,
    pass_fds: Sequence[int] = (),
) -> subprocess.Popen[bytes] | ForkedProcess:
    """Start a command. Only pytest and ``blackstart report`` can run in a fork."""
    if not pass_fds and _can_fork(command, environment):
        return ForkedProcess(command, environment, streams)
    stdin, stdout, stderr = streams or (None, None, None)
    return subprocess.Popen(
        command, env=environment, stdin=stdin, stdout=stdout, stderr=stderr, pass_fds=pass_fds
    )


def _can_fork(command: Sequence[str], environment: Mapping[str, str]) -> bool:
    prefixes = pytest_command(), module_command("blackstart", "report")
    return (
        any(list(command[: len(prefix)]) == prefix for prefix in prefixes)
        and sys.path == _startup_path
        and parse_slowness(environment.get(VARIABLE)) == SLOWNESS
        and None not in (sys.__stdin__, sys.__stdout__, sys.__stderr__)
        and _find_interpreter_exit() is not None
        and _wait_until_single_threaded()
    )


def _find_interpreter_exit() -> Callable[[int], object] | None:
    """Return CPython's ``Py_Exit``, if this interpreter exports it.

    It joins threads, runs exit handlers and flushes files, which ``os._exit`` does not. Unlike
    ``sys.exit``, it does not unwind the stack, where a fork has its parent's ``finally`` blocks.
    """
    try:
        return ctypes.pythonapi.Py_Exit
    except ImportError, AttributeError:
        return None


def _wait_until_single_threaded() -> bool:
    """Return whether all other threads have ended; in a fork, their locks would stay locked."""
    deadline = time.monotonic() + THREAD_EXIT_S
    with suppress(OSError):
        while time.monotonic() < deadline:
            if len(list(Path("/proc/self/task").iterdir())) == 1:
                return True
            time.sleep(POLL_S)
    return False


class ForkedProcess:
    """A ``module_command`` that runs in a fork. Its methods behave like those of ``Popen``."""

    def __init__(
        self, command: Sequence[str], environment: Mapping[str, str], streams: Streams | None
    ) -> None:
        self._command = command
        self._exit_code: int | None = None
        for stream in (sys.stdout, sys.stderr):
            stream.flush()
        gc.freeze()  # a collection in the child would copy every page that it scans
        # Until the child has replaced this process's handlers, they would consume its signals.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        try:
            self._pid = os.fork()
            if self._pid == 0:
                _exit_after(lambda: _run_in_fork(command, dict(environment), streams, mask))
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def wait(self, timeout: float | None = None) -> int:
        """Return the exit code, or the negated signal. Raises ``subprocess.TimeoutExpired``."""
        began = time.monotonic()
        while (code := self._poll(block=timeout is None)) is None:
            if timeout is not None and time.monotonic() - began >= timeout:
                raise subprocess.TimeoutExpired(self._command, timeout)
            time.sleep(POLL_S)
        return code

    def send_signal(self, number: int) -> None:
        """Send a signal, unless the process has ended."""
        # This runs in signal handlers, so it must not reap the child during a call of wait().
        if self._exit_code is None:
            with suppress(ProcessLookupError):
                os.kill(self._pid, number)

    def _poll(self, *, block: bool) -> int | None:
        if self._exit_code is None:
            pid, status = os.waitpid(self._pid, 0 if block else os.WNOHANG)
            if pid:
                self._exit_code = os.waitstatus_to_exitcode(status)
        return self._exit_code


def _exit_after(main: Callable[[], None]) -> NoReturn:
    """Run a fork's main function, and shut the interpreter down as at the end of a script."""
    code = 1
    try:
        code = _exit_code_of(main)
        if exit_interpreter := _find_interpreter_exit():
            exit_interpreter(code)
    finally:
        os._exit(code)


def _exit_code_of(main: Callable[[], None]) -> int:
    try:
        Context().run(main)
    except SystemExit as error:
        if not isinstance(error.code, int | None):
            sys.stderr.write(f"{error.code}\n")
            return 1
        return error.code or 0
    except BaseException:
        sys.excepthook(*sys.exc_info())
        return 1
    return 0


def _run_in_fork(
    command: Sequence[str],
    environment: Mapping[str, str],
    streams: Streams | None,
    signal_mask: Iterable[int],
) -> None:
    """Discard the state that a new interpreter would not have, and run the command's module."""
    # The finalisers would delete the parent's temporary directories. Exit handlers stay, because
    # modules such as logging register theirs only when they are imported.
    weakref.finalize._registry.clear()  # type: ignore[attr-defined]
    _startup_path.clear()
    clear_repeated_options()
    os.environ.clear()
    os.environ.update(environment)
    _reset_streams(streams)
    _reset_signals(signal_mask)
    sys.orig_argv = list(command)
    sys.argv = sys.orig_argv[command.index("-m") + 1 :]
    if CHILD_PLUGIN in command:
        import_module(CHILD_PLUGIN.removeprefix("-p"))  # before pytest can rewrite it
        sys.argv.insert(
            sys.argv.index("--") if "--" in sys.argv else len(sys.argv), _IGNORE_EARLY_IMPORTS
        )
    with using_directories(SiteDirectories()):
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)


def _reset_streams(streams: Streams | None) -> None:
    for descriptor, stream in enumerate(streams or ()):
        os.dup2(stream.fileno(), descriptor)
    sys.stdin = os.fdopen(0, closefd=False)  # without the parent's buffered input
    sys.stdout, sys.stderr = sys.__stdout__, sys.__stderr__


def _reset_signals(mask: Iterable[int]) -> None:
    for number in signal.valid_signals():
        if callable(signal.getsignal(number)):
            is_interrupt = number == signal.SIGINT
            signal.signal(number, signal.default_int_handler if is_interrupt else signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, mask)
