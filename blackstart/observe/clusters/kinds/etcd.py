"""etcd: standalone, in a static pod of kubeadm, or embedded in k3s or RKE2.

Each member is queried on its own machine, at endpoints that need neither a password nor etcdctl:
``/members`` on the peer port, and ``/metrics``, ``/health`` and ``/debug/vars``. It judges its
peers by its connections to them, and by whether their ``/version`` times out. One machine is
therefore enough to see the whole cluster.

Certificates are verified if ``trusted-ca-file`` or ``peer-trusted-ca-file`` can be read. A rejected
certificate is reported as a gap.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from urllib.parse import urlsplit

from blackstart.drivers.sections import ShellScriptFile, shell_section
from blackstart.model.outages.subjects import hosts_with_login
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterDefect,
    ClusterMember,
    ClusterMemberHealth,
    ClusterVisibilityGap,
)
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.snapshots.k3s_facts import K3sNode, K3sServer
from blackstart.observe.clusters.kind import ClusterKind, Lines
from blackstart.observe.clusters.owners import FUNCTIONS, ServerScriptOutput
from blackstart.pace import paced_seconds

NAME = "etcd"
K3S = "k3s"
MAX_LAG = 5000
"""The most entries that a healthy member is behind. etcd refuses writes at this backlog."""
_EMBEDDED = {K3S: "k3s", "rke2": "RKE2"}
_K3S_PORTS = ("2379/tcp", "2380/tcp", "2381/tcp", "2382/tcp")
_REFUSED, _TIMED_OUT = 7, 28  # exit statuses of the script's requests
_UNVERIFIED = ClusterVisibilityGap(
    text="etcd's certificate has expired, is not from its trusted CA, or lacks its address",
    fix="issue a certificate for the member's advertised URLs from the CA in its trusted-ca-file",
)
_REQUEST_GAPS = {
    51: _UNVERIFIED,
    60: _UNVERIFIED,
    127: ClusterVisibilityGap(
        text="etcd's status needs curl or GNU wget", fix="add the package curl"
    ),
}
_ALARM = re.compile(r"(?:alarm:|ALARM )([A-Z]+)")
_ALARM_FIXES = {
    "NOSPACE": "compact and defragment each member, or raise quota-backend-bytes; then disarm "
    "the alarm",
    "CORRUPT": "replace the corrupt member; then disarm the alarm",
}
_PEERS_UNSEEN = ClusterVisibilityGap(
    text="a member that is down or cut off cannot judge its peers",
    fix="name the other hosts that run etcd on the command line, or in the inventory",
)
_Status = tuple[ClusterMemberHealth, str]
_HEALTHY: _Status = (ClusterMemberHealth.HEALTHY, "")
_UNKNOWN: _Status = (ClusterMemberHealth.UNKNOWN, "")
_SILENT: _Status = (ClusterMemberHealth.UNHEALTHY, "does not answer")


@dataclass(frozen=True)
class _EtcdMember:
    """An entry of the member list. ``id`` is hexadecimal, as in metrics."""

    id: str
    name: str
    urls: tuple[str, ...]
    is_learner: bool

    @property
    def addresses(self) -> tuple[str, ...]:
        return tuple(filter(None, (urlsplit(url).hostname for url in self.urls)))


@dataclass
class _EtcdInstanceOutput:
    """The script's lines about one etcd, by their first word."""

    flavor: str
    lines: dict[str, list[str]] = field(default_factory=dict)

    def first(self, tag: str) -> str:
        return next(iter(self.lines.get(tag, ())), "")

    def exit_status(self, request: str) -> int:
        return int(self.first(f"{request}-status") or 0)

    def body(self, request: str) -> str:
        return "\n".join(self.lines.get(request, [])[1:])

    @cached_property
    def peers(self) -> tuple[_EtcdMember, ...]:
        """The members, including this one; none if the list could not be read."""
        listed = re.search(r"^\[.*", self.body("members"), re.MULTILINE)
        return tuple(
            _EtcdMember(
                id=f"{entry['id']:x}",
                name=entry.get("name", ""),
                urls=tuple(entry["peerURLs"]),
                is_learner=entry.get("isLearner", False),
            )
            for entry in (json.loads(listed[0]) if listed else ())
        )

    @cached_property
    def metrics(self) -> dict[str, float]:
        samples = (line.rpartition(" ") for line in self.body("metrics").splitlines())
        return {name: float(value) for name, _, value in samples if name.startswith("etcd_")}

    @cached_property
    def own(self) -> _EtcdMember | None:
        """This member's entry in the list."""
        by_id = (
            peer
            for peer in self.peers
            if f'etcd_server_id{{server_id="{peer.id}"}}' in self.metrics
        )
        by_name = (peer for peer in self.peers if peer.name == (self.first("name") or "default"))
        return next(by_id, None) or next(by_name, None)

    @property
    def majority(self) -> int:
        return sum(not peer.is_learner for peer in self.peers) // 2 + 1

    @property
    def has_leader(self) -> bool:
        return bool(self.metrics.get("etcd_server_has_leader"))

    @property
    def reachable_votes(self) -> int:
        return sum(not peer.is_learner and self.reaches(peer) for peer in self.peers)

    def reaches(self, peer: _EtcdMember) -> bool:
        if self.own is None:
            return False
        connection = f'etcd_network_active_peers{{Local="{self.own.id}",Remote="{peer.id}"}}'
        is_silent = {*peer.urls} <= {*self.lines.get("silent", ())}
        return peer == self.own or (self.metrics.get(connection, 0) > 0 and not is_silent)

    def entries_behind(self, peer: _EtcdMember) -> int:
        """Return how much of the log a peer lacks. Only the leader knows; others return 0."""
        raft = json.loads(self.body("raft").partition(":")[2].rstrip(",") or "{}")
        progress = raft.get("progress", {}).get(peer.id)
        return int(raft["commit"] - progress["match"]) if progress else 0


