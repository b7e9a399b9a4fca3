"""Take the snapshots for checks and the boot graph, with one time limit for all of them.

Every endpoint is tested first, all in parallel, since waiting takes no processor time. All
snapshots skip an unreachable endpoint, so that its timeout counts only once. The inventory's
``probing.looks_at_once`` limits how many snapshots run in parallel: their commands use the hosts'
processors, and would delay each other on slow hosts.
"""

import threading
from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import Any

from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, TimedOut, Unproven, Unreachable
from blackstart.model.outages.subjects import host_batch_count
from blackstart.model.results.cause import FindingRootCause
from blackstart.pace import paced, scaled_monotonic
from blackstart.runtime.invocation import blackstart_command
lazy from blackstart.observe.collect.maas_names import with_maas_names

FACTS, HOSTS, READINESS = ALL = ("facts", "hosts", "readiness")
GREET_S = paced(12.0)
"""The timeout of the first test of an endpoint; a booting host delays logins by over 5 s."""
WHOLE_S = paced(50.0)
"""The total time for the endpoint tests and all snapshots, when an endpoint is down.

A user should get a decision within a minute. The time is multiplied for a site whose hosts cannot
all be read at once.
"""
KEPT_S = paced(10.0)
"""The part of the total time that is reserved for each snapshot that has not started."""
GRACE_S = paced(4.0)
AT_ONCE_BESIDE_SOMEBODY_AWAY = 2
"""The minimum number of parallel snapshots while an endpoint is down.

Taken one at a time, they would not finish within the total time.
"""
LOOK_S = paced(100.0)
"""A safety timeout that is longer than any snapshot's own."""

Look = Callable[[], Any]


def take_snapshots(
    site: SiteDrivers, only: Collection[str] = ALL, *, for_checks: bool = False
) -> Mapping[str, Any]:
    """Read the site's three snapshots, keyed ``FACTS``, ``HOSTS`` and ``READINESS``.

    A snapshot that failed has a ``DriverError`` as its value. The call returns after ``WHOLE_S``
    seconds and a short grace period, even if endpoints hang.

    That overall limit is not applied if every endpoint answers and the snapshots run one after
    another. Such a site is slow rather than hung, so each snapshot has only its own timeout.

    ``for_checks`` adds the answers for a sample of MAAS's names to the facts.
    """
    # The quickest goes first, so the others get the time that it does not use.
    offered = {READINESS: site.readiness, FACTS: site.facts, HOSTS: site.host_boots}
    if for_checks and site.inventory.maas is not None:
        offered[FACTS] = lambda: with_maas_names(site, site.facts())
    looks: dict[str, Look] = {
        name: look for name, look in offered.items() if look is not None and name in only
    }
    at_once = min(site.inventory.probing.looks_at_once, len(looks))
    times = host_batch_count(site.inventory)
    end = scaled_monotonic() + WHOLE_S * times
    away = site.reachability.down_at_snapshot = find_silent_endpoints(site.greetings)
    if not away and at_once < len(looks):
        return gather(looks, workers=at_once, timeout_s=LOOK_S * times * len(looks) / at_once)
    # Waiting for an unreachable endpoint takes no processor time: another snapshot runs meanwhile.
    at_once = min(max(at_once, AT_ONCE_BESIDE_SOMEBODY_AWAY), len(looks))
    with site.reachability.marked_down(away):
        turns = _TimeBudget(site, end, at_once, len(looks))
        return gather(
            {name: partial(turns.take_snapshot, look) for name, look in looks.items()},
            workers=at_once,
            timeout_s=end - scaled_monotonic() + GRACE_S,
        )


def require_snapshots(
    site: SiteDrivers, only: Collection[str] = ALL, *, for_checks: bool = False
) -> Mapping[str, Any]:
    """Take the requested snapshots of a site. Raises ``Unproven`` if a whole one fails."""
    snapshots = take_snapshots(site, only, for_checks=for_checks)
    for answer in snapshots.values():
        if isinstance(answer, DriverError):
            raise Unproven(f"the site could not be inspected: {answer}")
    return snapshots


def find_silent_endpoints(greetings: Mapping[str, Look]) -> Mapping[str, DriverError]:
    """Contact every endpoint, and return the errors of those that are unreachable or time out.

    An endpoint that refuses the request has answered, and is not returned. Each error names its
    endpoint as the cause, so that all checks that it affects are reported as one finding.
    """
    answers = gather(greetings, workers=max(len(greetings), 1), timeout_s=GREET_S)
    return {
        name: _with_endpoint_cause(name, answer)
        for name, answer in answers.items()
        if isinstance(answer, Unreachable | TimedOut)
    }


def _with_endpoint_cause(name: str, error: DriverError) -> DriverError:
    """Return a copy of the error with the endpoint ``name`` as its cause, unless it has a cause.

    The error is copied because several endpoints that timed out may share one instance.
    """
    if error.because is not None:
        return error
    own = type(error)(str(error))
    fix = (
        f"check that {name} is up and reachable, then test the connection with: "
        f"{blackstart_command('doctor')}"
    )
    own.because = FindingRootCause(
        name, f"{name} does not answer ({error})", fix, timed_out=isinstance(error, TimedOut)
    )
    return own


class _TimeBudget:
    """Divides the time until a deadline among snapshots, so that early ones cannot use it all."""

    def __init__(self, site: SiteDrivers, end: float, at_once: int, waiting: int) -> None:
        self._site = site
        self._end = end
        self._at_once = at_once
        self._waiting = waiting
        self._lock = threading.Lock()

    def take_snapshot(self, look: Look) -> Any:
        """Take a snapshot, within its share of the time."""
        with self._lock:
            self._waiting -= 1
            rounds = -(-self._waiting // self._at_once)
            # The first ones start together; each later one has a round of its own.
            self._site.reachability.set_deadline(self._end - KEPT_S * rounds)
        return look()
