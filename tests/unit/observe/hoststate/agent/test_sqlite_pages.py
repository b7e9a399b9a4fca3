"""Check how the agent measures SQLite files that are in use, have free pages or are not files."""

import os
import sqlite3
from contextlib import closing

import pytest

from blackstart.observe.hoststate.agent import sqlite
from blackstart.observe.hoststate.agent.sqlite import measure_databases

PAGE = 512
FILL = "insert into pages values (zeroblob(20000))"


@pytest.fixture
def file(tmp_path):
    return tmp_path / "wiki.db"


@pytest.fixture
def database(file):
    with closing(sqlite3.connect(file, isolation_level=None)) as connection:
        connection.executescript(
            f"pragma page_size={PAGE}; pragma auto_vacuum=none; pragma synchronous=off;"
            "create table pages (body)"
        )
        yield connection


def measure(file):
    """Return the bytes in use, and the number of tables with rows."""
    fields = measure_databases({"wiki": str(file)})
    return fields["sqlite"].get("wiki"), fields["sqlite_filled"].get("wiki")


def test_free_pages_do_not_count_towards_the_size(file, database):
    database.executescript(f"{FILL}; delete from pages")
    assert file.stat().st_size > 20000
    assert measure(file) == (2 * PAGE, 0)


def test_table_whose_root_page_has_exactly_256_rows_is_filled(file):
    with closing(sqlite3.connect(file)) as database, database:
        database.executescript("pragma page_size=4096; create table pages (body)")
        database.executemany("insert into pages values (?)", [(None,)] * 256)
    assert measure(file) == (2 * 4096, 1)


def test_uncommitted_transaction_in_the_log_is_ignored(file, database):
    database.executescript("pragma journal_mode=wal; pragma cache_size=1; begin")
    for _ in range(10):
        database.execute(FILL)
    assert file.with_name("wiki.db-wal").stat().st_size > 20000
    assert measure(file) == (2 * PAGE, 0)


def test_frames_left_from_before_a_restart_of_the_log_are_ignored(file, database):
    database.executescript(
        "pragma journal_mode=wal;"
        + "insert into pages values (1);" * 5
        + "pragma wal_checkpoint(restart); delete from pages"
    )
    assert measure(file) == (2 * PAGE, 0)


def test_oversized_schema_yields_a_size_but_no_table_count(file, database, monkeypatch):
    monkeypatch.setattr(sqlite, "MOST_SCHEMA_PAGES", 1)
    assert measure(file) == (2 * PAGE, 0)
    database.executescript("".join(f"create table t{number} (v);" for number in range(20)))
    assert measure(file) == (file.stat().st_size, None)


def test_file_that_is_cut_off_within_its_header_has_no_size(file, database):
    os.truncate(file, 99)
    assert measure(file) == (0, None)


def test_file_of_another_format_has_no_size(file):
    file.write_bytes(b"\x10" * 8192)
    assert measure(file) == (0, None)


def test_directory_named_like_a_database_has_no_size(file):
    file.mkdir()
    assert measure(file) == (0, None)


def test_file_that_has_vanished_is_left_out(file):
    assert measure(file) == (None, None)
