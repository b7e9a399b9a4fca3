"""Durations, as users write them in an inventory and in ``--set``."""

import pytest
from pydantic import TypeAdapter

from blackstart.model.faults.settings import parse_settings
from blackstart.model.values.durations import Budget, format_duration, parse_duration


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("2m30s", 150), ("5min", 300), ("1min 30s", 90), ("2 minutes", 120), ("1s 500ms", 1.5)],
)
def test_duration_is_read_as_blackstart_and_systemd_print_it(text, seconds):
    assert format_duration(150) == "2m30s"
    assert parse_settings([f"duration={text}"]) == {"duration": seconds}
    assert TypeAdapter(Budget).validate_python(text) == seconds


@pytest.mark.parametrize("seconds", [0.4, 41, 125, 11400])
def test_formatted_duration_is_read_back(seconds):
    assert parse_duration(format_duration(seconds)) == seconds


@pytest.mark.parametrize("text", ["", "2m30", "m", "5M", "1month", "1m-5s", "1,5h", "1.2.3s", 90])
def test_ambiguous_duration_is_rejected(text):
    with pytest.raises(ValueError, match="is not a duration"):
        parse_duration(text)


def test_limit_of_a_year_applies_to_the_sum():
    with pytest.raises(ValueError, match="longer than a year"):
        parse_duration("52w 3d")
