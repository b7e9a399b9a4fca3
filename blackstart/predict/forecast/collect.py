"""Collect the inputs of a downtime forecast, and run the calculation.

A forecast is only advice. Every step here has a timeout and never raises, not even for a bug, so
that no decision and no drill depends on it.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.timeouts import call_with_timeout, gather
from blackstart.errors import DriverError, describe_error
from blackstart.model.hypervisors.guest_ids import find_declared_guest, proxmox_cluster_members
from blackstart.model.outages.impact import SimpleDisruptiveOperation, impact
from blackstart.model.outages.operation import COLD_START, REBOOT, UPGRADE
from blackstart.model.outages.subjects import AT_ONCE, hosts_with_login
from blackstart.model.results.finding import Finding
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.pace import paced
from blackstart.predict.forecast.blockers import blocked_guests, with_blocked_guests
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.forecast.model import ForecastOperation, PastDrill
from blackstart.predict.forecast.past_boots import PastBoots
from blackstart.predict.forecast.predict import ForecastInputs, forecast
from blackstart.predict.graph.build import boot_graph
from blackstart.predict.graph.builder import BootGraphInputs
from blackstart.runtime.redaction import mask
lazy from blackstart.predict.forecast.critical_path import longest_chain, suggest_speedups
lazy from blackstart.predict.forecast.read_boots import past_boots

READ_S = paced(20.0)
"""The timeout for reading the journals of all hosts."""
CALCULATE_S = paced(20.0)

Boots = Mapping[str, Observed[PastBoots]]


def hosts_that_boot(
    inventory: Inventory, occasion: ForecastOperation, facts: SiteFacts | None = None
) -> tuple[str, ...]:
    """Return the hosts with a login that boot during this operation."""
    nodes = set(occasion.nodes_down)
    if occasion.fault in (COLD_START, UPGRADE):
        nodes |= inventory.nodes.keys()
    elif occasion.fault == REBOOT:
        nodes.add(occasion.target)
    guests = {*impact(SimpleDisruptiveOperation((*nodes,)), inventory, facts).guests}
    if occasion.fault in ("guest-reboot", "guest-stop", "containers-lost"):
        guests.add(occasion.target)
    wanted = {*nodes, *guests, *occasion.copies}
    return tuple(host for host in hosts_with_login(inventory) if host in wanted)


def read_boots(site: SiteDrivers, facts: SiteFacts, occasion: ForecastOperation) -> Boots:
    """Read the past boots of the hosts that will boot during this operation.

    Hosts that did not answer for ``facts`` are skipped, and a slow host does not block the others.
    """
    silent = {name for name, host in facts.hosts.items() if not host.boot_id.known}
    hosts = [
        host for host in hosts_that_boot(site.inventory, occasion, facts) if host not in silent
    ]

    def read_host_boots(host: str) -> Observed[PastBoots]:
        try:
            return past_boots(site, [host])[host]
        except Exception as error:
            return unknown_fact(f"ssh {host}", describe_error(error))

    calls = {host: partial(read_host_boots, host) for host in hosts}
    return {
        host: unknown_fact(f"ssh {host}", answer) if isinstance(answer, DriverError) else answer
        for host, answer in gather(calls, workers=AT_ONCE, timeout_s=READ_S).items()
    }


def _migrating_guests(given: BootGraphInputs) -> frozenset[str]:
    """Return the guests that HA moves to another node before their own node shuts down."""
    ha = given.high_availability.value if given.high_availability else None
    if ha is None or ha.shutdown_policy != "migrate" or ha.disarmed:
        return frozenset()
    available = {*proxmox_cluster_members(given.inventory)} - {*ha.maintenance}
    names = (
        find_declared_guest(given.inventory, service.node, service.vmid)
        for service in ha.managed
        if service.state == "started" and available - {service.node}
    )
    return frozenset(filter(None, names))


def calculate_expectation(  # noqa: PLR0913 - a keyword each
    given: BootGraphInputs,
    occasion: ForecastOperation,
    earlier: Callable[[], Sequence[PastDrill]],
    boots: Boots,
    *,
    findings: Sequence[Finding] = (),
    advise: bool = True,
    bound_s: float = CALCULATE_S,
) -> ExplainedForecast:
    """Calculate the forecast and, with ``advise``, its critical path and suggested changes.

    ``findings`` show which guests cannot start. A finished forecast is kept even if the advice
    fails or times out.
    """
    made = ExplainedForecast(
        unread={host: mask(it.error or "no answer") for host, it in boots.items() if not it.known}
    )

    def calculate() -> None:
        nonlocal made
        known = {host: it.value for host, it in boots.items() if it.value is not None}
        blocked = blocked_guests(findings, given)
        graph = with_blocked_guests(boot_graph(given), blocked)
        sources = ForecastInputs(
            given.inventory,
            graph,
            given.facts,
            tuple(earlier()),
            known,
            frozenset(blocked),
            _migrating_guests(given),
        )
        made = made.model_copy(update={"forecast": forecast(sources, occasion)})
        if advise:
            made = made.model_copy(update={"chain": longest_chain(sources, occasion)})
            made = made.model_copy(update={"proposals": suggest_speedups(sources, occasion)})

    try:
        call_with_timeout(calculate, timeout_s=bound_s, what="the calculation")
    except Exception as error:
        return made.model_copy(update={"error": mask(describe_error(error))})
    return made
