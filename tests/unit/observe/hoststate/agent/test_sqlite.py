"""Real SQLite databases are measured without opening them."""

import sqlite3
from contextlib import closing

import pytest

from blackstart.observe.hoststate.agent.sqlite import measure_databases


@pytest.mark.parametrize("pragma", ["page_size=512", "page_size=65536", "encoding='UTF-16'"])
def test_non_empty_sqlite_tables_are_counted_the_same_before_and_after_a_wal_checkpoint(
    tmp_path, pragma
):
    paths = {"a": str(tmp_path / "a.db")}
    tables = "".join(f"create table t{number} (v unique);" for number in range(150))
    with closing(sqlite3.connect(paths["a"])) as database:
        database.executescript(
            f"pragma {pragma}; pragma journal_mode=wal; begin; {tables} commit;"
            "create table migrations (v); insert into migrations values (1);"
            "create table k (v primary key) without rowid; create view w as select 1"
        )
        assert measure_databases(paths)["sqlite_filled"] == {"a": 0}
        rows = "insert into t149 values (randomblob(999));" * 200
        database.executescript(f"begin; {rows} insert into k values (1); commit")
        with_log = measure_databases(paths)
    assert with_log == measure_databases(paths)
    assert [it.name for it in tmp_path.iterdir()] == ["a.db"]
    assert with_log["sqlite_filled"] == {"a": 2}
    assert with_log["sqlite"]["a"] == (tmp_path / "a.db").stat().st_size


@pytest.mark.parametrize("content", [b"", b"text", b"SQLite format 3\0" + b"\xff" * 200])
def test_corrupt_sqlite_file_yields_no_table_count(tmp_path, content):
    (tmp_path / "a.db").write_bytes(content)
    assert measure_databases({"a": str(tmp_path / "a.db")})["sqlite_filled"] == {}
