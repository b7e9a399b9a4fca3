"""The replication of MariaDB and MySQL: replicas, two primaries that follow each other, and Galera.

Formats: SHOW REPLICA STATUS, SHOW REPLICAS, and Galera's status variables. MySQL needs 8.0.22.
"""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from blackstart.drivers.sections import ShellScriptFile
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterDefect,
    ClusterMember,
    ClusterMemberHealth,
    ClusterVisibilityGap,
    FailoverResource,
)
from blackstart.observe.clusters.kind import ClusterKind, Lines
from blackstart.observe.clusters.owners import ServerScriptOutput
from blackstart.observe.clusters.replication import (
    MAX_LAG_S,
    ReplicationMember,
    instance_at,
    peer,
    replication_section,
    split_servers,
)
lazy from blackstart.observe.clusters.colocated import link_servers

NAME = "mysql"
OPTION_FILE = "/etc/blackstart/mysql.cnf"
_PORT = "3306"
_SH = ShellScriptFile(__file__)
_COMMON = (
    "show global variables where variable_name in ('port', 'read_only', 'wsrep_on', "
    "'wsrep_cluster_address'); show global status where variable_name in ('wsrep_cluster_size', "
    "'wsrep_cluster_status', 'wsrep_incoming_addresses', 'wsrep_local_index', "
    "'wsrep_local_state_comment', 'wsrep_local_recv_queue')"
)
_MARIADB = f"{_COMMON}; show all slaves status; show slave hosts"
_MYSQL = (
    f"{_COMMON}; show replica status; show replicas; "  # noqa: S608 - constants
    "select host Dump_Host from information_schema.processlist where command like 'Binlog Dump%'"
)
_FIELDS = (
    "Variable_name|Value|Server_[iI]d|Host|Port|Dump_Host|(Master|Source)_(Host|Port|Server_Id)"
    "|(Slave|Replica)_(IO|SQL)_Running|Last_(IO|SQL)_Errno|Seconds_Behind_(Master|Source)"
    "|SQL_Delay|Connect_Retry"
)
_ERRORS = {
    "1032": "a row is missing",
    "1045": "access denied",
    "1062": "a duplicate key",
    "1130": "this host is not allowed",
    "1146": "a table is missing",
    "1236": "the source cannot send the binary log",
    "2003": "the source cannot be reached",
    "2005": "the source's name is unknown",
    "2013": "the connection was lost",
    "13114": "the source cannot send the binary log",
}
_LOCKED = ClusterVisibilityGap(
    text="the status of MariaDB or MySQL needs a password",
    fix=f"write a [client] section with `user` and `password` to {OPTION_FILE} on the server's "
    "machine or in its container, with mode 600",
)
_ANY_NUMBER = 99
_COMPONENT = "component"
_Row = dict[str, str]


@dataclass(frozen=True, slots=True)
class _MysqlReplicationStatus:
    """The results of the statements, with MySQL's names for the columns."""

    variables: Mapping[str, str]
    channels: Sequence[_Row]
    replicas: Sequence[_Row]
    dump_hosts: Sequence[str]

    @property
    def is_mutual(self) -> bool:
        """Whether the server replicates from one of its own replicas."""
        sources = {channel["source_server_id"] for channel in self.channels}
        return any(replica["server_id"] in sources for replica in self.replicas)


def _parse_status(output: ServerScriptOutput) -> _MysqlReplicationStatus:
    rows: dict[str, list[_Row]] = {"variable_name": [], "source_host": [], "server_id": []}
    rows["dump_host"] = []
    row: _Row = {}
    for line in output.all("field"):
        key, _, value = line.partition(" ")
        key = key.lower().replace("master", "source").replace("slave", "replica")
        if key in rows:
            rows[key].append(row := {})
        row[key] = value
    return _MysqlReplicationStatus(
        variables={row["variable_name"]: row["value"] for row in rows["variable_name"]},
        channels=rows["source_host"],
        replicas=rows["server_id"],
        dump_hosts=[_strip_port(row["dump_host"]) for row in rows["dump_host"]],
    )


