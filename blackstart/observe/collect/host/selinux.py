"""Read the SELinux types of the programs that locally added units start (selinux_config(5))."""

from collections.abc import Mapping
from typing import Any

from blackstart.drivers.sections import HIDDEN, ShellScriptFile, only_if_path_exists, shell_section
from blackstart.model.hosts.boot import (
    SelinuxProgram,
)
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines

_SH = ShellScriptFile(__file__)


def read_labels(lines: Lines) -> tuple[SelinuxProgram, ...]:
    """Parse programs' SELinux labels from ``UNIT CONTEXT SECONDS PATH`` lines.

    Raises ``ValueError`` or ``IndexError``.
    """
    return tuple(
        SelinuxProgram(
            unit=unit,
            path=path,
            label=context.split(":")[2],
            enforced_s=None if since == "-" else int(since),
        )
        for unit, context, since, path in (line.split(" ", 3) for line in dict.fromkeys(lines))
    )


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {"selinux_labels": reader.fact("labels", read_labels)}


SELINUX = HostFactTopic(
    _parse_facts,
    (
        only_if_path_exists(
            shell_section(
                "labels", 8, HIDDEN + _SH("labels"), source="SELinux types of units' programs"
            ),
            "/sys/fs/selinux/enforce",
        ),
    ),
)
