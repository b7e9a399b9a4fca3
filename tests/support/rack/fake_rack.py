"""Fixtures for a rack without running machines."""

from collections.abc import Iterator
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import pytest

from blackstart.practice.rack import client, enter, readiness
from blackstart.practice.rack.directories import RackDirectory
from tests.support.rack.small_topology import SMALL

NAMES = ["one", "two", "inner"]


class Rack:
    """``opens`` says what answers at each look; ``wants`` how many processors its machines want."""

    def __init__(self) -> None:
        self.opens: Iterator[list[str]] = iter([NAMES])
        self.wants = 0.0
        self.asked: list[list[str]] = []

    def call(self, _method: str, path: str, **_: float) -> dict[str, list[str]]:
        self.asked.append(parse_qs(urlsplit(path).query)["name"])
        return {"open": next(self.opens, [])}


@pytest.fixture
def rack(monkeypatch: pytest.MonkeyPatch) -> Rack:
    made = Rack()
    monkeypatch.setattr(client, "call", made.call)
    monkeypatch.setattr(enter, "nsenter_prefix", list)
    monkeypatch.setattr(readiness, "POLL_S", 0.01)
    monkeypatch.setattr(readiness, "REST_S", 0.3)
    monkeypatch.setattr(readiness._RackStartupTracker, "peak_cpu_demand", lambda _: made.wants)
    return made


@pytest.fixture
def home(tmp_path: Path) -> RackDirectory:
    for machine in SMALL.machines:
        (tmp_path / machine.name).mkdir()
        (tmp_path / machine.name / "serial.log").write_text("booting")
    return RackDirectory(tmp_path)
