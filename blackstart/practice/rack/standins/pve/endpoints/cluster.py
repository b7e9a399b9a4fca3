"""``/cluster`` and ``/nodes``: the whole cluster as this node sees it.

Resources are the last values of each node, however old: right after a stop a guest is still shown
as running, and the guests of a dead node keep their last state until it expires; then they are
``unknown`` and nameless.
"""

from __future__ import annotations

import socket
from pathlib import Path
from typing import Any

from ..accounts import AuthenticatedToken
from ..guestviews import cluster_resource_entry
from ..node import FakeProxmoxNode
from ..propertystring import parse
from ..replication.corosync import read_configuration
from ..routing import PveApiRequest, PveRoute
from .nodes import fingerprint

_LIVE_FIGURES = ("cpu", "mem", "disk", "uptime")
_STRUCTURED = ("ha", "migration", "replication", "crs", "next-id", "tag-style", "u2f", "webauthn")
_SHOWN = (
    "Algorithm",
    "Echo reply",
    "Last poll call",
    "Model",
    "QNetd host",
    "State",
    "Tie-breaker",
)
"""The fields of the quorum device's report that Proxmox VE shows."""
_ANSWER_TIMEOUT_S = 15.0
Entry = dict[str, Any]


def _cluster_status(call: PveApiRequest) -> list[Entry]:
    membership = call.node.membership()
    entries: list[Entry] = []
    if membership.cluster is not None:
        entries.append(
            {
                "id": "cluster",
                "type": "cluster",
                "name": membership.cluster.name,
                "version": membership.cluster.version,
                "nodes": len(membership.members),
                "quorate": int(membership.cluster.quorate),
            }
        )
    for name in membership.names():
        member = membership.members.get(name)
        entries.append(
            {
                "id": f"node/{name}",
                "type": "node",
                "name": name,
                "nodeid": member.node_id if member else 0,
                "ip": membership.address(name),
                "online": int(membership.online(name)),
                "local": int(name == call.node.name),
                "level": "",
            }
        )
    return entries


def _list_cluster_tasks(call: PveApiRequest) -> list[Entry]:
    shown = []
    for name in call.node.membership().names():
        audits = call.identity.has_any_privilege(f"/nodes/{name}", "Sys.Audit")
        for task in call.node.broadcast.published_value(name, "tasks") or []:
            if audits or call.identity.subject == _user_with_token(task):
                shown.append(task)
    return sorted(shown, key=lambda task: int(task["starttime"]), reverse=True)


def _user_with_token(task: Entry) -> str:
    token = task.get("tokenid")
    return f"{task['user']}!{token}" if token else str(task["user"])


def _ha_status(call: PveApiRequest) -> list[Entry]:
    quorate = call.node.membership().quorate
    name = call.node.name
    return [
        {
            "id": "quorum",
            "type": "quorum",
            "node": name,
            "quorate": int(quorate),
            "status": "OK" if quorate else f"No quorum on node '{name}'!",
        },
        {
            "id": "fencing",
            "type": "fencing",
            "node": name,
            "armed-state": "standby",
            "status": "standby (CRM watchdog standby)",
        },
    ]


def _list_nodes(call: PveApiRequest) -> list[Entry]:
    """List the nodes, with figures only for those that are online and that the caller may audit."""
    entries = []
    for name in call.node.membership().names():
        entry = _node_entry(call.node, call.identity, name)
        certificate = call.node.layout.certificate(name)
        if certificate.exists():
            entry["ssl_fingerprint"] = fingerprint(certificate.read_text())
        entries.append(entry)
    return entries


def _list_resources(call: PveApiRequest) -> list[Entry]:
    """List the cluster's resources, or those of one kind (vm, storage, node, sdn)."""
    node, identity, kind = call.node, call.identity, call.values.get("type", "")
    entries: list[Entry] = []
    if kind in ("", "vm"):
        entries += _guest_entries(node, identity)
    for name in node.membership().names():
        if kind in ("", "node"):
            entries.append(_node_entry(node, identity, name) | {"cgroup-mode": 2})
        if kind in ("", "storage"):
            entries += _store_entries(node, identity, name)
        if kind in ("", "sdn") and identity.has_any_privilege(
            "/sdn/zones/localnetwork", "SDN.Audit"
        ):
            entries.append(_network_entry(name))
    return entries


def _published_figures(node: FakeProxmoxNode, name: str) -> Entry:
    stats: Entry = node.broadcast.published_value(name, "stats") or {}
    return stats


def _node_entry(node: FakeProxmoxNode, identity: AuthenticatedToken, name: str) -> Entry:
    online = node.membership().online(name)
    figures: Entry = _published_figures(node, name).get("node", {})
    entry: Entry = {"id": f"node/{name}", "type": "node", "node": name, "level": ""}
    if not identity.has_any_privilege(f"/nodes/{name}", "Sys.Audit"):
        return entry | {"status": "online" if online else "offline"}
    if not online:
        lasting = {k: v for k, v in figures.items() if k not in _LIVE_FIGURES}
        return entry | lasting | {"status": "offline"}
    return entry | figures | {"status": "online" if figures else "unknown"}


