"""Fixes that set kernel parameters."""

from __future__ import annotations

from blackstart.model.repairs.files import create_file_commands, unique_name
from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix

NONLOCAL_BIND = FixKind("nonlocal-bind", Proof.CASE)


def _set_sysctl(kind: FixKind, setting: str) -> Fix:
    """Set a parameter now and at boot, in a file that is applied last."""
    file = f"/etc/sysctl.d/{unique_name(f'zz-{kind.name}', setting)}"
    return kind.fix(*create_file_commands(file, setting), f"sysctl -p {file}")


def allow_nonlocal_bind() -> Fix:
    """Return the fix that lets programs bind to an IPv4 address before it exists."""
    return _set_sysctl(NONLOCAL_BIND, "net.ipv4.ip_nonlocal_bind = 1")
