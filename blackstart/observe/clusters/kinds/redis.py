"""The replication of Redis and Valkey, and the quorum of their Sentinels.

Formats: the commands INFO, SENTINEL MASTER and SENTINEL SENTINELS.

The reads of a host's servers share one timeout, so a few that hang can leave the rest unproven.
"""

import re
import shlex
from collections.abc import Iterator, Mapping

from blackstart.drivers.sections import ShellScriptFile
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterDefect,
    ClusterMember,
    ClusterMemberHealth,
    ClusterVisibilityGap,
)
from blackstart.observe.clusters.kind import ClusterKind, Lines, unjudged_cluster
from blackstart.observe.clusters.owners import ServerScriptOutput
from blackstart.observe.clusters.replication import (
    FAILOVER,
    ReplicationMember,
    instance_at,
    peer,
    replication_section,
    split_servers,
)
from blackstart.observe.clusters.software import SENTINEL
lazy from blackstart.observe.clusters.colocated import link_servers

NAME = "redis"
ENGINE = "Redis"
PASSWORD_FILE = "/etc/blackstart/redis-password"  # noqa: S105 - a path
_PORT, _SENTINEL_PORT = "6379", "26379"
_MAX_SILENCE_S = 20
"""A replica acknowledges every second, but stays listed for a minute after its host has died."""
_REASONS = (
    "Connection refused|No route to host|Timeout connecting|Unable to AUTH|NOAUTH|protected mode"
    "|handle RDB format version [0-9]+|No space left on device"
)
_KEYSPACE = re.compile(r"keys=(\d+),expires=(\d+)")
_SH = ShellScriptFile(__file__)
_LOCKED = ClusterVisibilityGap(
    text="the status of Redis needs a password",
    fix=f"write it to {PASSWORD_FILE} on the server's machine or in its container, with mode 600",
)
_UNREACHABLE = ClusterVisibilityGap(
    text="Redis does not answer on a TCP port without TLS",
    fix="let it listen on a `port` of the loopback address, and install bash",
)
_SHARDED = ClusterVisibilityGap(
    text="its slots and failover are not judged", fix="check `CLUSTER INFO` before you begin"
)


def _peer(address: str, port: str, health: ClusterMemberHealth, problem: str = "") -> ClusterMember:
    return peer(address, health, problem, instance_at(port, _PORT))


def _parse_replica(text: str) -> Iterator[ClusterMember]:
    fields = dict(field.partition("=")[::2] for field in text.split(","))
    address, port = fields["ip"], fields["port"]
    if port == "0":  # a client that listens nowhere, such as `redis-cli --rdb`
        return
    if fields["state"] != "online":
        yield _peer(address, port, ClusterMemberHealth.RECOVERING, "is receiving a full copy")
    elif int(fields["lag"]) > _MAX_SILENCE_S:
        yield _peer(
            address, port, ClusterMemberHealth.UNHEALTHY, "has stopped answering its primary"
        )
    else:
        yield _peer(address, port, ClusterMemberHealth.HEALTHY)


def _report_unlinked(server: ReplicationMember, source: str) -> None:
    problem = (f"is not connected to its primary {source}", server.output.last("reason"))
    server.report(ClusterMemberHealth.UNHEALTHY, ": ".join(filter(None, problem)))


def _read_replica(server: ReplicationMember, info: Mapping[str, str]) -> None:
    source = info["master_host"]
    is_linked = info["master_link_status"] == "up"
    health = ClusterMemberHealth.HEALTHY if is_linked else ClusterMemberHealth.UNKNOWN
    server.sources = [_peer(source, info["master_port"], health)]
    if info["master_sync_in_progress"] == "1":
        size = int(info.get("master_sync_read_bytes", 0)) / (1 << 20)
        server.report(
            ClusterMemberHealth.RECOVERING,
            f"is receiving a full copy, and has {size:.1f} MiB of it",
        )
    elif not is_linked and info.get("loading") != "1":
        _report_unlinked(server, source)


def _keeps_keys(output: ServerScriptOutput) -> bool:
    return output.last("eviction").startswith(("noeviction", "volatile"))


def _count_keys(output: ServerScriptOutput, info: Mapping[str, str]) -> int | None:
    """Return the number of keys that do not expire, or ``None`` for a cache that evicts any key."""
    if not _keeps_keys(output):
        return None
    counts = (_KEYSPACE.match(text) for key, text in info.items() if key.startswith("db"))
    return sum(int(count[1]) - int(count[2]) for count in counts if count)


def _report_unsaved(server: ReplicationMember, detail: str) -> None:
    """Record the hazard. Sentinels do not remove it: a primary can restart before they notice."""
    persist = "save that setting in its configuration file"
    if "container" in server.output:
        persist = "keep its data directory in a volume, and add `--appendonly yes` to its command"
    server.details |= {
        "hazard": "is a primary that saves nothing, so it would restart empty and erase the "
        f"keys of its replicas ({detail})",
        "hazard_fix": f"turn `appendonly` on in the running server, and then {persist}",
    }


def _read_data(server: ReplicationMember, info: Mapping[str, str]) -> None:
    server.details["entries"] = keys = _count_keys(server.output, info)
    saves_nothing = "unsaved" in server.output and info.get("aof_enabled") == "0"
    if keys and (saves_nothing or "starts-empty" in server.output) and server.is_primary:
        server.is_followed = bool(server.replicas)
        _report_unsaved(server, f"{keys} now")


