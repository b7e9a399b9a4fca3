"""Measure the databases of PostgreSQL, MySQL, MariaDB and Redis, without any credentials.

The rows of MySQL and MariaDB are estimated only if the server has fewer than 1,000 tables.
"""

from __future__ import annotations

import glob
import os
import re
import shutil
import socket
import struct
import subprocess
from collections.abc import Sequence
from contextlib import closing, suppress

from blackstart.linux.databases import queryable_engine
from blackstart.observe.hoststate.agent.jobs import Json, enter_root, read_text
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.agent.protocols import receive

MOST_DATABASES = 32
MOST_TABLES = 1000
_DATABASES = (
    "select datname, current_setting('transaction_read_only') from pg_database "
    "where datallowconn and not datistemplate order by 1"
)
# Crash recovery resets statistics and empties unlogged tables, so neither is used.
_TABLES = (
    "select count(*), count(*) filter (where size > 0), coalesce(sum(size), 0) from (select "
    "pg_relation_size(oid) size from pg_class where relkind = 'r' and relpersistence = 'p' and "
    "oid >= 16384) tables"
)
_SETTINGS = "-c statement_timeout=5000"
_MYSQL_READ_ONLY = "select @@read_only"
_MYSQL_ROWS = (
    "select table_schema, coalesce(sum(table_rows), 0) from "
    "information_schema.tables where engine != 'MEMORY' and table_schema not in "
    "('information_schema', 'performance_schema', 'mysql', 'sys') group by 1"
)
_INNODB_PAGE = 16384
_INNODB_INDEX, _INNODB_INSTANT = 17855, 18


class DatabaseLoginRequiredError(Exception):
    """The server wants credentials."""


def read_server(process: HostProcess, address: str, *, may_connect: bool) -> Json:
    """Return the sizes of a server's databases by name. ``address`` leads to a Redis server."""
    engine = queryable_engine(process.name)
    if engine == "Redis":
        return _read_redis(process, address) if may_connect else {"skipped": "requests are off"}
    ids = process.owner_ids
    user = process.environment.get("POSTGRES_USER", "postgres")
    os.chdir(f"/proc/{process.pid}/cwd")
    if engine != "PostgreSQL":
        return _read_mysql(process, may_connect=may_connect)
    enter_root(process.pid)
    if may_connect:
        with suppress(DatabaseLoginRequiredError):
            return _query_postgres(ids, user)
        return {"databases": _read_postgres_files(), "refused": True}
    return {"databases": _read_postgres_files()}


# --- PostgreSQL


def _query_postgres(ids: tuple[int, int], user: str) -> Json:
    lines = read_text("postmaster.pid").splitlines()
    if len(lines) < 5 or not lines[4].startswith("/"):
        raise DatabaseLoginRequiredError
    if ids[0] != os.geteuid():  # peer authentication accepts the server's own user
        os.setgid(ids[1])
        os.setuid(ids[0])
    path = f"{lines[4]}/.s.PGSQL.{lines[3]}"
    found = {}
    listed = _query(path, user, "postgres", _DATABASES)
    for name, _ in listed[:MOST_DATABASES]:
        ((tables, filled, size),) = _query(path, user, name, _TABLES)
        found[name] = {"tables": int(tables), "filled": int(filled), "size": int(size)}
    return {"databases": found, "read_only": any(it == "on" for _, it in listed)}


def _query(path: str, user: str, database: str, statement: str) -> list[list[str]]:
    """Run a statement with version 3 of the wire protocol. Raises ``OSError``."""
    settings = ("user", user, "database", database, "application_name", "blackstart")
    startup = b"\0\3\0\0" + "\0".join([*settings, "options", _SETTINGS, "", ""]).encode()
    rows: list[list[str]] = []
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(path)
        connection.sendall(struct.pack("!I", len(startup) + 4) + startup)
        for request in (b"Q" + _framed(statement.encode() + b"\0"), b"X" + _framed(b"")):
            kind = b""
            while kind != b"Z":
                kind, length = struct.unpack("!cI", receive(connection, 5))
                body = receive(connection, length - 4)
                if (kind == b"R" and body != bytes(4)) or (kind == b"E" and b"\0C28" in body):
                    raise DatabaseLoginRequiredError
                if kind == b"E":
                    raise OSError(re.findall(rb"\0M([^\0]*)", body)[0].decode(errors="replace"))
                rows += [_columns(body)] if kind == b"D" else []
            connection.sendall(request)
    return rows


def _framed(body: bytes) -> bytes:
    return struct.pack("!I", len(body) + 4) + body


def _columns(body: bytes) -> list[str]:
    columns, offset = [], 2
    while offset < len(body):
        length = max(struct.unpack("!i", body[offset : offset + 4])[0], 0)
        columns.append(body[offset + 4 : offset + 4 + length].decode(errors="replace"))
        offset += 4 + length
    return columns


