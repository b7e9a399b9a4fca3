"""Proxmox VE's property strings: ``local:102/disk.raw,size=4G`` and ``order=1,up=5``."""

from __future__ import annotations

import re
from dataclasses import dataclass

from .errors import PveCommandError

_UNITS = {"": 1, "K": 2**10, "M": 2**20, "G": 2**30, "T": 2**40}
_SIZE = re.compile(r"(\d+(?:\.\d+)?)([KMGT]?)")
_ORDER = re.compile(r"\d+")


def parse(text: str, default_key: str) -> dict[str, str]:
    """Split ``a,b=c`` into a dictionary; a part without ``=`` belongs to ``default_key``."""
    properties: dict[str, str] = {}
    for part in filter(None, text.split(",")):
        key, equals, value = part.partition("=")
        if equals:
            properties[key] = value
        else:
            properties[default_key] = key
    return properties


def size_bytes(text: str) -> int:
    """Convert a size such as ``528K`` or ``4G`` to bytes; 0 for an invalid size."""
    match = _SIZE.fullmatch(text)
    return int(float(match[1]) * _UNITS[match[2]]) if match else 0


@dataclass(frozen=True, slots=True)
class GuestStartupOrder:
    """A guest's order and delays at boot and shutdown; delays in seconds.

    A guest without ``order`` follows all that have one.
    """

    order: int | None = None
    up_s: int | None = None
    down_s: int | None = None


def parse_startup(text: str) -> GuestStartupOrder:
    """Read ``[[order=]N][,up=N][,down=N]``; raises ``PveCommandError`` on anything else."""
    properties = parse(text, "order")
    if set(properties) - {"order", "up", "down"} or not all(
        _ORDER.fullmatch(value) for value in properties.values()
    ):
        raise PveCommandError("unable to parse startup options")
    numbers = {key: int(value) for key, value in properties.items()}
    return GuestStartupOrder(numbers.get("order"), numbers.get("up"), numbers.get("down"))
