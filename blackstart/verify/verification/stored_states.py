"""Store each host's last state, so that its next reboot can be judged."""

import glob
import json
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from pathlib import Path

from pydantic import AwareDatetime, Field

from blackstart.errors import UsageError
from blackstart.loader.stored import load_record
from blackstart.model.network.dhcp_offer import DhcpOffer
from blackstart.model.outages.subjects import hosts_with_login
from blackstart.model.results.boot_tests import BootTest
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import ObservedBoot
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Record
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.updates.software import InstalledSoftware
from blackstart.observe.monitors.baseline import MonitoringBaseline
from blackstart.reports.findings.store import exclusive_lock
from blackstart.runtime.permissions import private_directory, write_private
from blackstart.runtime.redaction import without_secrets
from blackstart.verify.verification.state_files import memory_file, named_hosts_directory

FORMAT = 8
"""Format 3 lacks the drills, 2 also the clusters, and 1 also the neighbours and confirmations.

Format 7 lacks the baselines of updates, the branches of pools and the contested addresses of
containers, 6 also their ephemeral databases, and 5 also some fields of units and the lost volumes.
All these fields have defaults. Up to format 4, fixes are only text, and may be withdrawn.
"""
PLAN_LASTS = timedelta(days=1)


class HostStateSnapshot(Record):
    """A host's state during one boot."""

    at: AwareDatetime
    boot_id: str
    state: HostState


class NeighbourReboot(Record):
    """The reboot of another host. One that ``is_planned`` was announced by ``--before``."""

    host: str
    at: AwareDatetime
    is_planned: bool = False


class PreRebootBaseline(Record):
    """A host's state before a reboot, which is kept until the host has returned to it.

    It has up to three stages: the reboot is not judged yet; some items are ``missing``; nothing is
    missing, and the services that ``returned`` are watched until ``confirm_at``.

    Attributes:
        missing: The keys of what was lost or could not be read; ``None`` until the reboot has been
            judged.
        returned: The services that came back, and must keep running until ``confirm_at``.
        stopped: The services that the owner has stopped or removed.
        packages: The package with which each of those was removed.
        beside: The reboot, if it was that of another host.
        suspects: If a drill has read the host since the reboot, the keys of what was missing then.
        is_unclean: Whether a power loss or crash came before the reboot.
        interrupted_jobs: The jobs that it cut off, until their next run succeeds.
        is_of_drill: Whether a drill has judged the reboot, and has the findings about its losses.
    """

    snapshot: HostStateSnapshot
    judged_at: AwareDatetime | None = None
    missing: tuple[str, ...] | None = None
    returned: tuple[str, ...] = ()
    confirm_at: AwareDatetime | None = None
    stopped: tuple[str, ...] = ()
    packages: dict[str, str] = Field(default_factory=dict)
    beside: NeighbourReboot | None = None
    suspects: tuple[str, ...] | None = None
    is_unclean: bool = False
    interrupted_jobs: tuple[str, ...] = ()
    is_of_drill: bool = False

    @property
    def is_judged(self) -> bool:
        """Return whether a run has reached a verdict on the reboot."""
        return self.missing is not None

    @property
    def is_recovered(self) -> bool:
        """Return whether the reboot was judged, and nothing is missing any more."""
        return self.missing == ()

    def without_confirmation(self) -> PreRebootBaseline:
        """Return this state as it is kept only for what is missing."""
        return self.model_copy(update={"confirm_at": None, "returned": ()})


class UpdateBaseline(Record):
    """The last state in which services worked, with the software that they ran then.

    Attributes:
        services: The services for which it is kept; empty for the newest, which serves all others.
        failed: Those of them that an update has broken.
        judged: The updates since then for which a run has already waited.
    """

    at: AwareDatetime
    state: HostState
    software: InstalledSoftware
    services: tuple[str, ...] = ()
    failed: tuple[str, ...] = ()
    judged: tuple[str, ...] = ()


class PlannedReboot(Record):
    """The time and the boot in which ``--before reboot:HOST`` or ``cold-start`` last ran."""

    at: AwareDatetime
    boot_id: str
    run_began: AwareDatetime | None = None
    is_cold_start: bool = False


