"""No hypervisor's kernel has killed a process for want of memory.

A guest that was killed and started again looks healthy afterwards; only the kernel's data shows the
kill (outage of July 2025, MAAS killed during an image import). The kernel's counter decides, and
its log names the process: a journald that is short of memory itself loses lines.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.invariants.base import Evidence
from blackstart.invariants.findings import Findings, ForEachDeclared
from blackstart.model.facts import HostFacts
from blackstart.model.guest_ids import name_of_killed
from blackstart.model.inventory import Inventory
from blackstart.model.oom import OOM_KILL, killed_guest


@dataclass(frozen=True, slots=True)
class NobodyKilled(ForEachDeclared[None]):
    """For every node with declared guests."""

    name: str = "nobody-killed"
    kind = "running guest"

    def targets(self, inventory: Inventory) -> Mapping[str, None]:
        """The nodes with a running guest."""
        return dict.fromkeys(guest.node for guest in inventory.guests.values() if guest.running)

    def examine(self, findings: Findings, evidence: Evidence, node: str, _: None) -> str:
        """A kill is reported with the kernel's line."""
        before, after = evidence.before.hosts.get(node), evidence.after.hosts.get(node)
        same_boot = self._one_boot(findings, node, before, after)
        count = f"the OOM kill count of {node}"
        was = findings.after(before.oom_kills if before else None, f"{count} before the fault")
        now = findings.after(after.oom_kills if after else None, count)
        lines = _new_lines(before, after)
        for line, source in lines:
            killed = killed_guest(line)
            whom = "a process outside any guest"
            if killed is not None:
                whom = name_of_killed(evidence.inventory, node, killed)
            findings.failed(f"the kernel of {node} killed {whom} ({source}): {line}")
        counted = (now or 0) - (was or 0 if same_boot else 0)
        if was is not None and counted > 0 and not lines:
            findings.failed(
                f"{node} ran out of memory and its kernel killed {counted} processes, which the "
                "system journal does not name; check the console, or run: dmesg | grep oom-kill"
            )
        return f"the OOM killer on {node} killed no process"

    def _one_boot(
        self, findings: Findings, node: str, before: HostFacts | None, after: HostFacts | None
    ) -> bool:
        """Log and counter restart with each boot, so kills before a reboot are unknown."""
        was = findings.before(before.boot_id if before else None, f"the boot id of {node}")
        now = findings.after(after.boot_id if after else None, f"the boot id of {node}")
        if was is not None and now is not None and was != now:
            findings.unproven(f"{node} has rebooted, so OOM kills before the reboot are unknown")
        return was == now


def _new_lines(before: HostFacts | None, after: HostFacts | None) -> list[tuple[str, str]]:
    """Lines of kills since the fault, each with its source."""
    if before is None or after is None or before.oom_lines.value is None:
        return []
    old, log = before.oom_lines.value, after.oom_lines
    return [(line, log.source) for line in log.value or () if OOM_KILL in line and line not in old]


def nobody_killed() -> NobodyKilled:
    """No guest or other process was killed for want of memory on any hypervisor."""
    return NobodyKilled()
