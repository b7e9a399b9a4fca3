"""The ``mounts-answer`` invariant: every declared mount responds again within its budget.

Being listed is not enough, since a stale or hung mount stays in the mount table. A mount that
failed at boot leaves an empty directory, into which programs then write.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import PerTargetInvariant, TargetFindingCollector
from blackstart.drills.invariants.recovering import check_recovery_budget, describe_slowest_recovery
from blackstart.model.outages.subjects import mounts_to_probe, subject
from blackstart.model.site.inventory import Inventory, NfsMount
from blackstart.model.snapshots.facts import Mount
from blackstart.model.values.ip_addresses import canonical_address
lazy from blackstart.linux.mounts import SMB_TYPES


@dataclass(frozen=True, slots=True)
class MountRecoveryInvariant(PerTargetInvariant[NfsMount]):
    """Checks that every declared mount comes from the right server and responds in time."""

    name: str = "mounts-answer"
    kind = "mount"

    def targets(self, inventory: Inventory) -> Mapping[str, NfsMount]:
        """Return the declared mounts whose client can be queried."""
        return mounts_to_probe(inventory)

    def examine(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, name: str, mount: NfsMount
    ) -> str:
        """Check that the declared export is mounted and responds within its budget."""
        full_name = subject("mount", name)
        where = f"{mount.path} on {mount.host}"
        was = findings.before(evidence.before.mounts.get(name), where)
        now = findings.after(evidence.after.mounts.get(name), where)
        if was is not None:
            for reason in _mount_problems(evidence.inventory, mount, was):
                findings.record_preexisting_problem(f"before the fault, {reason}")
        if now is not None:
            for reason in _mount_problems(evidence.inventory, mount, now):
                findings.failed(reason)
        seen = check_recovery_budget(findings, evidence, full_name, mount.budget)
        if seen and full_name in evidence.blast_radius and not any(item.fell for item in seen):
            findings.unproven(
                f"{evidence.fault} should have interrupted this mount, but no probe failed"
            )
        return f"{where}: {describe_slowest_recovery(seen)}"


def _mount_problems(
    inventory: Inventory, mount: NfsMount, seen: tuple[Mount, ...]
) -> Iterator[str]:
    where = f"{mount.path} on {mount.host}"
    if not seen:
        yield f"nothing is mounted at {where}; mount it: mount {mount.path}"
        return
    for item in seen:
        names = _server_aliases(inventory, mount.server)
        if mount.protocol == "smb":  # //SERVER/SHARE, in which case does not matter
            server, _, share = item.source.lower().removeprefix("//").partition("/")
            names = frozenset(map(str.lower, names))
            right_type = item.fstype in SMB_TYPES
            right_export = f"/{share.rstrip('/')}" == mount.export.lower()
        else:
            server, _, export = item.source.rpartition(":")
            right_type = item.fstype.startswith("nfs")
            right_export = (export.rstrip("/") or "/") == mount.export
        # ``discover`` matches a name such as nas.local to its node by the first label.
        called = {canonical_address(server.strip("[]")), server.partition(".")[0].lower()}
        if not right_type or called.isdisjoint(names):
            yield (
                f"{where} is mounted from {item.source} ({item.fstype}), but the inventory "
                f"declares server {mount.server}"
            )
        elif not right_export:
            yield (
                f"{where} is mounted from {item.source}, but the inventory declares export "
                f"{mount.export}"
            )
        elif not item.answers:
            yield f"{where} is mounted but does not respond"


def _server_aliases(inventory: Inventory, server: str) -> frozenset[str]:
    """Return the names by which clients may refer to a server: name, address and DNS names."""
    address = (inventory.nodes.get(server) or inventory.guests[server]).address
    names = inventory.dns.names.items() if inventory.dns else ()
    full = {name.rstrip(".") for name, declared in names if address in declared.addresses}
    short = {name.partition(".")[0] for name in full}
    return frozenset({server, str(address), *full, *short})


def mounts_answer() -> MountRecoveryInvariant:
    """Require that every declared mount responds again within its budget, from the same server."""
    return MountRecoveryInvariant()
