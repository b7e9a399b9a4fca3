"""The window: when drills may run, by the owner's own clock."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from blackstart.model.site.inventory import Window
from tests.support.drills.guard_inputs import answer, refusal, request_for
from tests.support.guards.time_window import MORNING, asked_at, wall

NIGHT = {"days": ["sat"], "opens": "23:00", "closes": "04:00", "timezone": "Europe/Berlin"}


def window(**changes: Any) -> Window:
    return Window.model_validate({**MORNING, **changes})


@pytest.mark.parametrize(
    ("when", "left_s"),
    [
        ("2026-11-21T02:00:00+01:00", 3 * 3600.0),  # Saturday
        ("2026-11-21T04:59:30+01:00", 30.0),
        ("2026-11-21T05:00:00+01:00", None),
        ("2026-11-21T01:59:59+01:00", None),
        ("2026-11-23T03:00:00+01:00", None),  # Monday
        ("2026-11-21T02:00:00+00:00", 2 * 3600.0),  # 03:00 in Berlin
    ],
)
def test_open_maintenance_window_returns_the_seconds_until_it_closes(
    when: str, left_s: float | None
) -> None:
    assert window().open_for_s(wall(when)) == left_s


@pytest.mark.parametrize(
    ("when", "left_s"),
    [
        ("2026-11-21T23:30:00+01:00", 4.5 * 3600),  # Saturday night
        ("2026-11-22T03:00:00+01:00", 3600.0),  # still Saturday's
        ("2026-11-21T03:00:00+01:00", None),  # Friday's, which is none
        ("2026-11-22T23:30:00+01:00", None),  # Sunday
    ],
)
def test_maintenance_window_across_midnight_belongs_to_the_day_it_opens(
    when: str, left_s: float | None
) -> None:
    assert Window.model_validate(NIGHT).open_for_s(wall(when)) == left_s


def test_maintenance_window_is_an_hour_longer_or_shorter_when_daylight_saving_changes() -> None:
    autumn = window(days=["sun"], opens="01:00")  # 2026-10-25: 03:00 is 02:00 again
    assert autumn.open_for_s(wall("2026-10-25T01:00:00+02:00")) == 5 * 3600
    spring = window(days=["sun"], opens="01:00")  # 2026-03-29: 02:00 is 03:00
    assert spring.open_for_s(wall("2026-03-29T01:00:00+01:00")) == 3 * 3600


def test_maintenance_window_from_midnight_to_midnight_is_open_all_day() -> None:
    whole = window(days=["sat"], opens="00:00", closes="00:00")
    assert whole.open_for_s(wall("2026-11-21T23:59:00+01:00")) == 60.0
    assert whole.open_for_s(wall("2026-11-22T00:00:00+01:00")) is None


def test_drill_is_allowed_at_any_time_when_no_maintenance_window_is_declared(
    tmp_path: Path,
) -> None:
    assert (
        answer("window", request_for(tmp_path)).because
        == "the inventory declares no maintenance window"
    )


def test_drill_is_refused_outside_the_maintenance_window(tmp_path: Path) -> None:
    said = refusal("window", asked_at(tmp_path, "2026-11-20T03:00:00+01:00", MORNING))
    assert said == (
        "the current time is outside the maintenance window (sat, sun 02:00-05:00 "
        "Europe/Berlin); run the drill during the window, or waive the guard 'window'"
    )


def test_drill_is_refused_when_it_may_outlast_the_maintenance_window(tmp_path: Path) -> None:
    asked = asked_at(tmp_path, "2026-11-21T04:57:00+01:00", MORNING)
    said = refusal("window", asked)
    assert "closes in 3m00s, but the drill may take 5m00s; start earlier" in said
    shorter = replace(asked, terms=replace(asked.terms, budget_s=180.0))
    assert answer("window", shorter).because == "the maintenance window is open for another 3m00s"
