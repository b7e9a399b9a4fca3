"""Wording for boot graph components and times, shared by the terminal output and the picture."""

from blackstart.model.outages.boot_graph import BootComponent, BootGraphPartKind
from blackstart.model.outages.boot_schedule import PredictedReadyTime
from blackstart.model.values.durations import format_duration
from blackstart.model.values.text import count
from blackstart.predict.graph.cycles import BootDependencyCycle
from blackstart.predict.graph.outlook import ColdStartAnalysis

_TITLES = {
    BootGraphPartKind.POWER: "power",
    BootGraphPartKind.NODE: "{label}",
    BootGraphPartKind.MOUNT: "{label} on {on}",
    BootGraphPartKind.UNIT: "{label} on {on}",
    BootGraphPartKind.QUORUM: "{label}",
    BootGraphPartKind.BOOT: "{on} {label}",
    BootGraphPartKind.STORE: "storage {label} on {on}",
    BootGraphPartKind.START: "start of {label}",
    BootGraphPartKind.NAME: "name {label}",
    BootGraphPartKind.LEASE: "{label}",
    BootGraphPartKind.OUTSIDE: "{label} (outside)",
}


def title(part: BootComponent) -> str:
    """Return a component's display name: ``/mnt/nas on pve1``, ``start of maas``, ``dns/maas``."""
    words = _TITLES.get(part.kind, "{kind}/{label}")
    on = (
        part.guest
        if part.kind in (BootGraphPartKind.MOUNT, BootGraphPartKind.UNIT) and part.guest
        else part.host
    )
    return words.format(kind=part.kind, label=part.label, on=on)


def provider_title(provider: BootComponent, consumer: BootComponent) -> str:
    """Return a provider's display name, without its machine if that is the consumer's."""
    is_local = (provider.host, provider.guest) == (consumer.host, consumer.guest)
    return provider.label if is_local else title(provider)


def format_time_bound(item: PredictedReadyTime) -> str:
    """Format when a component is up: ``≤ 80s`` if measured, ``≥ 30s`` if partly unknown."""
    if item.at_s == 0:
        return ""
    return f"{'≥' if item.lower_bound else '≤'} {format_duration(item.at_s)}"


def describe_cycle_effect(cycle: BootDependencyCycle) -> str:
    """Describe the effect of a dependency cycle in a few words."""
    return "waits for itself" if cycle.deadlock else "starts too early"


def count_problems(outlook: ColdStartAnalysis) -> list[str]:
    """Return a phrase with a count for each kind of problem that the boot graph has."""
    counts = (
        (outlook.cycles, count(len(outlook.cycles), "cycle")),
        (outlook.races, count(len(outlook.races), "race")),
        (outlook.never, f"{len(outlook.never)} would not start"),
        (outlook.graph.unknown, f"{len(outlook.graph.unknown)} could not be read"),
    )
    return [text for problems, text in counts if problems]
