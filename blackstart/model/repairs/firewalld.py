"""Fixes through firewalld. None blocks or redirects a connection, so none can prevent a login."""

from __future__ import annotations

from shlex import quote

from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix

OPEN_PORT = FixKind("firewalld-open-port", Proof.CASE)
MASQUERADE = FixKind("firewalld-masquerade", Proof.CASE)


def _add(kind: FixKind, zone: str, option: str) -> Fix:
    """Change both configurations, because a reload would discard the other runtime rules."""
    options = f"{option} --zone={quote(zone)}"
    return kind.fix(f"firewall-cmd --permanent {options}", f"firewall-cmd {options}")


def open_port(zone: str, ports: str, protocol: str, source: str = "") -> Fix:
    """Return the fix that opens a port or a range, optionally only for one source network."""
    if not source:
        return _add(OPEN_PORT, zone, f"--add-port={ports}/{protocol}")
    rule = f"rule family={'ipv6' if ':' in source else 'ipv4'} source address={source} "
    rule += f"port port={ports} protocol={protocol} accept"
    return _add(OPEN_PORT, zone, f"--add-rich-rule={quote(rule)}")


def masquerade(zone: str) -> Fix:
    """Return the fix that masquerades the IPv4 traffic which leaves through a zone."""
    return _add(MASQUERADE, zone, "--add-masquerade")
