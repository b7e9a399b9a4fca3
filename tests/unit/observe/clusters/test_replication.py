"""Replicated databases, from the recorded output of real servers on the hosts a, b and c.

In each recording, b is at first the primary. A host without lines runs no server.
"""

import re

import pytest

from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import HostClusters, MachineClusterReport
from blackstart.observe.clusters.compare import compare_cluster
from blackstart.observe.clusters.kinds import all_kinds
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.read import ClusterReportReader
from blackstart.observe.clusters.rules import MemberLossOutcome, find_cluster_problems, rulings_for
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import DatabaseServer
from tests.support.hosts.local_runner import LocalRunner
from tests.support.states.cluster_views import (
    read_view,
    recorded,
    redis_data,
    redis_with,
    run_section,
    view,
)
from tests.support.states.host_states import state

NODES = {name: {"address": f"192.0.2.{n}", "role": "host"} for n, name in enumerate("abc", 10)}
INVENTORY = Inventory.model_validate({"site": "lab", "domain": "home.arpa", "nodes": NODES})
KINDS = ["postgresql", "redis", "mysql"]
STANDALONE = {"postgresql": "second-primary", "redis": "second-primary", "mysql": "standalone"}
ENGINES = {"postgresql": "PostgreSQL", "redis": "Redis", "mysql": "MariaDB"}


def clusters(kind, case, known=(), hosts="abc", **replaced):
    outputs = recorded(kind)[case] | replaced
    views = {host: view(kind, outputs.get(host, "")) for host in hosts}
    return merge(INVENTORY, views, known)


def changes(kind, before, after, **options):
    (known,) = clusters(kind, before, **options)
    return compare_cluster(known, clusters(kind, after, [known], **options))


def outcomes(found):
    return {host: [ruling.outcome for ruling in rulings_for(found, {host})] for host in "abc"}


def compare_host(kind, before, after, host, **parts):
    """Compare a host's states, whose other parts are given as pairs."""
    known = clusters(kind, before)
    states = (
        state(
            clusters=HostClusters(machines=(host,), clusters=found),
            **{name: pair[index] for name, pair in parts.items()},
        )
        for index, found in enumerate((known, clusters(kind, after, known)))
    )
    return compare(*states)


@pytest.mark.parametrize("kind", KINDS)
def test_healthy_pair_can_lose_either_member(kind):
    found = clusters(kind, "healthy")
    assert outcomes(found)["a"] == outcomes(found)["b"] == [MemberLossOutcome.SAFE]
    assert [*find_cluster_problems(found[0])] == []


@pytest.mark.parametrize("kind", KINDS)
def test_standalone_servers_are_no_cluster(kind):
    assert clusters(kind, STANDALONE[kind]) == ()


@pytest.mark.parametrize(("kind", "case"), [("redis", "locked"), ("mysql", "mysql-locked")])
def test_standalone_server_with_a_password_is_no_gap(kind, case):
    assert recorded(kind)[case]["b"]
    assert clusters(kind, case, hosts="b") == ()


@pytest.mark.parametrize(
    ("kind", "before"), [("postgresql", "pair"), ("redis", "healthy"), ("mysql", "healthy")]
)
def test_replica_that_starts_as_a_second_primary_is_a_loss(kind, before):
    (damage,) = changes(kind, before, "second-primary").damage
    assert damage.text == (
        f"the primary role of {ENGINES[kind]} is held by both a and b at once (split brain)"
    )


def test_standby_without_its_signal_file_is_reported_before_the_restart():
    (damage,) = find_cluster_problems(clusters("postgresql", "signal-removed")[0])
    assert damage.fix.startswith("on b: create /var/lib/postgresql/15/main/standby.signal ")


@pytest.mark.parametrize(
    ("kind", "before"), [("postgresql", "pair"), ("redis", "healthy"), ("mysql", "healthy")]
)
def test_failover_is_a_move_and_no_loss(kind, before):
    result = changes(kind, before, "failover")
    assert result.damage == ()
    assert [move.text for move in result.moves] == [
        f"the primary role of {ENGINES[kind]} moved to a"
    ]


