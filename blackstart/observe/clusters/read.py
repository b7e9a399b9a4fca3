"""Read the views of a site's nodes and guests, over the logins that blackstart has anyway."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, partial

from blackstart.drivers import sections
from blackstart.drivers.base import ClusterReportSource, CommandRunner
from blackstart.drivers.guest_shell import GuestRunnerViaHypervisor
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.outages.subjects import AT_ONCE, hosts_with_login
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import Cluster, MachineClusterReport
from blackstart.model.values.printable import printable
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.rules import is_damaged
from blackstart.observe.clusters.script import NAMES, cluster_sections, parse_view


def longest_read_s() -> float:
    """Return the longest that reading one machine's view can take."""
    script = (NAMES, *cluster_sections(within_host=False))
    return sections.max_duration_s(script) + sections.LOGIN_S


@dataclass
class ClusterReportReader:
    """Reads cluster views. ``inventory`` includes the undeclared guests. No method raises."""

    inventory: Inventory
    runner: CommandRunner

    @cached_property
    def _guest_runner(self) -> GuestRunnerViaHypervisor:
        return GuestRunnerViaHypervisor(self.inventory, self.runner)

    @cached_property
    def _logins(self) -> tuple[str, ...]:
        return hosts_with_login(self.inventory)

    @property
    def machines(self) -> tuple[str, ...]:
        """The hosts with a login, and the guests that should be running."""
        guests = (name for name, guest in self.inventory.guests.items() if guest.running)
        return tuple(dict.fromkeys((*self._logins, *guests)))

    def read(
        self, machines: Collection[str], known: Sequence[Cluster] = ()
    ) -> dict[str, MachineClusterReport]:
        """Read some machines now. Those that run a member of a ``known`` cluster report on it."""
        reads = {
            name: partial(self._read, name, {it.kind for it in known if name in _machines_of(it)})
            for name in self.machines
            if name in machines
        }
        batches = max(-(-len(reads) // AT_ONCE), 1)
        results = gather(reads, workers=AT_ONCE, timeout_s=longest_read_s() * batches)
        return {
            name: MachineClusterReport(error=printable(str(result).removeprefix(f"{name}: ")))
            if isinstance(result, DriverError)
            else result
            for name, result in results.items()
        }

    def read_members(self, known: Sequence[Cluster]) -> dict[str, MachineClusterReport]:
        """Read the machines that have reported on these clusters."""
        return self.read({viewer.name for it in known for viewer in it.viewers}, known)

    def survey(
        self,
        views: Mapping[str, MachineClusterReport] | None = None,
        earlier: Sequence[Cluster] = (),
    ) -> tuple[dict[str, MachineClusterReport], list[Cluster]]:
        """Return the views of the whole site, and the ``earlier`` clusters that still matter.

        ``views`` are those that the caller has, by default none. The members of a cluster that
        seems damaged are read again, because views of different moments can contradict each other.
        So is a member that only its peers report, such as a primary that looks standalone.
        An earlier cluster matters if one of its hosts cannot be read now.
        """
        if views is None:
            views = self.read(self.machines)
        views = {**self.read({*self._logins} - views.keys()), **views}
        silent = {name for name, view in views.items() if view.error}
        known = [it for it in earlier if silent.intersection(it.hosts) and not it.is_within_host]
        shared = (it for it in merge(self.inventory, views) if not it.is_within_host)
        doubtful = [*known, *(it for it in shared if is_damaged(it) or _has_quiet_host(it))]
        again = {name for cluster in doubtful for name in _machines_of(cluster)} - silent
        return {**views, **self.read(again, doubtful)}, known

    def _read(self, name: str, known_kinds: Collection[str]) -> MachineClusterReport:
        runner = self.runner if name in self._logins else self._guest_runner
        script = (NAMES, *cluster_sections(known_kinds, self.inventory.compare, within_host=False))
        try:
            answers = sections.run(runner, name, script, timeout_s=longest_read_s())
        except DriverError:
            runner.forget(name)
            raise
        return parse_view(answers)


def read_with_peers(
    reader: ClusterReportSource,
    views: dict[str, MachineClusterReport],
    machines: Collection[str],
    services: Collection[str] = (),
) -> None:
    """Add these machines to the ``views``, and all others if one of them may be a member.

    One of their ``services`` that looks standalone may be a primary, which only its replica names.
    """
    views |= reader.read({*machines} - views.keys())
    reports = (report for view in views.values() for report in view.clusters)
    is_server = any(member.stops_with(services) for report in reports for member in report.members)
    is_member = any(not cluster.is_within_host for cluster in merge(reader.inventory, views))
    if (is_member or is_server) and (others := {*reader.machines} - views.keys()):
        views |= reader.survey(views | reader.read(others))[0]


def _has_quiet_host(cluster: Cluster) -> bool:
    return not {viewer.name for viewer in cluster.viewers}.issuperset(cluster.hosts)


def _machines_of(cluster: Cluster) -> set[str]:
    return {*cluster.hosts, *(viewer.name for viewer in cluster.viewers)}