def _read_postgres_files() -> dict[str, Json]:
    """Measure the databases by their files, which have numbers instead of names."""
    found = {}
    for directory in sorted(glob.glob("base/[0-9]*"))[:MOST_DATABASES]:
        names = set(os.listdir(directory))
        own = [it for it in names if it.isdigit() and int(it) >= 16384]
        sizes = _sizes([f"{directory}/{it}" for it in own if f"{it}_init" not in names])
        if sizes:
            filled = sum(size > 0 for size in sizes)
            name = f"with OID {directory[5:]}"
            found[name] = {"tables": len(sizes), "filled": filled, "size": sum(sizes)}
    return found


def _sizes(paths: Sequence[str]) -> list[int]:
    sizes = []
    for path in sorted(paths)[:MOST_TABLES]:
        with suppress(OSError):
            sizes.append(os.stat(path).st_size)
    return sizes


# --- MySQL and MariaDB


def _read_mysql(process: HostProcess, *, may_connect: bool) -> Json:
    """Measure each schema, and query the server if it may admit root by its Unix socket.

    The images of MySQL and MariaDB require a password, and a denied login counts towards a ban.
    """
    databases = _read_mysql_files()
    client = shutil.which("mariadb") or shutil.which("mysql")
    sockets = re.findall(r"(?m) (\d+) (/.*)$", read_text("/proc/net/unix"))
    own = sorted(path for inode, path in sockets if f"socket:[{inode}]" in process.descriptors)
    if not (may_connect and client and own) or process.container or os.geteuid():
        return {"databases": databases}
    # For its statistics, the server opens every table, which evicts those in use from its cache.
    is_large = sum(schema["tables"] for schema in databases.values()) >= MOST_TABLES
    command = [
        client,
        "--no-defaults",
        "--connect-timeout=5",
        "-uroot",
        "-S",
        own[0],
        "-BNe",
        _MYSQL_READ_ONLY if is_large else f"{_MYSQL_READ_ONLY}; {_MYSQL_ROWS}",
    ]
    try:
        reply = subprocess.run(command, capture_output=True, check=True, text=True, timeout=8)
    except subprocess.SubprocessError as error:
        return {"databases": databases, "refused": "denied" in str(getattr(error, "stderr", ""))}
    read_only, *lines = reply.stdout.splitlines()
    for name, rows in (it.split("\t") for it in lines):
        if name in databases:
            databases[name]["rows"] = int(rows)
    return {"databases": databases, "read_only": read_only not in ("0", "OFF")}


def _read_mysql_files() -> dict[str, Json]:
    """Measure each schema by its files in the working directory."""
    found = {}
    schemas = {it.partition("/")[0] for kind in ("opt", "ibd") for it in glob.glob(f"*/*.{kind}")}
    for name in sorted(schemas - {"mysql", "sys", "performance_schema"})[:MOST_DATABASES]:
        pattern = f"{glob.escape(name)}/[!#]*"
        files = sorted(it for it in glob.glob(pattern) if it.endswith((".ibd", ".MYD", ".MAD")))
        files = files[:MOST_TABLES]
        filled = sum(map(_has_rows, files))
        found[name] = {"tables": len(files), "filled": filled, "size": sum(_sizes(files))}
    return found


def _has_rows(path: str) -> bool:
    """Return whether a table's file has rows; InnoDB counts them in its root page."""
    with suppress(OSError), open(path, "rb", buffering=0) as file:
        if not path.endswith(".ibd"):
            return os.fstat(file.fileno()).st_size > (8192 if path.endswith(".MAD") else 0)
        for page in (3, 4):  # MySQL 8 has its dictionary in page 3
            header = os.pread(file.fileno(), 56, page * _INNODB_PAGE)
            if int.from_bytes(header[24:26], "big") in (_INNODB_INDEX, _INNODB_INSTANT):
                return int.from_bytes(header[54:56], "big") > 0
    return False


# --- Redis


def _read_redis(process: HostProcess, address: str) -> Json:
    title = re.search(r":(\d+)", " ".join(process.arguments))
    if title is None or title[1] == "0" or not address:
        return {"skipped": "it has no TCP port that the host can reach"}
    if "--requirepass" in process.arguments or "REDIS_PASSWORD" in process.environment:
        return {"skipped": "it requires a password", "refused": True}
    with closing(socket.create_connection((address, int(title[1])))) as connection:
        connection.sendall(b"INFO\r\n")
        with connection.makefile("rb") as replies:
            length = replies.readline()
            if not length.startswith(b"$"):
                return {"skipped": "it requires a password", "refused": True}
            info = replies.read(int(length[1:]) + 2).decode(errors="replace")
            if "\nloading:1" in info:
                raise OSError("it is still loading its data")
            connection.sendall(b"CONFIG GET save\r\n")
            is_listed = replies.readline() == b"*2\r\n"
            saves = not is_listed or [replies.readline() for _ in range(4)][-1].strip() != b""
    spaces = re.findall(r"(?m)^db(\d+):keys=(\d+),expires=(\d+)", info)
    keys = {name: int(total) - int(expiring) for name, total, expiring in spaces}
    is_cache = not saves and "aof_enabled:1" not in info
    return {
        "databases": {name: {"keys": count} for name, count in keys.items()},
        "cache": is_cache,
        "read_only": re.search(r"slave_read_only:1|min_slaves_good_slaves:0", info) is not None,
    }
