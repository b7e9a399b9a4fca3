"""Test how the agent measures databases, with the recorded replies of the real servers."""

import gzip
import os
import re
import socket
import struct
from contextlib import ExitStack

import pytest

from blackstart.observe.hoststate.agent.data import read_databases
from blackstart.observe.hoststate.agent.databases import MOST_DATABASES, MOST_TABLES, read_server
from blackstart.observe.hoststate.model import DatabaseContents, DatabaseServer
from tests.support.agent.replay import RECORDED, recording, send, stream_server

POSTGRES_DATA, MYSQL_DATA = "/var/lib/postgresql/15/main", "/var/lib/mysql"
POSTGRES_UID, POSTGRES_GID = 105, 110
READY_FOR_QUERY = b"Z\0\0\0\5I"
WIKI = {"tables": 2, "filled": 1, "size": 40960}
MYSQL_WIKI = {"tables": 2, "filled": 1, "size": 131072}
MYSQL_SOCKET = "/run/mysqld/mysqld.sock"
INNODB_PAGE = 16384
NEEDS_PASSWORD = {"skipped": "it requires a password", "refused": True}


@pytest.fixture(autouse=True)
def identity_changes(monkeypatch):
    """Run the agent as root, and return the group and user ids to which it changes."""
    changes = []
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(os, "setgid", lambda gid: changes.append(("gid", gid)))
    monkeypatch.setattr(os, "setuid", lambda uid: changes.append(("uid", uid)))
    return changes


def read(process, *, may_connect=True):
    return read_server(process, "127.0.0.1", may_connect=may_connect)


def parse_report(host, key):
    return DatabaseServer(**read_databases(host.services())[key])


# --- PostgreSQL


class PostgresServer:
    """Replays ``first_session`` for the first login, and then the session of each database."""

    def __init__(self, host):
        self.process = host.start(20, "postgres", unit="postgresql.service", cwd=POSTGRES_DATA)
        host.write("/proc/20/status", f"Uid:\t0\t{POSTGRES_UID}\nGid:\t0\t{POSTGRES_GID}\n")
        host.write(f"{POSTGRES_DATA}/postmaster.pid", recording("postgresql/postmaster.pid"))
        sizes = {"1259": 8192, "16385": 40960, "16385_fsm": 8192, "16388": 0}
        sizes |= {"16391": 8192, "16391_init": 0}
        for name, size in sizes.items():
            host.write(f"{POSTGRES_DATA}/base/16384/{name}", bytes(size))
        host.write(f"{POSTGRES_DATA}/base/5/1259", bytes(8192))
        self.first_session = recording("postgresql/databases.bin")
        self.sessions = {
            name: recording(f"postgresql/tables_{name}.bin") for name in ("postgres", "wiki")
        }
        self.logins = []

    def handle(self, stream):
        length, version = struct.unpack("!II", stream.read(8))
        words = stream.read(length - 8).decode().split("\0")
        if version != 3 << 16 or words[-2:] != ["", ""]:
            return
        login = dict(zip(words[:-2:2], words[1:-2:2], strict=True))
        session = self.sessions[login["database"]] if self.logins else self.first_session
        self.logins.append(login)
        greeting, ready, result = session.partition(READY_FOR_QUERY)
        send(stream, greeting + ready)
        if ready and stream.read(1) == b"Q":
            (length,) = struct.unpack("!I", stream.read(4))
            if re.fullmatch(rb"select [^\0]+\0", stream.read(length - 4)):
                send(stream, result)
                stream.read()


@pytest.fixture
def postgres(host):
    server = PostgresServer(host)
    with stream_server(server.handle) as address:
        host.servers["/var/run/postgresql/.s.PGSQL.5432"] = address
        yield server


def test_postgres_databases_are_measured_by_name(postgres):
    assert read(postgres.process) == {
        "databases": {"postgres": {"tables": 0, "filled": 0, "size": 0}, "wiki": WIKI},
        "read_only": False,
    }


def test_postgres_with_read_only_transactions_is_read_only(postgres):
    postgres.first_session = recording("postgresql/databases_read_only.bin")
    assert read(postgres.process)["read_only"] is True