def _read_status(server: ReplicationMember, info: Mapping[str, str]) -> None:
    for key, text in info.items():
        if key.removeprefix("slave").isdigit():
            server.replicas += _parse_replica(text)
    server.health, server.is_primary = ClusterMemberHealth.HEALTHY, info["role"] == "master"
    if server.is_primary:
        server.needed = 1 + int(server.output.last("needed") or 0)
        server.is_read_only = int(info.get("min_slaves_good_slaves", 0)) < server.needed - 1
    else:
        _read_replica(server, info)
    if info.get("loading") == "1":
        done = info.get("loading_loaded_perc", "0").removesuffix("%")
        server.report(ClusterMemberHealth.RECOVERING, f"has loaded {done}% of its data")


def _blindspot(output: ServerScriptOutput) -> ClusterVisibilityGap:
    return _LOCKED if output.last("reply") in ("-NOAUTH", "-WRONGPASS", "-NOPERM") else _UNREACHABLE


def _read_server(output: ServerScriptOutput) -> ReplicationMember:
    instance = instance_at(output.last("port"), _PORT)
    server = ReplicationMember(output, ENGINE, instance=instance, default_port=_PORT)
    info = dict(reply.partition(":")[::2] for reply in output.all("reply"))
    if "role" in info:
        _read_status(server, info)
        if info.get("loading") != "1":
            _read_data(server, info)
        return server
    match output.last("replicaof").replace('"', "").split():
        case [address, port, *_] if port.isdigit():
            server.sources = [_peer(address, port, ClusterMemberHealth.UNKNOWN)]
    if output.is_running:
        server.blindspot, server.is_primary = _blindspot(output), "primary" in output
        if "unsaved" in output and _keeps_keys(output) and not server.sources:
            _report_unsaved(server, "according to its configuration")
        if server.sources and "unlinked" in output:
            _report_unlinked(server, server.sources[0].machine)
    else:
        server.report(ClusterMemberHealth.UNHEALTHY, "is not running")
    return server


def _read_sentinel(output: ServerScriptOutput) -> ReplicationMember:
    """Return a Sentinel of one primary. A failover needs their quorum, and their majority."""
    columns = (output.all(f"sentinel-{key}") for key in ("ip", "port", "flags"))
    primary, *others = zip(*columns, strict=True)
    server = ReplicationMember(
        output,
        SENTINEL,
        name=output.last("group"),
        instance=instance_at(output.last("port"), _SENTINEL_PORT),
        default_port=_SENTINEL_PORT,
        health=ClusterMemberHealth.HEALTHY,
        needed=max(int(output.last("sentinel-quorum")), (len(others) + 1) // 2 + 1),
    )
    is_cut_off = bool(others) and all("s_down" in flags for *_, flags in (primary, *others))
    if is_cut_off:
        server.report(
            ClusterMemberHealth.UNHEALTHY, "reaches neither the primary nor another Sentinel"
        )
    if "failover_in_progress" in primary[-1]:
        text = f"Sentinel is promoting a replica of {server.name}"
        server.defects.append(ClusterDefect(key=FAILOVER, text=text, is_recovering=True))
    for address, port, flags in others:
        health, problem = ClusterMemberHealth.HEALTHY, ""
        if is_cut_off:
            health = ClusterMemberHealth.UNKNOWN
        elif "s_down" in flags or "disconnected" in flags:
            health, problem = ClusterMemberHealth.UNHEALTHY, "does not answer"
        server.sources.append(peer(address, health, problem, instance_at(port, _SENTINEL_PORT)))
    return server


def _sentinel_group(server: ReplicationMember) -> Cluster:
    return Cluster(
        kind=NAME,
        name=f"sentinel/{server.name}",
        title=f"the Sentinel group {server.name}",
        noun="Sentinel on",
        members=(server.member, *server.sources),
        needed=server.needed,
        defects=tuple(server.defects),
        is_dormant=not server.sources,
        failover_managers=(SENTINEL,),
    )


def _parse(sections: Mapping[str, Lines]) -> Iterator[Cluster]:
    sentinels, servers = [], []
    for output in split_servers(sections[NAME]):
        if "group" in output:
            sentinels.append(_read_sentinel(output))
        elif "sentinel" not in output:
            servers.append(_read_server(output))
        elif "unanswered" in output:
            gap = unjudged_cluster(NAME, "sentinel", SENTINEL, _blindspot(output), output.services)
            yield gap.model_copy(update={"failover_managers": (SENTINEL,)})
        if "sharded" in output:
            yield unjudged_cluster(NAME, "cluster", "Redis Cluster", _SHARDED, output.services)
    link_servers([*sentinels, *servers])
    yield from map(_sentinel_group, sentinels)
    yield from (server.as_cluster(NAME) for server in servers)


_SCRIPT = _SH(
    "status",
    CLIENT=shlex.quote(_SH("client")),
    REASONS=shlex.quote(_REASONS),
    PASSWORD_FILE=PASSWORD_FILE,
)
KIND = ClusterKind(
    NAME,
    ENGINE,
    detect="runs redis-server valkey-server redis-sentinel valkey-sentinel || "
    "[ -e /etc/redis/redis.conf ] || [ -e /etc/valkey/valkey.conf ] || [ -e /etc/redis.conf ]",
    sections=(replication_section(NAME, _SCRIPT),),
    parse=_parse,
    ports=(6379, 26379),
    failover_managers=(SENTINEL, "Pacemaker"),
)
