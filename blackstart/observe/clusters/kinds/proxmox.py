"""A Proxmox VE cluster: votes, the QDevice, corosync's links, high availability and replication.

The nodes are read without the vendor's Perl programs, each of which needs seconds to start.
Formats: corosync.conf(5), corosync-quorumtool(8), corosync-cfgtool(8), ha-manager(1), pvesr(1).
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from blackstart.drivers.sections import ShellScriptFile, shell_section
from blackstart.model.hypervisors.guest_ids import proxmox_cluster_members
from blackstart.model.hypervisors.proxmox_facts import VOTING_QDEVICE_STATES, ClusterVotes
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterDefect,
    ClusterMember,
    ClusterMemberHealth,
    ClusterVisibilityGap,
    FailoverResource,
)
from blackstart.model.snapshots.facts import ProxmoxClusterFacts, SiteFacts
from blackstart.observe.clusters.kind import ClusterKind, Lines
lazy from blackstart.model.repairs.proxmox import (
    clear_ha_error,
    end_ha_maintenance,
    force_quorum,
    retry_failed_replication,
)

NAME = "proxmox"
TITLE = "the Proxmox VE cluster"
GUARD = "quorum"
DEVICE = "QDevice"
MASTER = "ha-master"
STALE_S = 60
"""How old a status of the HA daemons may be. They write one every 5 to 10 seconds."""
TAKEOVER_S = 130.0
"""The lock of an HA master that has died expires after two minutes."""
FAILBACK_S = 600
"""For how long after a boot the guests that left for the shutdown are expected to return."""
RETRIED_SOON = 2
"""After up to this many failures, a replication job is tried again within ten minutes."""
_MOVING = ("migrate", "relocate", "fence", "recovery", "request_start", "request_start_balance")
_ROW = re.compile(r"\s*(0x[0-9a-f]+|\d+)\s+(\d+)\s+(\S.*)")
_DISCONNECTED = re.compile(r"\s*nodeid:?\s+(\d+):.*(disconnected|connected:0)")
_NODE_FIX = "journalctl -b -n 50 -u corosync -u pve-cluster"
_DEVICE_FIX = "systemctl status corosync-qnetd; and on each node: corosync-qdevice-tool -s"
_NEEDS_ROOT = ClusterVisibilityGap(
    text="only root can query corosync", fix="log in as root, or as a user with sudo"
)

_Tagged = Mapping[str, list[str]]


@dataclass(frozen=True, slots=True)
class _CorosyncNode:
    name: str
    votes: int
    links: Mapping[int, str]


@dataclass(frozen=True, slots=True)
class _CorosyncQuorum:
    """corosync's count: the votes of each node that it sees, by id. The QDevice has the id 0."""

    fields: Mapping[str, str]
    votes: Mapping[int, int]

    @property
    def is_quorate(self) -> bool:
        return self.fields.get("Quorate") == "Yes"


def _parse_config(lines: Iterable[str]) -> tuple[dict[int, _CorosyncNode], dict[str, str]]:
    """Return the nodes by id, and the settings of the section ``quorum`` and its subsections."""
    path: list[str] = []
    blocks: list[dict[str, str]] = []
    settings: dict[str, str] = {}
    for line in (raw.partition("#")[0].strip() for raw in lines):
        key, colon, value = (part.strip() for part in line.partition(":"))
        if line.endswith("{"):
            path.append(line[:-1].strip())
            blocks += [{}] if path == ["nodelist", "node"] else []
        elif line == "}":
            del path[-1:]
        elif colon and path == ["nodelist", "node"]:
            blocks[-1][key] = value
        elif colon and path[:1] == ["quorum"]:
            settings[key] = value
    nodes = {
        int(block["nodeid"]): _CorosyncNode(
            block.get("name") or block["ring0_addr"],
            int(block.get("quorum_votes", 1)),
            {link: block[key] for link in range(8) if (key := f"ring{link}_addr") in block},
        )
        for block in blocks
    }
    return nodes, settings


def _parse_quorum(lines: Lines | list[str]) -> _CorosyncQuorum:
    pairs = (line.partition(":") for line in lines)
    fields = {key.strip(): value.split()[0] for key, _, value in pairs if value.split()}
    votes = {int(row[1], 0): int(row[2]) for row in map(_ROW.match, lines) if row}
    # If corosync does not respond, the tool prints only an error, on the other stream.
    if any(lines) and fields.get("Quorate") not in (("Yes", "No") if votes else ("No",)):
        raise ValueError("corosync-quorumtool shows no quorum state or no members")
    return _CorosyncQuorum(fields, votes)


