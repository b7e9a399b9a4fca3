"""Parse and validate ``--set NAME=VALUE``, which overrides a parameter of the selected faults."""

from collections.abc import Iterable, Mapping

from blackstart.model.faults.parameters import BY_NAME, Value
from blackstart.model.faults.table import kind_of
from blackstart.model.site.document import did_you_mean


def parse_settings(options: Iterable[str]) -> dict[str, Value]:
    """Parse the values of ``--set``. Raises ``ValueError``, with the allowed names or range."""
    settings: dict[str, Value] = {}
    for option in options:
        name, equals, text = option.partition("=")
        if not equals:
            raise ValueError(f"--set {option!r}: write NAME=VALUE, such as duration=5m")
        if name not in BY_NAME:
            raise ValueError(
                f"--set: no fault has a parameter {name!r}; {did_you_mean(name, BY_NAME)}"
            )
        if name in settings:
            raise ValueError(f"--set: {name} is given twice; give it once")
        try:
            settings[name] = BY_NAME[name].parse(text)
        except ValueError as error:
            raise ValueError(f"--set: {error}") from None
    return settings


def settings_for(fault: str, settings: Mapping[str, Value]) -> dict[str, Value]:
    """Return the settings that a fault takes. Raises ``ValueError`` for one outside its range."""
    taken = {}
    for parameter in kind_of(fault).parameters:
        if (value := settings.get(parameter.name)) is None:
            continue
        if not parameter.accepts(value):
            raise ValueError(
                f"--set: {parameter.name}={parameter.format(value)} is out of range for {fault}; "
                f"write {parameter.allowed_range}"
            )
        taken[parameter.name] = value
    return taken


def check_settings_apply(faults: Iterable[str], settings: Mapping[str, Value]) -> None:
    """Raise ``ValueError`` for a setting that is out of range, or that none of the faults takes."""
    selected = sorted(set(faults))
    taken = {name for fault in selected for name in settings_for(fault, settings)}
    for name in settings.keys() - taken:
        known = {parameter.name for fault in selected for parameter in kind_of(fault).parameters}
        remedy = (
            f"set one of {', '.join(sorted(known))}" if known else "select other drills with -k"
        )
        raise ValueError(
            f"--set: {name} is not a parameter of the selected faults ({', '.join(selected)}); "
            f"{remedy}"
        )
