"""Name the settings that explain lost writes: those that discard flushes on a crashed machine."""

from collections.abc import Sequence
from functools import cached_property, partial
from pathlib import PurePosixPath

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.workloads.canary import CanaryClient
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.linux.mounts import option_values
from blackstart.model.faults.table import kind_of
from blackstart.model.hosts.durability import UnsafeStorageSetting
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.network.address_map import address_map
from blackstart.model.outages.impact import impact
from blackstart.model.outages.subjects import AT_ONCE
from blackstart.model.results.fixes import Fix
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.text import join_first
from blackstart.observe.collect.durability import TIMEOUT_S, read_unsafe_settings

MAX_CAUSES = 3


class LossExplainer:
    """Reads the machines that a drill's faults have stopped, once, and only after a loss."""

    def __init__(self, site: SiteDrivers, plans: Sequence[FaultPlan]) -> None:
        self._site = site
        self._plans = plans

    @cached_property
    def _settings(self) -> list[tuple[str, UnsafeStorageSetting]]:
        inventory = self._site.inventory
        reads = {
            host: partial(read_unsafe_settings, self._site.runner, host)
            for plan in self._plans
            if kind_of(plan.fault).reboots
            for host in impact(plan, inventory).hosts
            if inventory.ssh_of(host) is not None
        }
        results = gather(reads, workers=AT_ONCE, timeout_s=2 * TIMEOUT_S)
        return [
            (host, setting)
            for host, settings in results.items()
            if not isinstance(settings, DriverError)
            for setting in settings
        ]

    def explain(self, failure: Judgement, canary: CanaryClient | None) -> Judgement:
        """Add the known causes. Only for a canary is it known where its data is."""
        causes = [
            (host, setting)
            for host, setting in self._settings
            if canary is None or holds_canary(self._site.inventory, canary, host, setting)
        ]
        if not causes:
            return failure
        texts = dict.fromkeys(f"{setting.description} on {host}" for host, setting in causes)
        # A file server may have another file system between a setting's path and the export.
        is_local = canary is not None and canary.mount is not None and not canary.mount.is_remote
        is_export = canary is not None and all(item.kind == "async-export" for _, item in causes)
        label = "cause" if is_local or is_export else "possible cause"
        reason = f"{failure.reason}; {label}: {join_first(texts, MAX_CAUSES)}"
        advice = "; ".join(dict.fromkeys(setting.advice for _, setting in causes))
        return failure.model_copy(update={"reason": reason}).with_fix(Fix.advice(advice))


def holds_canary(
    inventory: Inventory, canary: CanaryClient, host: str, setting: UnsafeStorageSetting
) -> bool:
    """Return whether a setting of a host applies to the storage of a canary."""
    assert canary.mount is not None
    owner, path = canary.location.host, PurePosixPath(canary.real_path)
    if canary.mount.is_remote:
        address = option_values(canary.mount.options).get("addr", "")
        owner = address_map(inventory).machine_at(address, owner) or ""
        export = canary.mount.source.rpartition(":")[2]
        path = PurePosixPath(export, path.relative_to(canary.mount.path))
        # A client may name an export relative to the server's NFSv4 root.
        if host == owner and export != "/" and setting.path.endswith(export):
            return True
    elif setting.kind == "async-export" or setting.path not in ("", canary.mount.path):
        return False
    if setting.guest:
        guest = inventory.guests.get(owner)
        is_on_host = guest is not None and guest.node == host
        return is_on_host and str(guest_id_and_tool(inventory, owner).id) == setting.guest
    return host == owner and bool(setting.path) and path.is_relative_to(setting.path)
