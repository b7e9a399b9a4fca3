"""Derive the inventory that drills on twins use from that of the real site.

It has only what exists among the twins, and no BMC, power switch, UPS, notification or MQTT broker.
Every machine consents to every fault that fits it.
"""

from contextlib import suppress
from datetime import date
from ipaddress import ip_address
from typing import Any
from urllib.parse import urlsplit

from blackstart.copies.twin.site.lans import Ip
from blackstart.copies.twin.site.layout import GUEST_VLANS, TwinNetworkLayout, twin_guests
from blackstart.copies.twin.site.survey import TwinCandidates
from blackstart.model.faults.table import faults
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.site.consent_entry import Consent
from blackstart.model.site.consents import could_consent, required_values
from blackstart.model.site.hosting import nas_hosts_without_mounts
from blackstart.model.site.inventory import Guest, Inventory, Node, Service
from blackstart.model.site.sections import InventorySection
from blackstart.model.site.ssh_access import SshAccess
from blackstart.model.values.ip_addresses import endpoint_parts

KEPT_AS_IS = frozenset(
    {"site", "domain", "dead_man", "tolerate", "accept", "not_applicable", "probing", "hold"}
    | {"settle", "real", "stand_ins", "compare"}
)
"""The keys that are copied. Any key that is neither here nor derived gets its default, so that a
new way to contact something real is left out until someone decides otherwise."""
_CONSENT = Consent(until=date.max, reason="it is a twin")


def _with[P: InventorySection](part: P, **changes: Any) -> P:
    return part.model_copy(update=changes)


def twin_inventory(real: Inventory, survey: TwinCandidates, layout: TwinNetworkLayout) -> Inventory:
    """Return the inventory of the twins."""
    guests = {name: _guest(real.guests[name]) for name in twin_guests(real, survey)}
    nodes = {name: _node(real, survey, name) for name in survey.hosts}
    present = {*nodes, *guests}

    def exists(guest: str | None, host: object) -> bool:
        if guest is not None:
            return guest in present
        return bool(layout.twin_addresses.intersection(addresses_of(real, str(host))))

    servers = real.dns.servers if real.dns else {}
    servers = {name: it for name, it in servers.items() if exists(it.host, it.address)}
    maas, k3s = real.maas, real.k3s
    has_maas = maas is not None and exists(maas.host, urlsplit(maas.url).hostname)
    k3s_servers = tuple(
        it
        for it in (k3s.servers if k3s else ())
        if (exists(None, endpoint_parts(it)[0]) if ":" in it else it in present)
    )
    kept: dict[str, Any] = {key: getattr(real, key) for key in KEPT_AS_IS}
    twin = Inventory.model_construct(
        **kept,
        ssh=_direct(real.ssh) if isinstance(real.ssh, SshAccess) else real.ssh,
        proxmox=real.proxmox if any(it.api == "proxmox" for it in nodes.values()) else None,
        nodes=nodes,
        guests=guests,
        dns=_with(real.dns, servers=servers) if real.dns and servers else None,
        compose={name: it for name, it in real.compose.items() if it.host in present},
        services={name: it for name, it in real.services.items() if exists(it.host, _host(it))},
        certificates={name: it for name, it in real.certificates.items() if it.guest in present},
        mounts={name: it for name, it in real.mounts.items() if {it.host, it.server} <= present},
        maas=maas if has_maas else None,
        dhcp={
            name: _with(it, interface=layout.interface_to(it.address) or GUEST_VLANS)
            for name, it in real.dhcp.items()
            if exists(it.host, it.address)
        },
        k3s=_with(k3s, servers=k3s_servers) if k3s and k3s_servers else None,
        virtual_addresses={
            name: _with(it, held_by=tuple(host for host in it.held_by if host in present))
            for name, it in real.virtual_addresses.items()
            if it.address in layout.twin_addresses
        },
    )
    probed = {it.name for it in subjects_of(twin)}
    return _with(
        twin,
        never_down={name: it for name, it in real.never_down.items() if probed >= {*it.any_of}},
        nodes={name: _consenting(twin, survey, name, it) for name, it in nodes.items()},
        guests={name: _consenting(twin, survey, name, it) for name, it in guests.items()},
    )


def addresses_of(inventory: Inventory, host: str) -> tuple[Ip, ...]:
    """Return what an address or a host name stands for, as far as the inventory says."""
    with suppress(ValueError):
        return (ip_address(host),)
    name = host.lower().rstrip(".")
    if inventory.dns is not None and name in inventory.dns.names:
        return tuple(inventory.dns.names[name].addresses)
    return tuple(
        machine.address
        for own, machine in (inventory.nodes | inventory.guests).items()
        if name in (own, f"{own}.{inventory.domain}", *getattr(machine, "names", ()))
    )


def _host(service: Service) -> str | None:
    return endpoint_parts(service.tcp)[0] if service.tcp else urlsplit(service.http or "").hostname


def _direct(access: SshAccess) -> SshAccess:
    """Drop the jump hosts, because this computer is on every network of the twins."""
    return _with(access, jump=())


def _guest(guest: Guest) -> Guest:
    return _with(guest, ssh=_direct(guest.ssh)) if isinstance(guest.ssh, SshAccess) else guest


def _node(real: Inventory, survey: TwinCandidates, name: str) -> Node:
    node, host, access = real.nodes[name], survey.hosts[name], real.ssh_of(name)
    assert access is not None
    wired = [it.ip for segment in host.segments for it in segment.addresses]
    address, login = node.address, _direct(access)
    port = host.login.port if host.login else access.port
    if address not in wired or port != access.port:  # it is reached through NAT or a VPN
        known_as = str(address) if access.port == 22 else f"[{address}]:{access.port}"
        login = _with(login, port=port, host_key_alias=access.host_key_alias or known_as)
        address = address if address in wired else min(wired, key=lambda it: it.version)
    hardware = dict.fromkeys(("out_of_band", "ipmi", "power_switch", "power_returns"))
    return _with(node, address=address, ssh=login, **hardware)


def _consenting[M: (Node, Guest)](
    twin: Inventory, survey: TwinCandidates, name: str, machine: M
) -> M:
    def fits(fault: str) -> bool:
        row = faults()[fault]
        if row.beside or row.needs_internet or not row.has_drill:  # these need the real site
            return False
        if row.needs == "power-control":
            return name in twin.nodes
        if fault == "lease-renewal" and fault not in machine.may_break:
            return name in twin.guests and getattr(survey.originals.get(name), "is_leased", False)
        if row.needs == "clients" and name in nas_hosts_without_mounts(twin):
            return fault in machine.may_break
        if row.kills and name in twin.nodes and not twin.guests_of(name):
            return fault in machine.may_break
        return could_consent(twin, name, fault)

    consents = {
        fault: _CONSENT.extended(required_values(twin, name, fault))
        for fault in faults()
        if fits(fault)
    }
    return _with(machine, may_break=consents)
