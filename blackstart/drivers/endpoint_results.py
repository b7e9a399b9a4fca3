"""Build the result of an endpoint test for ``blackstart doctor``: a state and a fix."""

from collections.abc import Callable

from blackstart.drivers.ssh.refusals import LoginRefused
from blackstart.errors import DriverError, PortWithoutTlsError, TimedOut, Unreachable, Untrusted
from blackstart.model.results.reachability import ConnectivityResult, ConnectivityState

Question = Callable[[], tuple[ConnectivityResult, ...]]


def reachable_result(thing: str, said: str) -> ConnectivityResult:
    """Build the result for an endpoint that answers and provides what is needed."""
    return ConnectivityResult(thing=thing, state=ConnectivityState.REACHED, said=said)


def misconfigured_result(thing: str, said: str, fix: str) -> ConnectivityResult:
    """Build the result for an endpoint that answers but is misconfigured."""
    return ConnectivityResult(thing=thing, state=ConnectivityState.WRONG, said=said, fix=fix)


def result_for_error(thing: str, error: DriverError, fix: str = "") -> ConnectivityResult:
    """Build the result for an error: "wrong" if the endpoint refused, "away" if it is silent."""
    refusing = isinstance(error, LoginRefused | Untrusted | PortWithoutTlsError)
    away = isinstance(error, Unreachable | TimedOut) and not refusing
    return ConnectivityResult(
        thing=thing,
        state=ConnectivityState.AWAY if away else ConnectivityState.WRONG,
        said=str(error),
        fix=fix,
    )
