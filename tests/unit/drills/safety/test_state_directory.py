"""The place that all users of a machine share: found, made with care, and never forgotten."""

import os
import stat
from pathlib import Path

import pytest

from blackstart.drills.safety.halt import halt, halt_reason, resume
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drills.safety.state_directory import (
    DEFAULT,
    create_shared_directory,
    machine_directory,
    open_shared,
    read_shared,
    write_shared,
)
from blackstart.errors import UsageError
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.common.unprivileged_user import STRANGER, as_stranger, needs_root, shared
from tests.support.sites.inventories import small_site

__all__ = ["shared"]
CLOCK = SimulatedSiteState(small_site()).clock


def mode(path: Path) -> int:
    return stat.S_IMODE(path.lstat().st_mode)


def test_state_directory_is_the_same_for_every_user(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("BLACKSTART_STATE")
    found = set()
    for home in ("/root", "/home/anna"):
        monkeypatch.setenv("HOME", home)
        monkeypatch.setenv("XDG_STATE_HOME", f"{home}/state")
        found.add(machine_directory())
    assert found == {DEFAULT}
    assert DEFAULT.is_relative_to("/var/tmp")  # which outlives a reboot (hier(7))


def test_relative_state_directory_is_a_usage_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BLACKSTART_STATE", "state")
    with pytest.raises(UsageError, match="not an absolute path"):
        machine_directory()


def test_shared_state_directory_is_sticky_and_its_files_are_readable_by_all_users(
    tmp_path: Path,
) -> None:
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


def test_existing_state_directory_keeps_its_mode(tmp_path: Path) -> None:
    tmp_path.chmod(0o750)
    create_shared_directory(tmp_path)
    assert mode(tmp_path) == 0o750


def test_symlinks_in_the_state_directory_are_not_followed(tmp_path: Path) -> None:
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


def test_fifo_in_place_of_a_state_file_gives_an_error_instead_of_hanging(tmp_path: Path) -> None:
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


def test_halt_file_in_the_legacy_state_directory_halts_drills_until_resume(older: Path) -> None:
    (older / "lab.halted").write_text('{"who": "anna@nuc", "since": "today", "why": "visitors"}')
    place = machine_directory()
    assert halt_reason(place, "lab") == "drills were halted by anna@nuc at today: visitors"
    assert halt_reason(older.parent, "lab") is None, "a simulation has its own directory"
    assert resume(place, "lab")
    assert halt_reason(place, "lab") is None
    assert not (older / "lab.halted").exists()


# -- several users -----------------------------------------------------------------------------


def stranger_drills(place: Path) -> object:
    def drill() -> str:
        with hold_site_lock("lab", "a drill of another", CLOCK, place):
            return "begun"

    return as_stranger(drill)


@pytest.mark.extended(keep=1)
@needs_root
@pytest.mark.parametrize("modes", [0o1666, 0o644, 0o444])
def test_site_lock_blocks_other_users(shared: Path, modes: int) -> None:
    with hold_site_lock("lab", "a power cut", CLOCK, shared):
        (shared / "lab.json").chmod(modes)
        assert "for a power cut; wait for that run" in str(stranger_drills(shared))
    assert stranger_drills(shared) == "begun"


@needs_root
def test_unreadable_site_lock_is_not_treated_as_free(shared: Path) -> None:
    with hold_site_lock("lab", "a power cut", CLOCK, shared):
        (shared / "lab.json").chmod(0o600)
        assert str(stranger_drills(shared)).startswith("UsageError: cannot write")


@needs_root
def test_root_takes_ownership_of_a_state_directory_that_a_user_created(shared: Path) -> None:
    assert stranger_drills(shared) == "begun"
    assert shared.stat().st_uid == STRANGER
    with hold_site_lock("lab", "x", CLOCK, shared):
        assert shared.stat().st_uid == 0


@pytest.mark.extended
@needs_root
def test_halt_applies_to_all_users_and_only_its_owner_or_root_can_resume(shared: Path) -> None:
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
def test_halt_under_sudo_can_be_resumed_by_the_calling_user(
    shared: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SUDO_UID", str(STRANGER))
    monkeypatch.setenv("SUDO_GID", str(STRANGER))
    halt(shared, "lab", "visitors")
    assert as_stranger(lambda: resume(shared, "lab")) is True
