"""Combine the views of a site's machines into its clusters. This is pure.

A member that cannot be read is judged by the reports of its peers. Those can be out of date: a
database's primary may list a dead replica for another minute.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from blackstart.model.network.address_map import address_map
from blackstart.model.outages.subjects import hosts_with_login
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterDefect,
    ClusterMember,
    ClusterMemberHealth,
    ClusterReportOrigin,
    FailoverResource,
    MachineClusterReport,
)
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.observe.clusters.kinds import all_kinds

_SEVERITY = [*ClusterMemberHealth]
_LOOPBACK = ("localhost", "127.0.0.1", "::1")


def merge(
    inventory: Inventory,
    views: Mapping[str, MachineClusterReport],
    known: Sequence[Cluster] = (),
    facts: SiteFacts | None = None,
) -> tuple[Cluster, ...]:
    """Return the site's clusters, with the most severe report about each member.

    ``known`` are clusters of an earlier time. They connect members that no longer see each other,
    and supply those whose host cannot be read now. ``facts`` add what the site's APIs report.
    """
    hosts = _MachineNameResolver(inventory, views)
    reports = [
        hosts.locate(report, name)
        for name, view in views.items()
        for report in (*view.clusters, *_declared_reports(inventory, name, view))
    ]
    if facts is not None:
        from_apis = (
            it for kind in all_kinds().values() for it in kind.from_facts(inventory, facts)
        )
        reports += (hosts.locate(report, "") for report in from_apis)
    reports += (_skeleton(cluster) for cluster in known)
    groups = _group(reports, Cluster.is_same_as)
    merged = (_combine(group, hosts.silent) for group in groups)
    return tuple(cluster for cluster in merged if not cluster.is_dormant)


def locate(inventory: Inventory, report: Cluster) -> Cluster:
    """Return an API's report with the inventory's names for its members."""
    return _MachineNameResolver(inventory, {}).locate(report, "")


def _declared_reports(
    inventory: Inventory, machine: str, view: MachineClusterReport
) -> Iterator[Cluster]:
    for kind in all_kinds().values() if view.names else ():
        yield from kind.from_view(inventory, machine, view)


class _MachineNameResolver:
    """Finds the node or guest that a name or address belongs to."""

    def __init__(self, inventory: Inventory, views: Mapping[str, MachineClusterReport]) -> None:
        self._views = views
        logins = hosts_with_login(inventory)
        # A guest that cannot be entered may well be running.
        self.silent = {name for name, view in views.items() if view.error and name in logins}
        self._machines = address_map(inventory)
        self._observed: dict[str, set[str]] = {}
        for name, view in views.items():
            for alias in view.names:
                self._observed.setdefault(alias.lower(), set()).add(name)

    def locate(self, report: Cluster, viewer: str) -> Cluster:
        """Return a machine's report with the inventory's names for its members and defects."""
        members = (
            member.model_copy(update={"host": self._host_of_member(member, viewer)})
            for member in report.members
        )
        defects = (
            defect.model_copy(update={"machine": self._find([defect.machine], viewer)})
            for defect in report.defects
        )
        answers = (answer.model_copy(update={"host": viewer}) for answer in report.stop_answers)
        viewers = (
            [ClusterReportOrigin(name=viewer, boot_id=self._views[viewer].boot_id)]
            if viewer
            else []
        )
        return report.model_copy(
            update={
                "members": tuple(members),
                "defects": tuple(defects),
                "stop_answers": tuple(answers),
                "viewers": tuple(viewers),
                "error": f"{viewer}: {report.error}" if viewer and report.error else report.error,
            }
        )

    def _host_of_member(self, member: ClusterMember, viewer: str) -> str:
        if member.is_local:
            return viewer
        return member.host or self._find([*member.addresses, member.name], viewer)

    def _find(self, aliases: Iterable[str], viewer: str) -> str:
        """Return the first match. An alias that several machines have means only the viewer."""
        for alias in map(str.lower, filter(None, aliases)):
            short = alias.partition(".")[0] if alias[-1].isalpha() else alias
            owners = self._observed.get(alias) or self._observed.get(short, set())
            if alias in _LOOPBACK or viewer in owners:
                return viewer
            if len(owners) == 1:
                return min(owners)
            if machine := self._machines.machine_at(alias) or self._machines.machine_at(short):
                return machine
        return ""


def _skeleton(known: Cluster) -> Cluster:
    """Return an earlier cluster as a report that claims nothing about the present."""
    members = (
        member.model_copy(
            update={"health": ClusterMemberHealth.UNKNOWN, "problem": "", "is_local": False}
            | {"holds": (), "running": (), "settings": {}, "entries": None, "hazard": ""}
            | {"copies": {}, "is_unconfirmed": False}
        )
        for member in known.members
    )
    resources = (it.model_copy(update={"has_remote_holder": False}) for it in known.resources)
    return known.model_copy(
        update={"members": tuple(members), "resources": tuple(resources)}
        | dict.fromkeys(("defects", "stop_answers", "blindspots", "viewers"), ())
        | {"error": "", "is_dormant": False}
    )


def _group[T](items: Iterable[T], is_same: Callable[[T, T], bool]) -> list[list[T]]:
    """Return the groups of items that are connected by ``is_same``, keeping their order."""
    every = [*items]
    groups: list[list[int]] = []
    for index, item in enumerate(every):
        linked = [it for it in groups if any(is_same(item, every[other]) for other in it)]
        groups = [group for group in groups if group not in linked]
        groups.append([*sorted(other for group in linked for other in group), index])
    return [[every[index] for index in group] for group in sorted(groups)]


def _combine(reports: Sequence[Cluster], silent: set[str]) -> Cluster:
    if any(report.viewers and not report.error for report in reports):
        reports = [report for report in reports if not report.is_estimate]
    # A member that is down knows less about its cluster than one that works.
    first = max(reports, key=lambda it: (not it.error, len(it.members)))
    groups = _group((member for it in reports for member in it.members), ClusterMember.is_same_as)
    members = sorted(
        (_combine_member(group, silent) for group in groups),
        key=lambda member: (member.machine, member.instance),
    )
    defects = {it.key: it for report in reversed(reports) for it in reversed(report.defects)}
    resources = _group((it for report in reports for it in report.resources), _has_same_name)
    return first.model_copy(
        update={
            "id": next((report.id for report in reports if report.id), ""),
            "members": tuple(members),
            "needed": max(report.needed for report in reports),
            "resources": tuple(map(_combine_resource, resources)),
            "defects": (*reversed(defects.values()), *_disagreements(first, members)),
            "stop_answers": tuple(it for report in reports for it in report.stop_answers),
            "blindspots": tuple({it.text: it for own in reports for it in own.blindspots}.values()),
            "is_dormant": all(report.is_dormant for report in reports),
            "lists_all_members": any(report.lists_all_members for report in reports),
            "failover_managers": _union(report.failover_managers for report in reports),
            "error": "; ".join(report.error for report in reports if report.error),
            "viewers": tuple({it.name: it for own in reports for it in own.viewers}.values()),
        }
    )


def _has_same_name(first: FailoverResource, second: FailoverResource) -> bool:
    return first.name == second.name


def _combine_resource(reports: Sequence[FailoverResource]) -> FailoverResource:
    items = dict.fromkeys(item for report in reports for item in report.host_items)
    has_remote_holder = any(report.has_remote_holder for report in reports)
    takeover_s = max((it.takeover_s for it in reports if it.takeover_s is not None), default=None)
    return reports[0].model_copy(
        update={"host_items": tuple(items), "has_remote_holder": has_remote_holder}
        | {"takeover_s": takeover_s}
    )


def _combine_member(reports: Sequence[ClusterMember], silent: set[str]) -> ClusterMember:
    """Keep the most severe report. Only about its resources is a member's own report decisive."""
    worst = max(
        reports,
        key=lambda report: (_SEVERITY.index(report.health), report.is_unconfirmed, report.is_local),
    )
    own = [report for report in reports if report.is_local]
    informed = [report for report in own if not report.is_unread] or reports
    host = next((report.host for report in reports if report.host), "")
    # A member may not know that it has no vote, as with an asynchronous standby.
    has_no_vote = any(
        not it.votes and it.health is not ClusterMemberHealth.UNKNOWN for it in reports
    )
    update = {
        "host": host,
        "name": next((report.name for report in reports if report.name), ""),
        "is_local": False,
        "votes": 0 if has_no_vote else max(report.votes for report in reports),
        "addresses": _union(report.addresses for report in reports),
        "holds": _union(report.holds for report in informed),
        "units": _union(report.units for report in reports),
        "running": _union(report.running for report in own),
        "settings": {key: value for report in own for key, value in report.settings.items()},
    }
    for report in own:
        update |= report.model_dump(include={"entries", "hazard", "hazard_fix"})
    if worst.health is ClusterMemberHealth.UNKNOWN and host in silent:
        update |= {
            "health": ClusterMemberHealth.UNHEALTHY,
            "problem": "does not answer",
            "holds": (),
        }
        update["is_unconfirmed"] = False
    return worst.model_copy(update=update)


def _union(groups: Iterable[Iterable[str]]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(item for group in groups for item in group))


def _disagreements(cluster: Cluster, members: Sequence[ClusterMember]) -> Iterator[ClusterDefect]:
    for setting in _union(member.settings for member in members):
        values = {
            cluster.label(it): it.settings[setting] for it in members if setting in it.settings
        }
        if len({*values.values()}) > 1:
            listed = ", ".join(f"{value} on {label}" for label, value in values.items())
            yield ClusterDefect(
                key=f"settings/{setting}",
                text=f"the members of {cluster.title} disagree about {setting}: {listed}",
                fix=f"give {setting} the same value on every member",
            )
