"""The place that all users of a machine share: found, made with care, and never forgotten."""

from __future__ import annotations

import os
import stat
from pathlib import Path

import pytest

from blackstart.errors import Refusal, UsageError
from blackstart.safety.halt import halt, halt_reason, resume
from blackstart.safety.lease import hold_site_lock
from blackstart.safety.place import (
    DEFAULT,
    create_shared_directory,
    earlier_directories,
    machine_directory,
    open_shared,
    read_shared,
    write_shared,
)
from blackstart.simulation.world import World
from tests.simulation.inventories import small_site

from .users import STRANGER, as_stranger, needs_root, shared

__all__ = ["shared"]
CLOCK = World(small_site()).clock


def mode(path: Path) -> int:
    return stat.S_IMODE(path.lstat().st_mode)


def test_it_hangs_on_no_user_and_no_directory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("BLACKSTART_STATE")
    found = set()
    for home in ("/root", "/home/anna"):
        monkeypatch.setenv("HOME", home)
        monkeypatch.setenv("XDG_STATE_HOME", f"{home}/state")
        found.add(machine_directory())
    assert found == {DEFAULT}
    assert DEFAULT.is_relative_to("/var/tmp")  # which outlives a reboot (hier(7))


def test_a_relative_place_would_be_many(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BLACKSTART_STATE", "state")
    with pytest.raises(UsageError, match="not an absolute path"):
        machine_directory()


def test_all_users_may_write_there_and_cleaners_may_not_clean(tmp_path: Path) -> None:
    before = os.umask(0o077)
    try:
        os.close(open_shared_in(tmp_path / "new" / "place"))
        write_shared(tmp_path / "new" / "place" / "text", "x")
    finally:
        os.umask(before)
    assert mode(tmp_path / "new") == mode(tmp_path / "new" / "place") == 0o1777
    assert mode(tmp_path / "new" / "place" / "lock") == 0o1666
    assert mode(tmp_path / "new" / "place" / "text") == 0o1644
    assert sorted(it.name for it in (tmp_path / "new" / "place").iterdir()) == ["lock", "text"]


def open_shared_in(directory: Path) -> int:
    create_shared_directory(directory)
    return open_shared(directory / "lock")


def test_a_directory_that_was_there_keeps_its_mode(tmp_path: Path) -> None:
    tmp_path.chmod(0o750)
    create_shared_directory(tmp_path)
    assert mode(tmp_path) == 0o750


def test_nothing_is_followed_out_of_it(tmp_path: Path) -> None:
    """Links that another user has laid there before."""
    (tmp_path / "elsewhere").mkdir()
    (tmp_path / "place").symlink_to(tmp_path / "elsewhere")
    with pytest.raises(OSError, match="File exists"):
        create_shared_directory(tmp_path / "place")
    victim = tmp_path / "victim"
    victim.write_text("precious")
    for name in ("lab.json", "lab.halted"):
        (tmp_path / name).symlink_to(victim)
    with (
        pytest.raises(UsageError, match="cannot write"),
        hold_site_lock("lab", "x", CLOCK, tmp_path),
    ):
        pass
    assert halt_reason(tmp_path, "lab") == "drills are halted (the halt file could not be read)"
    halt(tmp_path, "lab", "stop")
    assert victim.read_text() == "precious"
    assert "stop" in str(halt_reason(tmp_path, "lab"))


def test_a_pipe_keeps_nothing_waiting(tmp_path: Path) -> None:
    for name in ("lab.json", "lab.halted"):
        os.mkfifo(tmp_path / name)
    with (
        pytest.raises(UsageError, match="not a regular file"),
        hold_site_lock("lab", "x", CLOCK, tmp_path),
    ):
        pass
    assert halt_reason(tmp_path, "lab") == "drills are halted (the halt file could not be read)"
    with pytest.raises(OSError, match="not a regular file"):
        read_shared(tmp_path / "lab.json")


@pytest.fixture
def older(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Where earlier versions kept locks and stops, each user apart."""
    monkeypatch.setenv("BLACKSTART_STATE", str(tmp_path / "machine"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    made = tmp_path / "state" / "blackstart" / "leases"
    made.mkdir(parents=True)
    return made


def test_a_stop_of_an_earlier_version_holds_until_resume(older: Path) -> None:
    (older / "lab.halted").write_text('{"who": "anna@nuc", "since": "today", "why": "visitors"}')
    place = machine_directory()
    assert halt_reason(place, "lab") == "drills were halted by anna@nuc at today: visitors"
    assert resume(place, "lab")
    assert halt_reason(place, "lab") is None
    assert not (older / "lab.halted").exists()


def test_a_drill_of_an_earlier_version_is_not_joined_by_another(older: Path) -> None:
    (older / "lab.json").write_text("")
    with (
        hold_site_lock("lab", "the old one", CLOCK, older),
        pytest.raises(Refusal, match="for the old one"),
        hold_site_lock("lab", "x", CLOCK, machine_directory()),
    ):
        pass
    with (
        hold_site_lock("lab", "the new one", CLOCK, machine_directory()),
        pytest.raises(Refusal),
        hold_site_lock("lab", "x", CLOCK, older),
    ):
        pass


def test_only_the_machines_own_place_has_forerunners(older: Path, tmp_path: Path) -> None:
    assert earlier_directories(machine_directory()) == (older,)
    assert earlier_directories(tmp_path) == ()


# -- several users -----------------------------------------------------------------------------


def stranger_drills(place: Path) -> object:
    def drill() -> str:
        with hold_site_lock("lab", "a drill of another", CLOCK, place):
            return "begun"

    return as_stranger(drill)


@needs_root
@pytest.mark.parametrize("modes", [0o1666, 0o644, 0o444])
def test_a_lock_counts_for_every_user(shared: Path, modes: int) -> None:
    with hold_site_lock("lab", "a power cut", CLOCK, shared):
        (shared / "lab.json").chmod(modes)
        assert "for a power cut; wait for that run" in str(stranger_drills(shared))
    assert stranger_drills(shared) == "begun"


@needs_root
def test_a_lock_that_cannot_be_looked_at_is_never_taken_for_free(shared: Path) -> None:
    with hold_site_lock("lab", "a power cut", CLOCK, shared):
        (shared / "lab.json").chmod(0o600)
        assert str(stranger_drills(shared)).startswith("UsageError: cannot write")


@needs_root
def test_the_first_user_may_be_any_and_root_takes_the_place_over(shared: Path) -> None:
    assert stranger_drills(shared) == "begun"
    assert shared.stat().st_uid == STRANGER
    with hold_site_lock("lab", "x", CLOCK, shared):
        assert shared.stat().st_uid == 0


@needs_root
def test_a_stop_counts_for_every_user_and_only_its_own_or_root_lifts_it(shared: Path) -> None:
    halt(shared, "lab", "the heating is off")
    assert "the heating is off" in str(as_stranger(lambda: halt_reason(shared, "lab")))
    assert "only that user or root can resume drills" in str(
        as_stranger(lambda: resume(shared, "lab"))
    )
    assert as_stranger(lambda: halt(shared, "lab", "me too")) is None
    assert "the heating is off" in str(halt_reason(shared, "lab"))
    assert resume(shared, "lab")
    assert as_stranger(lambda: halt(shared, "lab", "visitors")) is None
    assert "visitors" in str(halt_reason(shared, "lab"))
    assert resume(shared, "lab")


@needs_root
def test_a_stop_behind_sudo_belongs_to_the_caller(
    shared: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SUDO_UID", str(STRANGER))
    monkeypatch.setenv("SUDO_GID", str(STRANGER))
    halt(shared, "lab", "visitors")
    assert as_stranger(lambda: resume(shared, "lab")) is True
