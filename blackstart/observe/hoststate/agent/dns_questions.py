"""Choose the queries for a DNS server: each zone's SOA, a sample of its records, and the root.

The sample of a dynamic zone omits the names that a DHCP server has marked as its own, and those in
MAAS's dynamic ranges.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import zip_longest

from blackstart.linux.dns_zones import ZoneRecord, is_stock_name
from blackstart.observe.hoststate.agent.dns_bind import MAAS
from blackstart.observe.hoststate.agent.dns_config import DnsServerConfig, DnsZone
from blackstart.observe.hoststate.agent.jobs import read_text
from blackstart.observe.hoststate.agent.json_types import Question
from blackstart.observe.hoststate.agent.web_servers import is_host_name

MAX_RECORDS, MAX_ZONES, MAX_FORWARDED_ZONES = 48, 32, 4
MAX_LEASES, MAX_FORWARDERS, MAX_MAAS_RECORDS = 3, 3, 2000
MAX_RECORDS_WITH_RATE_LIMIT = 8
"""AdGuard Home answers 20 queries a second to each client."""
_NEVER = 1 << 40
_UPSTREAM = ["its upstream resolver"]
_BLOCK_ADDRESSES = ("0.0.0.0", "::")  # noqa: S104
_DDNS_MARKER = re.compile(r"[\da-f]{34}")
"""Matches the TXT record with which ISC dhcpd marks the name of a lease, if not with DHCID."""


def dns_questions(program: str, config: DnsServerConfig) -> list[Question]:
    """Return the queries for a DNS server. The same configuration gives the same queries."""
    named = [zone for zone in config.zones if _is_site_name(zone.name)]
    named.sort(key=lambda zone: (zone.is_restricted, zone.name.endswith(".arpa")))
    zones = [zone for zone in named if not zone.is_forwarded][:MAX_ZONES]
    limit = MAX_RECORDS_WITH_RATE_LIMIT if program == "AdGuardHome" else MAX_RECORDS
    questions = [_question(zone.name, "SOA", zone) for zone in zones]
    questions += _sample_records(config.records, zones)[:limit]
    # Without a name of the site, localhost at least shows whether the server replies.
    questions = questions or [_question("localhost", "A")]
    # One name shows whether a blocklist is still loaded.
    questions += [
        _question(record.name, "A")
        for record in config.records
        if record.value == _BLOCK_ADDRESSES[0] and _is_site_name(record.name)
    ][:1]
    questions += _lease_questions(config.lease_files)
    questions.append(_question(".", "NS") | {"upstreams": _UPSTREAM, "manager": config.manager})
    forwarded = [zone for zone in named if zone.is_forwarded][:MAX_FORWARDED_ZONES]
    questions += [
        _question(zone.name, "SOA", zone) | {"upstreams": _UPSTREAM} for zone in forwarded
    ]
    return questions


def maas_records(config: DnsServerConfig) -> list[ZoneRecord]:
    """Return the records that MAAS's named serves for hosts and services, without their texts."""
    records = (
        record._replace(value="") if record.kind == "TXT" else record
        for zone in config.zones
        if config.manager == MAAS and zone.is_dynamic
        for record in zone.records
        if record.kind not in ("SOA", "NS", "PTR") and not _names_address(record)
    )
    return [*dict.fromkeys(records)][:MAX_MAAS_RECORDS]


def _question(name: str, kind: str, zone: DnsZone | None = None) -> Question:
    question: Question = {"protocol": "dns", "name": name, "path": kind}
    if zone and zone.is_restricted:
        question |= {"lan": True, "guarded": True}
    if zone and zone.is_dynamic and kind != "SOA":
        question["dynamic_zone"] = zone.name
    return question


def _is_site_name(name: str) -> bool:
    return is_host_name(name.replace("_", "x")) and not is_stock_name(name)


def _sample_records(local: Sequence[ZoneRecord], zones: Sequence[DnsZone]) -> list[Question]:
    """Return a query for each lasting record, taking from each zone in turn, and PTR last."""
    pool = {record.value for zone in zones for record in zone.records if _names_address(record)}
    groups = []
    for zone in (DnsZone("", [*local]), *zones):
        records = _without_leases(zone.records, pool) if zone.is_dynamic else zone.records
        delegated = {record.name for record in records if record.kind == "NS"} - {zone.name}
        suffixes = tuple(f".{name}" for name in delegated)
        keys = dict.fromkeys(
            (record.name, record.kind)
            for record in records
            if record.kind not in ("SOA", "NS", "DHCID") and record.value not in _BLOCK_ADDRESSES
            if not f".{record.name}".endswith(suffixes) and _is_site_name(record.name)
            if not zone.name or f".{record.name}".endswith(f".{zone.name}")
        )
        ordered = sorted(keys, key=lambda key: key[1] == "PTR")[:MAX_RECORDS]
        groups.append([_question(name, kind, zone) for name, kind in ordered])
    questions = [question for turn in zip_longest(*groups) for question in turn if question]
    return sorted(questions, key=lambda question: ("lan" in question, question["path"] == "PTR"))


def _names_address(record: ZoneRecord) -> bool:
    """Return whether a name only spells its address, as MAAS's names for a dynamic range do."""
    return record.kind == "A" and record.name.startswith(f"{record.value.replace('.', '-')}.")


def _without_leases(records: Sequence[ZoneRecord], pool: set[str]) -> list[ZoneRecord]:
    """Omit the records of a dynamic zone that come and go by themselves.

    Nothing shows whether an AAAA or PTR record belongs to a lease, so those are all omitted.
    """
    temporary = {
        record.name
        for record in records
        if record.kind == "DHCID"
        or (record.kind == "TXT" and _DDNS_MARKER.fullmatch(record.value))
        or (record.kind == "A" and record.value in pool)
        or record.name.startswith("_acme-challenge.")
    }
    return [
        record
        for record in records
        if record.name not in temporary and record.kind not in ("AAAA", "PTR")
    ]


def _lease_questions(files: Sequence[str]) -> Iterator[Question]:
    """Yield a query for the names of dnsmasq's DHCP clients whose leases last longest."""
    for file in files:
        rows = re.findall(r"(?m)^(\d+) \S+ [\d.]+ ([\w-]+) ", read_text(file, 1 << 16))
        leases = [(int(end) or _NEVER, name.lower()) for end, name in rows]
        for end, name in sorted(leases, reverse=True)[:MAX_LEASES]:
            yield _question(name, "A") | {"lease_file": file, "lease_end": end}
