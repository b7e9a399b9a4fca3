"""Builders of small clusters, and of the hosts a, b and c that report on them."""

import re
from dataclasses import replace
from functools import cache

import yaml

from blackstart.drivers import sections
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterMember,
    ClusterMemberHealth,
    FailoverResource,
    MachineClusterReport,
)
from blackstart.observe.clusters.kinds import all_kinds
from blackstart.observe.clusters.merge import merge
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.paths import ROOT

ADDRESSES = {"a": "192.0.2.10", "b": "192.0.2.11", "c": "192.0.2.12"}
FLOATING = "192.0.2.53"
SITE = {
    "site": "home",
    "domain": "home.test",
    "nodes": {name: {"address": address, "role": "host"} for name, address in ADDRESSES.items()},
}
INVENTORY = Inventory.model_validate(SITE)
LEADER = FailoverResource(name="leader", title="the leader's role")
CONFIG = f"""\
vrrp_instance dns {{
    virtual_router_id 53
    advert_int 2
    virtual_ipaddress {{
        {FLOATING}/24 dev eth0
    }}
}}"""


def member(host, health=ClusterMemberHealth.HEALTHY, **fields):
    problem = {
        ClusterMemberHealth.UNHEALTHY: "is down",
        ClusterMemberHealth.RECOVERING: "is 7 s behind",
    }.get(health, "")
    return ClusterMember(host=host, health=health, problem=problem, **fields)


def cluster(*members, **fields):
    """Return a cluster that needs a majority; a name stands for a healthy member."""
    members = tuple(member(each) if isinstance(each, str) else each for each in members)
    usual = {"kind": "etcd", "id": "1", "title": "etcd", "noun": "etcd member"}
    return Cluster(members=members, **usual | {"needed": len(members) // 2 + 1} | fields)


def keepalived(
    state="BACKUP", *, holds=None, config=CONFIG, daemon=("running",), running=(), log=()
):
    """Return the view of a host that runs keepalived. A master has the address by default."""
    holds = state == "MASTER" if holds is None else holds
    lines = (
        *(f"daemon {word}" for word in daemon),
        *(f"config {line}" for line in config.splitlines()),
        "hostname a",
        *([f"address {FLOATING}"] if holds else []),
        *([f"log (dns) Entering {state} STATE"] if state else []),
        *(f"log {line}" for line in log),
        *(f"running {unit}" for unit in running),
    )
    return MachineClusterReport(clusters=tuple(all_kinds()["address"].parse({"keepalived": lines})))


@cache
def recorded(kind):
    return yaml.safe_load(
        (ROOT / "tests/unit/observe/clusters/recorded" / f"{kind}.yaml").read_text()
    )


def view(kind, output):
    return MachineClusterReport(
        clusters=tuple(all_kinds()[kind].parse({kind: tuple(output.splitlines())}))
    )


def owned_by(outputs, lines):
    """Add the lines that identify a service to the first server of each host."""
    start = "server running\n"
    return {host: text.replace(start, f"{start}{lines}\n", 1) for host, text in outputs.items()}


def redis_with(case, **added):
    """Return the recorded output of a case's hosts, with further lines."""
    return {host: f"{recorded('redis')[case][host]}\n{lines}" for host, lines in added.items()}


def redis_data(keys, expires=0, eviction="noeviction", *, saves=True):
    return (
        f"reply aof_enabled:0\nreply db0:keys={keys},expires={expires},avg_ttl=0\n"
        f"eviction {eviction}\n{'' if saves else 'unsaved'}"
    )


def run_section(section, top, files, **programs):
    """Run a section on a host that has these files and programs."""
    for name, text in {"proc/sys/kernel/hostname": "a\n", **files}.items():
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text(text)
    for name, text in programs.items():
        tool(top, name, text)
    line = re.sub(r"(?<!\w)/(etc|proc|var|run)/", rf"{top}/\1/", section.line)
    return sections.run_section(LocalRunner(top), "a", replace(section, line=line), timeout_s=60)


def read_view(kind, top, files, **programs):
    (section,) = all_kinds()[kind].sections
    lines = run_section(section, top, files, **programs)
    return MachineClusterReport(clusters=tuple(all_kinds()[kind].parse({section.name: lines})))


def only_cluster(known=(), inventory=INVENTORY, **views):
    (merged,) = merge(inventory, views, known)
    return merged
