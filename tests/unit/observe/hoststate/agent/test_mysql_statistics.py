"""A MySQL server opens every table for its statistics, so a large one is not asked for them."""

import os

import pytest

from blackstart.observe.hoststate.agent import databases
from blackstart.observe.hoststate.agent.processes import HostProcess
from tests.support.hosts.local_runner import tool


@pytest.mark.parametrize(("tables", "rows"), [(1, 7), (databases.MOST_TABLES, None)])
def test_rows_are_estimated_only_for_few_tables(tmp_path, monkeypatch, tables, rows):
    (tmp_path / "wiki").mkdir()
    for number in range(tables):
        (tmp_path / f"wiki/{number}.ibd").touch()
    tool(tmp_path, "mariadb", r"echo 1; case $* in *table_rows*) printf 'wiki\t7\n' ;; esac")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(databases, "read_text", lambda _: "01 5 /run/mysqld/mysqld.sock\n")
    process = HostProcess(1, 0, "mariadbd", "", "")
    process.descriptors = ["socket:[5]"]
    server = databases._read_mysql(process, may_connect=True)
    assert (server["databases"]["wiki"].get("rows"), server["read_only"]) == (rows, True)
