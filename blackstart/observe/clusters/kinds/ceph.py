"""Ceph: its monitors, managers, OSDs and metadata servers, each as a cluster of their own.

A host is a member if systemd runs or enables one of these daemons, from packages or from cephadm.
Any other daemon, as of MicroCeph or Rook, is a gap.
The maps and the placement groups come from ``ceph report``, the managers from ``ceph status``.
"""

import json
import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from math import ceil, lcm
from typing import Any, NamedTuple

from blackstart.drivers.sections import ShellScriptFile, shell_section
from blackstart.model.repairs.units import start_units
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterDefect,
    ClusterMember,
    ClusterMemberHealth,
    ClusterVisibilityGap,
    FailoverResource,
    OkToStopResult,
)
from blackstart.observe.clusters.kind import ClusterKind, Lines, unjudged_cluster
from blackstart.pace import paced_seconds
from blackstart.runtime.redaction import mask_and_shorten
lazy from blackstart.linux.cgroups import GUEST, locate

NAME = "ceph"
_QUERY_S = 10
_RECENT_BOOT_S = 600
"""How long after a boot the uptime is trusted. It falls behind whenever a machine is paused."""
_TITLES = {
    "osd": "Ceph",
    "mon": "Ceph's monitor quorum",
    "mgr": "Ceph's manager service",
    "mds": "CephFS",
}
# Linux's numbers, which Ceph uses on every platform, and the statuses of timeout(1) and the shell.
_REFUSED, _TIMED_OUT, _NOT_INSTALLED = 16, (124, 137), 127
_NO_ACCESS = re.compile(r"\[errno (1|2|13|95)\]|EACCES|conf_read_file")
"""Matches the errors for a key or a configuration that is missing, unreadable or rejected."""
_ACTIVE_MANAGER = FailoverResource(
    name="active", title="the role of Ceph's active manager", fix="start a Ceph manager"
)
_SERVING_MDS = ("up:active", "up:standby", "up:standby-replay")
_STUCK = frozenset(
    {"inconsistent", "failed_repair"}
    | {"recovery_unfound", "backfill_unfound", "recovery_toofull", "backfill_toofull"}
)
"""The states of a placement group that time alone does not end."""
_SHOW_HEALTH = "ceph health detail"
_OTHER_MANAGER = ClusterVisibilityGap(
    text="its status is read only for packages and cephadm, not for MicroCeph or Rook",
    fix="check `ceph status` and `ceph osd ok-to-stop` before you begin",
)

Json = Mapping[str, Any]


class _CephSystemdUnit(NamedTuple):
    state: str
    name: str


@dataclass(frozen=True, slots=True)
class _CephCommandResult:
    """The result of one ``ceph`` command."""

    text: str
    status: int

    @property
    def error(self) -> str:
        if self.status in _TIMED_OUT:
            return f"no answer within {paced_seconds(_QUERY_S)} s"
        summary = re.search(r"(?:Error E[A-Z]+: |(?=\[errno )|(?=Error ))(.+)", self.text)
        return mask_and_shorten(summary[1], 200) if summary else f"exit {self.status}"


