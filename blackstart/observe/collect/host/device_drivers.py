"""Read the modprobe.d(5) rules that changed since boot, and the drivers that devices use."""

from collections.abc import Mapping
from typing import Any

from blackstart.drivers.sections import HIDDEN, ShellScriptFile, only_if_path_exists, shell_section
from blackstart.model.hosts.boot import (
    DeviceWithDriver,
    ModprobeChanges,
)
from blackstart.model.values.located import FileLine
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines

_SH = ShellScriptFile(__file__)


def _parse_grep_line(text: str) -> FileLine:
    file, number, rest = text.split(":", 2)
    return FileLine(file=file, line=int(number), text=rest.strip())


def parse_driver_changes(lines: Lines) -> ModprobeChanges:
    """Parse the modprobe rules that are new, and the devices whose drivers they could affect.

    The input has lines of four forms: ``rule FILE:LINE:TEXT``, ``given FILE:LINE:TEXT``, ``device
    NAME MODULE [ID]`` and ``vfio``. Raises ``ValueError`` or ``KeyError``.
    """
    rows: dict[str, list[str]] = {"rule": [], "given": [], "device": [], "vfio": []}
    for line in dict.fromkeys(lines):
        kind, _, rest = line.partition(" ")
        rows[kind].append(rest)
    return ModprobeChanges(
        rules=tuple(map(_parse_grep_line, rows["rule"])),
        given=tuple(map(_parse_grep_line, rows["given"])),
        devices=tuple(
            DeviceWithDriver(name=name, module=module, pci_id="".join(pci_id).lower())
            for name, module, *pci_id in map(str.split, rows["device"])
        ),
        vfio_loads=bool(rows["vfio"]),
    )


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {"modprobe_changes_since_boot": reader.fact("driver_changes", parse_driver_changes)}


DEVICE_DRIVERS = HostFactTopic(
    _parse_facts,
    (
        only_if_path_exists(
            shell_section(
                "driver_changes",
                6,
                HIDDEN + _SH("driver_changes"),
                source="/etc/modprobe.d, /sys/class",
            ),
            "/etc/modprobe.d/",
        ),
    ),
)