def _parse(sections: Mapping[str, Lines]) -> Iterator[Cluster]:
    tagged: dict[str, list[str]] = {}
    for line in sections["proxmox_cluster"]:
        tag, _, text = line.partition(" ")
        tagged.setdefault(tag, []).append(text)
    nodes, settings = _parse_config(tagged.get("config", ()))
    if len(nodes) < 2:
        return
    quorum = _parse_quorum(tagged.get("quorum", []))
    hostname = tagged["hostname"][0].partition(".")[0]
    own_id = int(quorum.fields.get("Node ID", "0"), 0)
    local = nodes[own_id].name if own_id in nodes else hostname
    is_blind = "daemon" in tagged and "login" in tagged and not quorum.votes
    members = [
        _node_member(node, number in quorum.votes if quorum.is_quorate else None)
        for number, node in nodes.items()
    ]
    own: dict[str, Any] = {"is_local": True}
    if not (quorum.is_quorate or is_blind):
        own |= {
            "health": ClusterMemberHealth.UNHEALTHY,
            "problem": _explain_isolation(tagged, quorum),
        }
        own |= _wait_of_guests(tagged, nodes, quorum)
    resources: tuple[FailoverResource, ...] = ()
    defects: list[ClusterDefect] = []
    if quorum.is_quorate:
        defects += _link_defects(tagged.get("links", ()), nodes, quorum, own_id)
        defects += _replication_defects(tagged, local)
        if manager := _load(tagged, "manager_status"):
            resources = (_master_role(is_needed=bool(manager.get("service_status"))),)
            master = manager.get("master_node") if _age_s(tagged, manager) <= STALE_S else None
            members = [
                it.model_copy(update={"holds": (MASTER,)}) if it.name == master else it
                for it in members
            ]
            defects += _ha_defects(tagged, manager, local)
    members = [it.model_copy(update=own) if it.name == local else it for it in members]
    if "host" in settings:
        addresses = (settings["host"], *(line.split()[0] for line in tagged.get("device", ())))
        is_voting = bool(quorum.votes.get(0)) if quorum.is_quorate else None
        votes = len(nodes) - 1 if settings.get("algorithm") == "lms" else 1
        members.append(_device_member(addresses, int(settings.get("votes", votes)), is_voting))
    majority = 1 if settings.get("two_node") == "1" and len(members) == 2 else _majority(members)
    yield _cluster(members, int(quorum.fields.get("Quorum", majority))).model_copy(
        update={"resources": resources, "defects": tuple(defects)}
        | {"blindspots": (_NEEDS_ROOT,) if is_blind else ()}
    )


def _load(tagged: _Tagged, file: str) -> dict[str, Any]:
    return dict(json.loads("".join(tagged.get(file, ())) or "{}"))


def _age_s(tagged: _Tagged, status: Mapping[str, Any]) -> float:
    return float(tagged["now"][0]) - float(status.get("timestamp", 0))


def _explain_isolation(tagged: _Tagged, quorum: _CorosyncQuorum) -> str:
    if "daemon" not in tagged:
        return "has not rejoined the cluster: corosync is not running"
    if not quorum.votes:
        return "has not rejoined the cluster: corosync does not answer"
    count = f"it has {sum(quorum.votes.values())} of the {quorum.fields['Quorum']} votes it needs"
    # The local resource manager writes its status only while the node has quorum.
    had_quorum = _age_s(tagged, _load(tagged, "lrm_status")) < float(tagged["uptime"][0])
    return f"has lost quorum: {count}" if had_quorum else f"has not rejoined the cluster: {count}"


def _wait_of_guests(
    tagged: _Tagged, nodes: Mapping[int, _CorosyncNode], quorum: _CorosyncQuorum
) -> dict[str, Any]:
    """Return the fields of a node without quorum whose boot has yet to start the guests."""
    if not quorum.votes or not any("start" in job.split() for job in tagged.get("job", ())):
        return {}
    peers = [node.name for number, node in nodes.items() if number not in quorum.votes]
    return {
        "awaited_peers": (*peers, *([] if quorum.votes.get(0) else [DEVICE])),
        "force_quorum": str(force_quorum(sum(quorum.votes.values()))),
    }


def _health(is_working: bool | None) -> ClusterMemberHealth:
    if is_working is None:
        return ClusterMemberHealth.UNKNOWN
    return ClusterMemberHealth.HEALTHY if is_working else ClusterMemberHealth.UNHEALTHY


