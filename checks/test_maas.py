"""Check that MAAS survives a reboot, and that it will not disturb a drill."""

import pytest

from blackstart.checking import Unproven, expect, maas_facts, value_of
from blackstart.facts import Inventory, MaasFacts, MaasRackController, SiteFacts
from blackstart.helpers.addresses import (
    add_maas_names_fix,
    merges_reverse_zones,
    subnets_sharing_reverse_zone,
)
from blackstart.helpers.clusters import disable_maas_image_sync
from blackstart.helpers.network import (
    is_generated_by_maas,
    is_in_maas_zone,
    maas_dns_answers,
    maas_racks_offering_addresses,
)

pytestmark = pytest.mark.check

UNHEALTHY_STATES = ("dead", "degraded")


@pytest.fixture
def maas(facts: SiteFacts, inventory: Inventory) -> MaasFacts:
    """Return the facts from MAAS. Skips the check if the inventory does not declare MAAS."""
    if inventory.maas is None:
        pytest.skip("the inventory does not declare MAAS")
    return maas_facts(facts)


def _operations_restarting_maas(inventory: Inventory) -> tuple[str, ...] | None:
    """Return the operations that restart MAAS, or ``None`` if its node is unknown."""
    home = inventory.maas.host if inventory.maas else None
    if home is None:
        return None
    node = inventory.guests[home].node if home in inventory.guests else home
    return "cold-start", f"reboot:{node}"


@pytest.mark.claim(severity="warning", breaks="visibility")
def test_maas_shows_everything(maas: MaasFacts) -> None:
    """The MAAS API key belongs to an administrator.

    MAAS silently hides data from other users (docs/how-to/maas.md).
    """
    expect(
        value_of(maas.is_admin_key),
        "the MAAS API key does not belong to an administrator, so MAAS may hide data from "
        "blackstart",
        evidence=maas.is_admin_key.source,
        fix="use an administrator's key: maas apikey --username NAME",
    )


def _is_rackd_disconnected(rack: MaasRackController) -> bool:
    """Return whether ``rackd`` has lost its region controller, allowing a minute after a start."""
    rackd = rack.services.get("rackd")
    return rackd is not None and rackd.status == "dead" and rackd.unheard and not rack.just_started


def _irrelevant_dhcp_states(maas: MaasFacts, facts: SiteFacts, inventory: Inventory) -> set[str]:
    """Return the DHCP services that made an offer or serve no subnet.

    MAAS can report them as dead for minutes after a restart.
    """
    racks = value_of(maas.racks)
    serving_ipv6 = {
        rack
        for subnet in value_of(maas.subnets)
        if subnet.dhcp_on and ":" in subnet.cidr
        for rack in subnet.racks
    }
    return {
        *(f"dhcpd of {name}" for name in maas_racks_offering_addresses(inventory, facts, racks)),
        *(f"dhcpd6 of {rack.hostname}" for rack in racks if rack.system_id not in serving_ipv6),
    }


@pytest.mark.claim(severity="critical", breaks="address", incident="2025-07-29-maas-killed")
def test_maas_services_run(maas: MaasFacts, facts: SiteFacts, inventory: Inventory) -> None:
    """All MAAS services are running.

    A service that is dead before a restart may stay dead afterwards.

    Notes: An offer from a declared DHCP server overrides the state that MAAS reports for it.
    Not checked: the state of the MAAS database.
    """
    racks, source = value_of(maas.racks), maas.racks.source
    expect(
        bool(racks),
        "MAAS has no rack controller, so there is no DHCP server",
        evidence=source,
        fix="add a rack controller, and register it with the region",
    )
    irrelevant = _irrelevant_dhcp_states(maas, facts, inventory)
    services = {
        f"{name} of {rack.hostname}": service
        for rack in racks
        for name, service in rack.services.items()
    }
    hostnames = {rack.system_id: rack.hostname for rack in racks}
    serving = [rack for subnet in value_of(maas.subnets) if subnet.dhcp_on for rack in subnet.racks]
    wanted = {f"dhcpd of {hostnames.get(rack, rack)}" for rack in serving}
    unhealthy = {
        name: it
        for name, it in services.items()
        if it.status in UNHEALTHY_STATES and not it.unheard and name not in irrelevant
    }
    wrong = [f"{name} is {service.status}: {service.info}" for name, service in unhealthy.items()]
    wrong += [
        f"rackd of {rack.hostname} has no connection to MAAS, so the state of its services is "
        "unknown"
        for rack in racks
        if _is_rackd_disconnected(rack)
    ]
    wrong += [
        f"{name} is off, although it should serve DHCP for a subnet"
        for name in sorted((wanted & services.keys()) - irrelevant)
        if services[name].status == "off"
    ]
    # After a power cut, another process may have the PID in dhcpd's old pid file. That cannot be
    # detected in advance.
    stale = any(name.startswith("dhcpd") and it.status == "dead" for name, it in unhealthy.items())
    expect(
        not wrong,
        "; ".join(wrong),
        evidence=source,
        fix="on the MAAS host: snap logs -n=200 maas; if MAAS is installed from packages: "
        "journalctl -u 'maas-*'"
        + (
            "; if dhcpd reports that a server is already running, delete the stale dhcpd*.pid "
            "below /var/snap/maas"
            if stale
            else ""
        ),
        harms=_operations_restarting_maas(inventory),
    )
    unreported = {
        name
        for name, service in services.items()
        if service.unheard or (service.status == "unknown" and not service.left_to_the_region)
    }
    unreported |= wanted - services.keys()
    unresponsive = not services and not unreported
    unreported |= {f"any service of {rack.hostname}" for rack in racks if unresponsive}
    if unreported:
        raise Unproven(
            f"{source}: no state is reported for {', '.join(sorted(unreported))}; MAAS needs a "
            "minute after it starts, so try again"
        )


