"""The thresholds at which a database counts as lost."""

import pytest

from blackstart.observe.hoststate.model import DatabaseContents, DatabaseServer
from blackstart.observe.hoststate.subjects.databases import LEAST_BYTES, describe_bytes
from tests.support.states.subject_cases import (
    case,
    counted,
    engines,
    lost,
    pending,
    table,
    uncompared,
    unread,
    warning,
)

BIG = LEAST_BYTES
NONE = {"databases": {}}


def server(engine="PostgreSQL", owner="db.service", **fields):
    return {"databases": {"db": DatabaseServer(owner=owner, engine=engine, **fields)}}


def sql(tables=10, filled=10, size=0, path="/a", **fields):
    notes = DatabaseContents(tables=tables, filled=filled, size=size, **fields)
    return server(path=path, databases={"notes": notes})


def keys(count, path="/a", **fields):
    return server("Redis", path=path, databases={"0": DatabaseContents(keys=count)}, **fields)


@table(
    case("4 keys are no data", keys(4), keys(0)),
    case("5 keys gone", keys(5), keys(0), lost("5 keys that never expire, and now has no data")),
    case("stops saving", keys(3), keys(3, cache=True), lost("append-only file", final=True)),
    case("stops saving without keys", keys(0), keys(0, cache=True)),
    case("one of 49 keys left", keys(49), keys(1)),
    case("24 of 50 keys left", keys(50), keys(24), lost("now has 24 keys that never expire")),
    case("25 of 50 keys left", keys(50), keys(25)),
    case("backup with one key", keys(500), keys(1), older=True),
    case("backup without keys", keys(500), keys(0), lost(), older=True),
    case("few keys, database gone", keys(4), server("Redis", path="/a")),
    case("only table dropped", sql(1, 0), sql(0, 0), lost("has no data")),
    case("backup without tables", sql(4, 0), sql(0, 0), lost(), older=True),
    case("backup without rows", sql(4, 1), sql(4, 0), lost(), older=True),
    case("empty tables stay empty", sql(4, 0), sql(4, 0)),
    case("one filled table stays", sql(4, 1), sql(4, 1)),
    case("half of the tables", sql(10, 2), sql(5, 2), lost("data in 2 of 5 tables (0 bytes)")),
    case("over half of the tables", sql(11, 2), sql(6, 2)),
    case("half of the filled tables", sql(10, 2), sql(10, 1), lost(owner="db.service")),
    case("over half of the filled tables", sql(10, 9), sql(10, 5)),
    case("under half of the size", sql(size=BIG), sql(size=BIG // 2 - 1), lost("(128 KiB)")),
    case("half of the size", sql(size=BIG), sql(size=BIG // 2)),
    case("small database shrinks", sql(size=BIG - 1), sql(size=1)),
    case("large database shrinks", sql(size=4 * BIG), sql(size=1), lost()),
    case("backup with a tenth", sql(size=BIG), sql(10, 1), lost(), older=True),
    case("backup with under a tenth", sql(30, 30, 2 * BIG), sql(30, 1), lost(), older=True),
    case("backup with a fifth", sql(size=BIG), sql(10, 2), older=True),
    case("backup with over a tenth", sql(10, 9, BIG), sql(10, 1), older=True),
    case("backup of a small database", sql(size=BIG - 1), sql(10, 1), older=True),
    case(
        "database dropped",
        sql(rows=7, size=2048),
        server(path="/a"),
        lost("notes had about 7 rows (2 KiB), and is now missing", subject="db/notes", after=""),
    ),
    case(
        "empty database dropped",
        sql(0, 0),
        server(path="/a"),
        pending("is now missing", is_doubt=True),
    ),
    case(
        "database is newer than the backup",
        sql(),
        server(path="/a", databases={"other": DatabaseContents(tables=1, filled=1)}),
        warning("is now missing"),
        older=True,
    ),
    case(
        "database dropped beside another",
        sql(),
        server(path="/a", databases={"other": DatabaseContents(tables=1, filled=1)}),
        lost("is now missing"),
    ),
    case("backup has no database", sql(), server(path="/a"), lost(), older=True),
)
def test_database_is_reported_as_lost_when_most_of_its_data_is_gone(row):
    row.check()


MOVED = warning("PostgreSQL of db: its data directory was /a, and is now /b", subject="db#path")


@table(
    case("same content", sql(size=9), sql(size=9, path="/b"), MOVED),
    case("more content", sql(10, 8, 9), sql(10, 9, 10, path="/b"), MOVED),
    case("fewer filled tables", sql(), sql(10, 9, path="/b"), lost("is now /b"), MOVED),
    case("fewer bytes", sql(size=9), sql(size=8, path="/b"), lost(), MOVED),
    case("fewer keys", keys(9), keys(8, "/b"), lost(), warning()),
    case("more keys", keys(9), keys(10, "/b"), warning()),
    case("under half of the rows", sql(rows=9), sql(rows=4, path="/b"), lost(), MOVED),
    case("half of the rows", sql(rows=10), sql(rows=5, path="/b"), MOVED),
    case("rows unknown now", sql(rows=10), sql(path="/b"), MOVED),
    case("rows unknown before", sql(), sql(rows=1, path="/b"), MOVED),
    case("missing", sql(0, 0), server(path="/b"), lost("missing: its data...now /b"), MOVED),
    case("backup", sql(), sql(10, 9, path="/b"), MOVED, older=True),
)
def test_database_whose_data_directory_changed_is_a_regression_if_it_now_holds_less_data(row):
    row.check()


WRITABLE, READ_ONLY = server(read_only=False), server(read_only=True)
OPEN, PROTECTED = server("Redis"), server("Redis", refused=True, skipped="NOAUTH")


@table(
    case("stopped", server(), NONE, lost("PostgreSQL of db does not run", final=False)),
    case("fails", server(), server(failed="boom"), lost("cannot be read: boom")),
    case("failed before", server(failed="boom"), NONE, uncompared("boom")),
    case("skipped before", server(skipped="no client"), NONE, uncompared("no client")),
    case("cache", server(cache=True), NONE, uncompared("is a cache and saves nothing")),
    case("password", PROTECTED, PROTECTED, uncompared("requires a password")),
    case("skipped now", server(), server(skipped="no client"), unread("no client", final=True)),
    case("other login rules", server(), server(refused=True), unread("rules have changed")),
    case("MySQL refuses another user", server("MySQL"), server("MySQL", refused=True)),
    case("Redis gets a password", OPEN, PROTECTED, lost("accepted...refuses them", final=True)),
    case("Redis loses its password", PROTECTED, OPEN, lost("refused...accepts them")),
    case("Redis fails", PROTECTED, server("Redis", failed="x"), uncompared("a password")),
    case("Redis failed before", server("Redis", failed="x"), PROTECTED, uncompared("x")),
    case("becomes read-only", WRITABLE, READ_ONLY, lost("is now read-only")),
    case("stays read-only", READ_ONLY, READ_ONLY),
    case("stays writable", WRITABLE, WRITABLE),
    case("mode was unknown", server(), READ_ONLY),
    case("read-only backup", WRITABLE, READ_ONLY, older=True),
    case(
        "idle container",
        server(owner="container db") | engines(db={"on_demand": True}),
        NONE,
        uncompared("runs only on demand"),
    ),
    case(
        "on-demand container that runs",
        server(owner="container db") | engines(db={"on_demand": True}),
        server(owner="container db"),
    ),
)
def test_database_server_that_stops_or_changes_its_access_rules_is_a_regression(row):
    row.check()


@pytest.mark.parametrize(
    ("size", "text"),
    [(1023, "1023 bytes"), (1024, "1 KiB"), (1 << 20, "1 MiB"), (3 << 30, "3 GiB")],
)
def test_database_size_is_formatted_in_the_largest_fitting_unit(size, text):
    assert describe_bytes(size) == text


@pytest.mark.parametrize(("cache", "counts"), [(False, {"database": 1}), (True, {})])
def test_count_of_compared_databases_excludes_those_of_a_cache_server(cache, counts):
    assert counted(**server(cache=cache, databases={"0": DatabaseContents()})) == counts
