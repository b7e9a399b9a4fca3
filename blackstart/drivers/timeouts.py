"""Run calls that may hang, so that the caller never waits longer than a timeout.

The threads are daemons on purpose: ``concurrent.futures`` joins its threads when the interpreter
exits, so a single call stuck on a dead peer would keep a drill from ending.
"""

import queue
import shlex
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from typing import Any

from blackstart.errors import DriverError, TimedOut, Unreachable
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.pace import timeout_factor

KILL_AFTER_S = 2
TIMEOUT_EXITS = (124, 125, 137)
"""Exit statuses of timeout(1): 124 after TERM (125 in uutils 0.0.30), and 137 after KILL."""


class ThreadCallTimeoutError(TimedOut):
    """A call did not return within its timeout, and its thread was left running."""


type _Outcome[K, V] = tuple[K, V | BaseException]


def gather[K, V](
    calls: Mapping[K, Callable[[], V]], *, workers: int, timeout_s: float
) -> dict[K, V | DriverError]:
    """Run the calls in up to ``workers`` threads, within ``timeout_s`` seconds in total.

    Each key maps to its call's return value, or to the ``DriverError`` that it raised. Any other
    exception is a bug and is re-raised. A call that did not finish in time, or never started, maps
    to ``ThreadCallTimeoutError``. Its thread cannot be stopped, so each call needs a timeout of its
    own. ``timeout_s`` is multiplied by the slowest host's ``timeout_factor``.
    """
    timeout_s *= timeout_factor()
    answers = _run_until_deadline(calls, workers, timeout_s)
    late = ThreadCallTimeoutError(f"no answer within {timeout_s:.0f} s")
    return {key: answers.get(key, late) for key in calls}


Part = tuple[Callable[[], Any], Callable[[DriverError], Any]]
"""A call, and a function that builds its fallback result if it fails or times out."""


def gather_with_fallbacks[K](
    parts: Mapping[K, Part], *, workers: int, timeout_s: float
) -> dict[K, Any]:
    """Run calls like ``gather``, but replace each error with that call's fallback result."""
    calls = {key: ask for key, (ask, _) in parts.items()}
    return {
        key: parts[key][1](answer) if isinstance(answer, DriverError) else answer
        for key, answer in gather(calls, workers=workers, timeout_s=timeout_s).items()
    }


def observe[V](source: str, read: Callable[[], V]) -> Observed[V]:
    """Call ``read`` and wrap its result in a fact; driver and parse errors become its error."""
    try:
        return Observed(source=source, value=read())
    except DriverError as error:
        return unknown_fact(source, error)
    except (ValueError, KeyError, IndexError, TypeError, AttributeError) as error:
        return unknown_fact(source, f"the output could not be parsed: {error}")


def _run_until_deadline[K, V](
    calls: Mapping[K, Callable[[], V]], workers: int, timeout_s: float
) -> dict[K, V | DriverError]:
    todo: queue.SimpleQueue[tuple[K, Callable[[], V]]] = queue.SimpleQueue()
    done: queue.SimpleQueue[_Outcome[K, V]] = queue.SimpleQueue()
    over = threading.Event()
    for item in calls.items():
        todo.put(item)
    for number in range(min(workers, len(calls))):
        threading.Thread(
            target=_run_queued_calls, args=(todo, done, over), name=f"gather-{number}", daemon=True
        ).start()
    deadline = time.monotonic() + timeout_s
    answers: dict[K, V | DriverError] = {}
    try:
        while len(answers) < len(calls):
            key, outcome = done.get(timeout=max(deadline - time.monotonic(), 0.001))
            if isinstance(outcome, BaseException) and not isinstance(outcome, DriverError):
                raise outcome
            answers[key] = outcome
    except queue.Empty:
        return answers
    finally:
        over.set()
    return answers


def _run_queued_calls[K, V](
    todo: queue.SimpleQueue[tuple[K, Callable[[], V]]],
    done: queue.SimpleQueue[_Outcome[K, V]],
    over: threading.Event,
) -> None:
    while not over.is_set():
        try:
            key, call = todo.get_nowait()
        except queue.Empty:
            return
        try:
            done.put((key, call()))
        except BaseException as error:  # re-raised in the calling thread
            done.put((key, error))


def first_success[K, V](calls: Mapping[K, Callable[[], V]], *, timeout_s: float) -> V:
    """Run several calls concurrently and return the first successful result.

    Raises their combined errors if all raise ``DriverError``, and ``ThreadCallTimeoutError`` after
    ``timeout_s`` seconds.
    """
    done: queue.SimpleQueue[_Outcome[K, V]] = queue.SimpleQueue()
    for number, item in enumerate(calls.items()):
        todo: queue.SimpleQueue[tuple[K, Callable[[], V]]] = queue.SimpleQueue()
        todo.put(item)
        threading.Thread(
            target=_run_queued_calls,
            args=(todo, done, threading.Event()),
            name=f"first-{number}",
            daemon=True,
        ).start()
    deadline = time.monotonic() + timeout_s
    failures: dict[K, DriverError] = {}
    while len(failures) < len(calls):
        try:
            key, outcome = done.get(timeout=max(deadline - time.monotonic(), 0.001))
        except queue.Empty:
            raise ThreadCallTimeoutError(f"no answer within {timeout_s:.0f} s") from None
        if not isinstance(outcome, BaseException):
            return outcome
        if not isinstance(outcome, DriverError):
            raise outcome
        failures[key] = outcome
    raise combine_errors([failures[key] for key in calls])


def in_background[V](call: Callable[[], V]) -> Future[V]:
    """Start a call in a thread that does not keep the process alive."""
    future: Future[V] = Future()

    def run() -> None:
        try:
            future.set_result(call())
        except BaseException as error:  # re-raised by `result`
            future.set_exception(error)

    threading.Thread(target=run, name="background", daemon=True).start()
    return future


def combine_errors(failures: Sequence[DriverError]) -> DriverError:
    """Merge errors into one: ``TimedOut`` if all are timeouts, else ``Unreachable``."""
    if len(failures) == 1:
        return failures[0]
    kind = TimedOut if all(isinstance(it, TimedOut) for it in failures) else Unreachable
    return kind("; ".join(str(it) for it in failures))


def call_with_timeout[V](call: Callable[[], V], *, timeout_s: float, what: str) -> V:
    """Return the result of a call, or raise a ``ThreadCallTimeoutError`` that names ``what``."""
    answers = _run_until_deadline({what: call}, 1, timeout_s)
    if what not in answers:
        raise ThreadCallTimeoutError(f"{what}: no answer within {timeout_s:.0f} s")
    outcome = answers[what]
    if isinstance(outcome, DriverError):
        raise outcome
    return outcome


def with_remote_timeout(command: str, bound_s: int) -> str:
    """Wrap a shell command in timeout(1), so that the host ends it after ``bound_s`` seconds.

    If the command is killed by a signal, the wrapper exits with 128 plus the signal's number.
    Otherwise sshd would report an ``exit-signal``, which paramiko does not pass on.
    """
    return f"timeout -k {KILL_AFTER_S} {bound_s} sh -c {shlex.quote(command)}; exit $?"
