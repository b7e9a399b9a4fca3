"""Notice between two runs of the watch that a host has rebooted."""

import time
from collections import Counter
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

from pydantic import AwareDatetime, BaseModel, Field, ValidationError

from blackstart.drills.safety.site_lock import is_drill_running
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.operating_system import read_boot_start_s
from blackstart.drivers.ssh.refusals import KeyRefused
from blackstart.drivers.timeouts import gather
from blackstart.errors import Rejected
from blackstart.model.outages.subjects import AT_ONCE, hosts_with_login
from blackstart.model.site.inventory import Inventory
from blackstart.runtime.directories import WATCH, site_path
from blackstart.verify.verification.current_boot import CurrentBoot, read_boot
from blackstart.verify.verification.state_files import memory_file
lazy from blackstart.drills.safety.open_drills import own_drills_awaiting_second_half
lazy from blackstart.runtime.permissions import private_directory, write_private

INTERVAL_S = 60.0
TIMER_INTERVAL_S = 120
"""The pause between the polls of a timer, each of which has to start Python."""
SECOND_HALF_S = 600
"""How long after this machine's boot a drill may take to continue."""
MOST_RUNS = 5
"""The runs that one boot may cause while the host is still starting."""
MOST_REJECTIONS = 3
"""The rejected logins in a row after which a host is left alone. A booting host rejects users."""
OTHERS_WITHIN = timedelta(minutes=3)
"""How long after a boot to wait for other hosts, such as its guests, so that one run sees all."""


class _Snapshot(BaseModel):
    boot_id: str


class _Baseline(BaseModel):
    missing: tuple[str, ...] | None = None
    confirm_at: AwareDatetime | None = None


class _StoredBoots(BaseModel):
    """The few fields of a ``StoredHostRecord`` that a poll needs. All of it takes long to load."""

    at: AwareDatetime | None = None
    latest: _Snapshot | None = None
    good: tuple[_Baseline, ...] = ()

    def has_judged(self, boot: CurrentBoot) -> bool:
        is_known = self.latest is not None and self.latest.boot_id == boot.id
        return is_known and all(baseline.missing is not None for baseline in self.good)


class RebootDetector(BaseModel):
    """Compares each host's boot id with its stored state, between two scheduled runs.

    A host that keeps rejecting the login is not asked again, because a ban tool may count that.
    """

    runs: Counter[str] = Field(default_factory=Counter)
    rejections: Counter[str] = Field(default_factory=Counter)

    def needs_run(self, inventory: Inventory, runner: CommandRunner) -> bool:
        """Return whether a host is in a boot that a run has yet to judge or to confirm."""
        memories: dict[str, _StoredBoots] = {}
        for host in hosts_with_login(inventory):
            if self.rejections[host] >= MOST_REJECTIONS:
                continue
            with suppress(OSError, ValidationError):  # verify reports a damaged file
                content = memory_file(inventory, host).read_bytes()
                memories[host] = _StoredBoots.model_validate_json(content)
        reads = {k: partial(read_boot, runner, k) for k, it in memories.items() if it.at}
        results = gather(reads, workers=AT_ONCE, timeout_s=INTERVAL_S)
        boots = {host: it for host, it in results.items() if isinstance(it, CurrentBoot)}
        for host, result in results.items():
            if isinstance(result, Rejected | KeyRefused):
                self.rejections[host] += 1
            elif host in boots:
                del self.rejections[host]
        new = [boot for host, boot in boots.items() if not memories[host].has_judged(boot)]
        now = datetime.now(UTC)
        if len(boots) < len(reads) and all(now - it.at < OTHERS_WITHIN for it in new):
            return False
        self.runs.update(boot.id for boot in new)
        due = [
            f"{host} {good.confirm_at}"
            for host in boots
            for good in memories[host].good
            if good.confirm_at is not None and good.confirm_at <= now
        ]
        self.runs.update(due)
        return any(self.runs[key] <= MOST_RUNS for key in (*(boot.id for boot in new), *due))


def detector_file(site: str) -> Path:
    """Return the file in which polls keep their counts. Each scheduled run deletes it."""
    return site_path(WATCH) / f"{site}.poll"


def poll_boots(
    inventory: Inventory, connect: Callable[[Inventory], AbstractContextManager[CommandRunner]]
) -> bool:
    """Return whether the watch should run now. Raises ``BlackstartError`` or ``OSError``.

    A drill judges its own boot, and that of this machine is followed by its second half.
    """
    has_just_booted = time.monotonic() - read_boot_start_s() < SECOND_HALF_S
    if is_drill_running(inventory.site) or (
        has_just_booted and own_drills_awaiting_second_half(machine_directory())
    ):
        return False
    file, detector = detector_file(inventory.site), RebootDetector()
    with suppress(OSError, ValidationError):
        detector = RebootDetector.model_validate_json(file.read_bytes())
    counts = detector.model_dump_json()
    with connect(inventory) as runner:
        is_needed = detector.needs_run(inventory, runner)
    if detector.model_dump_json() != counts:
        private_directory(file.parent)
        write_private(file, detector.model_dump_json())
    return is_needed