def _strip_port(endpoint: str) -> str:
    host, _, port = endpoint.rpartition(":")
    return (host if port.isdigit() else endpoint).strip("[]")


def _peer(address: str, port: str, health: ClusterMemberHealth) -> ClusterMember:
    return peer(address, health, instance=instance_at(port, _PORT))


def _describe_error(number: str) -> str:
    if number == "0":
        return ""
    return f": error {number}, {_ERRORS[number]}" if number in _ERRORS else f": error {number}"


def _read_channel(server: ReplicationMember, channel: _Row) -> None:
    source, is_linked = channel["source_host"], channel["replica_io_running"] == "Yes"
    health = ClusterMemberHealth.HEALTHY if is_linked else ClusterMemberHealth.UNKNOWN
    server.sources.append(_peer(source, channel["source_port"], health))
    io_error, lag = _describe_error(channel["last_io_errno"]), channel["seconds_behind_source"]
    if channel["replica_sql_running"] != "Yes":
        error = _describe_error(channel["last_sql_errno"])
        server.report(
            ClusterMemberHealth.UNHEALTHY, f"has stopped applying the changes of {source}{error}"
        )
    elif channel["replica_io_running"] == "No":
        server.report(
            ClusterMemberHealth.UNHEALTHY, f"has stopped receiving from {source}{io_error}"
        )
    elif not is_linked:
        server.report(ClusterMemberHealth.UNHEALTHY, f"cannot connect to {source}{io_error}")
        server.retry_s = float(channel["connect_retry"])
    elif lag.isdigit() and int(lag) - int(channel["sql_delay"]) > MAX_LAG_S:
        server.report(ClusterMemberHealth.RECOVERING, f"is catching up, and is {lag} s behind")


def _replicas(status: _MysqlReplicationStatus) -> list[ClusterMember]:
    """Return the registered replicas, which excludes clients such as mysqlbinlog."""
    hosts = [row["host"] for row in status.replicas]
    ports = [row["port"] for row in status.replicas]
    # MySQL lists a replica without its host, unless the replica sets report_host.
    if not any(hosts) and len(status.dump_hosts) == len(hosts) and len({*ports}) == 1:
        hosts = [*status.dump_hosts]
    pairs = zip(hosts, ports, strict=True)
    problem = "is connected, but only its own status shows whether it applies the changes"
    fix = f"let blackstart log in there, and use {OPTION_FILE} if the status needs a password"
    replicas = (_peer(host, port, ClusterMemberHealth.UNKNOWN) for host, port in pairs if host)
    return [replica.as_unconfirmed(problem, fix) for replica in replicas]


def _read_server(
    output: ServerScriptOutput, status: _MysqlReplicationStatus | None
) -> ReplicationMember:
    port = status.variables["port"] if status else output.last("option-port")
    instance = instance_at(port, _PORT)
    server = ReplicationMember(
        output, output.last("flavour"), instance=instance, default_port=_PORT
    )
    if status:
        server.health = ClusterMemberHealth.HEALTHY
        for channel in status.channels:
            _read_channel(server, channel)
        server.replicas = _replicas(status)
        # Each node of Galera accepts writes, so a replica may follow any of them.
        server.is_primary = not status.channels and status.variables.get("wsrep_on") != "ON"
        server.is_read_only = status.variables["read_only"] != "OFF"
        return server
    for address, port in map(str.split, output.all("source")):
        server.sources.append(_peer(address, port, ClusterMemberHealth.UNKNOWN))
    if not output.is_running:
        server.report(ClusterMemberHealth.UNHEALTHY, "is not running")
    elif "starting" in output:
        server.report(ClusterMemberHealth.RECOVERING, "is starting")
        server.is_primary = not server.sources
    else:
        failed = ClusterVisibilityGap(
            text="the client could not read the status", fix=output.log_command
        )
        server.blindspot = _LOCKED if "locked" in output else failed
    return server


