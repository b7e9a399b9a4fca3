"""Combine each declared subject, such as ``dns/ns1``, with the unit or container that serves it."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from urllib.parse import SplitResult, urlsplit

from blackstart.model.site.inventory import Inventory
from blackstart.reports.survival.machines import ObservedMachine
from blackstart.reports.survival.model import (
    ServiceDrillResult,
    ServiceId,
    ServiceOutcome,
    ServiceSurvivalRow,
    importance,
)
from blackstart.reports.survival.outcomes import owner_of_path

_STANDARD_PORTS = {"dns": "53/udp", "dhcp": "67/udp"}


def find_provider(
    subject: ServiceId, machines: Mapping[str, ObservedMachine], inventory: Inventory | None
) -> ServiceId | None:
    """Return the unit or container that listens on a declared subject's port, if that is known."""
    host = subject.host
    port = _STANDARD_PORTS.get(subject.name.partition("/")[0])
    if inventory and (url := _url_of(subject.name, inventory)):
        host = host or _host_with_address(url.hostname, inventory)
        port = f"{url.port or (443 if url.scheme == 'https' else 80)}/tcp"
    if host not in machines or port is None:
        return None
    owner = owner_of_path(machines[host], f"ports/{port}")
    return ServiceId(host, owner) if owner else None


def _url_of(subject: str, inventory: Inventory) -> SplitResult | None:
    kind, _, name = subject.partition("/")
    if kind == "maas" and inventory.maas:
        return urlsplit(inventory.maas.url)
    if kind == "service" and (service := inventory.services.get(name)):
        return urlsplit(service.http or f"//{service.tcp}")
    return None


def _host_with_address(address: str | None, inventory: Inventory) -> str:
    hosts = inventory.guests | inventory.nodes
    return next((name for name, host in hosts.items() if str(host.address) == address), "")


def combine_rows(rows: Sequence[ServiceSurvivalRow]) -> list[ServiceSurvivalRow]:
    """Return the rows with each declared subject merged into the row of its provider."""
    subjects: dict[ServiceId, list[ServiceSurvivalRow]] = defaultdict(list)
    for row in rows:
        if row.provider:
            subjects[row.provider].append(row)
    combined = {ServiceId(row.host, row.service): row for row in rows}
    for provider in combined.keys() & subjects.keys():
        if _is_one_service(combined[provider], subjects[provider]):
            combined[provider] = _merge(combined[provider], subjects[provider])
            for row in subjects[provider]:
                del combined[ServiceId(row.host, row.service)]
    return list(combined.values())


def _is_one_service(provider: ServiceSurvivalRow, subjects: Sequence[ServiceSurvivalRow]) -> bool:
    """Return false for what may be a reverse proxy, which must not get its backends' failures."""
    is_shared = sum(row.service.startswith("service/") for row in subjects) > 1
    return not is_shared and (provider.has_failure or not any(row.has_failure for row in subjects))


def _merge(
    provider: ServiceSurvivalRow, subjects: Sequence[ServiceSurvivalRow]
) -> ServiceSurvivalRow:
    by_fault: dict[str, list[ServiceDrillResult]] = defaultdict(list)
    for row in (provider, *subjects):
        for fault, results in row.results.items():
            by_fault[fault] += results
    update = {
        "results": {fault: _worst_of_each_drill(results) for fault, results in by_fault.items()},
        "subjects": tuple(row.service for row in subjects),
    }
    return provider.model_copy(update=update)


def _worst_of_each_drill(results: Iterable[ServiceDrillResult]) -> tuple[ServiceDrillResult, ...]:
    """Keep one result for each drill: its worst outcome, or else its longest recovery."""
    outcomes = list(ServiceOutcome)
    by_drill: dict[str, list[ServiceDrillResult]] = defaultdict(list)
    for result in results:
        by_drill[result.drill].append(result)
    kept = []
    for first, *others in by_drill.values():
        worst = min(
            [first, *others],
            key=lambda result: (outcomes.index(result.outcome), -(result.recovery_s or 0.0)),
        )
        # The provider's result comes first. Only it knows the fault's target, and later changes.
        outcome = worst.model_dump(include={"outcome", "recovery_s", "cause", "finding"})
        kept.append(first.model_copy(update=outcome))
    return tuple(sorted(kept, key=importance))
