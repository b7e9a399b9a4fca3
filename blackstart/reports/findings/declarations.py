"""Relate findings to the entries of the inventory on which they rest."""

import re
from collections.abc import Collection, Mapping
from typing import Any

from blackstart.model.results.dhcp_results import OFFERED_DNS, OFFERED_ROUTES
from blackstart.model.results.finding import OFFER_CAME_BACK, SERVICE_ANSWERS
from blackstart.model.site.hosting import endpoint_of
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.tracked_finding import TrackedFinding

SECTIONS = {
    SERVICE_ANSWERS: "services",
    "services-answer": "services",
    "containers-run": "compose",
    "mounts-answer": "mounts",
    "names-resolve": "dns",
    "others-resolve": "dns",
    "dhcp-answers": "dhcp",
    OFFER_CAME_BACK: "dhcp",
    OFFERED_DNS: "dhcp",
    OFFERED_ROUTES: "dhcp",
    "virtual-addresses-held": "virtual_addresses",
    "never-down": "never_down",
}
"""The section of the inventory that has the targets of a check or invariant."""


def _entries(inventory: Inventory, section: str) -> Mapping[str, Any]:
    if section == "dns":
        return inventory.dns.servers if inventory.dns else {}
    entries: Mapping[str, Any] = getattr(inventory, section, {})
    return entries


def declaring_section(inventory: Inventory, target: str) -> str:
    """Return the only section that declares a check's target; empty for a machine or the site."""
    if target in (inventory.site, *inventory.nodes, *inventory.guests):
        return ""
    sections = {name for name in SECTIONS.values() if target in _entries(inventory, name)}
    return sections.pop() if len(sections) == 1 else ""


def has_lost_declaration(finding: TrackedFinding, inventory: Inventory) -> bool:
    """Return whether a finding rests only on an entry that the inventory no longer has."""
    section = SECTIONS.get(finding.claim, finding.details.declared_in)
    return bool(section) and finding.target.partition("/")[0] not in _entries(inventory, section)


def is_explained_by(key: tuple[str, str], lost: Collection[str], inventory: Inventory) -> bool:
    """Return whether an invariant failed on a target because of the losses with these paths."""
    claim, target = key
    section = SECTIONS.get(claim, "")
    entry = _entries(inventory, section).get(target)
    if not section and claim not in ("came-back", "guests-boot", "addresses-stable"):
        return False
    host = re.escape((getattr(entry, "host", "") or "") if section else target)
    pattern = rf"hosts/[^/]+/guests/{host}(/boot)?"
    if entry is not None and (item := _item_pattern(section, target, entry)):
        pattern += rf"|hosts/{host}/{item}"
    return any(re.fullmatch(pattern, path) for path in lost)


def _item_pattern(section: str, name: str, entry: Any) -> str:
    """Return a pattern for the paths, below its host, of the losses that take an entry down."""
    if section == "services":
        return rf"(ports|answers)/{endpoint_of(entry)[1]}/tcp\b.*"
    if section == "dns":
        return r"(ports|answers)/53/udp\b.*"
    if section == "mounts":
        return rf"(network_)?mounts{re.escape(str(entry.path))}"
    return rf"(containers|podman)/{re.escape(name)}/.+" if section == "compose" else ""
