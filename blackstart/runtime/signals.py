"""Converts termination signals into ``KeyboardInterrupt``, so that a drill rolls back first.

A closed terminal sends SIGHUP, and systemd sends SIGTERM; neither may leave a fault active. One
request to stop often arrives as several signals: a terminal sends Ctrl-C to a command and its
children, systemd signals every process of a service, and commands forward the signals that they
receive.
"""

import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from types import FrameType

from blackstart.runtime.processes import ForkedProcess, start_process

ENDS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
ONE_WISH_S = 2.0
"""Signals within this many seconds of the first one count as the same request to stop."""
PARENT = "BLACKSTART_PARENT"
"""Environment variable with the id of the process that a child must not outlive."""
PARENT_POLL_S = 0.25
Handler = Callable[[int, FrameType | None], None]


@dataclass
class _SignalState:
    """The state of signal handling: whether signals are deferred, the deferred ones, and when the
    last one arrived.
    """

    deferring: bool = False
    defers_only_first: bool = False
    received_at: float | None = None
    deferred: list[int] = field(default_factory=list)


_STATE = _SignalState()


def _raise_interrupt(number: int, _: FrameType | None) -> None:
    now, before = time.monotonic(), _STATE.received_at
    if before is not None and now - before < ONE_WISH_S:
        return
    _STATE.received_at = now
    if _STATE.deferring and not (_STATE.defers_only_first and _STATE.deferred):
        _STATE.deferred.append(number)
        return
    raise _interrupt_for(number)


def _interrupt_for(number: int) -> KeyboardInterrupt:
    return KeyboardInterrupt(f"received {signal.Signals(number).name}")


@contextmanager
def deferring_signals(*, only_first: bool = False) -> Iterator[None]:
    """Defer signals until the end of the block, so that no step is interrupted half-way.

    With ``only_first``, a second request to stop interrupts the block.
    Python handles signals only in the main thread, so other threads are never interrupted.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    _STATE.deferred, _STATE.defers_only_first, _STATE.deferring = [], only_first, True
    try:
        yield
    finally:
        _STATE.deferring = False
        kept, _STATE.deferred = _STATE.deferred, []
        if kept:
            raise _interrupt_for(kept[0])


@contextmanager
def signals_as_interrupts() -> Iterator[None]:
    """Raise ``KeyboardInterrupt`` on SIGINT, SIGTERM and SIGHUP during the block."""
    _STATE.received_at = None
    with _handling_signals(_raise_interrupt):
        yield


@contextmanager
def _handling_signals(handler: Handler) -> Iterator[None]:
    """Install a handler for the termination signals during the block.

    If SIGHUP is ignored, as under nohup(1), it stays ignored. SIGINT is handled even if it was
    ignored, because shells ignore it in every background process.
    """
    before: dict[signal.Signals, object] = {}
    for number in ENDS:
        if number is signal.SIGHUP and signal.getsignal(number) is signal.SIG_IGN:
            continue
        before[number] = signal.signal(number, handler)
    try:
        yield
    finally:
        for number, earlier in before.items():
            signal.signal(number, earlier)  # type: ignore[arg-type]


def run_forwarding_signals(
    words: Sequence[str], environment: Mapping[str, str] | None = None, pass_fds: Sequence[int] = ()
) -> int:
    """Run a command without a timeout and return its exit code.

    Signals are forwarded to it; ``KeyboardInterrupt`` is raised once it has rolled back and ended.
    If this process is killed, a blackstart or pytest child rolls back and ends, too.
    """
    received: list[int] = []
    child: subprocess.Popen[bytes] | ForkedProcess | None = None

    def forward(number: int, _: FrameType | None) -> None:
        received.append(number)
        _STATE.received_at = time.monotonic()
        if child is not None:
            child.send_signal(number)

    with _handling_signals(forward):
        child = start_process(words, child_environment(environment), pass_fds=pass_fds)
        for number in tuple(received):  # signals from before the child existed
            child.send_signal(number)
        code = child.wait()
    if received:
        raise _interrupt_for(received[0])
    return code


def child_environment(base: Mapping[str, str] | None = None) -> dict[str, str]:
    """Return ``base`` (default: our environment) for a child that must end with this process."""
    return {**(os.environ if base is None else base), PARENT: str(os.getpid())}


def end_with_parent() -> None:
    """Send SIGTERM to this process once the parent named by ``child_environment`` is gone.

    A parent cannot forward SIGKILL. On SIGTERM a drill reverts its faults and ends. The parent is
    polled because PR_SET_PDEATHSIG is specific to Linux and does not reach through sudo.
    """
    named = os.environ.get(PARENT, "")
    if named.isdecimal():
        threading.Thread(
            target=_watch_parent, args=(int(named),), name="parent", daemon=True
        ).start()


def _watch_parent(parent: int) -> None:
    direct = os.getppid() == parent
    # A killed process exists until it is reaped, but its children are adopted at once.
    while os.getppid() == parent if direct else _process_exists(parent):
        time.sleep(PARENT_POLL_S)
    if _STATE.received_at is not None:
        return  # it is rolling back already, and a second signal would abandon that
    main = threading.main_thread().ident
    assert main is not None
    signal.pthread_kill(main, signal.SIGTERM)


def _process_exists(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except OSError as error:
        return isinstance(error, PermissionError)
    return True
