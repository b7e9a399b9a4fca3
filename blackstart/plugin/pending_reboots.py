"""``--if-reboot-pending``: keep only the reboot drills of hosts whose updates await a reboot."""

from collections.abc import Generator, Iterable
from dataclasses import dataclass, field
from functools import partial

import pytest

from blackstart.drills.safety.guards.practised import NEEDED, count_watched_passes
from blackstart.drivers.timeouts import gather
from blackstart.errors import BlackstartError, Unproven, UsageError
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.outages.subjects import AT_ONCE, host_batch_count, hosts_with_login
from blackstart.model.results.pending_reboot import IF_REBOOT_PENDING, PendingReboot
from blackstart.model.site.inventory import Inventory
from blackstart.observe.collect.local_machine import local_nodes
from blackstart.observe.collect.pending_reboot import TIMEOUT_S, read_pending_reboot
from blackstart.plugin.census import connect_site
from blackstart.plugin.display import DISPLAY
from blackstart.plugin.drill_options import PENDING_REBOOT, terms_of
from blackstart.plugin.outcome import IS_IDLE
from blackstart.plugin.targets import lacks_target, target_of
from blackstart.reports.history.pending_reboots import REBOOT_FAULTS, without_tried_reasons

LABEL = "pending"


@dataclass(eq=False)
class PendingRebootPlugin:
    """A pytest plugin that selects those drills, and runs them until one does not pass."""

    config: pytest.Config
    inventory: Inventory
    _remarks: dict[str, str] = field(default_factory=dict)
    _has_drilled: bool = False
    _stopped_by: str = ""

    def pytest_configure(self) -> None:
        """Consider every host, and not only the one that a tour would choose."""
        self.config.option.tour = False

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> Generator[None]:
        """Deselect the other drills. The outlook of a schedule assumes that a reboot is pending."""
        yield
        drills = [item for item in items if item.get_closest_marker("drill")]
        reboots = [item for item in drills if _is_reboot(item)]
        if drills and not reboots:
            problem = f"{IF_REBOOT_PENDING} needs a reboot drill; add: -k test_node_reboot"
            pytest.exit(problem, returncode=UsageError.exit_code)
        wanted = [*filter(target_of, reboots)] or reboots
        if all(map(target_of, wanted)) and not self.config.getoption("outlook"):
            readings = self._read(wanted)
            wanted = [item for item in wanted if self._is_wanted(item, readings[target_of(item)])]
        self.config.stash[IS_IDLE] = bool(reboots) and not wanted
        unwanted = [item for item in drills if item not in wanted]
        self.config.hook.pytest_deselected(items=unwanted)
        items[:] = [item for item in items if item not in unwanted]

    @pytest.hookimpl(trylast=True)
    def pytest_collection_finish(self) -> None:
        """Say in one line that there is nothing to do."""
        if self.config.stash.get(IS_IDLE, False):
            text = "no update awaits a reboot, so no drill ran"
            self._print("; ".join([text, *self._remarks.values()]))

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Read the host again if time has passed. Raises ``Unproven`` if it cannot be read."""
        if not (_is_reboot(item) and (host := target_of(item))):
            return
        if self._stopped_by:
            pytest.skip(f"not rebooted, because {self._stopped_by} has not passed")
        if self._has_drilled or PENDING_REBOOT not in item.stash:
            reading = self._read([item])[host]
            if isinstance(reading, Exception):
                raise Unproven(f"whether {host} awaits a reboot could not be read: {reading}")
            if not self._is_wanted(item, reading):
                pytest.skip(f"{host} no longer awaits a reboot")
        self._has_drilled = True
        if pending := item.stash[PENDING_REBOOT]:
            self._print(f"{host} awaits a reboot for {pending.describe()}")
        else:
            self._print(
                f"no update awaits a reboot, but {host} is rebooted anyway: its timer needs "
                f"{NEEDED} attended passes, and has {self._count_passes(item)}"
            )

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Note the first drill that has not passed."""
        if report.failed and "drill" in report.keywords and not self.config.getoption("plan"):
            self._stopped_by = self._stopped_by or report.nodeid.rpartition("::")[2]

    def _read(self, items: Iterable[pytest.Item]) -> dict[str, PendingReboot | Exception]:
        """Return the reasons of each target that no reboot has been tried for, or its error."""
        inventory, hosts = self.inventory, [*dict.fromkeys(map(target_of, items))]
        drills = self.config.rootpath / self.config.getoption("drills")

        def read(host: str) -> PendingReboot:
            if host not in hosts_with_login(inventory):
                self._remarks[host] = f"{host} has no login, so its updates are not known"
                return PendingReboot(boot_id="")
            pending = read_pending_reboot(site.runner, host)
            new = without_tried_reasons(pending, drills, inventory.site, host)
            if tried := pending.without([new]):
                self._remarks[host] = f"a reboot of {host} has not cleared {tried.describe()}"
            return new

        try:
            with connect_site(self.config, inventory, None) as site:
                reads = {host: partial(read, host) for host in hosts}
                timeout_s = TIMEOUT_S * host_batch_count(inventory)
                return dict(gather(reads, workers=AT_ONCE, timeout_s=timeout_s))
        except BlackstartError as error:
            return dict.fromkeys(hosts, error)

    def _is_wanted(self, item: pytest.Item, reading: PendingReboot | Exception) -> bool:
        """Return whether to keep a drill. That of an unreadable host has to report the error."""
        if isinstance(reading, Exception):
            return True
        item.stash[PENDING_REBOOT] = reading
        option = self.config.getoption
        is_practice = option("of_schedule") and not option("unattended") and reading.boot_id
        return bool(reading or (is_practice and self._count_passes(item) < NEEDED))

    def _count_passes(self, item: pytest.Item) -> int:
        terms = terms_of(item, is_unattended=False)
        strength = FaultStrength(from_inside=target_of(item) in local_nodes(self.inventory))
        site = self.inventory.site
        return count_watched_passes(terms.drills, site, terms.scenario, strength, terms.test_id)

    def _print(self, text: str) -> None:
        if display := self.config.stash.get(DISPLAY, None):
            display.print(LABEL, text)


def _is_reboot(item: pytest.Item) -> bool:
    """Return whether a test reboots the host that its fixture names, or would if one consented."""
    marker = item.get_closest_marker("drill")
    is_reboot = marker is not None and marker.kwargs.get("fault") in REBOOT_FAULTS
    return is_reboot and (bool(target_of(item)) or lacks_target(item))
