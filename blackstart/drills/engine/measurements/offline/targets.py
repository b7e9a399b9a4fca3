"""Find the inventory's local targets that do not work while a host has no internet."""

from collections.abc import Iterator
from urllib.parse import urlsplit

from blackstart.drills.engine.context import DrillContext
from blackstart.drills.engine.steady_state import STEADY_S
from blackstart.linux.networks import is_address
from blackstart.model.faults.internet_cut import InternetCut
from blackstart.model.outages.subjects import subject
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.ip_addresses import format_addresses
from blackstart.model.values.text import join_first
from blackstart.observe.hoststate.agent.client_targets import is_site_name


def local_subjects(drill: DrillContext, cut: InternetCut) -> list[str]:
    """Return the probed subjects that are reached without the internet."""
    inventory, subjects = drill.site.inventory, drill.probes.session.subjects()
    return sorted(name for name in subjects if not _is_public(inventory, cut, name))


def _is_public(inventory: Inventory, cut: InternetCut, full_name: str) -> bool:
    kind, _, name = full_name.partition("/")
    if kind == "mount":
        return inventory.mounts[name].path in cut.remote_mounts
    if kind != "service":
        return False
    service = inventory.services[name]
    server = urlsplit(service.http or f"tcp://{service.tcp}").hostname or ""
    if is_address(server):
        machines = (inventory.nodes | inventory.guests).values()
        return not cut.allows(server) and all(str(host.address) != server for host in machines)
    return not (server in _local_names(inventory, cut) or is_site_name(server, [inventory.domain]))


def _local_names(inventory: Inventory, cut: InternetCut) -> list[str]:
    names = inventory.dns.names if inventory.dns else {}
    return [name for name in names if all(map(cut.allows, map(str, names[name].addresses)))]


def declared_losses(
    drill: DrillContext, cut: InternetCut, *, read_facts: bool
) -> Iterator[tuple[str, str]]:
    """Yield each subject that does not work, with the reason.

    Names and boots take a slow read of the site, so they are checked only with ``read_facts``.
    """
    probes = drill.probes.session
    for name in local_subjects(drill, cut):
        # The probe of a DNS server may ask for a public name.
        if not name.startswith("dns/") and (probes.held(name) or 0.0) < STEADY_S:
            yield name, f"{name} did not respond during the cut"
    if read_facts:
        facts = drill.site.facts()
        yield from _lost_names(drill, cut, facts)
        for name, guest in facts.guests.items():
            if drill.before.guests[name].booted.value and not guest.booted.value:
                yield subject("guest", name), f"{name} did not finish booting during the cut"


def _lost_names(
    drill: DrillContext, cut: InternetCut, facts: SiteFacts
) -> Iterator[tuple[str, str]]:
    inventory = drill.site.inventory
    for server in inventory.dns.servers if inventory.dns else ():
        lost = []
        for name in _local_names(inventory, cut):
            before, now = (read.dns_answers[f"{server}/{name}"] for read in (drill.before, facts))
            if before.value and {*before.value} != {*(now.value or ())}:
                lost.append(f"{name} ({now.error or format_addresses(now.value or ())})")
        if lost:
            yield (
                subject("dns", server),
                f"during the cut, it did not resolve {join_first(lost, 3)}",
            )