def _parse(sections: Mapping[str, Lines]) -> list[Cluster]:
    instances: list[_EtcdInstanceOutput] = []
    for line in sections[NAME]:
        tag, _, text = line.partition(" ")
        if tag == "instance":
            instances.append(_EtcdInstanceOutput(text))
        else:
            instances[-1].lines.setdefault(tag, []).append(text)
    reports = [_report(instance) for instance in instances if _is_present(instance)]
    # An unrelated etcd on the same machine must not be taken for a member that has left.
    in_use = {report.name for report in reports if not report.is_dormant}
    return [report for report in reports if not (report.is_dormant and report.name in in_use)]


def _is_present(instance: _EtcdInstanceOutput) -> bool:
    """Return false for the script's last resort, the unit, on a machine that has no such thing."""
    return instance.flavor != "unit" or bool(instance.lines.keys() - {"unit"})


def _report(instance: _EtcdInstanceOutput) -> Cluster:
    """Build one member's report. That of an etcd without peers counts only if others list it."""
    blindspot = _find_blindspot(instance)
    health, problem = _UNKNOWN if blindspot else _own_status(instance)
    own = ClusterMember(
        is_local=True,
        health=health,
        problem=problem,
        fix=_log_command(instance),
        units=ServerScriptOutput(instance.lines).services,
    )
    name = instance.flavor if instance.flavor in _EMBEDDED else ""
    if len(instance.peers) < 2 or instance.own is None:
        is_started = not {"enabled", "active"}.isdisjoint(instance.lines)
        is_expected = "has-peers" in instance.lines and (is_started or instance.flavor == "process")
        return _cluster(name, [own], needed=1).model_copy(
            update={
                "is_dormant": len(instance.peers) < 2 if instance.peers else not is_expected,
                "lists_all_members": False,
                "blindspots": (blindspot or _PEERS_UNSEEN,),
            }
        )
    members = [_member(instance, peer, own) for peer in instance.peers]
    has_unknown = any(member.health is ClusterMemberHealth.UNKNOWN for member in members)
    cluster_id = re.search(r"(?i)cluster-id: (\w+)", instance.body("members"))
    return _cluster(name, members, instance.majority).model_copy(
        update={
            "id": cluster_id[1] if cluster_id else "",
            "defects": tuple(_defects(instance, _title(name))),
            "blindspots": (blindspot or _PEERS_UNSEEN,) if has_unknown else (),
        }
    )


def _find_blindspot(instance: _EtcdInstanceOutput) -> ClusterVisibilityGap | None:
    """Return why the status cannot be read, unless that is the member's own failure."""
    if "denied" in instance.lines:
        return ClusterVisibilityGap(
            text="only root can read etcd's settings", fix="let the user run sudo"
        )
    if "active" in instance.lines:
        return ClusterVisibilityGap(
            text="etcd.service runs no etcd in the host's network",
            fix="run etcd's container in the host's network",
        )
    if "members-status" not in instance.lines:
        return None
    request = "metrics" if instance.peers else "members"
    status = instance.exit_status(request)
    # A daemon opens its ports first, so a refusal means that its settings were misread.
    is_down = status == _TIMED_OUT or (status == _REFUSED and instance.flavor in _EMBEDDED)
    if is_down or len(instance.peers) == 1 or instance.metrics:
        return None
    if status in _REQUEST_GAPS:
        return _REQUEST_GAPS[status]
    reason = f"error {status}" if status else instance.first(request).partition(" ")[2]
    if reason.startswith(("401", "403")):
        reason = "it needs a password"
    return ClusterVisibilityGap(
        text=f"etcd's /{request} could not be read ({reason})",
        fix="set etcd's listen-metrics-urls to http://127.0.0.1:2381"
        if instance.peers
        else "let etcd listen for its peers on a TCP port, with a certificate that is in a file",
    )