def _node_member(node: _CorosyncNode, is_online: bool | None) -> ClusterMember:
    return ClusterMember(
        name=node.name,
        addresses=tuple(node.links.values()),
        health=_health(is_online),
        problem="is offline" if is_online is False else "",
        fix=_NODE_FIX,
        votes=node.votes,
        units=("corosync.service",),
    )


def _device_member(addresses: Iterable[str], votes: int, is_voting: bool | None) -> ClusterMember:
    return ClusterMember(
        instance=DEVICE,
        noun="the",
        addresses=tuple(dict.fromkeys(filter(None, addresses))),
        health=_health(is_voting),
        problem="provides no vote" if is_voting is False else "",
        fix=_DEVICE_FIX,
        votes=votes,
        units=("corosync-qnetd.service",),
    )


def _majority(members: Iterable[ClusterMember]) -> int:
    return sum(member.votes for member in members) // 2 + 1


def _cluster(members: Iterable[ClusterMember], needed: int) -> Cluster:
    return Cluster(
        kind=NAME,
        title=TITLE,
        noun="node",
        members=tuple(members),
        needed=needed,
        needs_quorum=True,
        # Without quorum, /etc/pve is read-only, and the boot waits before it starts any guest.
        consequences=(
            *("units", "units/pve*", "*/of/pve*", "*/of/corosync*", "*/of/watchdog-mux*"),
            *("units/*.target", "units/systemd-update-utmp*", "guests/*"),
        ),
    )


def _link_defects(
    lines: Iterable[str], nodes: Mapping[int, _CorosyncNode], quorum: _CorosyncQuorum, own_id: int
) -> Iterator[ClusterDefect]:
    """Yield the links that are down, so that both of their ends blame the same node."""
    down: dict[int, list[int]] = {}
    peers, link = {number for number in quorum.votes if number in nodes} - {own_id}, 0
    for line in lines:
        if header := re.match(r"LINK ID (\d+)", line):
            link = int(header[1])
        elif (row := _DISCONNECTED.match(line)) and int(row[1]) in peers:
            down.setdefault(link, []).append(int(row[1]))
    for link, unreached in down.items():
        if len(nodes) == 2:
            ends = [[*nodes.values()]]
        elif len(unreached) == len(peers) > 1:
            ends = [[nodes[own_id]]]
        else:
            ends = [[nodes[number]] for number in unreached]
        for blamed in ends:
            names = [node.name for node in blamed]
            addresses = " and ".join(node.links.get(link, node.name) for node in blamed)
            yield ClusterDefect(
                key="/".join(("links", *names, str(link))),
                text=f"corosync link {link} of {' and '.join(names)} is disconnected",
                fix=f"check the cable, switch port and VLAN of {addresses}, then: "
                "corosync-cfgtool -s",
                machine=names[0] if len(names) == 1 else "",
            )


def _master_role(*, is_needed: bool) -> FailoverResource:
    return FailoverResource(
        name=MASTER,
        title="the role of the HA master",
        minimum=int(is_needed),
        takeover_s=TAKEOVER_S if is_needed else None,
        fix="on each node: systemctl status pve-ha-crm",
    )


def _ha_defects(tagged: _Tagged, manager: Mapping[str, Any], local: str) -> Iterator[ClusterDefect]:
    requests = manager.get("node_request", {})
    drained = [node for node, request in sorted(requests.items()) if request.get("maintenance")]
    for node in drained:
        yield ClusterDefect(
            key=f"maintenance/{node}",
            text=f"node {node} is still in HA maintenance mode",
            fix=end_ha_maintenance(node),
            machine=node,
            is_deliberate=True,
        )
    if not (services := manager.get("service_status")):
        return
    lrm, status = _load(tagged, "lrm_status"), manager.get("node_status", {}).get(local)
    fix = "journalctl -b -n 50 -u pve-ha-lrm"
    if lrm.get("state") == "lost_agent_lock":
        text = f"the HA resource manager of {local} has lost its lock, so the node may be fenced"
        yield ClusterDefect(key=f"lock/{local}", text=text, fix=fix, machine=local)
    elif _age_s(tagged, lrm) > STALE_S:
        text = f"the HA resource manager of {local} does not report its status"
        yield ClusterDefect(key=f"lrm/{local}", text=text, fix=fix, machine=local)
    elif status != "online" and local not in drained and not manager.get("disarm"):
        text = f"the HA master has not taken {local} back yet (its state is {status})"
        yield ClusterDefect(
            key=f"lrm/{local}", text=text, fix=fix, machine=local, is_recovering=True
        )
    awaits_guests = local not in drained and float(tagged["uptime"][0]) < FAILBACK_S
    for sid, service in sorted(services.items()) if not manager.get("disarm") else ():
        is_returning = awaits_guests and service.get("maintenance_node") == local
        yield from _guest_defects(sid, service, returns_to=local if is_returning else "")


