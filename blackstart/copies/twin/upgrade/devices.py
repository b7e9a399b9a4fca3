"""Ask a twin's kernel whether it has drivers for the host's devices, which the twin may lack."""

import re
from collections.abc import Mapping
from itertools import chain

from blackstart.copies.twin.upgrade.session import TwinSshSession
from blackstart.drivers.sections import ShellScriptFile

SH = ShellScriptFile(__file__)
_VITAL = re.compile(r"usb:.*|virtio:.*|pci:.*bc0[12]sc.*")
"""Matches USB and virtio devices, and PCI storage and network controllers."""


def supported(session: TwinSshSession, devices: Mapping[str, str]) -> dict[str, str]:
    """Return the vital ``devices`` (driver by modalias) that the twin's kernel has a driver for."""
    used = {
        alias: driver for alias, driver in devices.items() if driver and _VITAL.fullmatch(alias)
    }
    if not used:
        return {}
    found = session.run(SH("supported"), *chain(*used.items())).splitlines()
    return {alias: driver for alias, driver in used.items() if alias in found}
