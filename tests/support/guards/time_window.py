"""Evaluate the guards at a given time of day."""

from datetime import datetime
from pathlib import Path
from typing import Any

from blackstart.drills.safety.guard import SafetyGuardContext
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.guard_inputs import request_for
from tests.support.sites.inventories import small_site

MORNING = {"days": ["sat", "sun"], "opens": "02:00", "closes": "05:00", "timezone": "Europe/Berlin"}


def wall(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def asked_at(tmp_path: Path, text: str, declared: dict[str, Any]) -> SafetyGuardContext:
    def then(world: SimulatedSiteState) -> None:
        world.clock.epoch = wall(text) - world.clock.now

    return request_for(tmp_path, inventory=small_site(window=declared), spoil=then)
