"""The lease: one drill at a time, and the holder is named."""

import json
import os
from datetime import UTC, datetime
from pathlib import Path

import pytest

from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drills.safety.state_directory import open_shared
from blackstart.errors import Refusal, UsageError
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.sites.inventories import small_site

CLOCK = SimulatedSiteState(small_site()).clock


def test_site_lock_refuses_a_second_drill_and_names_the_holder(tmp_path: Path) -> None:
    with hold_site_lock("lab", "a power cut of a1", CLOCK, tmp_path):
        another = hold_site_lock("lab", "another", CLOCK, tmp_path)
        with pytest.raises(Refusal) as caught:
            another.__enter__()
        since = datetime.fromtimestamp(CLOCK.wall(), UTC).isoformat(timespec="seconds")
        (reason,) = caught.value.reasons
        assert reason.startswith("lease: site lab is locked by ")
        assert f"(process {os.getpid()}) since {since}, for a power cut of a1; wait" in reason
        assert json.loads((tmp_path / "lab.json").read_text())["why"] == "a power cut of a1"


@pytest.mark.parametrize("left", ["", "[]", '{"who": 1}', '{"since": "x", "who": 1, "pid": 2}'])
def test_held_site_lock_refuses_a_second_drill_even_when_the_lock_file_is_malformed(
    tmp_path: Path, left: str
) -> None:
    with hold_site_lock("lab", "x", CLOCK, tmp_path):
        (tmp_path / "lab.json").write_text(left)
        with pytest.raises(Refusal, match="locked by another process"):
            hold_site_lock("lab", "y", CLOCK, tmp_path).__enter__()


def test_unwritable_lock_directory_is_a_usage_error(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    (tmp_path / "lab.json").mkdir()
    for directory in (tmp_path / "file" / "leases", tmp_path):
        with pytest.raises(UsageError, match="set BLACKSTART_STATE to"):
            hold_site_lock("lab", "x", CLOCK, directory).__enter__()


@pytest.mark.parametrize("error", [KeyError("uid not found: 12345"), OSError("No username")])
def test_site_lock_records_the_uid_when_the_user_has_no_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    def nobody() -> str:
        raise error

    monkeypatch.setattr("getpass.getuser", nobody)
    with hold_site_lock("lab", "x", CLOCK, tmp_path):
        who = json.loads((tmp_path / "lab.json").read_text())["who"]
    assert who.startswith(f"user {os.getuid()}@")


def test_lock_on_one_site_does_not_block_locking_another_site(tmp_path: Path) -> None:
    with hold_site_lock("lab", "x", CLOCK, tmp_path), hold_site_lock("home", "y", CLOCK, tmp_path):
        pass


def test_site_lock_can_be_taken_again_after_release(tmp_path: Path) -> None:
    for _ in range(2):
        with hold_site_lock("lab", "x", CLOCK, tmp_path):
            pass


def test_site_lock_is_released_while_a_starting_child_still_shares_its_descriptor(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    inherited = []

    def open_and_duplicate(path: Path) -> int:
        file = open_shared(path)
        inherited.append(os.dup(file))  # as a child has it between fork(2) and execve(2)
        return file

    monkeypatch.setattr("blackstart.drills.safety.site_lock.open_shared", open_and_duplicate)
    try:
        for why in ("first", "second"):
            with hold_site_lock("lab", why, CLOCK, tmp_path):
                assert json.loads((tmp_path / "lab.json").read_text())["why"] == why
    finally:
        for file in inherited:
            os.close(file)