def _own_status(instance: _EtcdInstanceOutput) -> _Status:
    if len(instance.peers) == 1:
        return ClusterMemberHealth.UNHEALTHY, "has left its peers, and runs as a cluster of its own"
    if not instance.metrics:
        is_running = instance.peers or instance.exit_status("members") == _TIMED_OUT
        return _SILENT if is_running else (ClusterMemberHealth.UNHEALTHY, "is not running")
    if instance.has_leader:
        return _status_with_leader(instance)
    if instance.reachable_votes >= instance.majority:
        return ClusterMemberHealth.RECOVERING, "has no leader yet"
    votes = f"{instance.reachable_votes} of the {instance.majority} votes that it needs"
    return ClusterMemberHealth.UNHEALTHY, f"has no quorum: it reaches {votes}"


def _status_with_leader(instance: _EtcdInstanceOutput) -> _Status:
    committed, applied = (
        instance.metrics.get(f"etcd_server_proposals_{stage}_total", 0)
        for stage in ("committed", "applied")
    )
    if committed - applied > MAX_LAG:
        return (
            ClusterMemberHealth.RECOVERING,
            f"has {committed - applied:.0f} entries left to apply",
        )
    # Not unhealthy, because it still votes: its reboot can cost the cluster its quorum.
    if _fails_health_check(instance) and not _alarms(instance):
        reason = re.search(r'"reason":"([^"]+)', instance.body("health"))
        if reason or "200" in instance.first("alarms") or instance.exit_status("health"):
            detail = f": {reason[1]}" if reason else ""
            return ClusterMemberHealth.RECOVERING, f"does not pass its health check yet{detail}"
    return _HEALTHY


def _peer_status(instance: _EtcdInstanceOutput, peer: _EtcdMember) -> _Status:
    if not instance.has_leader and instance.reachable_votes < instance.majority:
        return _UNKNOWN
    if not peer.name:
        return ClusterMemberHealth.UNHEALTHY, "was added, but has never started"
    if not instance.reaches(peer):
        return _SILENT
    if (lag := instance.entries_behind(peer)) > MAX_LAG:
        return ClusterMemberHealth.RECOVERING, f"is {lag} entries behind the leader"
    return _HEALTHY


def _member(instance: _EtcdInstanceOutput, peer: _EtcdMember, own: ClusterMember) -> ClusterMember:
    if peer == instance.own:
        member = own
    else:
        health, problem = _peer_status(instance, peer)
        # The peer's unit is unknown, but is probably named like this one.
        member = ClusterMember(health=health, problem=problem, fix=own.fix)
    has_neighbor = sum(other.addresses == peer.addresses for other in instance.peers) > 1
    return member.model_copy(
        update={
            "name": peer.name,
            "instance": (peer.name or peer.id) if has_neighbor else "",
            "addresses": peer.addresses,
            "votes": 0 if peer.is_learner else 1,
        }
    )


def _fails_health_check(instance: _EtcdInstanceOutput) -> bool:
    is_late = instance.exit_status("health") == _TIMED_OUT
    return is_late or '"health":"false"' in instance.body("health")


def _alarms(instance: _EtcdInstanceOutput) -> list[str]:
    return sorted({*_ALARM.findall(instance.body("health") + instance.body("alarms"))})


def _defects(instance: _EtcdInstanceOutput, title: str) -> Iterator[ClusterDefect]:
    alarms = _alarms(instance)
    for alarm in alarms:
        text = f"{title} has raised the alarm {alarm}, and refuses writes"
        yield ClusterDefect(key=f"alarms/{alarm}", text=text, fix=_ALARM_FIXES.get(alarm, ""))
    # Without its gRPC gateway, etcd 3.4 does not say why it fails.
    if not alarms and _fails_health_check(instance) and _own_status(instance) == _HEALTHY:
        text = f"{title} fails its health check, probably because of an alarm"
        yield ClusterDefect(key="alarms/unknown", text=text, fix="look for an alarm in etcd's log")


def _log_command(instance: _EtcdInstanceOutput) -> str:
    if unit := instance.first("unit"):
        return f"journalctl -b -n 50 -u {unit}"
    return "crictl ps -a --name etcd" if instance.flavor == "pod" else "read etcd's log"


def _title(name: str) -> str:
    return f"the etcd of {_EMBEDDED[name]}" if name else NAME