def _guest_entries(node: FakeProxmoxNode, identity: AuthenticatedToken) -> list[Entry]:
    entries = []
    for name in node.guests.nodes():
        figures = _published_figures(node, name).get("guests", {})
        for guest in node.guests.of_node(name):
            if identity.has_any_privilege(f"/vms/{guest.vmid}", "VM.Audit"):
                entries.append(cluster_resource_entry(guest, figures.get(str(guest.vmid))))
    return entries


def _store_entries(node: FakeProxmoxNode, identity: AuthenticatedToken, name: str) -> list[Entry]:
    figures = _published_figures(node, name).get("stores", {})
    entries = []
    for section in node.storage.declared_for(name):
        if section.get_boolean("disable") or not identity.has_any_privilege(
            f"/storage/{section.name}", "Datastore.Audit", "Datastore.AllocateSpace"
        ):
            continue
        usage = figures.get(section.name)
        entries.append(
            {
                "id": f"storage/{name}/{section.name}",
                "type": "storage",
                "node": name,
                "storage": section.name,
                "plugintype": section.kind,
                "content": ",".join(section.get_list("content")),
                "shared": int(section.get_boolean("shared")),
                "status": "available" if usage else "unknown",
            }
            | (usage or {})
        )
    return entries


def _network_entry(name: str) -> Entry:
    return {
        "id": f"network/{name}/zone/localnetwork",
        "type": "network",
        "network-type": "zone",
        "network": "localnetwork",
        "node": name,
        "status": "ok",
    }


def _voting_nodes(call: PveApiRequest) -> list[dict[str, str]]:
    """Return the node list of ``corosync.conf``, all as text; empty for a standalone node."""
    configuration = read_configuration(call.node.layout.etc_pve / "corosync.conf")
    return [
        {
            "node": node.name,
            "name": node.name,
            "nodeid": str(node.node_id),
            "quorum_votes": str(node.votes),
            "ring0_addr": node.address,
        }
        for node in (configuration.nodes if configuration else ())
    ]


def _quorum_device(call: PveApiRequest) -> dict[str, str]:
    return quorum_device(call.node.layout.qdevice)


def quorum_device(path: Path) -> dict[str, str]:
    """Return the status that corosync's quorum device daemon reports; empty if there is none."""
    if not path.is_socket():
        return {}
    with socket.socket(socket.AF_UNIX) as daemon:
        daemon.settimeout(_ANSWER_TIMEOUT_S)
        daemon.connect(str(path))
        daemon.sendall(b"status verbose\n")
        report = b"".join(iter(lambda: daemon.recv(4096), b"")).decode(errors="replace")
    pairs = (line.partition(":") for line in report.splitlines() if not line[:1].isspace())
    return {key: value.strip() for key, colon, value in pairs if colon and key in _SHOWN}


def _datacenter_options(call: PveApiRequest) -> Entry:
    """Return ``datacenter.cfg``, with some settings split into fields (datacenter.cfg(5))."""
    file = call.node.layout.etc_pve / "datacenter.cfg"
    found: Entry = {}
    for line in file.read_text().splitlines() if file.exists() else ():
        key, colon, value = line.partition(":")
        if colon and not line.startswith("#"):
            value = value.strip()
            found[key.strip()] = parse(value, "type") if key.strip() in _STRUCTURED else value
    return found


def _empty_list(_call: PveApiRequest) -> list[Entry]:
    return []  # the rack replicates no guest, maps no device, and high availability manages none


_AUDIT = ("/", "Sys.Audit")
ENDPOINTS = (
    PveRoute("GET", "/nodes", _list_nodes),
    PveRoute("GET", "/cluster/status", _cluster_status, needs=_AUDIT),
    PveRoute("GET", "/cluster/resources", _list_resources, ("type",)),
    PveRoute("GET", "/cluster/tasks", _list_cluster_tasks),
    PveRoute("GET", "/cluster/ha/resources", _empty_list, needs=_AUDIT),
    PveRoute("GET", "/cluster/ha/status/current", _ha_status, needs=_AUDIT),
    PveRoute("GET", "/cluster/options", _datacenter_options, needs=_AUDIT),
    PveRoute("GET", "/cluster/config/nodes", _voting_nodes, needs=_AUDIT),
    PveRoute("GET", "/cluster/config/qdevice", _quorum_device, needs=_AUDIT),
    PveRoute("GET", "/cluster/replication", _empty_list),
    *(
        PveRoute("GET", f"/cluster/mapping/{kind}", _empty_list, ("check-node",))
        for kind in ("pci", "usb", "dir")
    ),
)