@pytest.mark.parametrize(
    ("kind", "before", "after"),
    [
        ("postgresql", "healthy", "backups"),
        ("postgresql", "healthy", "delayed"),
        ("postgresql", "healthy", "delayed-restarted"),
        ("redis", "healthy", "backup"),
        ("redis", "healthy", "password"),
        ("mysql", "healthy", "backup"),
        ("mysql", "healthy", "delayed"),
        ("mysql", "mysql-healthy", "mysql-password"),
        ("mysql", "passive", "swapped"),
    ],
)
def test_backups_delays_and_swapped_roles_change_no_member(kind, before, after):
    result = changes(kind, before, after)
    assert (result.damage, result.unread) == ((), ())
    assert len(clusters(kind, after)[0].members) == len(clusters(kind, before)[0].members)


@pytest.mark.parametrize(
    ("kind", "before", "after", "text"),
    [
        ("postgresql", "healthy", "catching-up", r"on a is catching up, and is [\d.]+ MiB behind"),
        ("redis", "healthy", "full-copy", r"on a is receiving a full copy, and has [\d.]+ MiB"),
        ("mysql", "healthy", "catching-up", r"on a is catching up, and is \d+ s behind"),
    ],
)
def test_replica_that_catches_up_is_recovering(kind, before, after, text):
    (damage,) = changes(kind, before, after).damage
    assert damage.is_recovering
    assert re.search(text, damage.text)


@pytest.mark.parametrize(
    ("kind", "before", "after", "text"),
    [
        ("postgresql", "healthy", "paused", "on a has paused its replay"),
        ("postgresql", "healthy", "primary-stopped", "WAL from 192.0.2.11: Connection refused"),
        ("redis", "healthy", "primary-stopped", "its primary 192.0.2.11: Connection refused"),
        ("mysql", "healthy", "primary-stopped", "cannot connect to 192.0.2.11: error 2003"),
        ("mysql", "healthy", "duplicate-key", "error 1062, a duplicate key"),
        ("mysql", "healthy", "read-only", "the primary of MariaDB refuses writes"),
        ("mysql", "mysql-healthy", "mysql-io-stopped", "MySQL on a has stopped receiving"),
        ("mysql", "passive", "both-passive", "no member holds the writable role"),
        ("mysql", "mutual", "one-direction", "mutual primary of MariaDB"),
        ("mysql", "galera", "galera-cut-off", "Galera on c is outside the primary component"),
        ("postgresql", "healthy", "wal-removed", "has already been removed"),
    ],
)
def test_broken_replication_is_a_loss_with_its_reason(kind, before, after, text):
    damage = changes(kind, before, after).damage[0]
    assert text in damage.text
    assert not damage.is_recovering


@pytest.mark.parametrize("kind", ["redis", "mysql"])
def test_stopped_replica_blocks_the_reboot_of_its_primary(kind):
    found = clusters(kind, "replica-stopped")
    assert outcomes(found) == {
        "a": [MemberLossOutcome.SAFE],
        "b": [MemberLossOutcome.DEGRADED],
        "c": [],
    }


@pytest.mark.parametrize(
    ("kind", "case", "expected"),
    [
        ("postgresql", "synchronous", MemberLossOutcome.SAFE),
        ("postgresql", "synchronous-one-stopped", MemberLossOutcome.DEGRADED),
        ("redis", "min-replicas", MemberLossOutcome.NOT_REDUNDANT),
        ("redis", "sentinels", MemberLossOutcome.SAFE),
        ("redis", "sentinel-stopped", MemberLossOutcome.DEGRADED),
        ("mysql", "galera", MemberLossOutcome.SAFE),
        ("mysql", "galera-one-stopped", MemberLossOutcome.DEGRADED),
    ],
)
def test_synchronous_replicas_and_quorums_need_more_members(kind, case, expected):
    assert outcomes(clusters(kind, case))["a"][0] is expected


def test_node_of_galera_that_starts_is_recovering():
    (damage,) = find_cluster_problems(clusters("mysql", "galera-joining", hosts="c")[0])
    assert (damage.text, damage.is_recovering) == ("Galera on c is starting", True)


def test_second_primary_component_of_galera_is_a_split_brain():
    first, second = changes("mysql", "galera", "galera-split").damage
    assert first.text == "Galera on c has left the primary component"
    assert second.text.endswith("is held by both a and c at once (split brain)")


