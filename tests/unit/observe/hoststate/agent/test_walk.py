"""Check which files the agent counts in a directory."""

import os

import pytest

from blackstart.observe.hoststate.agent import walk
from blackstart.observe.hoststate.agent.accounts import ProcessCredentials
from blackstart.observe.hoststate.agent.walk import MOST_DATABASES, count_files
from tests.support.agent.storage_host import DENIED, StorageHost


@pytest.fixture
def host(tmp_path, monkeypatch):
    return StorageHost(tmp_path, monkeypatch)


def count(**options):
    return count_files("/srv", lambda _: False, **options)


def test_files_are_counted_recursively_and_links_are_only_listed(host):
    host.write("/srv/page", "text")
    host.write("/srv/a/b/photo", "picture")
    host.write("/srv/a/blank")
    host.link("/srv/a/current", "b")
    os.mkfifo(host.path("/srv/pipe"))
    assert count() == {
        "files": 3,
        "bytes": 11,
        "empty": 1,
        "unreadable": 0,
        "complete": True,
        "links": {"a/current": "b"},
        "sqlite": {},
        "sqlite_filled": {},
    }


def test_shallow_count_includes_directories_but_not_their_content(host):
    for path in ("page", "films/a.mkv", "films/b.mkv", "app.lock"):
        host.write(f"/srv/{path}", "text")
    counts = count(shallow=True)
    assert (counts["files"], counts["bytes"]) == (2, 0)


def test_directory_with_a_cache_tag_is_not_counted(host):
    for path in ("page", "build/CACHEDIR.TAG", "build/object", "build/inner/object", "docs/page"):
        host.write(f"/srv/{path}", "text")
    assert count()["files"] == 2


def test_subdirectory_that_cannot_be_listed_does_not_stop_the_count(host):
    host.write("/srv/a/page", "text")
    host.write("/srv/b/page", "text")
    host.fail("scandir", "/srv/a", DENIED)
    assert count()["files"] == 1


def test_missing_directory_raises(host):
    with pytest.raises(FileNotFoundError):
        count()


def test_only_the_first_databases_are_measured_and_none_adds_to_the_bytes(host):
    names = [f"{number:02}.db" for number in range(MOST_DATABASES + 1)]
    for name in names:
        host.write(f"/srv/{name}", "text")
    counts = count()
    assert (counts["files"], counts["bytes"]) == (len(names), 0)
    assert [*counts["sqlite"]] == names[:-1]


@pytest.mark.parametrize(
    ("limit", "files", "complete"), [(2, 1, False), (3, 2, False), (5, 3, True)]
)
def test_entry_limit_applies_to_all_levels_together(host, monkeypatch, limit, files, complete):
    monkeypatch.setattr(walk, "MOST_ENTRIES", limit)
    for path in ("page", "inner/a", "inner/b"):
        host.write(f"/srv/{path}", "text")
    counts = count()
    assert (counts["files"], counts["complete"]) == (files, complete)


def test_file_whose_permissions_cannot_be_read_is_not_counted_as_unreadable(host):
    host.write("/srv/page", "text", mode=0o600)
    host.path("/srv").chmod(0o755)
    host.fail("stat", "/srv/page", DENIED)
    counts = count(reader=ProcessCredentials(54321, frozenset()))
    assert (counts["files"], counts["unreadable"]) == (1, 0)
