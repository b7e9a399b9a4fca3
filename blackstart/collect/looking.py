"""The snapshots for checks and the boot graph, with one time limit for all of them.

Every endpoint is pinged first, all in parallel, as waiting takes no processor time. An unreachable
one is skipped by all snapshots, so that its timeout counts once. ``probing.looks_at_once`` of the
inventory limits how many snapshots run in parallel: their commands use the hosts' processors, and
on slow hosts they would delay each other.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import Any

from blackstart.drivers.base import Site
from blackstart.drivers.bounded import gather
from blackstart.errors import DriverError, TimedOut, Unproven, Unreachable
from blackstart.graph.builder import BootInputs, boot_inputs
from blackstart.invocation import command_line
from blackstart.model.cause import Cause
from blackstart.model.readiness import Readiness
from blackstart.model.subjects import times_as_long
from blackstart.pace import paced

FACTS, HOSTS, READINESS = ALL = ("facts", "hosts", "readiness")
GREET_S = paced(12.0)
"""For a login: while a machine boots, pam_systemd delays one for more than 5 s."""
WHOLE_S = paced(50.0)
"""Greetings and all snapshots, when an endpoint is down; people wait a minute for a decision, or
longer for a site whose hosts cannot all be read at once."""
KEPT_S = paced(10.0)
"""The part of it reserved for each snapshot that has not started."""
GRACE_S = paced(4.0)
AT_ONCE_BESIDE_SOMEBODY_AWAY = 2
"""Measured on the rack: one at a time, the last section of the last host's script was cut off."""
LOOK_S = paced(100.0)
"""Longer than any snapshot's own bound; only for one that exceeds it."""

Look = Callable[[], Any]


def look_at_all(site: Site, only: Collection[str] = ALL) -> Mapping[str, Any]:
    """The results of ``FACTS``, ``HOSTS`` and ``READINESS``, each possibly a ``DriverError``.

    Ends ``WHOLE_S`` seconds and a short grace after its start, even when endpoints hang. Only when
    every endpoint answers and the snapshots take turns does each have just its own bound: such a
    site is slow, but nothing hangs.
    """
    # The quickest first: the others get the time that it does not use.
    offered = {READINESS: site.readiness, FACTS: site.facts, HOSTS: site.host_boots}
    looks: dict[str, Look] = {
        name: look for name, look in offered.items() if look is not None and name in only
    }
    at_once = min(site.inventory.probing.looks_at_once, len(looks))
    times = times_as_long(site.inventory)
    end = time.monotonic() + WHOLE_S * times
    away = unanswered(site.greetings)
    if not away and at_once < len(looks):
        return gather(looks, workers=at_once, timeout_s=LOOK_S * times * len(looks) / at_once)
    # Waiting for an unreachable endpoint takes no processor time: another snapshot runs meanwhile.
    at_once = min(max(at_once, AT_ONCE_BESIDE_SOMEBODY_AWAY), len(looks))
    with site.reachability.skipping(away):
        turns = _Turns(site, end, at_once, len(looks))
        return gather(
            {name: partial(turns.take, look) for name, look in looks.items()},
            workers=at_once,
            timeout_s=end - time.monotonic() + GRACE_S,
        )


def require_all(site: Site, only: Collection[str] = ALL) -> Mapping[str, Any]:
    """As ``look_at_all``. Raises ``Unproven`` when a whole snapshot failed."""
    found = look_at_all(site, only)
    for answer in found.values():
        if isinstance(answer, DriverError):
            raise Unproven(f"the site could not be inspected: {answer}")
    return found


def boot_inputs_of(site: Site) -> BootInputs:
    """Everything that the boot graph is built from.

    Raises ``Unproven`` without any answer; any other gap is recorded in the result.
    """
    return boot_inputs_and_readiness(site)[0]


def boot_inputs_and_readiness(site: Site) -> tuple[BootInputs, Readiness]:
    """The same, and the facts for checks that are read with it."""
    found = require_all(site)
    readiness = found.get(READINESS, Readiness())
    return boot_inputs(site.inventory, found[FACTS], found[HOSTS], readiness.proxmox), readiness


def unanswered(greetings: Mapping[str, Look]) -> Mapping[str, DriverError]:
    """Return the endpoints that do not answer, with their errors; a refusal counts as an answer.

    Each error names its endpoint, so that all that it hides is one finding.
    """
    answers = gather(greetings, workers=max(len(greetings), 1), timeout_s=GREET_S)
    return {
        name: _of(name, answer)
        for name, answer in answers.items()
        if isinstance(answer, Unreachable | TimedOut)
    }


def _of(name: str, error: DriverError) -> DriverError:
    """The error with its cause; a late answer has one error for all endpoints."""
    if error.because is not None:
        return error
    own = type(error)(str(error))
    fix = (
        f"check that {name} is up and reachable, then test the connection with: "
        f"{command_line('doctor')}"
    )
    own.because = Cause(name, f"{name} does not answer ({error})", fix)
    return own


class _Turns:
    """Reserves a share of the time for each snapshot that has not started."""

    def __init__(self, site: Site, end: float, at_once: int, waiting: int) -> None:
        self._site = site
        self._end = end
        self._at_once = at_once
        self._waiting = waiting
        self._lock = threading.Lock()

    def take(self, look: Look) -> Any:
        """Take a snapshot, within its share of the time."""
        with self._lock:
            self._waiting -= 1
            rounds = -(-self._waiting // self._at_once)
            # The first ones start together; each later one has a round of its own.
            self._site.reachability.set_deadline(self._end - KEPT_S * rounds)
        return look()
