"""Entering the rack's network, and what is known of its machines from outside."""

import math
import os
from pathlib import Path

import pytest

from blackstart.practice.rack import enter, record
from blackstart.practice.rack.errors import RackPrerequisiteError
from blackstart.practice.rack.record import ProcessIdentity, RunningRackRecord


@pytest.fixture(autouse=True)
def runtime(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(record, "RUNTIME", tmp_path / "run")


def test_machine_creation_time_is_known_only_for_a_running_rack() -> None:
    assert enter.machines_creation_time() == math.inf
    RunningRackRecord(
        "pve", "/clone", "/home", "ready", ProcessIdentity(os.getpid(), 1), made_at=5.0
    ).write()
    assert enter.machines_creation_time() == math.inf
    RunningRackRecord(
        "pve", "/clone", "/home", "ready", ProcessIdentity.from_pid(os.getpid()), made_at=5.0
    ).write()
    assert enter.machines_creation_time() == 5.0


def test_entering_the_rack_network_fails_instead_of_reexecuting_forever(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    started: list[str] = []
    network = tmp_path / "network"
    network.touch()
    monkeypatch.setattr(enter, "HANDLE", network)
    monkeypatch.setattr(enter, "execute", started.extend)
    monkeypatch.setenv(enter.ENTERED, "another rack's")
    enter.ensure_inside(["pytest"])
    with pytest.raises(RackPrerequisiteError, match="could not enter the rack's network"):
        enter.ensure_inside(["pytest"])
    assert started == ["pytest"]
