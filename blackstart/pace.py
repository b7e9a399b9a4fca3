"""Scale timeouts for a slow computer, or for hosts that were measured to be slow.

``BLACKSTART_SLOWNESS`` is one factor for a whole process, which ``paced`` applies at import. The
rack and the twins set it for their emulated machines.

Without that variable, and for checks of the rack, ``drivers.host_speed`` measures a factor for each
host. Callers keep passing normal timeouts: the runners, the script sections and ``gather`` multiply
them by ``timeout_factor``. The factors belong to the process, so that a drill can suspend them for
all threads while its fault is active.

A measured factor does not apply to recovery budgets, ``hold``, ``settle``, ``probing.timeout`` or
``blackstart recover``. A probe that runs a command keeps its host's factor during the fault, for
the command's round trip. While no fault is active, ``blackstart halt`` takes effect only after the
current read, which the factor can prolong.
"""

import math
import os
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

VARIABLE = "BLACKSTART_SLOWNESS"
MOST = 20.0
MAX_HOST_FACTOR = 8

_host_factors: dict[object, Mapping[str, int]] = {}
_suspensions: set[object] = set()


def parse_slowness(text: str | None) -> float:
    """Parse a slowness factor and clamp it to 1..20; return 1 if it is missing or invalid."""
    try:
        factor = float(text or "1")
    except ValueError:
        return 1.0
    return min(max(factor, 1.0), MOST) if math.isfinite(factor) else 1.0


SLOWNESS = parse_slowness(os.environ.get(VARIABLE))


def paced(seconds: float) -> float:
    """Scale a timeout in seconds by this computer's slowness factor."""
    return seconds * SLOWNESS


def paced_seconds(seconds: float) -> int:
    """Scale a timeout like ``paced``, rounded up to whole seconds for timeout(1) and systemd."""
    return math.ceil(paced(seconds))


def suggested_slowness() -> str:
    """Return an assignment of the variable that gives longer timeouts than this run had."""
    return f"{VARIABLE}={min(max(4 * SLOWNESS, 2 * MAX_HOST_FACTOR), MOST):g}"


def may_adapt_timeouts(*, is_rack: bool = False) -> bool:
    """Return whether measured factors would apply now.

    The variable replaces them, except on the rack, which always sets it.
    """
    return not _suspensions and (is_rack or not os.environ.get(VARIABLE))


def timeout_factor(host: str = "") -> int:
    """Return the measured factor for a host's timeouts.

    A limit for several hosts, or for a guest without a login, gets the slowest host's factor.
    """
    if _suspensions:
        return 1
    factors = next(reversed([*_host_factors.values()]), {})
    return factors.get(host) or max(factors.values(), default=1)


def scaled_monotonic() -> float:
    """Return the time on a clock that is slowed by ``timeout_factor``, for one read's deadline.

    The time left on this clock is a normal timeout, which a runner or ``gather`` multiplies. The
    clock jumps when the factor changes.
    """
    return time.monotonic() / timeout_factor()


@contextmanager
def longer_timeouts(factors: Mapping[str, int]) -> Iterator[None]:
    """Multiply each host's timeouts by its factor during the block."""
    key = object()
    _host_factors[key] = factors
    try:
        yield
    finally:
        del _host_factors[key]


@contextmanager
def normal_timeouts() -> Iterator[None]:
    """Suspend the measured factors during the block, so that no read can delay a revert."""
    key = object()
    _suspensions.add(key)
    try:
        yield
    finally:
        _suspensions.remove(key)
