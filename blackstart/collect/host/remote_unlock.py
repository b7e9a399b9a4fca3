"""Read how an initrd with Dropbear gets its IP address (``ip`` in initramfs-tools(7))."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from blackstart.collect.host.subject import Lines, Reader, Subject
from blackstart.drivers.sections import HIDDEN, ShellFile, shell, where_there_is
from blackstart.model.located import Line
from blackstart.model.observed import Observed

_SH = ShellFile(__file__)


def parse_initrd_ip_settings(lines: Lines) -> tuple[Line, ...]:
    """Parse the initrd's ``ip`` settings from ``FILE:LINE:VALUE`` lines. Raises ``ValueError``."""
    return tuple(
        Line(file=file, line=int(number), text=value.partition("#")[0].strip("\"' \t"))
        for file, number, value in (line.split(":", 2) for line in lines)
    )


def _parse_facts(reader: Reader) -> Mapping[str, Observed[Any]]:
    return {"unlock_address": reader.fact("unlock_address", parse_initrd_ip_settings)}


REMOTE_UNLOCK = Subject(
    _parse_facts,
    (
        where_there_is(
            shell(
                "unlock_address",
                5,
                HIDDEN + _SH("unlock_address"),
                source="/etc/initramfs-tools, /proc/cmdline",
            ),
            "/usr/share/initramfs-tools/hooks/dropbear",
        ),
    ),
)
