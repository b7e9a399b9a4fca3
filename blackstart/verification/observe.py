"""Read the states of a site's hosts in parallel, and ask its declared services."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from datetime import UTC, datetime
from functools import partial
from math import inf

from blackstart.drivers.base import Site
from blackstart.drivers.bounded import gather
from blackstart.errors import DriverError, UsageError
from blackstart.hoststate.model import HostState
from blackstart.hoststate.read import READ_S
from blackstart.model.finding import Finding
from blackstart.model.inventory import Inventory
from blackstart.model.subjects import AT_ONCE, host_batch_count, hosts_with_login
from blackstart.model.verdict import Verdict
from blackstart.probes.base import Answer
from blackstart.probes.runner import ProbeRunner
from blackstart.verification.memory import HostMemory
from blackstart.verification.reboots import (
    HostObservation,
    HostObserver,
    ObservationRequest,
    Observations,
    boot_budget_s,
    came_back_finding,
    startup_s,
)
from blackstart.verification.services import service_findings, services_to_ask


def observation_timeout_s(inventory: Inventory) -> float:
    """Return the timeout for observing one batch of hosts."""
    budgets = (boot_budget_s(inventory, it) for it in hosts_with_login(inventory))
    return 2 * max(budgets, default=0.0) + 2 * READ_S


def read_states(site: Site) -> dict[str, HostState]:
    """Read each host once, leaving out those that do not answer."""
    readers = site.state_readers or {}

    def read(host: str) -> HostState:
        _raise_if_down(site, host)
        state: HostState = readers[host].read()
        return state

    timeout_s = READ_S * host_batch_count(site.inventory)
    results = gather(
        {it: partial(read, it) for it in readers}, workers=AT_ONCE, timeout_s=timeout_s
    )
    return {host: it for host, it in results.items() if isinstance(it, HostState)}


def _raise_if_down(site: Site, host: str) -> None:
    """Fail at once for a host that did not answer earlier in this run."""
    if host in site.greetings:
        site.greetings[host]()


def observe_site(
    site: Site,
    request: ObservationRequest,
    states: Mapping[str, HostState],
    report: Callable[[str], None],
) -> Observations:
    """Observe the requested hosts; ``states`` has those that this run has read already."""
    readers, inventory = site.state_readers or {}, site.inventory
    reachable: set[str] = set()

    def observe(host: str, memory: HostMemory | None) -> HostObservation | None:
        _raise_if_down(site, host)
        reachable.add(host)
        if memory is None:
            return None
        observer = HostObserver(
            inventory, readers[host], host in request.awaited, request.is_unattended, report
        )
        return observer.observe(memory, states.get(host))

    hosts = {*request.memories, *(it.host for it in inventory.services.values())}
    results = gather(
        {it: partial(observe, it, request.memories.get(it)) for it in readers if it in hosts},
        workers=AT_ONCE,
        timeout_s=observation_timeout_s(inventory) * host_batch_count(inventory),
    )
    errors = {host: str(it) for host, it in results.items() if isinstance(it, DriverError)}
    # The checks report a host that is down. An earlier state means that a reboot may go unjudged.
    unread = (
        came_back_finding(host, Verdict.UNPROVEN, f"its state could not be read: {errors[host]}")
        for host, memory in request.memories.items()
        if host in reachable and host in errors and (memory.latest or memory.good)
    )
    seen = {host: it for host, it in results.items() if isinstance(it, HostObservation)}
    services = _ask_services(site, errors, _startup_left_s(request, seen))
    return Observations(hosts=seen, errors=errors, findings=(*unread, *services))


def _startup_left_s(
    request: ObservationRequest, seen: Mapping[str, HostObservation]
) -> dict[str, float]:
    """Return how much longer the services of each rebooted host may take to answer."""
    now, allowed_s = datetime.now(UTC), startup_s(is_unattended=request.is_unattended)
    return {
        host: allowed_s - (now - it.memory.boot.at).total_seconds()
        for host, it in seen.items()
        if it.memory.boot
    } | dict.fromkeys(request.awaited, inf)


def _ask_services(
    site: Site, unreachable: Collection[str], startup_left_s: Mapping[str, float]
) -> tuple[Finding, ...]:
    """Ask the services; those of a host that has just rebooted get time to answer."""
    inventory, began = site.inventory, site.clock.monotonic()
    names = services_to_ask(inventory)
    answers: dict[str, Answer | Exception] = {}
    waiting = [*names]
    while waiting:
        try:
            probes = site.probes()
        except UsageError as error:
            answers = dict.fromkeys(names, error)
            break
        if not isinstance(probes, ProbeRunner):
            return ()
        answers |= probes.ask_once(waiting)
        waiting = [
            it
            for it in waiting
            if isinstance(answer := answers[it], Answer) and not answer.ok
            if (host := (service := inventory.services[names[it]]).host) and host in startup_left_s
            if site.clock.monotonic() - began < min(service.budget, startup_left_s[host])
        ]
    return tuple(service_findings(inventory, answers, unreachable))
