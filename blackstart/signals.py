"""Turns signals that would end the process into Ctrl-C, so that a drill rolls back first.

A closed laptop lid ends a terminal with SIGHUP, systemd a service with SIGTERM; neither may leave a
fault behind.

One request to end often arrives as several signals: a terminal sends Ctrl-C to a command and to its
children, systemd sends SIGTERM to each process of a service, and a command passes on the signals
that it receives.
"""

from __future__ import annotations

import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from types import FrameType

ENDS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
ONE_WISH_S = 2.0
"""Seconds in which further signals count as part of the first one."""
PARENT = "BLACKSTART_PARENT"
"""Environment variable with the id of the process that a child must not outlive."""
PARENT_POLL_S = 0.25
Handler = Callable[[int, FrameType | None], None]


@dataclass
class _Hearing:
    """Whether signals are deferred, those deferred so far, and when the last one arrived."""

    later: bool = False
    heard_at: float | None = None
    kept: list[int] = field(default_factory=list)


_HEARING = _Hearing()


def _interrupt(number: int, _: FrameType | None) -> None:
    now, before = time.monotonic(), _HEARING.heard_at
    if before is not None and now - before < ONE_WISH_S:
        return
    _HEARING.heard_at = now
    if _HEARING.later:
        _HEARING.kept.append(number)
        return
    raise _received(number)


def _received(number: int) -> KeyboardInterrupt:
    return KeyboardInterrupt(f"received {signal.Signals(number).name}")


@contextmanager
def undisturbed() -> Iterator[None]:
    """Defer signals until the end of the block, so that no step is interrupted half-way.

    Python handles signals only in the main thread, so other threads are never interrupted.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    _HEARING.kept, _HEARING.later = [], True
    try:
        yield
    finally:
        _HEARING.later = False
        kept, _HEARING.kept = _HEARING.kept, []
        if kept:
            raise _received(kept[0])


@contextmanager
def interrupting() -> Iterator[None]:
    """Raise ``KeyboardInterrupt`` for each signal while the block runs."""
    _HEARING.heard_at = None
    with _handled_by(_interrupt):
        yield


@contextmanager
def _handled_by(handler: Handler) -> Iterator[None]:
    """An ignored SIGHUP stays ignored: the process was started with nohup(1). An ignored SIGINT is
    handled within the block: a shell sets that for every background process.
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


def run_to_its_end(words: Sequence[str], environment: Mapping[str, str] | None = None) -> int:
    """Run a command without a timeout and return its exit code.

    Signals are forwarded to it; ``KeyboardInterrupt`` is raised once it has rolled back and ended.
    If this process is killed, a blackstart or pytest child rolls back and ends, too.
    """
    heard: list[int] = []
    child: subprocess.Popen[bytes] | None = None

    def pass_on(number: int, _: FrameType | None) -> None:
        heard.append(number)
        _HEARING.heard_at = time.monotonic()
        if child is not None:
            child.send_signal(number)

    with _handled_by(pass_on):
        child = subprocess.Popen(words, env=child_environment(environment))
        for number in tuple(heard):  # signals from before the child existed
            child.send_signal(number)
        code = child.wait()
    if heard:
        raise _received(heard[0])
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
        threading.Thread(target=_watch, args=(int(named),), name="parent", daemon=True).start()


def _watch(parent: int) -> None:
    direct = os.getppid() == parent
    # A killed process exists until it is reaped, but its children are adopted at once.
    while os.getppid() == parent if direct else _exists(parent):
        time.sleep(PARENT_POLL_S)
    if _HEARING.heard_at is not None:
        return  # it is rolling back already, and a second signal would abandon that
    main = threading.main_thread().ident
    assert main is not None
    signal.pthread_kill(main, signal.SIGTERM)


def _exists(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except OSError as error:
        return isinstance(error, PermissionError)
    return True