def test_one_node_of_galera_sees_that_another_has_left():
    assert outcomes(clusters("mysql", "galera-one-stopped", hosts="a"))["a"] == [
        MemberLossOutcome.DEGRADED
    ]


def test_role_of_several_members_has_not_moved_when_one_gives_it_up():
    assert changes("mysql", "mutual", "passive").moves == ()


@pytest.mark.parametrize(("kind", "case"), [("redis", "locked"), ("mysql", "mysql-locked")])
def test_password_is_a_gap_that_names_its_remedy(kind, case):
    (ruling,) = rulings_for(clusters(kind, case), {"a"})
    assert ruling.outcome is MemberLossOutcome.UNSEEN
    assert f"/etc/blackstart/{kind}" in ruling.fix


def test_valkey_replica_is_distinguished_from_a_standalone_server_by_its_port():
    (cluster,) = clusters("redis", "valkey")
    assert [cluster.label(member) for member in cluster.members] == ["port 6380 on a", "b"]


@pytest.mark.parametrize("kind", KINDS)
def test_standalone_container_beside_a_replica_is_no_second_primary(kind):
    container = recorded(kind)[STANDALONE[kind]]["a"] + "\ncontainer docker 0123abcd\n"
    (cluster,) = clusters(kind, "healthy", a=container + recorded(kind)["healthy"]["a"])
    assert [*find_cluster_problems(cluster)] == []


def test_neighbours_of_a_container_are_not_machines():
    output = recorded("redis")["healthy"]["b"] + "\nnetwork 000200C0 00FFFFFF"
    assert clusters("redis", "healthy", hosts="b", b=output) == ()


def test_replica_is_awaited_until_its_next_attempt():
    (loss,) = compare_host("mysql", "healthy", "primary-just-started", "a").lost
    assert (loss.final, loss.due_s) == (False, 60)


@pytest.fixture
def with_unit(monkeypatch):
    """Give the recorded Redis servers a unit, as systemd would."""
    cases = {
        case: {host: f"{text}\nunit redis.service" for host, text in outputs.items()}
        for case, outputs in recorded("redis").items()
    }
    monkeypatch.setattr(f"{__name__}.recorded", lambda _: cases)


@pytest.mark.usefixtures("with_unit")
@pytest.mark.parametrize(("now", "losses"), [({"read_only": True}, 0), ({"failed": "timeout"}, 1)])
def test_old_primary_may_be_read_only_but_not_broken(now, losses):
    server = DatabaseServer(owner="redis.service", engine="Redis", read_only=False)
    pair = [{"redis.service Redis": server.model_copy(update=fields)} for fields in ({}, now)]
    assert len(compare_host("redis", "healthy", "failover", "b", databases=pair).lost) == losses


@pytest.mark.usefixtures("with_unit")
@pytest.mark.parametrize(("peer", "moves"), [("192.0.2.11:6379", True), ("192.0.2.9:389", False)])
def test_only_the_connection_to_the_primary_moves_with_the_role(peer, moves):
    (role,) = clusters("redis", "healthy")[0].resources
    problem = StateRegression(
        part="behaviour", text="", subject=f"redis.service/connections/{peer}"
    )
    assert problem.matches(role.host_items) is moves


def test_primary_that_looks_standalone_is_read_when_its_replica_names_it(monkeypatch):
    outputs = recorded("mysql")["mysql-healthy"]

    def read(_self, machines, _known=()):
        return {host: view("mysql", outputs[host]) for host in machines}

    monkeypatch.setattr(ClusterReportReader, "read", read)
    first = {
        "a": view("mysql", outputs["a"]),
        "b": MachineClusterReport(),
        "c": MachineClusterReport(),
    }
    views, _ = ClusterReportReader(INVENTORY, LocalRunner()).survey(first)
    (cluster,) = merge(INVENTORY, views)
    assert [member.host for member in cluster.holders(cluster.resources[0])] == ["b"]


