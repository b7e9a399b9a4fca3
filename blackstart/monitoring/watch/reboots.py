"""Notice between two runs of the watch that a host has rebooted."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.bounded import gather
from blackstart.drivers.ssh.connection import KeyRefused
from blackstart.errors import Rejected, UsageError
from blackstart.model.inventory import Inventory
from blackstart.model.subjects import AT_ONCE, hosts_with_login
from blackstart.verification.memory import HostMemory, memory_file, read_memory
from blackstart.verification.previous_boot import Boot, read_boot

INTERVAL_S = 60.0
MOST_RUNS = 5
"""The runs that one boot may cause while the host is still starting."""


@dataclass
class RebootDetector:
    """Compares each host's boot id with its stored state, between two scheduled runs.

    A host that rejects the login is not asked again, so that no ban tool counts the attempts.
    """

    _runs: dict[str, int] = field(default_factory=dict)
    _rejected: set[str] = field(default_factory=set)

    def needs_run(self, inventory: Inventory, runner: CommandRunner) -> bool:
        """Return whether a host is in a boot that no run has judged yet."""
        memories: dict[str, HostMemory] = {}
        for host in {*hosts_with_login(inventory)} - self._rejected:
            with suppress(UsageError):  # verify reports it
                memories[host] = read_memory(memory_file(inventory, host))
        reads = {k: partial(read_boot, runner, k) for k, it in memories.items() if it.at}
        is_needed = False
        for host, boot in gather(reads, workers=AT_ONCE, timeout_s=INTERVAL_S).items():
            if isinstance(boot, Rejected | KeyRefused):
                self._rejected.add(host)
            elif isinstance(boot, Boot) and _is_unjudged(memories[host], boot):
                self._runs[boot.id] = self._runs.get(boot.id, 0) + 1
                is_needed |= self._runs[boot.id] <= MOST_RUNS
        return is_needed


def _is_unjudged(memory: HostMemory, boot: Boot) -> bool:
    is_known = memory.latest is not None and memory.latest.boot_id == boot.id
    return not is_known or any(it.missing is None for it in memory.good)