class DrillVerdict(Record):
    """A drill's verdict on a host, which is also that on a boot between these times."""

    drill: str
    began: AwareDatetime
    ended: AwareDatetime
    verdict: Verdict

    def applied_to(self, boot: ObservedBoot) -> ObservedBoot:
        """Return a boot that another run has judged. If it is the drill's, a failure stays one."""
        if not self.began <= boot.at <= self.ended:
            return boot
        if self.verdict is not Verdict.FAIL:
            return boot.model_copy(update={"drill": self.drill})
        failed = f"; it failed in the drill {self.drill}"
        texts = {"summary": boot.summary + failed, "brief": boot.brief + failed}
        return boot.model_copy(update={"drill": self.drill, "verdict": Verdict.FAIL, **texts})


class MonitorBaseline(Record):
    """What the owner's monitors showed during one boot of a host."""

    boot_id: str
    baseline: MonitoringBaseline


class OfferBaseline(Record):
    """The offer of a DHCP server during one boot of its host."""

    boot_id: str
    offer: DhcpOffer


class StoredHostRecord(Record):
    """Everything that the record has about one host.

    Attributes:
        good: The baselines of its reboots that are still open, oldest first.
        updates: The baselines of its updates, oldest first. A drill does not replace them.
        boot: Its last judged reboot.
        twin: The verdict on its last twin.
        services: Since when each has been seen running.
        pinned: Its state from before the reboot of another host, until that has been judged.
        drill: The last drill in which it may have booted.
        dhcp_offers: The last working offer of each declared DHCP server on it.
    """

    format: int = Field(default=FORMAT, ge=1, le=FORMAT)
    at: AwareDatetime | None = None
    latest: HostStateSnapshot | None = None
    good: tuple[PreRebootBaseline, ...] = ()
    updates: tuple[UpdateBaseline, ...] = ()
    boot: ObservedBoot | None = None
    twin: BootTest | None = None
    planned: PlannedReboot | None = None
    services: dict[str, AwareDatetime] = Field(default_factory=dict)
    pinned: HostStateSnapshot | None = None
    drill: DrillVerdict | None = None
    monitors: MonitorBaseline | None = None
    monitors_before_upgrade: MonitoringBaseline | None = None
    dhcp_offers: dict[str, OfferBaseline] = Field(default_factory=dict)

    @property
    def is_starting(self) -> bool:
        """Return whether it has a reboot of its own that could not be judged yet."""
        return any(not baseline.is_judged and baseline.beside is None for baseline in self.good)

    def valid_plan(self, now: datetime) -> PlannedReboot | None:
        """Return the planned reboot, unless it has expired."""
        return self.planned if self.planned and now - self.planned.at < PLAN_LASTS else None

    def in_boot(self, boot_id: str) -> StoredHostRecord:
        """Return this record for a boot. In a new one, the latest state becomes a baseline."""
        if self.latest is None or self.latest.boot_id == boot_id:
            return self
        older = (item.without_confirmation() for item in self.good if not item.is_recovered)
        baselines = (*older, PreRebootBaseline(snapshot=self.latest))
        return self.model_copy(update={"latest": None, "pinned": None, "good": baselines})


def find_named_record(address: str, port: int) -> StoredHostRecord | None:
    """Return the record of a host without an inventory, whose name only a login would show."""
    files = named_hosts_directory().glob(f"*@{glob.escape(address)}:{port}/state.json")
    newest = max(files, key=lambda file: file.stat().st_mtime, default=None)
    return read_memory(newest) if newest else None


def read_memory(file: Path) -> StoredHostRecord:
    """Read a host's file; a missing one is empty. Raises ``UsageError``."""
    return (
        load_record(
            file, StoredHostRecord, "delete it to record the host anew", proven_fixes_since=5
        )
        or StoredHostRecord()
    )


def read_running_services(inventory: Inventory) -> dict[str, dict[str, datetime]]:
    """Return the ``services`` of each host whose file can be read."""
    services = {}
    for host in hosts_with_login(inventory):
        with suppress(UsageError):  # verify reports it
            services[host] = read_memory(memory_file(inventory, host)).services
    return services


def update_memory(file: Path, change: Callable[[StoredHostRecord], StoredHostRecord]) -> None:
    """Change a host's file under its lock. Raises ``OSError`` or ``UsageError``."""
    private_directory(file.parent)
    with exclusive_lock(file.with_suffix(".lock")):
        content = change(read_memory(file)).model_dump(mode="json", exclude_defaults=True)
        masked = without_secrets(content)
        for baseline, plain in zip(
            masked.get("updates", ()), content.get("updates", ()), strict=True
        ):
            # Masking would treat the version of the package `passwd` as a password.
            baseline["software"] = plain["software"]
        text = json.dumps({**masked, "format": FORMAT})
        write_private(file, text, verbatim=True)  # its keys are compared with later states