def run_script(kind, top, files):
    """Run a kind's script on a host that has these files, and whose units are enabled."""
    return run_section(*all_kinds()[kind].sections, top, files, systemctl="true")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "conninfo",
    [
        "'user=r password=s3cret host=192.0.2.11 port=5432'",
        "'host=''192.0.2.11'' password=''s3 host=s3cret'''  # host=old",
        "'password=''s3\\\\'' host=s3cret'' host=192.0.2.11'",
        "'host=192.0.2.11,192.0.2.12 password = s3cret'",
        "'postgresql://r:s3cret@192.0.2.11:5432/db?sslmode=require'",
        "'postgres://192.0.2.11?password=s3@s3cret'",
    ],
)
def test_stopped_standby_reports_its_primary_and_no_password(tmp_path, conninfo):
    data = "var/lib/postgresql/15/main"
    files = {
        f"{data}/global/pg_control": "12345678",
        f"{data}/standby.signal": "",
        f"{data}/postgresql.auto.conf": f"primary_conninfo = {conninfo}\n",
        "etc/postgresql/15/main/postgresql.conf": "primary_conninfo = 'host=earlier'\n",
    }
    output = "\n".join(run_script("postgresql", tmp_path, files))
    assert "s3" not in output.replace(str(tmp_path), "")
    found = merge(INVENTORY, {"a": view("postgresql", output)})
    assert outcomes(found)["b"] == [MemberLossOutcome.DEGRADED]


@pytest.mark.parametrize(
    ("kind", "files"),
    [
        ("redis", {"etc/redis/redis.conf": "masterauth s3cret\nreplicaof 192.0.2.11 6379\n"}),
        (
            "mysql",
            {
                "var/lib/mysql/mysql/db.opt": "",
                "var/lib/mysql/master.info": "33\nbin.1\n4\n192.0.2.11\nr\ns3cret\n3306\n60\n",
            },
        ),
    ],
)
def test_stopped_replica_reports_its_primary_and_no_password(tmp_path, kind, files):
    output = "\n".join(run_script(kind, tmp_path, files))
    assert "s3cret" not in output
    assert outcomes(merge(INVENTORY, {"a": view(kind, output)}))["b"] == [
        MemberLossOutcome.DEGRADED
    ]


@pytest.mark.parametrize("kind", KINDS)
def test_script_reports_nothing_on_a_host_without_a_server(tmp_path, kind):
    assert run_script(kind, tmp_path, {}) == ()


def test_only_synchronous_standby_is_not_backed_up_by_an_asynchronous_one():
    assert outcomes(clusters("postgresql", "synchronous"))["a"] == [MemberLossOutcome.SAFE]
    primary = recorded("postgresql")["synchronous"]["b"].replace("ANY 1 (a,c)", "a")
    primary = primary.replace("12 streaming quorum", "12 streaming async")
    found = outcomes(clusters("postgresql", "synchronous", b=primary))
    assert (found["a"], found["c"]) == ([MemberLossOutcome.NOT_REDUNDANT], [MemberLossOutcome.SAFE])


@pytest.mark.parametrize(
    ("data", "outcome"),
    [
        (redis_data(5000, saves=False), MemberLossOutcome.DEGRADED),
        (redis_data(5000), MemberLossOutcome.SAFE),
        (redis_data(5000, saves=False).replace("enabled:0", "enabled:1"), MemberLossOutcome.SAFE),
        (redis_data(5000, expires=5000, saves=False), MemberLossOutcome.SAFE),
        (redis_data(5000, eviction="allkeys-lru", saves=False), MemberLossOutcome.SAFE),
    ],
    ids=["unsaved", "snapshots", "append-only", "expiring", "evicting"],
)
def test_primary_that_would_erase_its_replicas_may_not_restart(data, outcome):
    found = outcomes(clusters("redis", "healthy", **redis_with("healthy", a=data, b=data)))
    assert (found["a"], found["b"]) == ([MemberLossOutcome.SAFE], [outcome])


@pytest.mark.parametrize(
    ("old", "on_replica", "on_primary", "is_lost"),
    [(5000, 3, 3, True), (5000, 4000, 4000, False), (5000, 5000, 0, False), (20, 0, 0, False)],
)
def test_data_that_no_member_has_any_more_is_a_loss(old, on_replica, on_primary, is_lost):
    (known,) = clusters(
        "redis", "healthy", **redis_with("healthy", a=redis_data(old), b=redis_data(old))
    )
    now = redis_with("healthy", a=redis_data(on_replica), b=redis_data(on_primary))
    damage = compare_cluster(known, clusters("redis", "healthy", [known], **now)).damage
    text = "the replication of Redis has lost its data: 3 of 5000 entries are left"
    assert [item.text for item in damage] == [text] * is_lost


