"""Read the states of a site's hosts in parallel, and ask its declared services."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from datetime import UTC, datetime
from functools import partial
from math import inf

from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.ssh.refusals import KeyRefused
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, UsageError
from blackstart.model.outages.subjects import AT_ONCE, host_batch_count, hosts_with_login
from blackstart.model.results.finding import Finding
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.behaviour.site_addresses import site_peers
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.cluster_states import survey_clusters
from blackstart.observe.hoststate.reading.host_reader import READ_S, HostStateReader
from blackstart.observe.hoststate.waiting.waiter import LoginLost, longest_wait_s
from blackstart.reports.findings.tracked_finding import TrackedFinding
from blackstart.verify.verification.current_boot import read_boot
from blackstart.verify.verification.lockouts import is_lockout_predicted, lockout_finding
from blackstart.verify.verification.monitors import with_monitors
from blackstart.verify.verification.neighbours import NeighbourHosts, without_repeated_losses
from blackstart.verify.verification.observation import (
    HostObservation,
    HostObservationRequest,
    HostObservations,
    came_back_finding,
)
from blackstart.verify.verification.reboots import HostObserver, startup_s
from blackstart.verify.verification.rereading import read_items
from blackstart.verify.verification.services import service_findings, services_to_ask
lazy from blackstart.observe.probes.base import ProbeResult
lazy from blackstart.observe.probes.runner import ProbeRunner


def observation_timeout_s(inventory: Inventory) -> float:
    """Return the timeout for observing one batch of hosts."""
    return 3 * longest_wait_s(inventory) + 2 * READ_S


def read_states(site: SiteDrivers, *, as_baselines: bool = False) -> dict[str, HostState]:
    """Read each host, leaving out those that do not answer.

    ``as_baselines`` reads as ``observe_site`` does: twice, and only where the login has root.
    """
    readers = site.state_readers or {}

    def read(host: str) -> HostState | None:
        _raise_if_down(site, host)
        reader: HostStateReader = readers[host]
        if not as_baselines:
            return reader.read()
        return reader.read_baseline() if read_boot(site.runner, host).is_root else None

    timeout_s = READ_S * host_batch_count(site.inventory)
    results = gather(
        {it: partial(read, it) for it in readers}, workers=AT_ONCE, timeout_s=timeout_s
    )
    return {host: it for host, it in results.items() if isinstance(it, HostState)}


def _raise_if_down(site: SiteDrivers, host: str) -> None:
    """Fail at once for a host that did not answer earlier in this run."""
    if host in site.greetings:
        site.greetings[host]()


def observe_site(
    site: SiteDrivers,
    request: HostObservationRequest,
    states: Mapping[str, HostState],
    report: Callable[[str], None],
) -> HostObservations:
    """Observe the requested hosts; ``states`` has those that this run has read already.

    The hosts that have rebooted come first, so that the others are compared once those are back.
    """
    inventory, memories = site.inventory, request.memories
    hosts = {*memories, *(service.host for service in inventory.services.values())}
    latest = {host: own.latest.state for host, own in memories.items() if own.latest}
    good = {host: own.good[-1].snapshot.state for host, own in memories.items() if own.good}
    peers = site_peers(inventory, latest) | site_peers(inventory, latest | good)
    for reader in (site.state_readers or {}).values():
        reader.progress = report
    observers = {
        host: HostObserver(
            inventory,
            reader,
            is_awaited=bool(request.awaited),
            is_unattended=request.is_unattended,
            report=report,
            accepted=request.accepted,
            peers=peers,
            run_began=request.began,
            is_planned=host in request.planned,
            drill_losses=[finding.item for finding in request.expected],
        )
        for host, reader in (site.state_readers or {}).items()
        if host in hosts
    }
    reachable: set[str] = set()
    not_rebooted: set[str] = set()
    failures: dict[str, DriverError] = {}

    def observe_if_rebooted(host: str) -> HostObservation | None:
        _raise_if_down(site, host)
        reachable.add(host)
        if host not in memories:
            return None
        if memories[host].in_boot(observers[host].boot.id).is_starting:
            return observers[host].observe(memories[host], states.get(host))
        not_rebooted.add(host)
        return None

    def observe_neighbour(host: str) -> HostObservation | None:
        return observers[host].observe(neighbourhood.prepare(host), states.get(host))

    def for_each(
        names: Iterable[str], observe: Callable[[str], HostObservation | None]
    ) -> dict[str, HostObservation]:
        results = gather(
            {host: partial(observe, host) for host in names},
            workers=AT_ONCE,
            timeout_s=observation_timeout_s(inventory) * host_batch_count(inventory),
        )
        failures.update({host: it for host, it in results.items() if isinstance(it, DriverError)})
        return {host: it for host, it in results.items() if isinstance(it, HostObservation)}

    rebooted = for_each(observers, observe_if_rebooted)
    without_login = inventory.nodes.keys() - hosts_with_login(inventory)
    neighbourhood = NeighbourHosts(request, rebooted, {*failures}, without_login)
    seen = rebooted | for_each(sorted(not_rebooted), observe_neighbour)
    seen = without_repeated_losses({host: neighbourhood.complete(host, seen) for host in seen})
    errors = {host: str(error) for host, error in failures.items()}
    unread = _unread_findings(neighbourhood, failures, reachable)
    lost = {name for observed in seen.values() for name in observed.lost_subjects}
    services = _ask_services(site, errors, _startup_left_s(request, seen), lost, report)
    expected = [finding for finding in request.expected if finding.target not in errors]
    items = read_items(site, request.drills, expected)
    for finding in expected:
        is_down = finding.id in items and not items[finding.id].works
        is_accepted = finding.item in request.accepted
        if is_down and not is_accepted and finding.item and finding.target in rebooted:
            seen[finding.target] = _with_missing_item(seen[finding.target], finding)
    observations = HostObservations(
        hosts=seen, errors=errors, findings=(*unread, *services), items=items
    )
    return with_monitors(site, request, _with_clusters(site, request, observations), report)


def _with_missing_item(seen: HostObservation, finding: TrackedFinding) -> HostObservation:
    """Fail a boot after which a drill's loss is still missing, because it is still expected."""
    boot = seen.memory.boot
    if boot is None or boot.drill or boot.at < finding.seen or seen.memory.is_starting:
        return seen
    text = f"; {finding.subject}, which a drill lost, is still missing"
    update = {"verdict": Verdict.FAIL, "summary": boot.summary + text, "brief": boot.brief + text}
    memory = seen.memory.model_copy(update={"boot": boot.model_copy(update=update)})
    return seen.model_copy(update={"memory": memory})


