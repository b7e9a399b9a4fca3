"""Detect the cluster software that no kind judges, so that it is listed as a gap."""

from collections.abc import Collection, Iterable, Mapping

from blackstart.model.snapshots.cluster import MachineClusterReport
lazy from blackstart.linux.cgroups import GUEST, locate

SENTINEL = "Sentinel"
"""It is detected too, although it is judged, because it promotes the standbys on other hosts."""
PROGRAMS = {
    "cockroach": "CockroachDB",
    "consul": "Consul",
    "ctdbd": "CTDB",
    "glusterfsd": "GlusterFS",
    "kube-vip": "kube-vip",
    "maxscale": "MaxScale",
    "mfsmaster": "MooseFS",
    "ndbd": "MySQL NDB Cluster",
    "ndbmtd": "MySQL NDB Cluster",
    "nomad": "Nomad",
    "orchestrator": "orchestrator",
    "pacemakerd": "Pacemaker",
    "patroni": "Patroni",
    "pg_autoctl": "pg_auto_failover",
    "pgpool": "Pgpool-II",
    "redis-sentinel": SENTINEL,
    "replication-man": "replication-manager",
    "repmgrd": "repmgr",
    "stolon-keeper": "Stolon",
    "ucarp": "UCARP",
    "valkey-sentinel": SENTINEL,
}
"""The software by the name of its process, of which Linux keeps 15 characters."""


def parse_software(lines: Iterable[str]) -> tuple[str, ...]:
    """Return the software in the output of the detection, except that of container guests."""
    found = set()
    for line in lines:
        match line.split():
            case ["process", program, *cgroup] if program in PROGRAMS:
                if locate("".join(cgroup)).manager != GUEST:
                    found.add(PROGRAMS[program])
            case ["software", *words]:
                found.add(" ".join(words))
    return tuple(sorted(found))


def unjudged_software(view: MachineClusterReport) -> list[str]:
    """Return the cluster software of a machine whose status blackstart does not read."""
    return [name for name in view.software if name != SENTINEL]


def describe_unjudged(
    views: Mapping[str, MachineClusterReport], machines: Collection[str]
) -> list[str]:
    """Return a sentence for each such software on these machines."""
    return [
        f"{machine} runs {name}, whose redundancy is not judged"
        for machine, view in views.items()
        if machine in machines
        for name in unjudged_software(view)
    ]