def test_postgres_is_queried_as_its_own_user_with_a_timeout(postgres, identity_changes):
    assert read(postgres.process)["databases"]["wiki"] == WIKI
    assert identity_changes == [("gid", POSTGRES_GID), ("uid", POSTGRES_UID)]
    assert postgres.logins[0] == {
        "user": "postgres",
        "database": "postgres",
        "application_name": "blackstart",
        "options": "-c statement_timeout=5000",
    }


def test_agent_that_runs_as_the_postgres_user_keeps_its_identity(
    postgres, identity_changes, monkeypatch
):
    monkeypatch.setattr(os, "geteuid", lambda: POSTGRES_UID)
    assert read(postgres.process)["databases"]["wiki"] == WIKI
    assert identity_changes == []


def test_postgres_role_comes_from_the_environment_of_the_server(host, postgres):
    host.write("/proc/20/environ", "POSTGRES_USER=wiki\0")
    assert read(postgres.process)["databases"]["wiki"] == WIKI
    assert {login["user"] for login in postgres.logins} == {"wiki"}


@pytest.mark.parametrize("session", ["password", "peer_failed"])
def test_postgres_that_refuses_the_login_is_measured_by_its_files(postgres, session):
    postgres.first_session = recording(f"postgresql/{session}.bin")
    assert read(postgres.process) == {"databases": {"with OID 16384": WIKI}, "refused": True}
    assert len(postgres.logins) == 1


@pytest.mark.parametrize("last_lines", ["", "\nlocalhost\n"])
def test_postgres_without_a_unix_socket_is_measured_by_its_files(host, postgres, last_lines):
    pid_file = f"20\n{POSTGRES_DATA}\n1700000000\n5432\n{last_lines}"
    host.write(f"{POSTGRES_DATA}/postmaster.pid", pid_file)
    assert read(postgres.process)["databases"] == {"with OID 16384": WIKI}


def test_postgres_gets_no_connection_if_requests_are_off(postgres):
    assert read(postgres.process, may_connect=False) == {"databases": {"with OID 16384": WIKI}}
    assert postgres.logins == []


def test_other_postgres_error_is_raised_with_its_message(postgres):
    postgres.sessions["wiki"] = recording("postgresql/missing_database.bin")
    with pytest.raises(OSError, match=r'^database "wiki2" does not exist$'):
        read(postgres.process)


def test_postgres_files_of_the_system_catalog_are_not_counted(host, postgres):
    host.write(f"{POSTGRES_DATA}/base/5/16383", "catalog")
    host.write(f"{POSTGRES_DATA}/base/5/16384", "x")
    databases = read(postgres.process, may_connect=False)["databases"]
    assert databases["with OID 5"] == {"tables": 1, "filled": 1, "size": 1}


def test_postgres_file_that_vanishes_is_not_counted(host, postgres):
    host.link(f"{POSTGRES_DATA}/base/16384/16400", "dropped")
    assert read(postgres.process, may_connect=False)["databases"] == {"with OID 16384": WIKI}


def test_controller_accepts_the_report_of_postgres(host, postgres):
    server = parse_report(host, "postgresql.service PostgreSQL")
    assert server.databases["wiki"] == DatabaseContents(tables=2, filled=1, size=40960)
    assert (server.path, server.read_only, server.refused) == (POSTGRES_DATA, False, False)


# --- MySQL and MariaDB


def tablespace(name):
    return gzip.decompress(recording(f"mariadb/{name}.ibd.gz"))


def start_mariadb(host, **options):
    process = host.start(20, "mariadbd", cwd=MYSQL_DATA, **options)
    data = f"/proc/20/root{MYSQL_DATA}"
    host.link("/proc/20/cwd", data)
    for schema in ("wiki", "mysql", "sys", "performance_schema"):
        host.write(f"{data}/{schema}/db.opt")
    for table in ("pages", "drafts"):
        host.write(f"{data}/wiki/{table}.ibd", tablespace(table))
        host.write(f"{data}/wiki/{table}.frm", "definition")
    host.open_file(20, "socket:[77]")
    host.write(
        "/proc/net/unix",
        "00000000e84b146b: 00000002 00000000 00010000 0001 01 76 /run/another.sock\n"
        f"00000000e84b146a: 00000002 00000000 00010000 0001 01 77 {MYSQL_SOCKET}\n",
    )
    install_client(host, f"cat '{RECORDED}/mariadb/rows.txt'")
    return process