def _with_clusters(
    site: SiteDrivers, request: HostObservationRequest, seen: HostObservations
) -> HostObservations:
    """Merge the hosts' views of their clusters, and keep the result with each host's state."""
    if site.cluster_views is None or not seen.hosts:
        return seen
    survey = survey_clusters(
        site.cluster_views,
        {host: observed.state for host, observed in seen.hosts.items()},
        (memory.latest.state for memory in request.memories.values() if memory.latest),
        unreachable=seen.errors,
    )
    hosts = {}
    for host, observed in seen.hosts.items():
        memory, state = observed.memory, survey.states[host]
        if memory.latest and memory.latest.at == request.began:
            kept = memory.latest.state.model_copy(update={"clusters": state.clusters})
            latest = memory.latest.model_copy(update={"state": kept})
            memory = memory.model_copy(update={"latest": latest})
        hosts[host] = observed.model_copy(update={"state": state, "memory": memory})
    update = {"hosts": hosts, "views": survey.views, "known_clusters": tuple(survey.known)}
    return seen.model_copy(update=update)


def _unread_findings(
    neighbourhood: NeighbourHosts, failures: Mapping[str, DriverError], reachable: Collection[str]
) -> Iterator[Finding]:
    """Report the hosts whose earlier state was not compared. The checks report one that is down."""
    request = neighbourhood.request
    node = request.awaited[:1]
    for host, memory in request.memories.items():
        if (error := failures.get(host)) is None or not (memory.latest or memory.good):
            continue
        if isinstance(error, KeyRefused) and host in request.awaited:
            yield lockout_finding(error, host, memory).model_copy(update={"touches": node})
        elif isinstance(error, KeyRefused) and is_lockout_predicted(memory):
            # This run has not waited, so the host may still be starting.
            finding = lockout_finding(error, host, memory)
            yield finding.model_copy(update={"verdict": Verdict.UNPROVEN})
        elif isinstance(error, LoginLost) and node:
            problem = f"the login worked after the reboot, and now fails: {error}"
            yield came_back_finding(host, Verdict.FAIL, problem, touches=node)
        elif host in reachable:
            problem = f"its state could not be read: {error}"
            touches = node if neighbourhood.baseline(host) else ()
            yield came_back_finding(host, Verdict.UNPROVEN, problem, touches=touches)
        elif lost_login := neighbourhood.lost_login(host, str(error)):
            yield lost_login


def _startup_left_s(
    request: HostObservationRequest, seen: Mapping[str, HostObservation]
) -> dict[str, float]:
    """Return how much longer the services of each rebooted host may take to answer."""
    now, allowed_s = datetime.now(UTC), startup_s(is_unattended=request.is_unattended)
    return {
        host: allowed_s - (now - it.memory.boot.at).total_seconds()
        for host, it in seen.items()
        if it.memory.boot
    } | dict.fromkeys(request.awaited, inf)


def _ask_services(
    site: SiteDrivers,
    unreachable: Collection[str],
    startup_left_s: Mapping[str, float],
    lost: Collection[str],
    report: Callable[[str], None],
) -> tuple[Finding, ...]:
    """Ask the services; those of a host that has just rebooted get time, unless ``lost``."""
    inventory, began = site.inventory, site.clock.monotonic()
    names = services_to_ask(inventory)
    answers: dict[str, ProbeResult | Exception] = {}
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
            if isinstance(answer := answers[it], ProbeResult) and not answer.ok and it not in lost
            if (host := (service := inventory.services[names[it]]).host) and host in startup_left_s
            if site.clock.monotonic() - began < min(service.budget, startup_left_s[host])
        ]
        if waiting:
            report(f"waiting for {', '.join(waiting)} to respond")
    return tuple(service_findings(inventory, answers, unreachable))
