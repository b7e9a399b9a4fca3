"""PostgreSQL's streaming replication, version 12 and later.

The system identifier is the cluster's name, because it tells the servers on one machine apart. It
is no ``id``: unrelated clones of one template share it. Formats: the manual's chapter "The
Cumulative Statistics System".
"""

import re
import shlex
from collections.abc import Iterator, Mapping

from blackstart.drivers.sections import ShellScriptFile
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterDefect,
    ClusterMemberHealth,
    ClusterVisibilityGap,
)
from blackstart.observe.clusters.kind import ClusterKind, Lines
from blackstart.observe.clusters.owners import ServerScriptOutput
from blackstart.observe.clusters.replication import (
    MAX_LAG_S,
    ReplicationMember,
    describe_lag,
    peer,
    replication_section,
    split_servers,
)
lazy from blackstart.observe.clusters.colocated import link_servers

NAME = "postgresql"
ENGINE = "PostgreSQL"
_MAX_LAG_BYTES = 16 << 20
"""The time since the last transaction grows on an idle server, so lag also needs this much WAL."""
_SH = ShellScriptFile(__file__)
# Backups and pg_receivewal replay nothing, and only a logical sender is connected to a database.
_QUERY = """
select 'role', pg_is_in_recovery(), current_setting('default_transaction_read_only');
select 'synchronous', current_setting('synchronous_commit'),
  current_setting('synchronous_standby_names');
select 'sender', r.replay_lsn is not null and a.datname is null,
  coalesce(host(r.client_addr), 'localhost'), r.state, r.sync_state,
  coalesce(case when pg_is_in_recovery() then pg_last_wal_replay_lsn()
    else pg_current_wal_lsn() end - r.replay_lsn, 0)
  from pg_stat_replication r join pg_stat_activity a using (pid);
select 'receiver', status, sender_host from pg_stat_wal_receiver;
select 'replay', pg_is_wal_replay_paused(), current_setting('recovery_min_apply_delay'),
  coalesce(greatest(pg_last_wal_receive_lsn(), (select latest_end_lsn from pg_stat_wal_receiver))
    - pg_last_wal_replay_lsn(), 0),
  coalesce(extract(epoch from now() - pg_last_xact_replay_timestamp())::bigint, -1),
  pg_last_wal_replay_lsn(),
  coalesce((select wait_event from pg_stat_activity where backend_type = 'startup'), 'none')
  where pg_is_in_recovery()
"""
_WAITS_FOR_WAL = ("RecoveryRetrieveRetryInterval", "RecoveryWalStream", "RecoveryWalAll")
_REASONS = (
    "Connection refused|No route to host|Connection timed out|could not translate host name"
    "|password authentication failed|no password supplied|no pg_hba.conf entry"
    "|WAL segment [0-9A-F]+ has already been removed|replication slot [^ ]+ does not exist"
    "|system identifier differs|is not in this server.s history|forked off current database"
    "|is behind recovery timeline|is ahead of the WAL flush position|exceeds max_wal_senders"
)
"""The only phrases of the log that leave the host, because its lines may quote a password."""


def _configured_sources(output: ServerScriptOutput) -> list[str]:
    """Return the primary's host. Of several, which are tried in turn, that is the first."""
    host = (output.last("conninfo") or output.last("uri")).partition(",")[0]
    if host.count(":") == 1:
        host = host.partition(":")[0]
    return [host] if host else []


def _as_address(host: str) -> str:
    return "localhost" if host.startswith(("/", "@")) else host


def _missing_signal(output: ServerScriptOutput) -> ClusterDefect:
    path = f"{output.last('data')}/standby.signal"
    advice = f"create {path} as an empty file that the server's user owns"
    return ClusterDefect(
        key="standby-signal",
        text=f"a standby of {ENGINE} has no {path}, so it would start as a second primary",
        fix=f"in its container, {advice}" if "container" in output else advice,
        machine="localhost",
    )


def _read_standby(server: ReplicationMember) -> None:
    output = server.output
    paused, delay, size, age_s, position, wait = output.last("replay").split()
    status, _, source = output.last("receiver").partition(" ")
    if status == "streaming":
        server.sources = [peer(_as_address(source), ClusterMemberHealth.HEALTHY)]
        if "standby" not in output:
            server.defects.append(_missing_signal(output))
        is_late = int(size) > _MAX_LAG_BYTES and not 0 <= int(age_s) <= MAX_LAG_S
        if is_late and delay == "0":
            server.report(ClusterMemberHealth.RECOVERING, describe_lag(int(size)))
    elif wait == "RecoveryApplyDelay":
        server.report(
            ClusterMemberHealth.UNKNOWN, "connects only when it has applied its delayed WAL"
        )
    elif not server.sources:
        server.report(ClusterMemberHealth.UNHEALTHY, "is a standby without a primary_conninfo")
    elif wait in _WAITS_FOR_WAL:
        problem = f"does not receive WAL from {server.sources[0].machine}"
        server.report(
            ClusterMemberHealth.UNHEALTHY, ": ".join(filter(None, (problem, output.last("reason"))))
        )
    else:
        server.report(
            ClusterMemberHealth.RECOVERING, f"is replaying WAL, and has reached {position}"
        )
    if paused == "t":
        server.report(ClusterMemberHealth.UNHEALTHY, "has paused its replay")


