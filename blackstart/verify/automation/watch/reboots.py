"""Notice between two runs of the watch that a host has rebooted."""

from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import partial

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.ssh.refusals import KeyRefused
from blackstart.drivers.timeouts import gather
from blackstart.errors import Rejected, UsageError
from blackstart.model.outages.subjects import AT_ONCE, hosts_with_login
from blackstart.model.site.inventory import Inventory
from blackstart.verify.verification.previous_boot import CurrentBoot, read_boot
from blackstart.verify.verification.stored_states import StoredHostRecord, memory_file, read_memory

INTERVAL_S = 60.0
MOST_RUNS = 5
"""The runs that one boot may cause while the host is still starting."""
MOST_REJECTIONS = 3
"""The rejected logins in a row after which a host is left alone. A booting host rejects users."""
OTHERS_WITHIN = timedelta(minutes=3)
"""How long after a boot to wait for other hosts, such as its guests, so that one run sees all."""


@dataclass
class RebootDetector:
    """Compares each host's boot id with its stored state, between two scheduled runs.

    A host that keeps rejecting the login is not asked again, because a ban tool may count that.
    """

    _runs: Counter[str] = field(default_factory=Counter)
    _rejections: Counter[str] = field(default_factory=Counter)

    def needs_run(self, inventory: Inventory, runner: CommandRunner) -> bool:
        """Return whether a host is in a boot that a run has yet to judge or to confirm."""
        memories: dict[str, StoredHostRecord] = {}
        for host in hosts_with_login(inventory):
            if self._rejections[host] >= MOST_REJECTIONS:
                continue
            with suppress(UsageError):  # verify reports it
                memories[host] = read_memory(memory_file(inventory, host))
        reads = {k: partial(read_boot, runner, k) for k, it in memories.items() if it.at}
        results = gather(reads, workers=AT_ONCE, timeout_s=INTERVAL_S)
        boots = {host: it for host, it in results.items() if isinstance(it, CurrentBoot)}
        for host, result in results.items():
            if isinstance(result, Rejected | KeyRefused):
                self._rejections[host] += 1
            elif host in boots:
                self._rejections[host] = 0
        new = [it for host, it in boots.items() if _is_unjudged(memories[host], it)]
        now = datetime.now(UTC)
        if len(boots) < len(reads) and all(now - it.at < OTHERS_WITHIN for it in new):
            return False
        self._runs.update(it.id for it in new)
        due = [
            f"{host} {good.confirm_at}"
            for host in boots
            for good in memories[host].good
            if good.confirm_at is not None and good.confirm_at <= now
        ]
        self._runs.update(due)
        return any(self._runs[key] <= MOST_RUNS for key in (*(boot.id for boot in new), *due))


def _is_unjudged(memory: StoredHostRecord, boot: CurrentBoot) -> bool:
    is_known = memory.latest is not None and memory.latest.boot_id == boot.id
    return not is_known or any(it.missing is None for it in memory.good)
