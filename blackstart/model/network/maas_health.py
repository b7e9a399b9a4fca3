"""Evaluate the states that MAAS reports for the services of its controllers.

These states can be minutes old. So where blackstart probes a service as a client, the probe
decides, and MAAS's state only explains a failure.
"""

from collections.abc import Callable, Iterable, Sequence

from blackstart.model.network.maas_facts import MaasRackController, MaasRackService
from blackstart.model.site.hosting import maas_hosts
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts

ESSENTIAL = frozenset({"regiond", "rackd", "agent", "dhcpd", "bind9", "dns_rack"})
"""The services without which a controller cannot serve addresses or names."""
WORKING = ("running", "degraded")
_PATH = "maas/racks/{}"
_DHCP_SERVICES, _DNS_SERVICES = ("dhcpd",), ("bind9", "dns_rack")


def _services(racks: Iterable[MaasRackController]) -> dict[str, MaasRackService]:
    return {f"{rack.hostname}/{name}": it for rack in racks for name, it in rack.services.items()}


def _describe(key: str, service: MaasRackService | None) -> str:
    controller, _, name = key.partition("/")
    if service is None:
        return f"MAAS no longer lists {name} on {controller}"
    reason = f" ({service.info})" if service.info else ""
    return f"MAAS reports {name} on {controller} as {service.status}{reason}"


def controller_host(
    inventory: Inventory, racks: Sequence[MaasRackController], rack: MaasRackController
) -> str:
    """Return the inventory's name for the machine that runs a controller."""
    is_only_controller = len(racks) == len(maas_hosts(inventory)) == 1
    return maas_hosts(inventory)[0] if is_only_controller else rack.hostname


def maas_racks_offering_addresses(
    inventory: Inventory, facts: SiteFacts, racks: Sequence[MaasRackController]
) -> set[str]:
    """Return the host names of the controllers whose declared DHCP server made an offer."""
    offering_hosts = {
        server.host
        for server in inventory.dhcp.values()
        if (offers := facts.dhcp_offers.get(server.interface))
        and str(server.address) in (offers.value or ())
    }
    return {
        rack.hostname for rack in racks if controller_host(inventory, racks, rack) in offering_hosts
    }


def without_probed_services(
    inventory: Inventory, racks: Iterable[MaasRackController]
) -> tuple[MaasRackController, ...]:
    """Return the controllers without the DHCP and DNS servers that the inventory declares."""
    racks, dns = tuple(racks), inventory.dns
    probed = {
        _DHCP_SERVICES: {server.host for server in inventory.dhcp.values()},
        _DNS_SERVICES: {server.host for server in dns.servers.values()}
        if dns and dns.names
        else (),
    }

    def filtered(rack: MaasRackController) -> MaasRackController:
        host = controller_host(inventory, racks, rack)
        omitted = {name for names, hosts in probed.items() if host in hosts for name in names}
        services = {name: state for name, state in rack.services.items() if name not in omitted}
        return rack.model_copy(update={"services": services})

    return tuple(map(filtered, racks))


def without_probed_maas_states(inventory: Inventory, facts: SiteFacts) -> SiteFacts:
    """Return the facts without MAAS's states of the services that are probed."""
    maas = facts.maas
    if maas is None or maas.racks.value is None:
        return facts
    controllers = without_probed_services(inventory, maas.racks.value)
    racks = maas.racks.model_copy(update={"value": controllers})
    return facts.model_copy(update={"maas": maas.model_copy(update={"racks": racks})})


def describe_dead_dhcp_servers(facts: SiteFacts) -> list[str]:
    """Describe each dhcpd that MAAS reports as dead."""
    services = _services(facts.maas.racks.value or () if facts.maas else ())
    return [
        _describe(key, service)
        for key, service in services.items()
        if service.status == "dead" and key.partition("/")[2] in _DHCP_SERVICES
    ]


def running_services(
    racks: Iterable[MaasRackController], is_tolerated: Callable[[str], bool]
) -> tuple[str, ...]:
    """Return ``CONTROLLER/SERVICE`` for each working service whose loss is not tolerated."""
    return tuple(
        key
        for key, it in _services(racks).items()
        if it.status in WORKING and not is_tolerated(_PATH.format(key))
    )


def describe_lost_services(
    expected: Iterable[str], racks: Iterable[MaasRackController]
) -> list[str]:
    """Describe each of the expected services that is not working."""
    now = _services(racks)
    lost = (key for key in expected if key not in now or now[key].status not in WORKING)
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