def _count_synchronous(output: ServerScriptOutput) -> int:
    """Return how many standbys must confirm a commit."""
    level, _, names = output.last("synchronous").partition(" ")
    if level in ("off", "local") or not names:
        return 0
    count = re.match(r"(?i)(?:(?:any|first)\s+)?(\d+)\s*\(", names)
    return int(count[1]) if count else 1


def _read_status(server: ReplicationMember) -> None:
    in_recovery, read_only = server.output.last("role").split()
    server.health = ClusterMemberHealth.HEALTHY
    server.is_primary, server.is_read_only = in_recovery == "f", read_only == "on"
    synchronous, asynchronous = _count_synchronous(server.output), []
    for line in server.output.all("sender"):
        is_standby, address, state, sync_state, size = line.split()
        if is_standby == "f":
            synchronous -= sync_state in ("sync", "quorum")
            continue
        replica = peer(address, ClusterMemberHealth.HEALTHY)
        if state != "streaming":
            replica = peer(address, ClusterMemberHealth.RECOVERING, describe_lag(int(size)))
        server.replicas.append(replica)
        if sync_state == "async":
            asynchronous.append(replica)
    if server.is_primary and synchronous > 0:
        # Only the standbys in synchronous_standby_names can confirm a commit.
        server.replicas = [
            replica.model_copy(update={"votes": int(replica not in asynchronous)})
            for replica in server.replicas
        ]
    if server.is_primary:
        server.sources, server.needed = [], 1 + max(synchronous, 0)
    else:
        _read_standby(server)


def _blindspot(output: ServerScriptOutput) -> ClusterVisibilityGap:
    if "locked" in output:
        user = output.last("locked")
        return ClusterVisibilityGap(
            text="the status of PostgreSQL needs a password",
            fix=f"make `local postgres {user} peer` the first rule in pg_hba.conf, and reload",
        )
    if "failed" in output:
        return ClusterVisibilityGap(text="psql could not read the status", fix=output.log_command)
    return ClusterVisibilityGap(text="a standby accepts no queries", fix="set `hot_standby = on`")


def _read_server(output: ServerScriptOutput) -> ReplicationMember:
    server = ReplicationMember(output, ENGINE, name=output.last("identifier"))
    state = output.last("state")
    # A server reads standby.signal only when it starts.
    is_standby = "standby" in output or ("recovery" in output and state != "starting")
    if is_standby:
        hosts = _configured_sources(output)
        server.sources = [peer(_as_address(host), ClusterMemberHealth.UNKNOWN) for host in hosts]
    if not output.is_running or state == "stopping":
        server.report(ClusterMemberHealth.UNHEALTHY, "is not running")
    elif state == "starting":
        server.report(ClusterMemberHealth.RECOVERING, "is starting")
        server.is_primary = not is_standby
    elif "role" in output and "failed" not in output:
        _read_status(server)
    elif is_standby:
        server.blindspot = _blindspot(output)
    else:
        server.is_primary = True
        server.health = (
            ClusterMemberHealth.HEALTHY if state == "ready" else ClusterMemberHealth.UNKNOWN
        )
        server.blindspot = _blindspot(output) if "locked" in output or "failed" in output else None
    return server


def _parse(sections: Mapping[str, Lines]) -> Iterator[Cluster]:
    servers = [*map(_read_server, split_servers(sections[NAME]))]
    link_servers(servers)
    return (server.as_cluster(NAME) for server in servers)


# Before version 15, psql prints only the last result of each option.
_COMMANDS = shlex.join(f"--command={' '.join(query.split())}" for query in _QUERY.split(";"))
KIND = ClusterKind(
    NAME,
    ENGINE,
    detect=_SH("detect").strip(),
    sections=(
        replication_section(NAME, _SH("status", COMMANDS=_COMMANDS, REASONS=shlex.quote(_REASONS))),
    ),
    parse=_parse,
    ports=(5432,),
    failover_managers=("Patroni", "repmgr", "pg_auto_failover", "Pgpool-II", "Stolon", "Pacemaker"),
)