@pytest.mark.claim(severity="critical", breaks="address")
def test_declared_names_are_in_maas(
    maas: MaasFacts, facts: SiteFacts, inventory: Inventory
) -> None:
    """MAAS has a record for each declared name that it resolves in its own domains.

    MAAS rewrites its zones when it starts, which removes records that were added with ``nsupdate``
    or by editing a zone file.
    """
    records = value_of(maas.dns_records)
    unknown = {
        name: value_of(answer)
        for name, answer in maas_dns_answers(inventory, facts)
        if not is_generated_by_maas(name, value_of(answer), records)
        and is_in_maas_zone(name, value_of(maas.is_authoritative_by_domain))
    }
    expect(
        not unknown,
        f"MAAS has no record for the current addresses of {', '.join(unknown)}, so its DNS server "
        "will lose them when MAAS restarts",
        evidence=maas.dns_records.source,
        fix=add_maas_names_fix(inventory, facts, unknown),
        harms=_operations_restarting_maas(inventory),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_subnets_do_not_overlap(maas: MaasFacts, inventory: Inventory) -> None:
    """No MAAS subnets overlap in a way that stops the DNS server.

    MAAS 3.4.0 can define a reverse zone twice, as for a /23 inside a /22, which keeps named from
    starting. Later versions merge such zones.

    Notes: Not checked: whether reverse DNS is disabled for a subnet.
    """
    overlaps = [
        f"{outer.name} ({outer.cidr}) and {inner.name} ({inner.cidr})"
        for outer, inner in subnets_sharing_reverse_zone(value_of(maas.subnets))
    ]
    expect(
        not overlaps or merges_reverse_zones(value_of(maas.version)),
        "MAAS subnets overlap, so this version of MAAS can define a reverse zone twice, which "
        f"keeps the DNS server (named) from starting: {'; '.join(overlaps)}",
        evidence=(maas.subnets.source, maas.version.source),
        fix="upgrade MAAS to 3.4.1 or later, or delete the unused subnet",
        harms=_operations_restarting_maas(inventory),
    )


@pytest.mark.claim(severity="warning", breaks="delay", incident="2025-07-29-maas-killed")
def test_boot_images_are_whole(maas: MaasFacts) -> None:
    """All MAAS boot images are complete.

    The next import downloads all incomplete images again at once.
    """
    lacking = [
        f"{image.name} {image.architecture} {image.version or 'without a version'}"
        for image in value_of(maas.images)
        if not image.complete
    ]
    expect(
        bool(value_of(maas.images)) and not lacking,
        f"MAAS boot images are incomplete: {', '.join(lacking)}"
        if lacking
        else "MAAS has no boot image",
        evidence=maas.images.source,
        fix="import the images at a quiet time",
    )


@pytest.mark.claim(severity="warning", breaks="address", incident="2025-07-29-maas-killed")
def test_image_import_keeps_a_quiet_window(maas: MaasFacts) -> None:
    """MAAS does not import boot images automatically.

    Automatic imports run every hour, regardless of load, and can get the MAAS machine killed for
    lack of memory.
    """
    expect(
        not value_of(maas.auto_imports_images),
        "MAAS imports boot images automatically every hour, which can exhaust memory at a bad time",
        evidence=maas.auto_imports_images.source,
        fix=disable_maas_image_sync(),
    )
