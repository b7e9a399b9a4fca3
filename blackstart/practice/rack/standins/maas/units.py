"""The state and restart of the real services beside the API (systemctl(1))."""

from __future__ import annotations

import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

REGIOND = "maas-regiond.service"
RACKD = "maas-rackd.service"
DHCPD = "maas-dhcpd.service"
NAMED = "named.service"
ASK_TIMEOUT_S = 40
RESTART_TIMEOUT_S = 60


@dataclass(frozen=True, slots=True)
class SystemdUnitStatus:
    """A unit's state: ``active`` and ``sub`` as in systemd, ``since`` in its time
    format or empty.
    """

    active: str
    sub: str = ""
    since: str = ""


class SystemdControlProtocol(Protocol):
    """Reads and restarts the guest's services; every call has a timeout."""

    def states(self, *units: str) -> Mapping[str, SystemdUnitStatus]:
        """Return the states of those units that could be read."""

    def is_running(self, unit: str) -> bool:
        """Return whether a unit is running, starting or stopping."""

    def restart(self, unit: str) -> str:
        """Restart a unit and wait until it runs; return the error, or an empty string."""


class SystemdUnitControl:
    """Controls units through the guest's real systemd."""

    def states(self, *units: str) -> Mapping[str, SystemdUnitStatus]:
        """Read the states of all these units in one call, because calls are slow under
        emulation.
        """
        words = ["--property=Id,ActiveState,SubState,StateChangeTimestamp", *units]
        said = _systemctl("show", *words, timeout_s=ASK_TIMEOUT_S)
        found = {}
        for block in said.stdout.split("\n\n"):
            lines = (line.partition("=") for line in block.splitlines())
            shown = {name: value for name, _, value in lines}
            if {"Id", "ActiveState", "SubState"} <= shown.keys():
                since = shown.get("StateChangeTimestamp", "")
                state = SystemdUnitStatus(shown["ActiveState"], shown["SubState"], since)
                found[shown["Id"]] = state
        return found

    def is_running(self, unit: str) -> bool:
        """Test for the link that systemd keeps for journald, which needs no new process."""
        return Path(f"/run/systemd/units/invocation:{unit}").is_symlink()

    def restart(self, unit: str) -> str:
        said = _systemctl("restart", unit, timeout_s=RESTART_TIMEOUT_S)
        if said.returncode == 0:
            return ""
        return said.stderr.strip() or f"systemctl restart ended with {said.returncode}"


def _systemctl(*words: str, timeout_s: float) -> subprocess.CompletedProcess[str]:
    command = ["/usr/bin/systemctl", *words]
    try:
        return subprocess.run(
            command,
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
            stdin=subprocess.DEVNULL,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return subprocess.CompletedProcess(command, 1, "", str(error))
