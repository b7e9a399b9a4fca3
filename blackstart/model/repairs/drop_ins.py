"""Fixes that add a drop-in to a systemd unit."""

from __future__ import annotations

from blackstart.model.repairs.files import create_file_commands, unique_name
from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import DAEMON_RELOAD_COMMAND, Fix

RETRY_START = FixKind("retry-start", Proof.CASE)

RETRY_SETTINGS = (
    *("[Unit]", "StartLimitIntervalSec=0"),
    *("[Service]", "Restart=on-failure", "RestartPreventExitStatus=", "RestartSec=10"),
)


def add_drop_in(kind: FixKind, unit: str, *lines: str) -> Fix:
    """Return a fix that adds settings to a unit, in a new file that is named after its kind."""
    file = f"/etc/systemd/system/{unit}.d/{unique_name(kind.name, *lines)}"
    return kind.fix(*create_file_commands(file, *lines), DAEMON_RELOAD_COMMAND)


def retry_start(service: str) -> Fix:
    """Return the fix that makes a service repeat its start until that succeeds."""
    return add_drop_in(RETRY_START, service, *RETRY_SETTINGS)
