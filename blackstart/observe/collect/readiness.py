"""Read a site's ``HypervisorAndBmcFacts``, the facts that only checks need, in parallel."""

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from blackstart.drivers.base import CommandRunner, PowerControl
from blackstart.drivers.hypervisors import OVER_SSH
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.drivers.switches.base import PowerOutletDriver
from blackstart.drivers.timeouts import Part, gather_with_fallbacks
from blackstart.errors import DriverError, Rejected
from blackstart.model.hypervisors.guest_ids import nodes_with_api, proxmox_cluster_members
from blackstart.model.hypervisors.guest_volumes import volumes_opened_at_start
from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts, unknown_proxmox_facts
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.readiness import (
    BmcFacts,
    HostPathFacts,
    HypervisorAndBmcFacts,
    PowerOnSetting,
)
from blackstart.model.values.observed import (
    Observed,
    propagate_unknown,
    unknown_fact,
    unknown_record,
)
from blackstart.observe.collect.configuration_copy import collect_config_backup
from blackstart.observe.collect.host.paths import collect_path_states
from blackstart.pace import paced

WORKERS = 16
GATHER_S = paced(42.0)
GRACE_S = paced(1.0)
FILES_S = paced(15.0)


@dataclass(frozen=True, slots=True)
class HypervisorAndBmcCollector:
    """A callable that reads ``HypervisorAndBmcFacts`` from hypervisors, BMCs and hosts."""

    inventory: Inventory
    runner: CommandRunner
    power: PowerControl
    proxmox: Callable[[], ProxmoxFacts] | None = None
    reachability: UnreachableEndpoints = field(default_factory=UnreachableEndpoints)

    def __call__(self) -> HypervisorAndBmcFacts:
        """Read all facts now; an endpoint that does not answer gets errors in its facts."""
        parts: dict[str, Part] = {}
        if self.proxmox is not None:
            parts["proxmox"] = self.proxmox, _unreadable_proxmox
        declared = self.inventory.backups.etc_pve
        if declared is not None:
            read_backup = partial(collect_config_backup, self.runner, declared)
            parts["copy"] = read_backup, partial(unknown_fact, "ssh")
        hosts = [name for name in self.inventory.nodes if self.power.supports(name)]
        for host in hosts:
            read_bmc = partial(self._read_bmc, host)
            parts[f"controller {host}"] = read_bmc, partial(self._unreachable_bmc, host)
        hypervisors = [
            (driver, host, f"{api} {host}")
            for api, driver in OVER_SSH.items()
            for host in nodes_with_api(self.inventory, api)
        ]
        for driver, host, key in hypervisors:
            read_hypervisor = partial(driver.read, self.runner, self.inventory, host)
            parts[key] = read_hypervisor, partial(unknown_record, driver.facts, f"ssh {host}")
        timeout_s = self.reachability.cap_timeout(GATHER_S) + GRACE_S
        results = gather_with_fallbacks(parts, workers=WORKERS, timeout_s=timeout_s)
        proxmox = results.get("proxmox")
        of_hypervisors: dict[str, Any] = {}
        for driver, host, key in hypervisors:
            of_hypervisors.setdefault(driver.readiness_field, {})[host] = results[key]
        return HypervisorAndBmcFacts(
            proxmox=proxmox,
            bmcs={host: results[f"controller {host}"] for host in hosts},
            pve_config_backup=results.get("copy"),
            host_paths_of_guests=self._check_guest_paths(proxmox)
            if proxmox is not None and proxmox.guests.known
            else {},
            **of_hypervisors,
        )

    def _read_bmc(self, host: str) -> BmcFacts:
        ways = self.power.by_protocol(host)
        seen = [
            _bmc_accepts_login(power, f"{protocol} {host}", host)
            for protocol, power in ways.items()
        ]
        refused = [it for it in seen if it.value is False]
        answers = next(iter([*refused, *(it for it in seen if it.known), *seen]))
        if not answers.known:
            return self._unread_controller(host, answers)
        source = self._bmc_source(host)
        try:
            policy = Observed(source=source, value=self.power.restore_policy(host))
        except DriverError as error:
            policy = unknown_fact(source, error)
        return BmcFacts(
            accepts_login=answers,
            power_restore_policy=policy,
            plug_power_on_setting=self._read_plug(host),
        )

    def _read_plug(self, host: str) -> Observed[PowerOnSetting] | None:
        """Return the power-on setting of a host's power switch, if it is a kind that has one."""
        for kind, driver in self.power.by_protocol(host).items():
            try:
                if isinstance(driver, PowerOutletDriver) and (setting := driver.power_on_setting()):
                    return Observed(source=f"{kind} {host}", value=setting)
            except DriverError as error:
                return unknown_fact(f"{kind} {host}", error)
        return None

    def _bmc_source(self, host: str) -> str:
        return f"{'/'.join(self.power.by_protocol(host))} {host}"

    def _unreachable_bmc(self, host: str, why: DriverError) -> BmcFacts:
        return self._unread_controller(host, unknown_fact(self._bmc_source(host), why))

    def _unread_controller(self, host: str, answers: Observed[bool]) -> BmcFacts:
        switch = self.inventory.nodes[host].power_switch
        has_plug = switch is not None and bool(switch.shelly or switch.tasmota)
        return BmcFacts(
            accepts_login=answers,
            power_restore_policy=propagate_unknown(answers),
            plug_power_on_setting=propagate_unknown(answers) if has_plug else None,
        )

    def _check_guest_paths(self, proxmox: ProxmoxFacts) -> dict[str, Observed[HostPathFacts]]:
        wanted: dict[str, set[str]] = {
            name: set() for name in proxmox_cluster_members(self.inventory)
        }
        for row in proxmox.guests.value or ():
            plan = proxmox.next_start_configs.get(row.path)
            config = plan.config.value if plan else None
            if row.node in wanted:
                wanted[row.node] |= {
                    it.volid for it in volumes_opened_at_start(config or {}) if it.is_path
                }
        parts: dict[str, Part] = {}
        for host, paths in wanted.items():
            read = partial(collect_path_states, self.runner, host, paths)
            parts[host] = read, partial(unknown_fact, f"ssh {host}")
        timeout_s = self.reachability.cap_timeout(FILES_S)
        return gather_with_fallbacks(parts, workers=WORKERS, timeout_s=timeout_s)


def _unreadable_proxmox(error: DriverError) -> ProxmoxFacts:
    return unknown_proxmox_facts("the token", 0.0, "api", str(error), error.because)


def _bmc_accepts_login(power: PowerControl, source: str, host: str) -> Observed[bool]:
    """Return whether a BMC accepts the login; unknown if it does not answer."""
    try:
        return Observed(source=f"{source}: power is {power.state(host)}", value=True)
    except Rejected as error:
        return Observed(source=f"{source}: {error}", value=False)
    except DriverError as error:
        return unknown_fact(source, error)
