"""Pure functions that parse responses of the MAAS API into facts.

Field names and types follow the vendor's schema (OpenAPI of 3.6.5).
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import wraps
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Any

from pydantic import ValidationError

from blackstart.errors import Rejected
from blackstart.model.network.maas_facts import (
    DnsRecord,
    MaasBootImage,
    MaasDynamicRange,
    MaasEvent,
    MaasInterface,
    MaasIpReservation,
    MaasNode,
    MaasRackController,
    MaasRackService,
    MaasSubnet,
    MaasSubnetLink,
    MaasVersion,
    ReservationKind,
)

OLDEST_SERIES = (3, 4)

Json = Mapping[str, Any]


def reject_malformed[**P, T](read: Callable[P, T]) -> Callable[P, T]:
    """Decorate a parser so that it raises ``Rejected`` for a response that violates the schema."""

    @wraps(read)
    def parse_or_reject(*args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return read(*args, **kwargs)
        except ValidationError as error:
            detail = error.errors(include_url=False, include_input=False)[0]
            where = ".".join(str(step) for step in detail["loc"])
            words = f"{where}: {detail['msg']}"
        except KeyError as error:
            words = f"the field {error} is missing"
        except (TypeError, ValueError, AttributeError, IndexError) as error:
            words = str(error)
        subject = read.__name__.removeprefix("parse_")
        raise Rejected(f"the MAAS response could not be parsed ({subject}): {words}")

    return parse_or_reject


def require_object_list(answer: object) -> list[Json]:
    """Return a response that must be a list of objects, or raise ``TypeError``."""
    if not isinstance(answer, list) or not all(isinstance(item, Mapping) for item in answer):
        raise TypeError(f"expected a list of objects, got {type(answer).__name__}")
    return answer


@reject_malformed
def parse_version(answer: Json) -> MaasVersion:
    """Parse ``version/``. Raises ``Rejected`` for a series that is too old.

    Any newer series is tried: each parser rejects a response that it does not understand.
    """
    text = str(answer["version"])
    match = re.match(r"(\d+)\.(\d+)\b", text)
    if match is None:
        raise Rejected(f"MAAS reports no valid version: {text!r}")
    if (int(match[1]), int(match[2])) < OLDEST_SERIES:
        oldest = ".".join(map(str, OLDEST_SERIES))
        raise Rejected(f"MAAS {text} is not supported (supported: {oldest} and later)")
    return MaasVersion(text=text, series=match[0])


@reject_malformed
def parse_is_administrator(answer: Json) -> bool:
    """Parse from ``users/?op=whoami`` whether the user is an administrator, who sees all."""
    return require_boolean(answer["is_superuser"])


@reject_malformed
def parse_boolean(answer: object) -> bool:
    """Parse a response that is only true or false."""
    return require_boolean(answer)


def require_boolean(value: object) -> bool:
    """Return a value that must be a boolean, or raise ``TypeError``."""
    if not isinstance(value, bool):
        raise TypeError(f"expected true or false, got {type(value).__name__}")
    return value


@reject_malformed
def parse_rack_controllers(answer: object) -> tuple[MaasRackController, ...]:
    """Parse the rack controllers and their services from ``rackcontrollers/``."""
    return tuple(
        MaasRackController(
            system_id=entry["system_id"],
            hostname=entry["hostname"],
            services={
                service["name"]: MaasRackService(
                    status=service["status"], info=service["status_info"]
                )
                for service in require_object_list(entry["service_set"])
            },
        )
        for entry in require_object_list(answer)
    )


@reject_malformed
def parse_domains(answer: object) -> dict[str, bool]:
    """Parse ``domains/`` into whether MAAS is authoritative for each domain."""
    return {it["name"].lower(): bool(it["authoritative"]) for it in require_object_list(answer)}


@reject_malformed
def parse_image_ids(answer: object) -> tuple[int, ...]:
    """Parse the ids of the boot images from ``boot-resources/``."""
    return tuple(int(entry["id"]) for entry in require_object_list(answer))


@reject_malformed
def parse_image(answer: Json) -> MaasBootImage:
    """Parse the newest version of ``boot-resources/{id}/``; versions are sortable dates."""
    versions: Json = answer["sets"]
    newest = max(versions, default=None)
    held: Json = versions[newest] if newest is not None else {"size": 0, "complete": False}
    return MaasBootImage(
        id=answer["id"],
        name=answer["name"],
        architecture=answer["architecture"],
        version=newest,
        size=held["size"],
        complete=require_boolean(held["complete"]),
    )


@reject_malformed
def parse_events(answer: Json) -> tuple[MaasEvent, ...]:
    """Parse ``events/?op=query``, omitting the user who caused each event."""
    return tuple(
        MaasEvent.model_validate({name: entry[name] for name in MaasEvent.model_fields})
        for entry in require_object_list(answer["events"])
    )


# --- Addresses and names

# IPADDRESS_TYPE of maasserver/enum.py. 5 (DHCP) and 6 (Observed) reserve nothing: they only show
# a lease.
_KINDS: dict[int, ReservationKind] = {0: "auto-link", 1: "static-link", 4: "ipaddress"}
_SEEN_ONLY = frozenset({5, 6})


@reject_malformed
def parse_reserved_ips(answer: object, source: str) -> tuple[MaasIpReservation, ...]:
    """Parse the reservations in ``reservedips/``, which exists from MAAS 3.6 on."""
    return tuple(
        MaasIpReservation(
            ip=str(_parse_address(entry["ip"])),
            kind="reservedip",
            mac=_normalize_mac(entry["mac_address"]),
            hostname=None,
            subnet=_subnet_id(entry["subnet"]),
            source=source,
        )
        for entry in require_object_list(answer)
    )


@reject_malformed
def parse_ip_addresses(answer: object, source: str) -> tuple[MaasIpReservation, ...]:
    """Parse ``ipaddresses/?all=true`` into one reservation per interface of each address."""
    found = []
    for entry in require_object_list(answer):
        kind = entry["alloc_type"]
        if kind in _SEEN_ONLY:
            continue
        if kind in _KINDS and entry["ip"] is None:
            continue  # an interface without an address, or an automatic link of a released machine
        if kind not in _KINDS:
            raise ValueError(f"unknown alloc_type {kind!r} of the address {entry['ip']}")
        macs = [
            _normalize_mac(card["mac_address"])
            for card in require_object_list(entry["interface_set"])
        ]
        found += [
            MaasIpReservation(
                ip=str(_parse_address(entry["ip"])),
                kind=_KINDS[kind],
                mac=mac,
                hostname=None,
                subnet=_subnet_id(entry["subnet"]),
                source=source,
            )
            for mac in macs or [None]
        ]
    return tuple(found)


def add_hostnames(
    reservations: Iterable[MaasIpReservation], nodes: Iterable[MaasNode]
) -> tuple[MaasIpReservation, ...]:
    """Add to each reservation the host name of the machine or device with its MAC address."""
    hostnames = {
        card.mac: node.hostname
        for node in nodes
        for card in node.interfaces
        if card.mac is not None
    }
    return tuple(
        held.model_copy(update={"hostname": hostnames.get(held.mac) if held.mac else None})
        for held in reservations
    )


@reject_malformed
def parse_machines(answer: object) -> tuple[MaasNode, ...]:
    """Parse the machines and their interfaces from ``machines/``."""
    return tuple(_parse_node(entry, "machine") for entry in require_object_list(answer))


@reject_malformed
def parse_devices(answer: object) -> tuple[MaasNode, ...]:
    """Parse the devices and their interfaces from ``devices/``."""
    return tuple(_parse_node(entry, "device") for entry in require_object_list(answer))


_NETWORK_BOOTED = (
    *("Commissioning", "Deploying", "Testing", "Releasing", "Disk erasing"),
    *("Entering rescue mode", "Rescue mode", "Exiting rescue mode"),
)
"""The statuses in which a machine needs MAAS and its DHCP server (``NODE_STATUS_CHOICES``)."""


def _parse_node(entry: Json, kind: str) -> MaasNode:
    status = entry.get("status_name")
    return MaasNode.model_validate(
        {
            "system_id": entry["system_id"],
            "kind": kind,
            "hostname": entry["hostname"],
            "fqdn": entry["fqdn"],
            "interfaces": tuple(
                _parse_interface(card) for card in require_object_list(entry["interface_set"])
            ),
            "power": entry.get("power_type"),
            "pod": (entry.get("pod") or {}).get("name"),
            "activity": status if status in _NETWORK_BOOTED else "",
        }
    )


def _parse_interface(entry: Json) -> MaasInterface:
    return MaasInterface(
        name=entry["name"],
        mac=_normalize_mac(entry["mac_address"]),
        links=tuple(
            MaasSubnetLink(
                mode=link["mode"],
                address=str(_parse_address(link["ip_address"])) if link.get("ip_address") else None,
                subnet=_subnet_id(link.get("subnet")),
            )
            for link in require_object_list(entry["links"])
        ),
    )


@reject_malformed
def parse_subnets(answer: object) -> tuple[MaasSubnet, ...]:
    """Parse ``subnets/``. Raises ``Rejected`` for an empty list, as MAAS itself is in a subnet."""
    found = tuple(
        MaasSubnet(
            id=entry["id"],
            name=entry["name"],
            cidr=entry["cidr"],
            managed=require_boolean(entry["managed"]),
            dhcp_on=require_boolean(entry["vlan"]["dhcp_on"]),
            racks=tuple(
                str(entry["vlan"][role])
                for role in ("primary_rack", "secondary_rack")
                if entry["vlan"][role]
            ),
            gateway=entry["gateway_ip"],
            dns_servers=tuple(entry["dns_servers"] or ()),
        )
        for entry in require_object_list(answer)
    )
    if not found:
        raise Rejected("MAAS lists no subnets")
    return found


@reject_malformed
def parse_dynamic_ranges(subnet: int, answer: object) -> tuple[MaasDynamicRange, ...]:
    """Parse a subnet's dynamic ranges from ``subnets/{id}/?op=reserved_ip_ranges``.

    MAAS splits a range at every address in it that also has another purpose; adjacent pieces are
    joined again here.
    """
    pieces = sorted(
        (_parse_address(entry["start"]), _parse_address(entry["end"]))
        for entry in require_object_list(answer)
        if "dynamic" in entry["purpose"]
    )
    whole: list[tuple[Any, Any]] = []
    for first, last in pieces:
        if whole and whole[-1][1] + 1 == first:
            whole[-1] = (whole[-1][0], last)
        else:
            whole.append((first, last))
    return tuple(
        MaasDynamicRange(subnet=subnet, first=str(first), last=str(last)) for first, last in whole
    )


@reject_malformed
def parse_dns_records(answer: object) -> tuple[DnsRecord, ...]:
    """Parse ``dnsresources/?all=true`` into DNS records without duplicates.

    A record that a user created appears twice: as itself, and among the implicit ones with id -1.
    """
    found: dict[tuple[str, str, str], DnsRecord] = {}
    for entry in require_object_list(answer):
        for record in _parse_dns_resource(entry):
            found.setdefault((record.fqdn, record.rrtype, record.value), record)
    return tuple(found.values())


def _parse_dns_resource(entry: Json) -> Iterator[DnsRecord]:
    own = entry["id"] if entry["id"] > 0 else None
    for record in require_object_list(entry["resource_records"]):
        yield DnsRecord(
            fqdn=entry["fqdn"],
            rrtype=record["rrtype"],
            value=record["rrdata"],
            node=record.get("system_id"),
            resource=record.get("dnsresource_id") or own,
        )
    for held in require_object_list(entry["ip_addresses"] or []):
        if held["ip"]:
            address = _parse_address(held["ip"])
            yield DnsRecord(
                fqdn=entry["fqdn"],
                rrtype="A" if address.version == 4 else "AAAA",
                value=str(address),
                node=None,
                resource=own,
                leased=held.get("alloc_type") in _SEEN_ONLY,
            )


def _subnet_id(subnet: Json | None) -> int | None:
    return int(subnet["id"]) if subnet is not None else None


def _parse_address(text: object) -> IPv4Address | IPv6Address:
    """Parse an IP address, rejecting numbers, which ``ip_address`` would accept."""
    if not isinstance(text, str):
        raise TypeError(f"expected an address, got {type(text).__name__}")
    return ip_address(text)


def _normalize_mac(text: str | None) -> str | None:
    return text.lower() if text else None
