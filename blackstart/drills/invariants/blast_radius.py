"""Decide what a fault may take down, and find outages outside that blast radius.

Budgets exclude the time for which a fault is deliberately held, but only inside the blast radius.
Everything else is measured by its full outage.
"""

from collections.abc import Iterator

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.outages.samples import ProbeOutage, ProbeSeries, longest_silence_s, outages
from blackstart.model.outages.share_clients import shares_of
from blackstart.model.outages.subjects import host_of_subject
from blackstart.model.site.hosting import dhcp_hosts
from blackstart.model.site.inventory import Inventory

HICCUP_S = 10.0
"""Seconds for which a busy host may fail to respond without that counting as an outage."""


def is_in_blast_radius(evidence: DrillEvidence, full_name: str) -> bool:
    """Return whether the fault is expected to affect a subject, directly or indirectly.

    When in doubt it is: any guest may lose its lease if the DHCP server is affected, and a subject
    that runs on no declared host may depend on anything.
    """
    inventory, radius = evidence.inventory, {evidence.target, *evidence.blast_radius}
    if full_name in radius or radius.intersection(dhcp_hosts(inventory)):
        return True
    kind, _, name = full_name.partition("/")
    if kind == "node":
        return name in radius
    if kind == "mount" and {inventory.mounts[name].server, inventory.mounts[name].host} & radius:
        return True
    host = host_of_subject(inventory, full_name)
    if host is None or (kind == "mount" and host in inventory.nodes):
        return True
    stored = kind != "guest" and any(_is_on_host(inventory, host, item) for item in radius)
    if stored or host in radius or (kind != "guest" and shares_of(host) in radius):
        return True
    guest = inventory.guests.get(host)  # its disks may be on a share of its node
    return guest is not None and not radius.isdisjoint({guest.node, shares_of(guest.node)})


def _is_on_host(inventory: Inventory, host: str, item: str) -> bool:
    """Return whether a blast radius entry is a mount or Compose project on this host."""
    kind, _, name = item.partition("/")
    if kind == "mount":
        return inventory.mounts[name].host == host
    return kind == "compose" and inventory.compose[name].host == host


def longest_outage(series: ProbeSeries, evidence: DrillEvidence) -> ProbeOutage | None:
    """Return a probe's longest outage between injection and the end of the recovery wait."""
    began, ended = evidence.began_at, evidence.recovery_wait_ended_at
    asked = [sample for sample in series.samples if began <= sample.at <= ended]
    found = outages(asked, longest_silence_s(series.period_s))
    return max(found, key=lambda outage: outage.lower_s, default=None)


def outages_outside_radius(evidence: DrillEvidence) -> Iterator[tuple[str, float]]:
    """Yield each host that went down although the fault should not have affected it.

    Each comes with its outage in seconds. Nothing is yielded unless the fault was held for a time.
    """
    if evidence.fault_duration_s <= 0:
        return
    for series in evidence.probe_series:
        host = series.subject.partition("/")[0] in {"node", "guest"}
        if host and not is_in_blast_radius(evidence, series.subject):
            outage = longest_outage(series, evidence)
            if outage is not None and outage.lower_s > HICCUP_S:
                yield series.subject, outage.lower_s