def _cluster(name: str, members: Iterable[ClusterMember], needed: int) -> Cluster:
    return Cluster(
        kind=NAME,
        name=name,
        title=_title(name),
        noun="etcd member",
        members=tuple(members),
        needed=needed,
        needs_quorum=True,
    )


def is_etcd_listener(program: str, port: str) -> bool:
    """Return whether a program's port, such as ``2379/tcp``, belongs to etcd."""
    return program == NAME or (program.startswith(K3S) and port in _K3S_PORTS)


def k3s_cluster(inventory: Inventory, facts: SiteFacts) -> Cluster | None:
    """Return the embedded etcd of the declared k3s cluster, as the Kubernetes API shows it.

    A declared server's member has its name in ``k3s.servers``. With an external database, there are
    no members. Returns ``None`` if no node list was read.
    """
    if facts.k3s is None or (nodes := facts.k3s.nodes.value) is None:
        return None
    members, undeclared = [], [node for node in nodes if NAME in node.roles]
    for name, server in facts.k3s.servers.items():
        own = [node for node in nodes if node.name == name or server.address in node.addresses]
        roles = {role for node in own for role in node.roles}
        undeclared = [node for node in undeclared if node not in own]
        # A server that has no role has not registered yet, or has been removed.
        if NAME in roles or roles.isdisjoint({"control-plane", "master"}):
            status = _server_status(server) if NAME in roles else _UNKNOWN
            host = name if name in inventory.guests or name in inventory.nodes else ""
            members.append(_k3s_member(name, [server.address], status, host))
    members += (_k3s_member(node.name, node.addresses, _node_status(node)) for node in undeclared)
    votes = sum(member.votes for member in members)
    return _cluster(K3S, members, needed=votes // 2 + 1)


def _server_status(server: K3sServer) -> _Status:
    if server.failing.value is None:
        return _SILENT
    if any(check.startswith(NAME) for check in server.failing.value):
        return ClusterMemberHealth.UNHEALTHY, "fails the API server's readiness check"
    return _HEALTHY


def _node_status(node: K3sNode) -> _Status:
    return (
        _HEALTHY
        if node.ready
        else (ClusterMemberHealth.UNHEALTHY, "is on a node that is not ready")
    )


def _k3s_member(
    name: str, addresses: Sequence[str], status: _Status, host: str = ""
) -> ClusterMember:
    return ClusterMember(
        name=name,
        addresses=tuple(addresses),
        host=host,
        health=status[0],
        problem=status[1],
        votes=0 if status == _UNKNOWN else 1,
        fix="journalctl -b -n 50 -u k3s.service",
        units=("k3s.service",),
    )


def _control_plane_cluster(inventory: Inventory, facts: SiteFacts) -> Cluster | None:
    """Return the etcd of a control plane without logins, as on Talos: a member on each node.

    k3s and RKE2 are left out, because their members have the role ``etcd``.
    """
    if facts.k3s is None or any(f"+{name}" in str(facts.k3s.version.value) for name in _EMBEDDED):
        return None
    machines = inventory.nodes | inventory.guests
    readable = {str(machines[host].address) for host in hosts_with_login(inventory)}
    servers = {server.address: server for server in facts.k3s.servers.values()}
    members = []
    for node in facts.k3s.nodes.value or ():
        if "control-plane" not in node.roles:
            continue
        if NAME in node.roles or not readable.isdisjoint(node.addresses):
            return None
        server = next((servers[key] for key in node.addresses if key in servers), None)
        health, problem = _server_status(server) if server else _node_status(node)
        members.append(
            ClusterMember(name=node.name, addresses=node.addresses, health=health, problem=problem)
        )
    return _cluster("", members, needed=len(members) // 2 + 1)


def _from_facts(inventory: Inventory, facts: SiteFacts) -> Iterator[Cluster]:
    for cluster in (k3s_cluster(inventory, facts), _control_plane_cluster(inventory, facts)):
        if cluster and sum(member.votes for member in cluster.members) > 1:
            yield cluster


_FILES = (
    "/etc/default/etcd",
    "/etc/etcd",
    "/etc/etcd.env",
    "/etc/systemd/system/etcd.service",
    "/etc/kubernetes/manifests/etcd.yaml",
    *(f"/var/lib/rancher/{name}/server/db/etcd/config" for name in _EMBEDDED),
)
KIND = ClusterKind(
    NAME,
    NAME,
    detect=" || ".join([*(f"[ -e {path} ]" for path in _FILES), "runs etcd"]),
    sections=(
        shell_section(
            NAME, 30, FUNCTIONS + ShellScriptFile(__file__)(NAME, SECONDS=paced_seconds(4))
        ),
    ),
    parse=_parse,
    from_facts=_from_facts,
    ports=(2379, 2380),
)
