"""The links of bonded NICs, from ip-address(8).

A NIC's name can change at a boot, and so can its MAC address. A bond's links are interchangeable,
so they are numbered instead, with the healthy ones first.
"""

import json
from collections.abc import Iterator, Mapping
from shlex import quote
from typing import Any

from blackstart.drivers.sections import shell_section
from blackstart.model.snapshots.cluster import Cluster, ClusterMember, ClusterMemberHealth
from blackstart.observe.clusters.kind import ClusterKind, Lines

NAME = "bond"
INTERFACES = shell_section(
    "addresses",
    30,
    "ip -j -d address 2>/dev/null || ip -o address 2>/dev/null || "  # BusyBox prints no JSON
    "echo 'unavailable the host has no ip(8)'\n",
    source="ip address",
)
"""A host's state has this section anyway, for its addresses."""
_Link = Mapping[str, Any]


def _parse(sections: Mapping[str, Lines]) -> Iterator[Cluster]:
    text = "\n".join(sections[INTERFACES.name])
    links: list[_Link] = json.loads(text) if text.startswith("[") else []
    for bond in links:
        if bond.get("linkinfo", {}).get("info_kind") != NAME:
            continue
        name = bond["ifname"]
        ports = [(*_status(port, bond), port) for port in links if port.get("master") == name]
        ports.sort(
            key=lambda entry: (
                entry[0] is not ClusterMemberHealth.HEALTHY,
                [*ClusterMemberHealth].index(entry[0]),
            )
        )
        members = (
            ClusterMember(
                instance=f"link {number}",
                health=health,
                is_unconfirmed=health is ClusterMemberHealth.UNKNOWN,
                problem=problem and f"({port['ifname']}) of {name} {problem}",
                fix=f"cat {quote(f'/proc/net/bonding/{name}')}" if problem else "ip -br link",
            )
            for number, (health, problem, port) in enumerate(ports, 1)
        )
        yield Cluster(
            kind=NAME,
            name=name,
            id=name,
            title=f"the bond {name}",
            noun="network",
            members=tuple(members),
            is_within_host=True,
        )


def _status(port: _Link, bond: _Link) -> tuple[ClusterMemberHealth, str]:
    details = port.get("linkinfo", {}).get("info_slave_data", {})
    monitor = details.get("mii_status", "UP")
    if monitor == "GOING_BACK":
        return ClusterMemberHealth.RECOVERING, "is waiting for the bond's updelay"
    # A bond without link monitoring reports every port as up.
    if monitor != "UP" or port.get("operstate", "UP") not in ("UP", "UNKNOWN"):
        return ClusterMemberHealth.UNHEALTHY, "is down"
    active = bond["linkinfo"].get("info_data", {}).get("ad_info", {}).get("aggregator")
    if active is not None and details.get("ad_aggregator_id", active) != active:
        return ClusterMemberHealth.UNHEALTHY, "is not in the active LACP aggregator"
    if "mii_status" not in details and port.get("operstate") != "UP":
        return ClusterMemberHealth.UNKNOWN, "reports no link state"
    return ClusterMemberHealth.HEALTHY, ""


KIND = ClusterKind(NAME, "the bonds", sections=(INTERFACES,), parse=_parse)
