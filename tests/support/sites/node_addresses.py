"""The site of ``guest_addresses``, in which the node ``nas`` is a client of MAAS's DHCP server."""

from typing import Any

from blackstart.model.network.site_network import HostNetwork, SiteNetwork
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from tests.support.invariants.drill_evidence import seen
from tests.support.sites import guest_addresses as guests
from tests.support.sites.maas_site import WELL

NAS_MAC, NAS_AT = "52:54:00:00:00:20", "192.0.2.20"
DYNAMIC_ENTRY = guests.entry(NAS_MAC, NAS_AT, dynamic=True)


def network(**changes: Any) -> SiteNetwork:
    """Return what the census sees of ``nas``."""
    fields = {"addresses": {NAS_AT: "eth0"}, "macs": {"eth0": NAS_MAC}, "leased": (NAS_AT,)}
    return SiteNetwork(hosts={"nas": HostNetwork(**{**fields, **changes})})


def inventory(observed: SiteNetwork | None = None, **changes: Any) -> Inventory:
    """Return the inventory with a login on the DHCP server's host, and with the census."""
    declared = guests.inventory(**changes)
    far = declared.guests["far"].model_copy(update={"ssh": True})
    declared = declared.model_copy(update={"guests": {**declared.guests, "far": far}})
    return declared.with_observed_network(observed or network())


def served(
    *,
    dynamic: tuple[Any, ...] = (DYNAMIC_ENTRY,),
    configured: tuple[Any, ...] = (),
    leases: tuple[Any, ...] = (),
    reserved: tuple[Any, ...] = (),
    **maas_changes: Any,
) -> SiteFacts:
    """Return facts with these records beside those of the guests."""
    server = guests.dhcp(
        configured_host_entries=seen((guests.entry(), *configured), guests.CONF),
        lease_file_host_entries=seen(dynamic, guests.LOG),
        leases=seen(leases, guests.LOG),
    )
    maas_facts = {
        "version": WELL.version,
        "nodes": seen(()),
        "is_authoritative_by_domain": WELL.is_authoritative_by_domain,
        "reservations": seen((guests.reservation(), *reserved)),
    }
    return guests.agreeing(dhcp={"far": server}, maas=guests.maas(**maas_facts | maas_changes))
