"""Find the commands that run at boot: in rc.local, cron's ``@reboot``, units, ifupdown scripts.

Formats: crontab(5), systemd.service(5), interfaces(5). Commands in scripts that these call by path
are included.
"""

import posixpath
import re
from collections.abc import Mapping
from typing import Any

from blackstart.drivers.sections import (
    HIDDEN,
    ShellScriptFile,
    UnexpectedOutputError,
    shell_section,
)
from blackstart.model.hosts.boot import VolatilePathUse
from blackstart.model.hosts.boot_commands import BootCommand
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines

# --- What a boot uses and creates in the directories that start empty: /run, /tmp, /dev/shm
#
# Formats: systemd.exec(5), tmpfiles.d(5).

_SH = ShellScriptFile(__file__)
_RUN = re.compile(r"^(%t|/var/run)/")


def parse_volatile_uses(lines: Lines) -> tuple[VolatilePathUse, ...]:
    """Parse which units and scripts use paths in /run, /tmp and /dev/shm. Raises ``ValueError``.

    Each use is a line ``volatile FILE KEY WORD...``. A line ``by FILE SCRIPT`` means that FILE
    calls SCRIPT, and the script's uses are then attributed to FILE.
    """
    by: dict[str, set[str]] = {}
    uses: list[VolatilePathUse] = []
    for kind, file, key, *words in map(str.split, lines):
        if kind == "by":
            by.setdefault(key, set()).update(by.get(file, {file}))
        elif kind == "volatile":
            flags = tuple(word for word in words if "/" not in word)
            paths = tuple(posixpath.normpath(_RUN.sub("/run/", it)) for it in words if "/" in it)
            uses += [
                VolatilePathUse(file=origin, key=key, flags=flags, paths=paths)
                for origin in sorted(by.get(file, {file}))
            ]
    return tuple(uses)


# --- Commands that run at boot

_WORD = re.compile(r"\S+")


def parse_boot_commands(lines: Lines) -> tuple[BootCommand, ...]:
    """Parse the commands that run at boot. Raises ``ValueError``.

    The lines are ``act FILE PROGRAM WORD...``, and ``by FILE SCRIPT`` for a file that calls a
    script.
    """
    by: dict[str, set[str]] = {}
    rows: list[list[str]] = []
    for line in lines:
        kind, *words = _WORD.findall(line)
        if kind == "by" and len(words) == 2:
            by.setdefault(words[1], set()).update(by.get(words[0], {words[0]}))
        elif kind == "act" and len(words) >= 2:
            rows.append(words)
        elif kind != "volatile":
            raise UnexpectedOutputError.quoting(line)
    return tuple(
        BootCommand(file=origin, program=program, words=tuple(words))
        for file, program, *words in rows
        for origin in sorted(by.get(file, {file}))
    )


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "boot_commands": reader.fact("acts", parse_boot_commands),
        "volatile_path_uses": reader.fact("acts", parse_volatile_uses),
    }


ACTS = HostFactTopic(
    _parse_facts,
    (
        shell_section(
            "acts",
            8,
            HIDDEN + _SH("acts") + _SH("volatile"),
            source="rc.local, cron jobs, udev rules, unit and network scripts, hooks",
        ),
    ),
)