def install_client(host, script):
    host.install(
        "mariadb", f'case "$*" in *"-uroot -S {MYSQL_SOCKET} "*) {script} ;; *) exit 1 ;; esac'
    )


def test_mariadb_schema_is_measured_by_its_files_and_its_row_estimate(host):
    assert read(start_mariadb(host)) == {
        "databases": {"wiki": MYSQL_WIKI | {"rows": 5}},
        "read_only": False,
    }


def test_mariadb_schema_without_tables_is_listed(host):
    host.write(f"{MYSQL_DATA}/blank/db.opt")
    assert read(start_mariadb(host))["databases"]["blank"] == {"tables": 0, "filled": 0, "size": 0}


@pytest.mark.parametrize(("value", "read_only"), [("OFF", False), ("1", True), ("ON", True)])
def test_mariadb_read_only_setting_may_be_a_number_or_a_word(host, value, read_only):
    mariadb = start_mariadb(host)
    install_client(host, rf"printf '{value}\ncreated_since\t3\n'")
    assert read(mariadb) == {"databases": {"wiki": MYSQL_WIKI}, "read_only": read_only}


@pytest.mark.parametrize(
    ("message", "refused"),
    [("ERROR 1698 (28000): Access denied for user", True), ("ERROR 1040: Too many", False)],
)
def test_mariadb_is_measured_by_its_files_if_the_query_fails(host, message, refused):
    mariadb = start_mariadb(host)
    install_client(host, f"echo '{message}' >&2; exit 1")
    assert read(mariadb) == {"databases": {"wiki": MYSQL_WIKI}, "refused": refused}


def test_mariadb_is_not_queried_if_requests_are_off(host):
    assert read(start_mariadb(host), may_connect=False) == {"databases": {"wiki": MYSQL_WIKI}}


def test_mariadb_in_a_container_is_not_queried(host):
    assert read(start_mariadb(host, container="a" * 64)) == {"databases": {"wiki": MYSQL_WIKI}}


