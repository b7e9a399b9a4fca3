"""Build the result of an endpoint test for ``blackstart doctor``: a state and a fix."""

from __future__ import annotations

from collections.abc import Callable

from blackstart.drivers.https import NoTls
from blackstart.drivers.ssh.connection import LoginRefused
from blackstart.errors import DriverError, TimedOut, Unreachable, Untrusted
from blackstart.model.results.reachability import Reach, State

Question = Callable[[], tuple[Reach, ...]]


def reachable_result(thing: str, said: str) -> Reach:
    """Build the result for an endpoint that answers and provides what is needed."""
    return Reach(thing=thing, state=State.REACHED, said=said)


def misconfigured_result(thing: str, said: str, fix: str) -> Reach:
    """Build the result for an endpoint that answers but is misconfigured."""
    return Reach(thing=thing, state=State.WRONG, said=said, fix=fix)


def result_for_error(thing: str, error: DriverError, fix: str = "") -> Reach:
    """Build the result for an error: "wrong" if the endpoint refused, "away" if it is silent."""
    refusing = isinstance(error, LoginRefused | Untrusted | NoTls)
    away = isinstance(error, Unreachable | TimedOut) and not refusing
    return Reach(thing=thing, state=State.AWAY if away else State.WRONG, said=str(error), fix=fix)