class _CephHostOutput:
    """The output of one host, in which each line starts with a tag."""

    def __init__(self, lines: Lines) -> None:
        self._tagged: dict[str, list[str]] = {}
        for line in lines:
            tag, _, text = line.partition(" ")
            self._tagged.setdefault(tag, []).append(text)
        rows = map(str.split, self._tagged.get("unit", ()))
        self.units = {daemon: _CephSystemdUnit(state, unit) for daemon, state, unit in rows}
        locations = map(locate, self._tagged.get("cgroup", ()))
        self.processes = [location for location in locations if location.manager != GUEST]
        self.name = self.value("hostname")
        self.fsid = self.value("fsid")
        self.uses_cephadm = any(f"@{daemon}." in unit.name for daemon, unit in self.units.items())

    def value(self, tag: str) -> str:
        return "".join(self._tagged.get(tag, ()))

    def reply(self, tag: str) -> _CephCommandResult:
        *lines, last = self._tagged[tag]
        return _CephCommandResult("\n".join(lines), int(last.removeprefix("exit ")))

    def daemons(self, role: str) -> list[str]:
        return [daemon for daemon in self.units if daemon.startswith(f"{role}.")]

    def member(
        self,
        daemon: str,
        health: ClusterMemberHealth,
        problem: str = "",
        machine: str = "",
        **fields: Any,
    ) -> ClusterMember:
        """Return a daemon as a member. A local one that is not running is unhealthy regardless.

        Ceph's maps lag behind, so they may still show such a daemon as up.
        """
        role, _, name = daemon.partition(".")
        unit = f"ceph-{self.fsid}@{daemon}" if self.uses_cephadm else f"ceph-{role}@{name}"
        own = self.units.get(daemon)
        is_local = own is not None or (role == "osd" and machine == self.name)
        fix = f"journalctl -b -n 50 -u {unit}.service"
        if is_local and (own is None or own.state != "running"):
            health, problem = ClusterMemberHealth.UNHEALTHY, "is not running"
            fields["holds"] = ()
            if own and own.state == "dead":
                fix = start_units(own.name)
            elif not own and not self.uses_cephadm:
                fix += " -u 'ceph-volume@*'"
        return ClusterMember(
            # Only the name of an OSD says nothing about its host.
            name=machine or (self.name if role == "osd" else name),
            instance=daemon,
            is_local=is_local,
            health=health,
            problem=problem,
            fix=fix,
            units=(f"{unit}.service",),
            **fields,
        )

    def with_absent(self, role: str, listed: Sequence[ClusterMember]) -> list[ClusterMember]:
        """Add the local daemons of a role that a map does not list, as it drops failed ones."""
        known = {member.instance for member in listed}
        absent = (daemon for daemon in self.daemons(role) if daemon not in known)
        return [
            *listed,
            *(self.member(it, ClusterMemberHealth.UNHEALTHY, "has not joined") for it in absent),
        ]

    def stop_answers(self, role: str) -> tuple[OkToStopResult, ...]:
        """Return Ceph's answer to whether the running daemons of a role may stop, if any run."""
        if not any(self.units[daemon].state == "running" for daemon in self.daemons(role)):
            return ()
        reply = self.reply(role)
        if reply.status == 0:
            return (OkToStopResult(is_safe=True),)
        is_safe = False if reply.status == _REFUSED else None
        return (OkToStopResult(is_safe=is_safe, reason=f"ceph {role} ok-to-stop: {reply.error}"),)

    def cluster(self, role: str, members: Iterable[ClusterMember], **fields: Any) -> Cluster:
        return Cluster(
            kind=NAME,
            name=role,
            id=self.fsid,
            title=_TITLES[role],
            noun="Ceph",
            members=tuple(members),
            consequences=(f"*/of/ceph-{role}@*", f"*/of/ceph-*@{role}.*"),
            **fields,
        )


def _parse(sections: Mapping[str, Lines]) -> Iterator[Cluster]:
    host = _CephHostOutput(sections[NAME])
    if not host.units:
        if host.processes:
            units = tuple(sorted({process.unit for process in host.processes} - {""}))
            yield unjudged_cluster(NAME, "other", "Ceph", _OTHER_MANAGER, units)
        return
    reply = host.reply("report")
    if reply.status == _NOT_INSTALLED or (reply.status and _NO_ACCESS.search(reply.text)):
        yield from _local_daemons(host, blindspots=(_blindspot(host, reply),))
        return
    if reply.status:
        error = f"ceph report: {reply.error}"
        unanswered = (OkToStopResult(is_safe=None, reason=error),)
        yield from _local_daemons(host, error=error, stop_answers=unanswered)
        return
    report, _ = json.JSONDecoder().raw_decode(reply.text, reply.text.index("{"))
    if host.uses_cephadm and host.fsid != report["monmap"]["fsid"]:
        yield from _local_daemons(host, blindspots=(_blindspot(host, reply),))
        return
    host.fsid = report["monmap"]["fsid"]
    clusters = (
        _osds(host, report),
        _monitors(host, report),
        _managers(host),
        _metadata_servers(host, report["fsmap"]),
    )
    yield from (cluster for cluster in clusters if cluster.members)


