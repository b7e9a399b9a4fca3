"""Drill evidence for the invariant ``reservations-kept``."""

from dataclasses import replace
from typing import Any

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.network.dhcp_facts import DhcpFacts, DhcpHostEntry
from blackstart.model.values.observed import unknown_record
from tests.support.invariants.drill_evidence import ADDRESSES, MACS, good, seen, site

MAAS = {"url": "https://192.0.2.12/MAAS", "key": "env:KEY", "host": "a2"}
CONFIGURED = DhcpHostEntry(name="box-eth0", mac=MACS["box"], addresses=(ADDRESSES["box"],), line=7)
DYNAMIC = CONFIGURED.model_copy(update={"name": "nh1234", "dynamic": True})
UNREADABLE = unknown_record(DhcpFacts, "ssh a2", "timeout")


def server(
    declared: tuple[DhcpHostEntry, ...] = (), recorded: tuple[DhcpHostEntry, ...] = ()
) -> DhcpFacts:
    known = {
        "configured_host_entries": seen(declared, "dhcpd.conf"),
        "lease_file_host_entries": seen(recorded),
    }
    return UNREADABLE.model_copy(update=known)


def drill(before: DhcpFacts, after: DhcpFacts, **inventory: Any) -> DrillEvidence:
    evidence = good(inventory=site(maas=MAAS, **inventory))
    return replace(
        evidence,
        before=evidence.before.model_copy(update={"dhcp": {"a2": before}}),
        after=evidence.after.model_copy(update={"dhcp": {"a2": after}}),
    )
