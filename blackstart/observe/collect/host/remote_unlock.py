"""Read how an initrd with Dropbear gets its IP address (``ip`` in initramfs-tools(7))."""

from collections.abc import Mapping
from typing import Any

from blackstart.drivers.sections import HIDDEN, ShellScriptFile, only_if_path_exists, shell_section
from blackstart.model.values.located import FileLine
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines

_SH = ShellScriptFile(__file__)


def parse_initrd_ip_settings(lines: Lines) -> tuple[FileLine, ...]:
    """Parse the initrd's ``ip`` settings from ``FILE:LINE:VALUE`` lines. Raises ``ValueError``."""
    return tuple(
        FileLine(file=file, line=int(number), text=value.partition("#")[0].strip("\"' \t"))
        for file, number, value in (line.split(":", 2) for line in lines)
    )


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {"initrd_ssh_ip_settings": reader.fact("unlock_address", parse_initrd_ip_settings)}


REMOTE_UNLOCK = HostFactTopic(
    _parse_facts,
    (
        only_if_path_exists(
            shell_section(
                "unlock_address",
                5,
                HIDDEN + _SH("unlock_address"),
                source="/etc/initramfs-tools, /proc/cmdline",
            ),
            "/usr/share/initramfs-tools/hooks/dropbear",
        ),
    ),
)
