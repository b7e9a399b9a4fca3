"""Evaluates the states that MAAS reports for the services of its controllers."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from blackstart.model.network.maas_facts import MaasRackController, MaasRackService

ESSENTIAL = frozenset({"regiond", "rackd", "agent", "dhcpd", "bind9", "dns_rack"})
"""The services without which a controller cannot serve addresses or names."""
_WORKING = ("running", "degraded")
_PATH = "maas/racks/{}"


def _services(racks: Iterable[MaasRackController]) -> dict[str, MaasRackService]:
    return {f"{rack.hostname}/{name}": it for rack in racks for name, it in rack.services.items()}


def _describe(key: str, service: MaasRackService | None) -> str:
    controller, _, name = key.partition("/")
    if service is None:
        return f"MAAS no longer lists {name} on {controller}"
    reason = f" ({service.info})" if service.info else ""
    return f"MAAS reports {name} on {controller} as {service.status}{reason}"


def running_services(
    racks: Iterable[MaasRackController], is_tolerated: Callable[[str], bool]
) -> tuple[str, ...]:
    """Return ``CONTROLLER/SERVICE`` for each working service whose loss is not tolerated."""
    return tuple(
        key
        for key, it in _services(racks).items()
        if it.status in _WORKING and not is_tolerated(_PATH.format(key))
    )


def describe_lost_services(
    expected: Iterable[str], racks: Iterable[MaasRackController]
) -> list[str]:
    """Describe each of the expected services that is not working."""
    now = _services(racks)
    lost = (key for key in expected if key not in now or now[key].status not in _WORKING)
    return [_describe(key, now.get(key)) for key in lost]


def describe_dead_services(
    racks: Iterable[MaasRackController], is_tolerated: Callable[[str], bool]
) -> list[str]:
    """Describe each essential service that is dead, unless the inventory tolerates that."""
    return [
        _describe(key, it)
        for key, it in _services(racks).items()
        if it.status == "dead"
        and key.partition("/")[2] in ESSENTIAL
        and not is_tolerated(_PATH.format(key))
    ]