def test_mariadb_is_not_queried_without_root(host, monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    assert read(start_mariadb(host)) == {"databases": {"wiki": MYSQL_WIKI}}


def test_mariadb_without_a_unix_socket_is_not_queried(host):
    mariadb = start_mariadb(host)
    host.write("/proc/net/unix")
    assert read(mariadb) == {"databases": {"wiki": MYSQL_WIKI}}


@pytest.mark.parametrize(("tables", "rows"), [(MOST_TABLES - 1, 5), (MOST_TABLES, None)])
def test_rows_are_estimated_only_below_the_table_limit(host, tables, rows):
    mariadb = start_mariadb(host)
    install_client(host, r"echo 0; case $* in *table_rows*) printf 'wiki\t5\n' ;; esac")
    schema = host.path(f"{MYSQL_DATA}/wiki")
    for number in range(tables - MYSQL_WIKI["tables"]):
        (schema / f"{number}.MYD").touch()
    assert read(mariadb)["databases"]["wiki"].get("rows") == rows


@pytest.mark.parametrize(
    ("file", "size", "filled"),
    [
        ("aria.MAD", 8192, 0),
        ("aria.MAD", 8193, 1),
        ("myisam.MYD", 0, 0),
        ("myisam.MYD", 1, 1),
        ("uninitialised.ibd", 65536, 0),
    ],
)
def test_table_is_filled_if_its_file_has_more_than_a_header(host, file, size, filled):
    host.write(f"{MYSQL_DATA}/shop/db.opt")
    host.write(f"{MYSQL_DATA}/shop/{file}", bytes(size))
    schema = read(start_mariadb(host))["databases"]["shop"]
    assert schema == {"tables": 1, "filled": filled, "size": size}


@pytest.mark.parametrize(("table", "filled"), [("pages", 1), ("drafts", 0)])
def test_innodb_root_is_read_from_page_4_as_in_mysql_8(host, table, filled):
    host.write(f"{MYSQL_DATA}/shop/{table}.ibd", bytes(INNODB_PAGE) + tablespace(table))
    assert read(start_mariadb(host))["databases"]["shop"]["filled"] == filled


def test_innodb_table_with_one_row_is_filled(host):
    content = bytearray(tablespace("drafts"))
    content[3 * INNODB_PAGE + 55] = 1
    host.write(f"{MYSQL_DATA}/shop/settings.ibd", bytes(content))
    assert read(start_mariadb(host))["databases"]["shop"]["filled"] == 1


def test_temporary_table_of_an_alter_statement_is_not_counted(host):
    host.write(f"{MYSQL_DATA}/wiki/#sql-alter-1.ibd", tablespace("pages"))
    assert read(start_mariadb(host), may_connect=False)["databases"] == {"wiki": MYSQL_WIKI}


def test_number_of_schemas_is_limited(host):
    for number in range(MOST_DATABASES + 1):
        host.write(f"{MYSQL_DATA}/shop{number}/db.opt")
    assert len(read(start_mariadb(host))["databases"]) == MOST_DATABASES


def test_controller_accepts_the_report_of_mariadb(host):
    start_mariadb(host)
    server = parse_report(host, "mariadbd.service MariaDB")
    assert server.databases == {"wiki": DatabaseContents(tables=2, filled=1, size=131072, rows=5)}


# --- Redis


@pytest.fixture
def start_redis(host):
    """Return a function that starts a server, which replays its two replies in turn."""

    def start(replies, command="redis-server *:6379", **options):
        def handle(stream):
            first, second = re.split(rb"(?<=\r\n)(?=[*-])", replies)
            for request, reply in ((b"INFO\r\n", first), (b"CONFIG GET save\r\n", second)):
                if stream.readline() == request:
                    send(stream, reply)

        address = servers.enter_context(stream_server(handle, socket.AF_INET))
        host.servers["127.0.0.1", 6379] = address
        return host.start(20, command, **options)

    with ExitStack() as servers:
        yield start


def test_redis_keys_are_counted_without_those_that_expire(start_redis):
    assert read(start_redis(recording("redis/snapshots.resp"))) == {
        "databases": {"0": {"keys": 3}, "2": {"keys": 1}},
        "cache": False,
        "read_only": False,
    }


@pytest.mark.parametrize(
    ("name", "is_cache"), [("cache", True), ("append_only_replica", False), ("no_config", False)]
)
def test_redis_is_a_cache_only_if_it_is_known_to_save_nothing(start_redis, name, is_cache):
    assert read(start_redis(recording(f"redis/{name}.resp")))["cache"] is is_cache


def test_redis_replica_is_read_only(start_redis):
    assert read(start_redis(recording("redis/append_only_replica.resp")))["read_only"] is True


def test_redis_that_is_loading_its_data_is_not_measured(start_redis):
    replies = recording("redis/snapshots.resp").replace(b"\nloading:0", b"\nloading:1")
    with pytest.raises(OSError, match="still loading"):
        read(start_redis(replies))


def test_redis_that_demands_a_password_is_skipped(start_redis):
    assert read(start_redis(recording("redis/password.resp"))) == NEEDS_PASSWORD


@pytest.mark.parametrize(
    ("arguments", "environment"), [("--requirepass example", {}), ("", {"REDIS_PASSWORD": "x"})]
)
def test_redis_started_with_a_password_gets_no_connection(host, arguments, environment):
    redis = host.start(20, f"redis-server *:6379 {arguments}", environment=environment)
    assert read(redis) == NEEDS_PASSWORD


@pytest.mark.parametrize(
    ("title", "address"),
    [("unixsocket:/run/redis.sock", "127.0.0.1"), ("*:0", "127.0.0.1"), ("*:6379", "")],
)
def test_redis_without_a_reachable_port_is_skipped(host, title, address):
    result = read_server(host.start(20, f"redis-server {title}"), address, may_connect=True)
    assert result == {"skipped": "it has no TCP port that the host can reach"}


def test_redis_is_skipped_if_requests_are_off(host):
    redis = host.start(20, "redis-server *:6379")
    assert read(redis, may_connect=False) == {"skipped": "requests are off"}


def test_controller_accepts_the_report_of_redis(host, start_redis):
    host.listen(start_redis(recording("redis/snapshots.resp")).pid, 6379)
    server = parse_report(host, "redis-server.service Redis")
    assert server.databases == {"0": DatabaseContents(keys=3), "2": DatabaseContents(keys=1)}