def _with_mutual_roles(cluster: Cluster, server: ReplicationMember) -> Cluster:
    """Return the report of a server that both follows and leads its peer.

    Either may accept writes, or both. Without the first role, a pair that has lost one direction
    would look like the result of a failover.
    """
    mutual = FailoverResource(
        name="mutual",
        title=f"the role of a mutual primary of {server.engine}",
        minimum=2,
        maximum=_ANY_NUMBER,
        fix="restore the replication in both directions",
    )
    writer = FailoverResource(
        name="writer",
        title=f"the writable role of {server.engine}",
        maximum=_ANY_NUMBER,
        host_items=server.role_items[:1] if server.is_read_only else (),
        fix="turn `read_only` off on the server that should accept writes",
    )
    own, *peers = cluster.members
    holds = (mutual.name,) if server.is_read_only else (mutual.name, writer.name)
    # A passive server cannot tell whether a peer that is not read accepts writes.
    unread = {"health": ClusterMemberHealth.UNKNOWN, "is_unconfirmed": False, "problem": ""}
    unseen = (member.model_copy(update=unread) for member in peers)
    return cluster.model_copy(
        update={
            "members": (own.model_copy(update={"holds": holds}), *unseen),
            "resources": (mutual, writer),
        }
    )


def _galera_addresses(url: str) -> list[str]:
    listed = url.removeprefix("gcomm://").partition("?")[0]
    return [_strip_port(endpoint.strip()) for endpoint in listed.split(",") if endpoint.strip()]


def _galera_node(variables: Mapping[str, str]) -> tuple[ClusterMemberHealth, str]:
    if variables["wsrep_cluster_status"] != "Primary":
        return (
            ClusterMemberHealth.UNHEALTHY,
            "is outside the primary component, and refuses queries",
        )
    # A donor, or a node that a backup has desynchronised, has all data and votes.
    if (state := variables["wsrep_local_state_comment"]) in ("Synced", "Donor/Desynced"):
        return ClusterMemberHealth.HEALTHY, ""
    if state.startswith("Join"):
        queue = variables["wsrep_local_recv_queue"]
        return (
            ClusterMemberHealth.RECOVERING,
            f"is catching up, and has {queue} write sets to apply",
        )
    return ClusterMemberHealth.UNHEALTHY, f"is in the state {state}"


def _galera_peers(configured: Sequence[str], present: Sequence[str]) -> Iterator[ClusterMember]:
    """Yield the nodes of the configuration and of the primary component."""
    # The two lists may name one node differently, and a minority is itself what has left.
    is_comparable = {*present} <= {*configured} and 2 * len(present) > len(configured)
    for address in configured:
        if is_comparable and address not in present:
            yield peer(address, ClusterMemberHealth.UNHEALTHY, "has left the primary component")
        else:
            yield peer(address, ClusterMemberHealth.UNKNOWN)
    for address in present:
        if not address:
            yield ClusterMember(
                name="garbd", noun="Galera's arbitrator", health=ClusterMemberHealth.HEALTHY
            )
        elif address != "AUTO":
            yield peer(address, ClusterMemberHealth.HEALTHY)


def _starts_new_cluster(output: ServerScriptOutput, running_url: str) -> bool:
    """Return whether a node's next start has an empty address, which bootstraps a cluster."""
    arguments, options = output.all("argument-address"), output.all("option-wsrep_cluster_address")
    # A container keeps its arguments. Those of a unit may be left over from the bootstrap.
    urls = arguments if arguments and "container" in output else [*options, *arguments]
    return not any(map(_galera_addresses, urls or [running_url])) and bool(urls or running_url)