def test_replica_with_a_password_and_no_link_is_a_loss():
    (known,) = clusters("redis", "locked")
    now = redis_with("locked", a="reason NOAUTH\nunlinked")
    (damage,) = compare_cluster(known, clusters("redis", "locked", [known], **now)).damage
    assert damage.text == "Redis on a is not connected to its primary 192.0.2.11: NOAUTH"


def test_cluster_that_could_not_be_read_is_not_counted_as_back():
    assert compare_host("redis", "healthy", "healthy", "a").compared["cluster"] == 1
    assert "cluster" not in compare_host("redis", "locked", "locked", "a").compared


def test_two_primaries_with_a_password_are_a_split_brain():
    (known,) = clusters("redis", "locked", **redis_with("locked", b="primary"))
    now = clusters("redis", "locked", [known], **redis_with("locked", a="primary", b="primary"))
    (damage,) = compare_cluster(known, now).damage
    assert damage.text.endswith("held by both a and b at once (split brain)")


@pytest.mark.parametrize("enabled", ["postgresql-16", "patroni"])
def test_stopped_standby_of_patroni_blocks_the_reboot_of_its_primary(tmp_path, enabled):
    data = "var/lib/pgsql/16/data"
    files = {f"{data}/global/pg_control": "\1" + "\0" * 7, f"{data}/standby.signal": ""}
    files[f"{data}/postgresql.conf"] = "primary_conninfo = 'user=replicator host=192.0.2.11'\n"
    systemctl = f'case "$*" in *is-enabled*{enabled}*) ;; *) exit 1 ;; esac'
    standby = read_view("postgresql", tmp_path, files, systemctl=systemctl)
    primary = "server running\nunit patroni.service\nstate ready\nidentifier 1\nrole f off\n"
    found = merge(INVENTORY, {"a": standby, "b": view("postgresql", primary)})
    assert outcomes(found)["b"] == [MemberLossOutcome.DEGRADED]


@pytest.mark.parametrize(
    ("emptied", "outcome"),
    [("", "degraded"), ("option-wsrep_cluster_address ", "degraded"), ("Value ", "safe")],
    ids=["everywhere", "in the file", "only until the next start"],
)
def test_node_of_galera_with_an_empty_address_may_not_reboot(emptied, outcome):
    output = re.sub(rf"({emptied}gcomm://)\S+", r"\1", recorded("mysql")["galera"]["a"])
    found = outcomes(clusters("mysql", "galera", a=output))
    assert (found["a"], found["b"]) == ([outcome], [MemberLossOutcome.SAFE])


def test_size_of_galera_shows_a_missing_node_that_is_configured_by_name():
    output = re.sub(r"gcomm://\S+", "gcomm://a,b,c", recorded("mysql")["galera-one-stopped"]["a"])
    (ruling,) = rulings_for(clusters("mysql", "galera", hosts="a", a=output), {"a"})
    assert ruling.outcome is MemberLossOutcome.DEGRADED
    assert ruling.text.startswith("only 2 of Galera's 3 nodes")


def test_replica_that_only_its_source_lists_is_not_counted():
    (ruling,) = rulings_for(clusters("mysql", "duplicate-key", hosts="b"), {"b"})
    assert (ruling.outcome, ruling.is_unconfirmed) == (MemberLossOutcome.UNSEEN, True)


@pytest.mark.parametrize(
    ("lines", "title"),
    [("sentinel\nreply -NOAUTH\nunanswered", "Sentinel"), ("sharded", "Redis Cluster")],
)
def test_redis_that_cannot_be_judged_is_a_gap(lines, title):
    found = merge(INVENTORY, {"a": view("redis", f"server running\n{lines}")})
    (ruling,) = rulings_for(found, {"a"})
    assert (ruling.cluster.title, ruling.outcome) == (title, MemberLossOutcome.UNSEEN)


def test_append_only_file_that_the_next_start_would_ignore_saves_nothing():
    data = redis_data(5000, saves=False).replace("enabled:0", "enabled:1") + "\nstarts-empty"
    found = clusters("redis", "healthy", **redis_with("healthy", b=data))
    assert outcomes(found)["b"] == [MemberLossOutcome.DEGRADED]
