"""Fixes that start and enable systemd units."""

from __future__ import annotations

import re
from shlex import quote

from blackstart.linux.systemd import quote_units
from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix, FixEffect, join_fixes

CONTROL_SERVICE = FixKind("control-service", Proof.EXEMPT, FixEffect.TEMPORARY)
ENABLE_SERVICE = FixKind("enable-service", Proof.EXEMPT)
DISABLE_SERVICE = FixKind("disable-service", Proof.EXEMPT)
ENABLE_LINGER = FixKind("enable-linger", Proof.EXEMPT)

_INFRASTRUCTURE = re.compile(
    r".*\.(mount|automount|swap)$"
    r"|.*(firewall|ip6?tables|nftables|netfilter|sysctl|wait-online)"
    r"|(ufw|ferm|shorewall6?|ipset|network|networking|NetworkManager|systemd-networkd|ifup|dhcpcd"
    r"|systemd-resolved|connman|wg-quick|openvpn|autofs|zfs-mount|zfs-import|rc-local)[-@.]"
)


def is_ordinary(unit: str) -> bool:
    """Return whether a unit leaves the network, the firewall, sysctls and mounts alone."""
    return _INFRASTRUCTURE.match(unit) is None


def _systemctl(kind: FixKind, verb: str, units: tuple[str, ...]) -> Fix:
    """Return a ``systemctl`` call for the ordinary units, and advice for the others."""
    fixes = []
    if ordinary := [unit for unit in units if is_ordinary(unit)]:
        fixes.append(kind.fix(f"systemctl {verb} {quote_units(*ordinary)}"))
    if others := ", ".join(unit for unit in units if unit not in ordinary):
        action = verb.partition(" ")[0]
        note = f"check the configuration of {others}, then {action} it from a console"
        fixes.append(Fix.advice(note))
    return Fix.parse(join_fixes(fixes))


def start_units(*units: str) -> Fix:
    """Return the fix that starts units until the next boot."""
    return _systemctl(CONTROL_SERVICE, "start", units)


def restart_units(*units: str) -> Fix:
    """Return the fix that restarts units."""
    return _systemctl(CONTROL_SERVICE, "restart", units)


def enable_units(*units: str, now: bool = False) -> Fix:
    """Return the fix that makes units start at boot."""
    return _systemctl(ENABLE_SERVICE, "enable --now" if now else "enable", units)


def unmask_units(*units: str) -> Fix:
    """Return the fix that unmasks units."""
    return _systemctl(ENABLE_SERVICE, "unmask", units)


def disable_units(*units: str, now: bool = False) -> Fix:
    """Return the fix that keeps units from starting at boot."""
    return _systemctl(DISABLE_SERVICE, "disable --now" if now else "disable", units)


def enable_linger(user: str) -> Fix:
    """Return the fix that starts a user's service manager at boot."""
    return ENABLE_LINGER.fix(f"loginctl enable-linger {quote(user)}")