def _read_galera(
    server: ReplicationMember, status: _MysqlReplicationStatus | None
) -> ReplicationMember | None:
    """Return a server as a node of Galera. That needs a majority, as a node may crash."""
    output, variables = server.output, status.variables if status else {}
    is_on = variables.get("wsrep_on", "") if status else output.last("option-wsrep_on")
    if is_on.upper() not in ("ON", "1") or "grastate" not in output:
        return None
    url = variables.get("wsrep_cluster_address") or output.last("option-wsrep_cluster_address")
    configured = _galera_addresses(url)
    node = ReplicationMember(output, "Galera", name="galera", blindspot=server.blindspot)
    node.report(*(_galera_node(variables) if status else (server.health, server.problem)))
    node.is_primary = variables.get("wsrep_cluster_status") == "Primary"
    size = int(variables["wsrep_cluster_size"]) if node.is_primary else 0
    endpoints = variables["wsrep_incoming_addresses"].split(",") if node.is_primary else []
    node.sources = [*_galera_peers(configured, [*map(_strip_port, endpoints)])]
    node.needed = max(len(configured), size) // 2 + 1
    # Each primary component has one node with the index 0, so two of them are a split brain.
    is_first = node.is_primary and variables["wsrep_local_index"] == "0"
    node.details["holds"] = (_COMPONENT,) if is_first else ()
    # Only the size shows that a node is missing if the lists cannot be compared.
    if node.needed == size < len(configured) and not any(own.is_impaired for own in node.sources):
        text = f"only {size} of Galera's {len(configured)} nodes are in the primary component"
        fix = "start the missing nodes"
        node.defects.append(ClusterDefect(key="size", text=text, fix=fix, reduces_redundancy=True))
    if _starts_new_cluster(output, url):
        node.details |= {
            "hazard": "has an empty wsrep_cluster_address, so it would not rejoin the other nodes",
            "hazard_fix": "list all nodes after gcomm:// in its wsrep_cluster_address",
        }
    return node


def _galera_cluster(node: ReplicationMember) -> Cluster:
    component = FailoverResource(
        name=_COMPONENT,
        title="the lead of Galera's primary component",
        fix="find the node with the latest data, back up the others, and let them join it",
        has_remote_holder=node.is_primary and not node.member.holds,
    )
    return Cluster(
        kind=NAME,
        name=node.name,
        title="the Galera cluster",
        noun="Galera on",
        members=(node.member, *node.sources),
        needed=node.needed,
        needs_quorum=True,
        resources=(component,),
        defects=tuple(node.defects),
        blindspots=(node.blindspot,) if node.blindspot else (),
        is_dormant=node.needed < 2,
    )


def _parse(sections: Mapping[str, Lines]) -> Iterator[Cluster]:
    statuses = {}
    for output in split_servers(sections[NAME]):
        status = _parse_status(output) if "field" in output and "failed" not in output else None
        statuses[_read_server(output, status)] = status
    nodes = [node for entry in statuses.items() if (node := _read_galera(*entry))]
    link_servers([*nodes, *statuses])
    yield from map(_galera_cluster, nodes)
    for server, status in statuses.items():
        cluster = server.as_cluster(NAME)
        if status and status.is_mutual:
            cluster = _with_mutual_roles(cluster, server)
        elif "replica" in server.output:
            cluster = cluster.model_copy(update={"is_dormant": False, "lists_all_members": False})
        yield cluster


_SCRIPT = _SH(
    "status",
    MARIADB=shlex.quote(_MARIADB),
    MYSQL=shlex.quote(_MYSQL),
    FIELDS=_FIELDS,
    OPTION_FILE=OPTION_FILE,
)
KIND = ClusterKind(
    NAME,
    "MariaDB or MySQL",
    detect=_SH("detect").strip(),
    sections=(replication_section(NAME, _SCRIPT),),
    parse=_parse,
    ports=(3306,),
    failover_managers=("MaxScale", "orchestrator", "replication-manager", "Pacemaker"),
)
