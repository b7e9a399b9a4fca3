"""``--set NAME=VALUE`` and the marker's ``duration=``: the parameters of a run's faults."""

from collections.abc import Iterable, Mapping
from typing import Literal

import pytest

from blackstart.errors import UsageError, format_location, scenario_error
lazy from blackstart.drills.safety.options import AUTO
lazy from blackstart.model.faults.parameters import DURATION, Value, number
lazy from blackstart.model.faults.settings import check_settings_apply, parse_settings
lazy from blackstart.model.faults.table import kind_of

SETTINGS: pytest.StashKey[Mapping[str, Value]] = pytest.StashKey()


def add_options(group: pytest.OptionGroup) -> None:
    """Add ``--set``."""
    group.addoption(
        "--set",
        action="append",
        default=[],
        dest="fault_settings",
        metavar="NAME=VALUE",
        help="override a parameter of the selected faults, such as duration=5m "
        "(docs/reference/faults.md)",
    )


def read_settings(options: Iterable[str]) -> Mapping[str, Value]:
    """Parse the values of ``--set``. Raises ``UsageError``."""
    if not options:
        return {}
    try:
        # pytest 8 repeats the options of a plugin that was passed to pytest.main().
        return parse_settings(dict.fromkeys(options))
    except ValueError as error:
        raise UsageError(str(error)) from None


def checked_settings(session: pytest.Session) -> Mapping[str, Value]:
    """Return the run's settings. Raises ``UsageError`` unless they fit every selected drill."""
    settings = session.config.stash.get(SETTINGS, {})
    markers = [marker for item in session.items if (marker := item.get_closest_marker("drill"))]
    faults = [marker.kwargs.get("fault") for marker in markers]
    faults += (marker.kwargs["then"] for marker in markers if "then" in marker.kwargs)
    if None not in faults:  # the engine checks a fault that its marker does not name
        try:
            check_settings_apply(map(str, faults), settings)
        except ValueError as error:
            raise UsageError(str(error)) from None
    return settings


def duration_of(item: pytest.Item, marker: pytest.Mark) -> float | Literal["auto"] | None:
    """Return the duration that a scenario's marker gives. Raises ``ScenarioError``."""
    text, fault = marker.kwargs.get("duration"), marker.kwargs.get("fault")
    if text is None:
        return None
    declared = kind_of(fault).parameters if fault is not None else (DURATION,)
    parameter = next((item for item in declared if item.name == DURATION.name), None)
    try:
        if parameter is None:
            raise ValueError(f"the fault {fault} has no duration; remove duration= from the marker")
        if text == AUTO and parameter.default is not None:
            return AUTO
        return number(parameter.parse(str(text)))
    except ValueError as error:
        path, line, _ = item.location
        place = format_location(str(item.config.rootpath / path), (line or 0) + 1)
        raise scenario_error(str(error), at=place) from None
