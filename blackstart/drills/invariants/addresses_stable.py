"""The ``addresses-stable`` invariant: every machine keeps its address.

A host's own addresses are compared with its earlier state. This module adds what the inventory
declares, for each guest and for each node that is a DHCP client.

For a guest, four sources must agree: the guest's agent, the inventory, every DNS server, and the
certificate that peers verify. Any one of them can be right while another is wrong. Virtual
addresses belong to no single guest, and are checked by ``virtual-addresses-held``.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import chain

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import PerTargetInvariant, TargetFindingCollector
from blackstart.model.network.dhcp_assignments import lost_addresses
from blackstart.model.network.moved_nodes import (
    address_baseline,
    find_moved_node,
    has_readable_dhcp_server,
)
from blackstart.model.network.node_nics import NodeAddressMode, NodeNic, node_nic
from blackstart.model.site.inventory import Guest, Inventory
from blackstart.model.site.virtual_addresses import without_virtual
from blackstart.model.snapshots.differences import tolerated_paths
from blackstart.model.snapshots.facts import Observed, SiteFacts
from blackstart.model.values.ip_addresses import (
    addresses_of_mac,
    format_addresses,
    same_family_addresses,
)
lazy from blackstart.observe.collect.host.subject import derive_fact


@dataclass(frozen=True, slots=True)
class AddressesStableInvariant(PerTargetInvariant[Guest | NodeNic]):
    """Checks every running guest's address, names and certificates, and every leased node."""

    name: str = "addresses-stable"
    kind = "running guest"

    def targets(self, inventory: Inventory) -> Mapping[str, Guest | NodeNic]:
        """Return the guests that should be running, and the nodes whose address is leased."""
        guests = {name: guest for name, guest in inventory.guests.items() if guest.running}
        nodes = inventory.nodes if has_readable_dhcp_server(inventory) else ()
        nics = {name: node_nic(inventory, name) for name in nodes}
        return guests | {
            name: nic for name, nic in nics.items() if nic.mode is NodeAddressMode.DHCP
        }

    def examine(
        self,
        findings: TargetFindingCollector,
        evidence: DrillEvidence,
        name: str,
        machine: Guest | NodeNic,
    ) -> str:
        """Check the address of one guest or node."""
        if isinstance(machine, NodeNic):
            return self._examine_node(findings, evidence, name, machine)
        return self._examine_guest(findings, evidence, name, machine)

    def _examine_node(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, name: str, nic: NodeNic
    ) -> str:
        """Check that a node has its declared address, and would get it again from DHCP."""
        inventory, what = evidence.inventory, f"the addresses of {name}"
        before, after = (
            _node_addresses(facts, name) for facts in (evidence.before, evidence.after)
        )
        was = findings.before(before, what)
        if was is not None and str(nic.address) not in was:
            findings.record_preexisting_problem(
                f"{name} had {format_addresses(was)} before the fault, but the inventory declares "
                f"{nic.address}"
            )
        baseline = address_baseline(inventory, name, evidence.before.taken_at)
        if moved := find_moved_node(inventory, evidence.after, name, baseline):
            findings.failed(str(moved))
        elif (now := findings.after(after, what)) is not None and str(nic.address) not in now:
            findings.failed(
                f"{name} has {format_addresses(now)}; the inventory declares {nic.address}"
            )
        self._check_next_lease(findings, evidence, name, nic)
        return f"{nic.mac or name} has {nic.address}"

    def _examine_guest(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, name: str, guest: Guest
    ) -> str:
        """Compare a guest's address across all sources, reporting both sides of any mismatch."""
        before, after = (
            without_virtual(evidence.inventory, facts)
            for facts in (evidence.before, evidence.after)
        )
        was = self._check_addresses_before(findings, before, name, guest)
        now = self._check_addresses_after(findings, after, (name, guest), was)
        self._check_next_lease(findings, evidence, name, guest)
        names = self._check_dns_names(findings, evidence, guest)
        certificates = self._check_certificates(findings, evidence, (name, guest), now)
        agree = [f"{guest.mac} has {guest.address}", *names, *certificates]
        return "; ".join(agree)

    def _check_addresses_before(
        self, findings: TargetFindingCollector, facts: SiteFacts, name: str, guest: Guest
    ) -> tuple[str, ...] | None:
        """Return the addresses of the guest's NIC before the fault, noting an existing mismatch."""
        interfaces = findings.before(_guest_interfaces(facts, name), f"the NICs of {name}")
        if interfaces is None:
            return None
        addresses = _declared_nic_addresses(interfaces, guest)
        if str(guest.address) not in addresses:
            findings.record_preexisting_problem(
                f"{guest.mac} had {format_addresses(addresses)} before the fault, but the "
                "inventory declares "
                f"{guest.address}"
            )
        return addresses

    def _check_addresses_after(
        self,
        findings: TargetFindingCollector,
        facts: SiteFacts,
        declared: tuple[str, Guest],
        was: tuple[str, ...] | None,
    ) -> tuple[str, ...]:
        """Check and return the current addresses of the guest's NIC; empty if unreadable."""
        name, guest = declared
        observed = _guest_interfaces(facts, name)
        interfaces = findings.after(observed, f"the NICs of {name}")
        if interfaces is None or observed is None:
            return ()
        addresses = _declared_nic_addresses(interfaces, guest)
        if guest.mac not in map(str.lower, interfaces):
            others = format_addresses(tuple(interfaces))
            findings.failed(f"{name} has no NIC {guest.mac}; it has {others} ({observed.source})")
        elif str(guest.address) not in addresses:
            findings.failed(
                f"{guest.mac} has {format_addresses(addresses)} ({observed.source}); "
                f"the inventory declares {guest.address}"
            )
        elif was is not None and guest.address.version == 4 and set(addresses) != set(was):
            # IPv6 privacy addresses change by themselves (RFC 8981).
            findings.failed(
                f"{guest.mac} has {format_addresses(addresses)} ({observed.source}); before the "
                "fault it had "
                f"{format_addresses(was)}"
            )
        return addresses

    def _check_next_lease(
        self,
        findings: TargetFindingCollector,
        evidence: DrillEvidence,
        name: str,
        machine: Guest | NodeNic,
    ) -> None:
        """Report a machine that a DHCP server would no longer give its declared address."""
        inventory, before, after = evidence.inventory, evidence.before, evidence.after
        for host in before.dhcp:
            path = f"dhcp/{host}/addresses/{machine.mac}"
            for loss in lost_addresses(before, after, host):
                is_own = loss.client == machine.mac and str(machine.address) in loss.lost
                if is_own and path not in tolerated_paths(inventory, before, after):
                    findings.failed(loss.describe(name))

    def _check_dns_names(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, guest: Guest
    ) -> list[str]:
        """Check that every DNS server resolves the guest's names to its address."""
        dns = evidence.inventory.dns
        declared = [
            name
            for name in guest.names
            if dns is not None
            and name in dns.names
            and any(
                address.version == guest.address.version for address in dns.names[name].addresses
            )
        ]
        for name in declared:
            for server in dns.servers if dns is not None else ():
                observed = evidence.after.dns_answers.get(f"{server}/{name}")
                answer = findings.after(observed, f"the answer of DNS server {server} for {name}")
                if answer is None or observed is None or str(guest.address) in answer:
                    continue
                findings.failed(
                    f"{name} resolves to {format_addresses(answer)} ({observed.source}); the "
                    "inventory "
                    f"declares {guest.address}"
                )
        return [f"DNS agrees for {', '.join(declared)}"] if declared else []

    def _check_certificates(
        self,
        findings: TargetFindingCollector,
        evidence: DrillEvidence,
        declared: tuple[str, Guest],
        now: tuple[str, ...],
    ) -> list[str]:
        name, guest = declared
        endpoints = evidence.inventory.certificates
        ours = [key for key, certificate in endpoints.items() if certificate.guest == name]
        for key in ours:
            if now and str(guest.address) not in now:
                self._check_certificate_covers_new_address(findings, evidence.before, key, now)
            self._check_certificate(findings, evidence.before, (key, guest), after=False)
            self._check_certificate(findings, evidence.after, (key, guest), after=True)
        return [f"certificate {', '.join(ours)} verified"] if ours else []

    def _check_certificate_covers_new_address(
        self, findings: TargetFindingCollector, before: SiteFacts, key: str, now: tuple[str, ...]
    ) -> None:
        """Report a failure if the guest's certificate does not cover its new address."""
        certificate = before.certificates.get(key)
        carried = certificate.addresses.value if certificate is not None else None
        if certificate is not None and carried is not None and not set(carried) & set(now):
            findings.failed(
                f"certificate {key} is for {format_addresses(carried)} "
                f"({certificate.addresses.source}), not for {format_addresses(now)}"
            )

    def _check_certificate(
        self,
        findings: TargetFindingCollector,
        facts: SiteFacts,
        endpoint: tuple[str, Guest],
        *,
        after: bool,
    ) -> None:
        key, guest = endpoint
        certificate = facts.certificates.get(key)
        read = findings.after if after else findings.before
        wrong = findings.failed if after else findings.record_preexisting_problem
        carried = read(
            certificate.addresses if certificate else None, f"the addresses in certificate {key}"
        )
        verified = read(
            certificate.verified if certificate else None, f"the validity of certificate {key}"
        )
        when = "" if after else " before the fault"
        if carried is not None and certificate is not None and str(guest.address) not in carried:
            wrong(
                f"certificate {key} is for {format_addresses(carried)}{when} "
                f"({certificate.addresses.source}); "
                f"the inventory declares {guest.address}"
            )
        elif verified is False and certificate is not None:
            wrong(f"certificate {key} failed verification{when} ({certificate.verified.source})")


def _node_addresses(facts: SiteFacts, name: str) -> Observed[tuple[str, ...]] | None:
    host = facts.hosts.get(name)
    if host is None:
        return None
    return derive_fact(host.addresses, lambda nics: tuple(chain.from_iterable(nics.values())))


def _guest_interfaces(facts: SiteFacts, name: str) -> Observed[dict[str, tuple[str, ...]]] | None:
    guest = facts.guests.get(name)
    return guest.interfaces if guest is not None else None


def _declared_nic_addresses(
    interfaces: dict[str, tuple[str, ...]], guest: Guest
) -> tuple[str, ...]:
    """Return the addresses of the guest's NIC that are in the declared address's family."""
    return same_family_addresses(addresses_of_mac(interfaces, guest.mac), guest.address)


def addresses_stable() -> AddressesStableInvariant:
    """Require that hosts and guests keep their addresses, and that DNS and certificates agree."""
    return AddressesStableInvariant()
