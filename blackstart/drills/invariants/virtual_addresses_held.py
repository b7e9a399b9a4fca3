"""The ``virtual-addresses-held`` invariant: exactly one host has each virtual address.

Any of the declared holders will do. If none has it, the service is down; if two do, they answer
alternately (VRRP split brain, RFC 5798).
"""

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import PerTargetInvariant, TargetFindingCollector
from blackstart.model.site.inventory import Inventory, VirtualAddress
from blackstart.model.site.virtual_addresses import reported_addresses
from blackstart.model.snapshots.cluster import Cluster
from blackstart.observe.clusters.kinds.floating_address import declared_cluster
from blackstart.observe.clusters.rules import is_damaged


@dataclass(frozen=True, slots=True)
class VirtualAddressInvariant(PerTargetInvariant[VirtualAddress]):
    """Checks that exactly one host holds each virtual address that declares ``held_by``."""

    name: str = "virtual-addresses-held"
    kind = "virtual address with `held_by`"

    def targets(self, inventory: Inventory) -> Mapping[str, VirtualAddress]:
        """Return the virtual addresses that declare which hosts may hold them."""
        return {name: it for name, it in inventory.virtual_addresses.items() if it.held_by}

    def examine(
        self,
        findings: TargetFindingCollector,
        evidence: DrillEvidence,
        _name: str,
        declared: VirtualAddress,
    ) -> str:
        """Check that exactly one host holds the address; moving to another holder is fine."""
        for name in declared.held_by:
            findings.before(reported_addresses(evidence.before, name), f"the addresses of {name}")
            findings.after(reported_addresses(evidence.after, name), f"the addresses of {name}")
        before, after = (declared_cluster(declared, it) for it in (evidence.before, evidence.after))
        was, now = _holders(before), _holders(after)
        if len(was) != 1:
            findings.record_preexisting_problem(
                f"{declared.address} was held by {_format_hosts(was)} before the fault; "
                "exactly one host must have it"
            )
        if is_damaged(after):
            findings.failed(f"{declared.address} is held by {_format_hosts(now)}")
        moved = "" if was == now else f"; before the fault it was held by {_format_hosts(was)}"
        return f"{declared.address} is held by {_format_hosts(now)}{moved}"


def _holders(cluster: Cluster) -> list[str]:
    return [member.host for member in cluster.holders(cluster.resources[0])]


def _format_hosts(names: list[str]) -> str:
    return " and ".join(names) or "no host"


def virtual_addresses_held() -> VirtualAddressInvariant:
    """Require that exactly one of its declared holders has each virtual address."""
    return VirtualAddressInvariant()
