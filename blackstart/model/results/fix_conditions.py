"""The kinds of fix that have done harm on a valid host, and so are printed only as advice.

They are looked up by name, so that this also applies to the fixes that earlier versions stored.
"""

from __future__ import annotations

from collections.abc import Collection

_RUNS_NOW = "if it should run now, and nothing has replaced it"
CONDITIONS = {
    "retry-start": "if it is safe to start it again and again",
    "start-after": "if its provider may be started at every boot",
    "restart-policy": "if it is not a job, and Docker waits for its disks",
    "enable-service": "if it should run at every boot, and conflicts with no other unit",
    "control-service": _RUNS_NOW,
    "control-container": _RUNS_NOW,
}
"""What the owner must confirm first, by kind. A fix of several kinds gets the first entry."""


def condition_of(kinds: Collection[str]) -> str:
    """Return the words that precede a fix of these kinds, or "" if it can be pasted as it is."""
    return next((condition for kind, condition in CONDITIONS.items() if kind in kinds), "")