def _local_daemons(host: _CephHostOutput, **fields: Any) -> Iterator[Cluster]:
    """Yield what systemd knows, for a host that cannot query the monitors."""
    for role in _TITLES:
        if members := [
            host.member(daemon, ClusterMemberHealth.UNKNOWN) for daemon in host.daemons(role)
        ]:
            yield host.cluster(role, members, lists_all_members=False, **fields)


def _blindspot(host: _CephHostOutput, reply: _CephCommandResult) -> ClusterVisibilityGap:
    if reply.status == _NOT_INSTALLED:
        text = f"{host.name} does not have the ceph command"
        return ClusterVisibilityGap(text=text, fix=f"add the package ceph-common to {host.name}")
    fix = f"copy ceph.client.admin.keyring to /etc/ceph on {host.name}, and log in there as root"
    if host.uses_cephadm:
        fix = f"give {host.name} the label _admin in Ceph's orchestrator"
    return ClusterVisibilityGap(
        text=f"the login on {host.name} has no admin keyring for Ceph", fix=fix
    )


def _addresses(endpoint: str) -> tuple[str, ...]:
    """Return the IP address in ``ADDRESS:PORT/NONCE``, unless the daemon has never had one."""
    address = endpoint.rpartition(":")[0].strip("[]")
    return (address,) if address.strip("0.:") else ()


def _health(is_up: bool, problem: str) -> tuple[ClusterMemberHealth, str]:
    return (ClusterMemberHealth.HEALTHY, "") if is_up else (ClusterMemberHealth.UNHEALTHY, problem)


def _monitors(host: _CephHostOutput, report: Json) -> Cluster:
    members = [
        host.member(
            f"mon.{monitor['name']}",
            *_health(monitor["rank"] in report["quorum"], "is not in the quorum"),
            addresses=_addresses(monitor["public_addr"]),
        )
        for monitor in report["monmap"]["mons"]
    ]
    needed = len(members) // 2 + 1
    return host.cluster(
        "mon", members, needed=needed, needs_quorum=True, stop_answers=host.stop_answers("mon")
    )


def _managers(host: _CephHostOutput) -> Cluster:
    """Parse a line such as ``mgr: a(active, since 2m), standbys: b, c``.

    The managers' map in JSON is far larger, since it describes every option of every module.
    """
    reply = host.reply("status")
    if reply.status:
        members = [
            host.member(daemon, ClusterMemberHealth.UNKNOWN) for daemon in host.daemons("mgr")
        ]
        return host.cluster("mgr", members, error=f"ceph status: {reply.error}")
    members = []
    if active := re.match(r"mgr: +(\S+)\(active(, starting)?", reply.text):
        state = (
            (ClusterMemberHealth.RECOVERING, "is starting")
            if active[2]
            else (ClusterMemberHealth.HEALTHY, "")
        )
        members.append(host.member(f"mgr.{active[1]}", *state, holds=(_ACTIVE_MANAGER.name,)))
    standbys = reply.text.partition("standbys: ")[2].replace(",", " ").split()
    members += (host.member(f"mgr.{name}", ClusterMemberHealth.HEALTHY) for name in standbys)
    return host.cluster("mgr", host.with_absent("mgr", members), resources=(_ACTIVE_MANAGER,))