def _guest_defects(
    sid: str, service: Mapping[str, Any], *, returns_to: str
) -> Iterator[ClusterDefect]:
    state, node, key = service.get("state"), str(service.get("node")), f"guests/{sid}"
    if state == "error":
        yield ClusterDefect(
            key=key,
            text=f"HA has given up on {sid}, which is in the error state on {node}",
            fix=clear_ha_error(sid).as_advice("repair the guest, then"),
        )
        return
    if state in _MOVING:
        text = f"HA is moving {sid} from {node} ({state})"
    elif state == "started" and not service.get("running"):
        text = f"HA is starting {sid} on {node}"
    elif state == "started" and returns_to not in ("", node):
        text = f"HA has not moved {sid} back to {returns_to} yet"
    else:
        return
    yield ClusterDefect(key=key, text=text, fix="ha-manager status", is_recovering=True)


def _replication_defects(tagged: _Tagged, local: str) -> Iterator[ClusterDefect]:
    """Yield the enabled jobs of this node's guests whose last attempt failed."""
    states = _load(tagged, "pve-replication-state.json")
    config = "\n".join(tagged.get("replication.cfg", ()))
    for job, vmid, body in re.findall(r"(?m)^local: *((\d+)-\d+)((?:\n[ \t].*)*)", config):
        options = {words[0]: words[-1] for words in map(str.split, body.splitlines()) if words}
        target = options.get("target")
        failures = int(states.get(vmid, {}).get(f"local/{target}", {}).get("fail_count", 0))
        if failures and options.get("disable", "0") == "0":
            yield ClusterDefect(
                key=f"replication/{job}",
                text=f"replication job {job} from {local} to {target} has failed since its last "
                "sync",
                fix=retry_failed_replication(job),
                machine=local,
                is_recovering=failures <= RETRIED_SOON,
            )


def cluster_from_api(
    status: ProxmoxClusterFacts, votes: ClusterVotes | None, declared: Iterable[str] = ()
) -> Cluster:
    """Return the cluster according to the API, and to corosync's totals if they are known.

    Without ``votes``, each online or ``declared`` node counts once. Votes that no node explains
    are a QDevice's.
    """
    online = status.online.value or ()
    weights = votes.nodes if votes else dict.fromkeys((*declared, *online), 1)
    members = [
        _node_member(_CorosyncNode(name, count, {}), name in online)
        for name, count in weights.items()
    ]
    device, total = votes.device if votes else None, status.votes.value
    spare = (total or 0) - sum(weights.get(name, 0) for name in online)
    if spare > 0:
        members.append(_device_member([device.host if device else ""], spare, is_voting=True))
    elif device is not None:
        # lms gives the device one vote fewer than there are nodes (corosync-qdevice(8)).
        count = len(weights) - 1 if "LMS" in device.algorithm else 1
        is_voting = total is None and device.state in VOTING_QDEVICE_STATES
        members.append(_device_member([device.host], count, is_voting))
    cluster = _cluster(members, status.quorum.value or _majority(members))
    return cluster.model_copy(update={"is_estimate": True})


def proxmox_cluster_of_node(clusters: Iterable[Cluster], node: str) -> Cluster | None:
    """Return a node's cluster as its members report it, if that decides whether it may stop."""
    for cluster in clusters:
        if cluster.kind != NAME or cluster.is_estimate or node not in cluster.hosts:
            continue
        is_out = any(it.host == node and it.is_impaired for it in cluster.members)
        if is_out or all(
            member.health is not ClusterMemberHealth.UNKNOWN for member in cluster.members
        ):
            return cluster
    return None


def _from_facts(inventory: Inventory, facts: SiteFacts) -> Iterator[Cluster]:
    status = facts.proxmox_cluster
    if status and status.online.known and status.quorate.value:
        cluster = cluster_from_api(status, None, proxmox_cluster_members(inventory))
        if sum(not member.instance for member in cluster.members) > 1:
            yield cluster


KIND = ClusterKind(
    NAME,
    TITLE,
    detect="[ -e /etc/corosync/corosync.conf ] && command -v pvecm >/dev/null",
    sections=(shell_section("proxmox_cluster", 20, ShellScriptFile(__file__)("proxmox_cluster")),),
    parse=_parse,
    from_facts=_from_facts,
    # Only the HA master and a resource manager with guests hold the watchdog.
    varying_items=("behaviour/pve-ha-[cl]rm.service/connections/*",),
    guard=GUARD,
)
