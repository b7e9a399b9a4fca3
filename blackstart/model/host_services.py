"""What a host's active services need in order to restart, and what changed since they started."""

from __future__ import annotations

from typing import Literal

from blackstart.model.observed import Record

NEEDS_ROOT = "needs root"
"""The reason that the scripts give for what an unprivileged login cannot examine."""

NeedKind = Literal[
    "user",
    "group",
    "account",
    "program",
    "interpreter",
    "library",
    "module",
    "file",
    "directory",
    "access",
    "syntax",
    "job",
    "unchecked",
]


class UnmetNeed(Record):
    """Something that a unit, as it is on disk, needs and does not have.

    ``name`` is the user, group, path, library or module. ``detail`` depends on the kind: the
    setting or file that needs it, the user without ``access``, or the ``syntax`` error. The kind
    ``unchecked`` marks a path that could not be examined, with the reason as its detail.
    """

    unit: str
    kind: NeedKind
    name: str
    detail: str = ""


class RejectedUnit(Record):
    """A unit that systemd would not start once it reads the unit files again.

    ``culprit`` is the unit itself, a unit that it requires, or the default ``target`` at which a
    boot stops instead. ``detail`` is systemd's message.
    """

    unit: str
    reason: Literal["masked", "missing", "invalid", "cycle", "target"]
    culprit: str
    detail: str = ""


class ChangedService(Record):
    """A running service, and its configuration and program files that changed after it started."""

    unit: str
    files: tuple[str, ...]
