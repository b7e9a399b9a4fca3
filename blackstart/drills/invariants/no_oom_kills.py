"""The ``nobody-killed`` invariant: no OOM kill on any node that runs guests or MAAS.

A guest that was killed and restarted looks healthy afterwards; only the kernel shows the kill. Its
counter decides the verdict, because journald loses lines when memory is short, and its log names
the process.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import PerTargetInvariant, TargetFindingCollector
from blackstart.model.hypervisors.guest_ids import name_of_oom_killed_guest
from blackstart.model.site.hosting import maas_hosts
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import HostFacts
from blackstart.runtime.redaction import quote_log
lazy from blackstart.model.hosts.oom import OOM_KILL, killed_guest


@dataclass(frozen=True, slots=True)
class NoOomKillsInvariant(PerTargetInvariant[None]):
    """Checks every node that runs guests or MAAS for OOM kills during the drill."""

    name: str = "nobody-killed"
    kind = "running guest"

    def targets(self, inventory: Inventory) -> Mapping[str, None]:
        """Return the nodes that run MAAS, or have a guest that should be running."""
        nodes = [guest.node for guest in inventory.guests.values() if guest.running]
        return dict.fromkeys(
            [*nodes, *(it for it in maas_hosts(inventory) if it in inventory.nodes)]
        )

    def examine(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, node: str, _: None
    ) -> str:
        """Report each new OOM kill on a node, quoting the kernel's log line."""
        before, after = evidence.before.hosts.get(node), evidence.after.hosts.get(node)
        same_boot = self._check_same_boot(findings, node, before, after)
        count = f"the OOM kill count of {node}"
        was = findings.after(before.oom_kills if before else None, f"{count} before the fault")
        now = findings.after(after.oom_kills if after else None, count)
        lines = _new_oom_lines(before, after)
        for line, source in lines:
            killed = killed_guest(line)
            whom = "a process outside any guest"
            if killed is not None:
                whom = name_of_oom_killed_guest(evidence.inventory, node, killed)
            findings.failed(f"the kernel of {node} killed {whom} ({source}): {quote_log(line)}")
        counted = (now or 0) - (was or 0 if same_boot else 0)
        if was is not None and counted > 0 and not lines:
            findings.failed(
                f"{node} ran out of memory and its kernel killed {counted} processes, which the "
                "system journal does not name; check the console, or run: dmesg | grep oom-kill"
            )
        return f"the OOM killer on {node} killed no process"

    def _check_same_boot(
        self,
        findings: TargetFindingCollector,
        node: str,
        before: HostFacts | None,
        after: HostFacts | None,
    ) -> bool:
        """Return whether the node is still in the same boot; a reboot resets the kill records."""
        was = findings.before(before.boot_id if before else None, f"the boot id of {node}")
        now = findings.after(after.boot_id if after else None, f"the boot id of {node}")
        if was is not None and now is not None and was != now:
            findings.unproven(f"{node} has rebooted, so OOM kills before the reboot are unknown")
        return was == now


def _new_oom_lines(before: HostFacts | None, after: HostFacts | None) -> list[tuple[str, str]]:
    """Return the OOM kill log lines that are new since the fault, each with its source."""
    if before is None or after is None or before.oom_lines.value is None:
        return []
    old, log = before.oom_lines.value, after.oom_lines
    return [(line, log.source) for line in log.value or () if OOM_KILL in line and line not in old]


def no_oom_kills() -> NoOomKillsInvariant:
    """Require that the OOM killer kills nothing on any node that runs guests or MAAS."""
    return NoOomKillsInvariant()
