"""The precondition ``ups``: every UPS is on mains power."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass

from blackstart.model.hosts.ups_status import ups_queries, without_false_discharge
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed
lazy from blackstart.drills.preconditions.problem import (
    PreconditionProblem,
    PreconditionSeverity,
    unreadable,
)
lazy from blackstart.model.hosts.boot import HostBootFacts
lazy from blackstart.model.hosts.power import WatchedUps

_ON_MAINS = frozenset({"OL", "ONLINE"})
"""The status words of NUT and apcupsd that mean "on mains power"."""
_ON_BATTERY = frozenset({"OB", "ONBATT", "CAL"})
_NO_CONTACT = frozenset({"COMMLOST", "SLAVEDOWN"})
_WAIT = "wait until the UPS is on mains power (OL)"
_ADVICE = {
    "CAL": "the UPS is on battery for a calibration; wait until that has finished and "
    "it has recharged",
    **dict.fromkeys(("OB", "OFF"), _WAIT),
    "ONBATT": "wait until the UPS is on mains power (ONLINE)",
    "FSD": f"{_WAIT}, then restart upsd, which otherwise tells every booting host to shut down",
    "LB": f"{_WAIT} and has charged",
    "LOWBATT": "wait until the UPS has charged",
    "BYPASS": "the UPS is in bypass mode, so its battery protects nothing; switch bypass off",
    "NOBATT": "connect its battery",
    **dict.fromkeys(("OVER", "OVERLOAD"), "the UPS is overloaded; reduce its load"),
    # Some models say OL DISCHRG while they are on battery (usbhid-ups(8), onlinedischarge).
    "DISCHRG": "the UPS's battery is draining; wait until it is charging or full",
    **dict.fromkeys(
        sorted(_NO_CONTACT), "apcupsd has lost contact with the UPS; check the connection"
    ),
}
"""The status words that are a problem even on mains power, each with advice for the user."""


@dataclass(frozen=True, slots=True)
class UpsReading:
    """The status of a UPS, which is ``None`` if no host can query it.

    ``machines`` are those that it feeds or shuts down; if it is empty, that may be any.
    """

    label: str
    server: str
    status: Observed[str] | None
    machines: Collection[str] = ()


def advice_for(status: str) -> str | None:
    """Return what to do about a UPS's status; ``None`` if it is on mains power, and protects."""
    words = {*status.split()}
    advice = next((text for word, text in _ADVICE.items() if word in words), None)
    return advice or (None if words & _ON_MAINS else _WAIT)


def power_problems(
    readings: Iterable[UpsReading], down: Collection[str]
) -> list[PreconditionProblem]:
    """Return a problem for each UPS that is on battery, offers no protection, or is unreadable."""
    problems = []
    for reading in readings:
        label, status, title = reading.label, reading.status, f"the UPS {reading.label}"
        matters = not reading.machines or any(machine in down for machine in reading.machines)
        if status is None:
            text = (
                f"{title} cannot be queried: there is no login on {reading.server} or any of its "
                "secondaries"
            )
            effect = PreconditionSeverity.GAP if matters else PreconditionSeverity.NONE
            problems.append(
                PreconditionProblem(effect=effect, key=label, text=text, fix="declare an ssh login")
            )
        elif status.value is None:
            problem = unreadable(label, f"the status of {title}", status, matters=matters)
            problems.append(problem.model_copy(update={"fix": "check the UPS first"}))
        elif advice := advice_for(status.value):
            effect = _effect_of({*status.value.split()}) if matters else PreconditionSeverity.WARNS
            text = f"{title} reports {status.value}"
            reason = "it is on battery" if effect is PreconditionSeverity.BLOCKS else ""
            problems.append(
                PreconditionProblem(effect=effect, key=label, text=text, reason=reason, fix=advice)
            )
    return problems


def _effect_of(words: set[str]) -> PreconditionSeverity:
    if words & _ON_BATTERY:
        return PreconditionSeverity.BLOCKS
    if words & _NO_CONTACT or words.isdisjoint({*_ON_MAINS, *_ADVICE}):
        return PreconditionSeverity.UNPROVEN
    return PreconditionSeverity.WARNS


def declared_readings(
    inventory: Inventory, statuses: Mapping[str, Observed[str]]
) -> list[UpsReading]:
    """Return a reading for each declared UPS, given the statuses of those that were queried."""
    readings = []
    for label, supply in inventory.supplies.items():
        # Every machine depends on a switch or router.
        feeds_only_nodes = supply.feeds and {*supply.feeds} <= inventory.nodes.keys()
        machines = (*supply.feeds, supply.host, *supply.secondaries) if feeds_only_nodes else ()
        readings.append(UpsReading(label, supply.host, statuses.get(label), machines))
    return readings


def monitored_readings(
    inventory: Inventory, boots: Mapping[str, HostBootFacts], hosts: Iterable[str]
) -> Iterator[UpsReading]:
    """Yield each UPS that one of these hosts monitors, unless it is declared and can be queried."""
    declared = [inventory.supplies[label] for label in ups_queries(inventory)]
    for host in hosts:
        power = boots[host].ups_and_wake_on_lan if host in boots else None
        monitor = power.value.monitor if power and power.value else None
        if power is None or monitor is None:
            continue
        for ups in monitor.watched:
            if not any(
                host in (supply.host, *supply.secondaries, *supply.feeds)
                and (supply.name == ups.name or monitor.program == "apcupsd")
                for supply in declared
            ):
                status = _status_of(ups, power.source)
                yield UpsReading(f"{host}/{ups.name}", ups.server, status, (host,))


def _status_of(ups: WatchedUps, source: str) -> Observed[str]:
    status = ups.values.get("ups.status") or ups.values.get("STATUS")
    if not status:
        return Observed(source=source, error="the UPS's server does not answer")
    return Observed(
        source=source, value=without_false_discharge(status, ups.values.get("battery.charge", ""))
    )
