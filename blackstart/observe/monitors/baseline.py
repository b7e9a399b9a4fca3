"""Decide before an outage what blocks it, and what the monitors must show after it."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import pairwise

from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Record
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.monitors.model import (
    Alert,
    MonitorCheck,
    MonitoringServer,
    MonitorSnapshot,
    path_of,
)
lazy from blackstart.observe.hoststate.startup.clients import MachineWithState, find_clients
lazy from blackstart.observe.hoststate.startup.dependencies import port_owners

STEADY_SAMPLES = 4
_WATCHERS = re.compile("prometheus|blackbox|kuma")


class HealthyMonitorTarget(Record):
    """A probe or target that was green. ``owner`` is the unit or container behind its port."""

    name: str
    machine: str
    port: int = 0
    owner: str = ""
    is_steady: bool = True


class MonitoringServerBaseline(Record):
    """One server before an outage.

    Attributes:
        others: The IDs of the steadily green checks that are not known to be affected.
        alerts: The path of each active alert, by ID.
        failing: The paths of what was not healthy, so that the outage cannot test it.
        problem: Why the server could not be read.
    """

    server: MonitoringServer
    expected: dict[str, HealthyMonitorTarget] = {}  # noqa: RUF012 - pydantic copies defaults
    others: tuple[str, ...] = ()
    alerts: dict[str, str] = {}  # noqa: RUF012
    failing: tuple[str, ...] = ()
    problem: str = ""
    is_required: bool = False


class MonitoringBaseline(Record):
    """The monitors before an outage of the ``affected`` machines."""

    at: float
    affected: tuple[str, ...]
    dependents: tuple[str, ...] = ()
    servers: tuple[MonitoringServerBaseline, ...] = ()


def take_baseline(
    snapshots: Collection[MonitorSnapshot],
    affected: Collection[str],
    inventory: Inventory,
    states: Mapping[str, HostState],
    confirmed: Collection[str] = (),
) -> MonitoringBaseline:
    """Reduce snapshots to what may be stored. The ``confirmed`` checks count as steady."""
    scope = _with_dependents(affected, inventory, states)
    owners = {name: port_owners(state) for name, state in states.items() if name in scope}
    servers = []
    for snapshot in snapshots:
        alerts = {own.id: path_of(snapshot.machine_of(own), own.name) for own in snapshot.alerts}
        expected, others, failing = {}, [], [*alerts.values()]
        for key, check in snapshot.checks.items():
            if check.machine not in scope:
                if _is_steady(check):
                    others.append(key)
            elif check.green_times or not check.samples:
                expected[key] = HealthyMonitorTarget(
                    name=check.name,
                    machine=check.machine,
                    port=check.port,
                    owner=owners.get(check.machine, {}).get(f"{check.port}/tcp", ""),
                    is_steady=key in confirmed or _is_steady(check),
                )
            else:
                failing.append(path_of(check.machine, check.name))
        servers.append(
            MonitoringServerBaseline(
                server=snapshot.server,
                expected=expected,
                others=tuple(others),
                alerts=alerts,
                failing=tuple(failing),
                problem=snapshot.problem if snapshot.error else "",
                is_required=snapshot.is_required,
            )
        )
    return MonitoringBaseline(
        at=min(snapshot.at for snapshot in snapshots),
        affected=tuple(affected),
        dependents=tuple(sorted(scope.difference(affected))),
        servers=tuple(servers),
    )


def _is_steady(check: MonitorCheck) -> bool:
    """Return whether a check has been green for a while, or has recovered from a single outage."""
    outages = sum(bool(was and not now) for (_, was), (_, now) in pairwise(check.samples))
    return len(check.green_times) >= (1 if outages <= 1 else STEADY_SAMPLES)


def _with_dependents(
    affected: Collection[str], inventory: Inventory, states: Mapping[str, HostState]
) -> set[str]:
    """Add the machines that use an affected one, directly or not. To watch is not to use."""
    clients = find_clients(
        inventory, {name: MachineWithState(name, own) for name, own in states.items()}
    )
    uses = [
        (own.host, own.server) for own in clients if not _WATCHERS.search(own.dependency.consumer)
    ]
    uses += [(mount.host, mount.server) for mount in inventory.mounts.values()]
    scope = {*affected}
    while more := {host for host, server in uses if server in scope} - scope:
        scope |= more
    return scope


def describe_alert(alert: Alert, server: MonitoringServer) -> str:
    """Return a clause such as "HostDown (instance=app:9100) is firing in Prometheus on mon"."""
    name = f"{alert.name} ({alert.details})" if alert.details else alert.name
    return f"{name} is {'firing' if alert.is_firing else 'pending'} in {server}"


def critical_alerts(
    snapshots: Iterable[MonitorSnapshot], machines: Collection[str]
) -> Iterator[tuple[str, str, str]]:
    """Yield the machine, name and description of each critical alert that fires about these."""
    for snapshot in snapshots:
        for alert in snapshot.alerts:
            machine = snapshot.machine_of(alert)
            if alert.is_critical and alert.is_firing and machine in machines:
                yield (
                    machine,
                    alert.name,
                    f"the critical alert {describe_alert(alert, snapshot.server)}",
                )
