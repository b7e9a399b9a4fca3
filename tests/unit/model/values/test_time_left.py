"""The time left in a drill's progress messages."""

import pytest

from blackstart.model.values.durations import format_time_left


@pytest.mark.parametrize(
    ("seconds", "text"), [(41, "at most 41s"), (0.04, "last check"), (-3, "last check")]
)
def test_countdown_prints_last_check_instead_of_zero_or_negative_seconds(seconds, text):
    assert format_time_left(seconds) == text
