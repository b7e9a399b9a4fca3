"""Every feature recognises the same database servers and files."""

import subprocess

import pytest

from blackstart.linux import databases
from blackstart.observe.collect.writes.contents import identify

FILES = ["/a/load.rrd", "/a/wal/00000012", "/a/Library.sqlitedb", "/a/b.bolt", "/a/MANIFEST-000004"]


@pytest.mark.parametrize("path", FILES)
def test_open_database_file_is_identified_by_its_name(path):
    assert identify(path, "app", is_readable=False, header=None) == "database"


@pytest.mark.parametrize("program", ["mongod", "influxd", "etcd", "keydb-server", "rrdcached"])
def test_server_is_a_database_although_it_cannot_be_queried(program):
    assert identify("/a/data", program, is_readable=False, header=None) == "database"
    assert databases.suggests_database(program)
    assert not databases.queryable_engine(program)


@pytest.mark.parametrize("name", ["wiki-db", "snap.etcd.etcd", "postgresql@15-main", "Redis7"])
def test_service_name_suggests_a_database_but_is_no_server(name):
    assert databases.suggests_database(name)
    assert not databases.is_database(name)


@pytest.mark.parametrize("name", ["", "dbus", "nginx", "prometheus-node-exporter"])
def test_other_name_suggests_no_database(name):
    assert not databases.suggests_database(name)


def test_program_is_recognised_by_its_full_and_its_truncated_name():
    assert databases.is_database("victoria-metrics-prod")
    assert databases.is_database("victoria-metric")


def test_awk_and_python_select_the_same_files():
    paths = [*FILES, "/a/film.mkv", "/a/narwal/b", "/a/db"]
    command = ["awk", "-v", f"pattern={databases.FILE_NAMES}", "tolower($0) ~ pattern"]
    output = subprocess.check_output(command, input="\n".join(paths), text=True)
    assert output.split() == [*filter(databases.is_database_file, paths)] == FILES