def _metadata_servers(host: _CephHostOutput, fsmap: Json) -> Cluster:
    maps = [filesystem["mdsmap"] for filesystem in fsmap["filesystems"]]
    daemons = [*(info for mdsmap in maps for info in mdsmap["info"].values()), *fsmap["standbys"]]
    members = []
    for daemon in daemons:
        health, problem = _health("laggy_since" not in daemon, "does not answer")
        if not problem and daemon["state"] not in _SERVING_MDS:
            health, problem = ClusterMemberHealth.RECOVERING, f"is taking over ({daemon['state']})"
        addresses = _addresses(daemon["addr"])
        members.append(host.member(f"mds.{daemon['name']}", health, problem, addresses=addresses))
    defects = tuple(
        ClusterDefect(
            key=f"ranks/{mdsmap['fs_name']}",
            text=f"a rank of the CephFS {mdsmap['fs_name']} has no metadata server",
            fix=_SHOW_HEALTH,
            reduces_redundancy=True,
        )
        for mdsmap in maps
        if mdsmap["failed"] or mdsmap["damaged"]
    )
    needed = sum(len(mdsmap["in"]) for mdsmap in maps)
    return host.cluster("mds", host.with_absent("mds", members), needed=needed, defects=defects)


def _osds(host: _CephHostOutput, report: Json) -> Cluster:
    # An OSD that has never started has no metadata.
    machines = {entry["id"]: entry.get("hostname") for entry in report["osd_metadata"]}
    in_use = {entry["osd"] for entry in report["num_pg_by_osd"] if entry["num_acting_pg"]}
    defects = tuple(_placement_defects(report))
    is_degraded = any(defect.reduces_redundancy for defect in defects)
    # An OSD that is down and out is retired once the others have all its data.
    osds = [
        osd
        for osd in report["osdmap"]["osds"]
        if machines.get(osd["osd"]) and (osd["up"] or osd["in"] or is_degraded)
    ]
    owners = [machines[osd["osd"]] for osd in osds]
    sizes = Counter(owners)
    # Replicas are on different hosts by default, so each host gets the same number of votes.
    host_votes = lcm(*sizes.values())
    members = [
        _osd(host, osd, owner, host_votes // sizes[owner], is_stale=_predates_boot(host, report))
        for osd, owner in zip(osds, owners, strict=True)
    ]
    pools = report["osdmap"]["pools"]
    spare = {pool["pool_name"]: _spare_hosts(pool, len(sizes) or 1) for pool in pools}
    is_outdated = any(not osd["up"] and osd["osd"] in in_use for osd in osds)
    answers = (_qualify(it, spare, is_outdated=is_outdated) for it in host.stop_answers("osd"))
    return host.cluster(
        "osd",
        members,
        needed=(len(sizes) - min(spare.values(), default=len(sizes))) * host_votes,
        defects=defects,
        stop_answers=tuple(filter(None, answers)),
    )


def _osd(
    host: _CephHostOutput, osd: Json, machine: str, votes: int, *, is_stale: bool
) -> ClusterMember:
    daemon = f"osd.{osd['osd']}"
    health, problem = _health(osd["up"], "is down")
    if osd["up"] and is_stale and daemon in host.units:
        health, problem = ClusterMemberHealth.UNHEALTHY, "has not rejoined since the boot"
    addresses = _addresses(osd["public_addr"])
    return host.member(daemon, health, problem, machine, addresses=addresses, votes=votes)


def _predates_boot(host: _CephHostOutput, report: Json) -> bool:
    """Return whether no OSD has come up since this host booted, whatever the map says of its own.

    After a reset or a power failure, nothing may have marked them down yet.
    """
    uptime_s = float(host.value("uptime"))
    if uptime_s > _RECENT_BOOT_S:
        return False
    try:
        now, changed = (
            datetime.strptime(stamp, "%Y-%m-%dT%H:%M:%S.%f%z")
            for stamp in (report["timestamp"], report["osdmap"]["last_up_change"])
        )
    except ValueError:  # no OSD has ever been up
        return False
    return (now - changed).total_seconds() > uptime_s


def _spare_hosts(pool: Json, hosts: int) -> int:
    """Return how many hosts a healthy pool can lose if its replicas are spread evenly."""
    return int(pool["size"] - pool["min_size"]) // ceil(int(pool["size"]) / hosts)


def _qualify(
    answer: OkToStopResult, spare: Mapping[str, int], *, is_outdated: bool
) -> OkToStopResult | None:
    """Return Ceph's answer about the OSDs, or ``None`` where counting them is more accurate."""
    if answer.is_safe:
        # It rests on statistics that still count on an OSD that is down.
        return None if is_outdated else answer
    fragile = [name for name, hosts in spare.items() if not hosts]
    if len(fragile) == len(spare):
        # Too few hosts leave placement groups undersized permanently; no repair can change that.
        return None
    if fragile and answer.is_safe is False:
        reason = f"{answer.reason}; pools without a replica to spare: {', '.join(fragile)}"
        return answer.model_copy(update={"reason": reason})
    return answer


def _classify(states: Collection[str]) -> str:
    """Return the worst condition of a placement group; empty if it is active and clean."""
    if not _STUCK.isdisjoint(states):
        return "stuck"
    if "active" not in states or "stale" in states:
        return "inactive"
    if "degraded" in states or "undersized" in states:
        return "degraded"
    return "" if "clean" in states else "rebalancing"


def _placement_defects(report: Json) -> Iterator[ClusterDefect]:
    """Yield a defect for each condition, so that an old one does not hide a new one."""
    counts: Counter[str] = Counter()
    causes: set[str] = set()
    for entry in report["num_pg_by_state"]:
        states = entry["state"].split("+")
        counts[_classify(states)] += entry["num"]
        causes |= _STUCK.intersection(states)
    objects = report["pool_sum"]["stat_sum"]
    details = {
        "stuck": f" ({', '.join(sorted(causes))})",
        "inactive": "",
        "degraded": _objects_left(objects["num_objects_degraded"], "recover"),
        "rebalancing": _objects_left(objects["num_objects_misplaced"], "move"),
    }
    for condition, detail in details.items():
        if counts[condition]:
            verb = "is" if counts[condition] == 1 else "are"
            yield ClusterDefect(
                key=f"pgs/{condition}",
                text=f"{counts[condition]} of Ceph's {counts.total()} placement groups {verb} "
                f"{condition}{detail}",
                fix=_SHOW_HEALTH,
                is_recovering=condition != "stuck",
                reduces_redundancy=condition != "rebalancing",
            )


def _objects_left(count: int, verb: str) -> str:
    return f" ({count} object {'copy' if count == 1 else 'copies'} to {verb})" if count > 0 else ""


def _varying_items() -> Iterator[str]:
    """Yield the daemons' ports and connections, which depend on their roles and start order.

    The monitors' ports are fixed. Only the active manager runs modules such as the dashboard.
    """
    for role in _TITLES:
        owners = (f"ceph-{role}@*", f"ceph-*@{role}.*", f"container ceph-*-{role}[-.]*")
        parts = ("behaviour",) if role == "mon" else ("behaviour", "ports", "answers")
        yield from (f"{part}/of/{owner}" for part in parts for owner in owners)


KIND = ClusterKind(
    NAME,
    "Ceph",
    detect="runs ceph-mon ceph-mgr ceph-osd ceph-mds || [ -e /etc/systemd/system/ceph.target ] "
    "|| [ -d /var/lib/ceph/osd ]",
    sections=(
        shell_section(
            NAME, 3 * _QUERY_S, ShellScriptFile(__file__)(NAME, TIMEOUT=paced_seconds(_QUERY_S))
        ),
    ),
    parse=_parse,
    varying_items=tuple(_varying_items()),
    guard="storage",
)
