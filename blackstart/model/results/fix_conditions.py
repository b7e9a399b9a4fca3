"""The kinds of fix that have done harm on a valid host, and so are printed only as advice.

They are looked up by name, so that this also applies to the fixes that earlier versions stored.
"""

from collections.abc import Collection

_RUNS_NOW = "if it should run now, and nothing has replaced it"
_NO_STANDBY = "if nothing here is a standby that waits for a floating address"
_START_CONDITIONS = {
    "retry-start": "if it is safe to start it again and again",
    "start-after": "if its provider may be started at every boot",
    "restart-policy": (
        "if the container should always run, and its disks are mounted before Docker starts"
    ),
    "enable-service": "if it should run at every boot, and conflicts with no other unit",
    "control-service": _RUNS_NOW,
    "control-container": _RUNS_NOW,
}
"""These overlap, so a fix of several kinds gets only the first entry."""
SETTING_CONDITIONS = {
    "make-executable": "if the program was not turned off on purpose",
    "nonlocal-bind": _NO_STANDBY,
    "free-bind": _NO_STANDBY,
}
"""No other condition implies these, so each is printed."""
CONDITIONS = SETTING_CONDITIONS | _START_CONDITIONS
"""What the owner must confirm first, by kind."""


def condition_of(kinds: Collection[str]) -> str:
    """Return the words that precede a fix of these kinds, or "" if it can be pasted as it is."""
    settings = [condition for kind, condition in SETTING_CONDITIONS.items() if kind in kinds]
    starts = [condition for kind, condition in _START_CONDITIONS.items() if kind in kinds]
    return ", and ".join(dict.fromkeys(settings + starts[:1]))
