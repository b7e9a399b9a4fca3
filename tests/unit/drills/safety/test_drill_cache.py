"""The cache of values that are derived from stored drills."""

import os

import pytest

from blackstart.drills.safety.drill_cache import MIN_DRILLS, PerDrillResultCache


@pytest.fixture
def drills(tmp_path):
    directories = [tmp_path / "drills" / f"{number:02}" for number in range(MIN_DRILLS)]
    for directory in directories:
        directory.mkdir(parents=True)
        (directory / "journal.jsonl").write_text(directory.name)
    return directories


def read(directories):
    """Return each journal's number, and the drills that had to be read."""
    opened = []

    def compute(directory):
        opened.append(directory)
        return int((directory / "journal.jsonl").read_text())

    return list(PerDrillResultCache("numbers", int, compute).read(directories).values()), opened


def test_unchanged_drills_are_read_once(drills):
    assert read(drills) == ([*range(MIN_DRILLS)], drills)
    assert read(drills) == ([*range(MIN_DRILLS)], [])


def test_edit_is_noticed_even_if_it_keeps_size_and_modification_time(drills):
    read(drills)
    journal = drills[3] / "journal.jsonl"
    before = journal.stat()
    while journal.stat().st_ctime_ns == before.st_ctime_ns:
        journal.write_text("77")
    os.utime(journal, ns=(before.st_atime_ns, before.st_mtime_ns))
    values, opened = read(drills)
    assert (values[3], opened) == (77, [drills[3]])


def test_damaged_drill_is_reported_every_time(drills):
    read(drills)
    (drills[0] / "journal.jsonl").write_text("damaged")
    for _ in range(2):
        assert isinstance(read(drills)[0][0], ValueError)


@pytest.mark.parametrize("content", ["", "[]", '{"another version": {}}'])
def test_unusable_cache_is_rebuilt(drills, tmp_path, content):
    read(drills)
    (tmp_path / "cache/drills-numbers.json").write_text(content)
    assert read(drills) == ([*range(MIN_DRILLS)], drills)


def test_drills_are_read_if_the_cache_cannot_be_written(drills, tmp_path):
    (tmp_path / "cache").touch()
    assert read(drills)[0] == [*range(MIN_DRILLS)]
