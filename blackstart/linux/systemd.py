"""Build and parse ``systemctl show``, and pass the names of units to ``systemctl`` safely."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Mapping, Sequence

_REPEATED = ("Exec", "EnvironmentFiles", "Listen", "Paths", "Timers")
"""The beginnings of the properties that systemctl prints once for each of their values."""
_HANDLERS = ("OnFailure", "OnSuccess")
_ACTIONS = ("StartLimitAction", "FailureAction", "SuccessAction")
_COUPLINGS = (
    *("RequiredBy", "BoundBy", "ConsistsOf", "PropagatesStopTo"),
    *("Conflicts", "ConflictedBy"),
)
SIDE_EFFECT_PROPERTIES = (*_HANDLERS, *_ACTIONS, *_COUPLINGS)
UNIT_STATES = {
    "LoadState": {"stub", "loaded", "not-found", "bad-setting", "error", "merged", "masked"},
    "ActiveState": {
        *("active", "reloading", "refreshing", "inactive", "failed"),
        *("activating", "deactivating", "maintenance"),
    },
    "UnitFileState": {
        *("", "enabled", "enabled-runtime", "linked", "linked-runtime", "alias", "masked"),
        *("masked-runtime", "static", "disabled", "indirect", "generated", "transient", "bad"),
    },
}
"""The values of each state of a unit (systemctl(1)). A unit without a file has no file state."""
NO_SYSTEMD = "offline"
"""The state that systemctl(1) reports if another program is the init system."""
RUN_WITH_PATH = 'systemd-run --quiet --collect --setenv=PATH="$PATH"'
"""Starts a transient unit with the caller's PATH. On NixOS, a unit's own has only systemd."""


def show_arguments(properties: Iterable[str], units: Iterable[str]) -> tuple[str, ...]:
    """Return the command that prints the properties of units, or of patterns such as ``*.path``."""
    return ("systemctl", "show", f"--property={','.join(properties)}", "--", *units)


def parse_blocks(lines: Iterable[str]) -> list[dict[str, str]]:
    r"""Return the properties of each unit in the output of ``systemctl show``.

    A property with several values, such as ``ExecStart``, has one line for each. For any other
    property, the last value counts.

    >>> parse_blocks(["Id=a.socket", "Listen=80", "Listen=443", "", "Id=b.service"])
    [{'Id': 'a.socket', 'Listen': '80\n443'}, {'Id': 'b.service'}]
    """
    blocks: list[dict[str, str]] = [{}]
    for line in lines:
        name, equals, value = line.partition("=")
        if equals:
            block = blocks[-1]
            is_further = name in block and name.startswith(_REPEATED)
            block[name] = f"{block[name]}\n{value}" if is_further else value
        elif not line.strip():
            blocks.append({})
    return [block for block in blocks if block]


def require_understood(units: Sequence[Mapping[str, str]], *properties: str) -> None:
    """Raise ``ValueError`` if a unit has an unknown state, or none has one of the ``properties``.

    systemctl prints a requested property even if it is empty, and omits one that it does not know.
    """
    for name in properties:
        if not any(name in unit for unit in units):
            raise ValueError(f"systemctl lists no unit with the property {name}")
    for unit in units:
        for name, known in UNIT_STATES.items():
            if name in unit and unit[name] not in known:
                raise ValueError(f"unknown {name} {unit[name]!r} of {unit.get('Id')}")


def parse_properties(lines: Iterable[str]) -> dict[str, str]:
    """Return the properties of a single unit; they are empty if nothing was printed."""
    return next(iter(parse_blocks(lines)), {})


def listed_units(properties: Mapping[str, str], *names: str) -> tuple[str, ...]:
    """Return the units that properties such as ``After`` list, each once.

    systemctl quotes a unit's name if it contains a backslash, and doubles the backslash.
    """
    words = (word for name in names for word in properties.get(name, "").split())
    return tuple(dict.fromkeys(word.strip('"').replace("\\\\", "\\") for word in words))


def relative_timer_interval(properties: Mapping[str, str]) -> str:
    """Return the period of a timer whose triggers all count from the last run of its service.

    Such a timer fires only after something else has started that service in this boot.

    >>> relative_timer_interval({"TimersMonotonic": "{ OnUnitActiveUSec=1h 5s ; next_elapse=0 }"})
    '1h 5s'
    """
    triggers = re.findall(r"(On\w+)=([\w. ]+) ;", properties.get("TimersMonotonic", ""))
    has_event = "yes" in (properties.get("OnClockChange"), properties.get("OnTimezoneChange"))
    if has_event or properties.get("TimersCalendar") or not triggers:
        return ""
    return str(triggers[0][1]) if all(name.startswith("OnUnit") for name, _ in triggers) else ""


def has_restart_side_effects(properties: Mapping[str, str]) -> bool:
    """Return whether a failure or restart of a service affects the host or another unit.

    ``properties`` must include the ``SIDE_EFFECT_PROPERTIES``. Targets only order a boot.

    >>> has_restart_side_effects({"OnFailure": "alert@web.service"})
    True
    >>> has_restart_side_effects({"Conflicts": "shutdown.target", "FailureAction": "none"})
    False
    """
    related = listed_units(properties, *_COUPLINGS)
    return (
        bool(listed_units(properties, *_HANDLERS))
        or any(properties.get(name, "none") != "none" for name in _ACTIONS)
        or any(not name.endswith(".target") for name in related)
    )


def quote_units(*units: str) -> str:
    """Return the names of units as the last arguments of a shell command.

    A name may begin with a dash, which ``systemctl`` would take for an option.

    >>> quote_units("web.service"), quote_units("web.service", "-.mount")
    ('web.service', '-- web.service -.mount')
    """
    if any(unit.startswith("-") for unit in units):
        return shlex.join(["--", *units])
    return shlex.join(units)


def escape_specifiers(text: str) -> str:
    """Escape ``%``, which starts a specifier in a unit file."""
    return text.replace("%", "%%")


def quote_unit_word(word: str) -> str:
    """Quote one word for a unit file (systemd.syntax(7))."""
    escaped = word.replace("\\", "\\\\").replace('"', '\\"')
    return escape_specifiers(f'"{escaped}"' if re.search(r"[^\w@%+=:,./-]", word) else escaped)


def quote_argument(word: str) -> str:
    """Quote an argument of ``ExecStart=``, in which ``$`` would expand a variable."""
    return quote_unit_word(word.replace("$", "$$"))
