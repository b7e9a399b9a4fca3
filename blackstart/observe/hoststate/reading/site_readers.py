"""Set up the readers for the hosts of an inventory: over ssh, or through a guest's hypervisor."""

from collections.abc import Collection
from dataclasses import dataclass

from blackstart.drivers.base import ClusterReportSource, CommandRunner
from blackstart.drivers.guest_shell import GuestRunnerViaHypervisor
from blackstart.model.outages.subjects import behind_jump_hosts, hosts_with_login
from blackstart.model.site.census import is_undeclared
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.agent.protocols import DirectSocketTransport
from blackstart.observe.hoststate.guests.scope import GuestInspectionScope
from blackstart.observe.hoststate.guests.slow_reads import reporting_slow_read
from blackstart.observe.hoststate.model import HostState, StateReadError
from blackstart.observe.hoststate.reading.cluster_states import with_present_clusters
from blackstart.observe.hoststate.reading.external_requests import ExternalHostConnector
from blackstart.observe.hoststate.reading.guest_reader import HypervisorReader, identify
from blackstart.observe.hoststate.reading.host_reader import (
    RUNNING,
    HostStateReader,
    load_custom_scripts,
)


@dataclass
class HostAndGuestStateReader(HostStateReader):
    """Reads a host with its ``guests``, and keeps the latest baseline for a rehearsal to reuse."""

    latest_baseline: HostState | None = None
    guests: HypervisorReader | None = None
    cluster_views: ClusterReportSource | None = None

    def read_baseline(self, first: HostState | None = None) -> HostState:
        """Read the state twice, and keep the result. Raises ``DriverError``."""
        self.latest_baseline = super().read_baseline(first)
        return self.latest_baseline

    def read(self, baseline: HostState | None = None, *, last: bool = False) -> HostState:
        """Read the state; a read without a baseline discards the kept one."""
        if baseline is None:
            self.latest_baseline = None
        state = super().read(baseline, last=last)
        if self.guests:
            state = self.guests.add_guests(
                state, baseline=baseline, last=last, progress=self.progress
            )
        if self.cluster_views and baseline is not None:
            state = with_present_clusters(self.cluster_views, state, baseline)
        return state

    def hold_refusals(self, earlier: HostState) -> None:
        """Do not repeat what the host or its guests refused in an earlier run."""
        super().hold_refusals(earlier)
        if self.guests:
            self.guests.hold_refusals(earlier)

    def _read_again(self, first: HostState) -> HostState:
        state = super()._read_again(first)
        if self.guests:
            state = self.guests.add_guests(state, first=first, progress=self.progress)
        return state


@dataclass
class GuestStateReader(HostAndGuestStateReader):
    """Reads a guest without a login, which may be an appliance that lacks the usual programs.

    Whatever cannot be read for the baseline is listed as not compared, and affects no verdict.
    """

    def read_baseline(self, first: HostState | None = None) -> HostState:
        """Read the state twice, and mark the unreadable parts as unavailable."""
        with reporting_slow_read(self.progress, f"the guest {self.host}"):
            state = super().read_baseline(first)
        unavailable = {
            part: StateReadError.unavailable(why).as_part(getattr(state, part).source)
            for part, why in state.unread.items()
        }
        custom = {name: it for name, it in state.custom.items() if it.known}
        self.latest_baseline = state.model_copy(update={**unavailable, "custom": custom})
        return self.latest_baseline

    def read(self, baseline: HostState | None = None, *, last: bool = False) -> HostState:
        """Read the state. Raises ``DriverError``, also if the guest does not run Linux."""
        with reporting_slow_read(self.progress, f"the guest {self.host}"):
            if baseline is None:
                self.latest_baseline = None
                identify(self.runner, self.host)
            return super().read(baseline, last=last)


def reader_for(
    inventory: Inventory, runner: CommandRunner, host: str, parts: Collection[str] = RUNNING
) -> HostAndGuestStateReader:
    """Return a host's reader. Raises ``UsageError`` if a script of ``compare:`` is missing."""
    load_custom_scripts(inventory.compare)
    names = [*inventory.dns.names] if inventory.dns else []
    return HostAndGuestStateReader(
        runner, host, inventory.compare, parts, _outside(inventory, host), site_names=names
    )


def host_readers(  # noqa: PLR0913
    inventory: Inventory,
    runner: CommandRunner,
    parts: Collection[str] = RUNNING,
    *,
    enters_declared: bool = False,
    is_brief: bool = False,
    cluster_views: ClusterReportSource | None = None,
    own_addresses: Collection[str] = (),
) -> dict[str, HostAndGuestStateReader]:
    """Return a reader for each host with a login, which also reads that host's guests.

    A caller that does not use ``guest_readers`` sets ``enters_declared``. No request from the
    network is sent to ``own_addresses``, because it would bypass this machine's NIC and firewall.
    """
    readers = {}
    for host in hosts_with_login(inventory):
        readers[host] = reader = reader_for(inventory, runner, host, parts)
        reader.is_brief, reader.cluster_views = is_brief, cluster_views
        if reader.outside is not None and reader.outside.address in own_addresses:
            reader.outside = None
        scope = GuestInspectionScope(inventory, host, enters_declared)
        reader.guests = HypervisorReader(runner, scope, is_brief)
    return readers


def guest_readers(
    inventory: Inventory,
    runner: CommandRunner,
    parts: Collection[str] = RUNNING,
    *,
    is_brief: bool = False,
    cluster_views: ClusterReportSource | None = None,
) -> dict[str, GuestStateReader]:
    """Return a reader for each declared guest that should be running and has no ssh login."""
    inside, logins = GuestRunnerViaHypervisor(inventory, runner), hosts_with_login(inventory)
    return {
        name: GuestStateReader(
            inside,
            name,
            inventory.compare,
            parts,
            _outside(inventory, name),
            is_brief=is_brief,
            cluster_views=cluster_views,
        )
        for name, guest in inventory.guests.items()
        if guest.running and name not in logins and not is_undeclared(guest)
    }


def _outside(inventory: Inventory, host: str) -> ExternalHostConnector | None:
    address = str((inventory.nodes.get(host) or inventory.guests[host]).address)
    return (
        None
        if address in behind_jump_hosts(inventory)
        else ExternalHostConnector(DirectSocketTransport(), address)
    )
