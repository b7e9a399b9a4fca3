"""Fixes that start and enable systemd units.

A service counts as ordinary by its name, its commands and its ordering. Nested scripts and
``Conflicts=`` are not evaluated. Enabling a unit does not help if no boot reaches the target that
wants it.
"""

import re
from collections.abc import Iterable
from dataclasses import replace
from shlex import quote

from blackstart.linux.systemd import quote_units
from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix, FixEffect, join_fixes

CONTROL_SERVICE = FixKind(
    "control-service",
    Proof.EXEMPT,
    FixEffect.TEMPORARY,
    assumes="The unit should run now, its data is in place, and no unit that runs conflicts with "
    "it.",
    undo="Stop the unit, unless it was running, and start any that it has displaced. That does "
    "not revert what it has written.",
    starts=True,
)
ENABLE_SERVICE = FixKind(
    "enable-service",
    Proof.EXEMPT,
    assumes="The unit should start at every boot, was not turned off on purpose, and conflicts "
    "with no other enabled unit.",
    undo="Disable the unit, or mask it again if it was masked. Stop it if the command has started "
    "it, and start any unit that it has displaced.",
    starts=True,
)
ENABLE_LINGER = FixKind(
    "enable-linger",
    Proof.EXEMPT,
    assumes="All of that user's enabled units should run at boot, and the home is mounted by then.",
    undo="Run `loginctl disable-linger` for that user.",
    starts=True,
)
MASKED_BY_ACCIDENT = "unless it was masked on purpose"

_INFRASTRUCTURE = re.compile(
    r".*\.(mount|automount|swap)$"
    r"|.*(firewall|ip6?tables|nftables|netfilter|sysctl|wait-online)"
    r"|(ufw|ferm|firehol|shorewall6?|ipset|ebtables|network|networking|NetworkManager|ifup"
    r"|systemd-(networkd|resolved|cryptsetup)|ifupdown|netplan|dhcpcd|dhclient|connman|iwd|hostapd"
    r"|wpa_supplicant|resolvconf|openvswitch|keepalived|frr|bird6?|wg-quick|openvpn|strongswan"
    r"|ipsec|tailscaled|zerotier|netbird|nebula|tinc|autofs|zfs-mount|zfs-import|rc-local)[-@.]"
)
SETUP_COMMAND = (
    """(^|[ \t/;&|("'=])(ip|ip6?tables[a-z-]*|ebtables|nft|ipset|ufw|tc|route|ifconfig|ifup"""
    r"|ifdown|ifreload|brctl|ethtool|nmcli|networkctl|netplan|dhclient|wg|wg-quick|openvpn|sysctl"
    r"|u?mount(\.[a-z0-9]+)?|swapon|cryptsetup|mergerfs|sshfs|bindfs|zpool import)"
    r"""( +[^ =]|["']?$)|/proc/sys/|firewall"""
)
"""Matches a command that changes the network, a firewall, sysctls or mounts, also in grep -E."""
_SETUP_TARGET = re.compile(r"(network(-pre|-online)?|(local|remote)-fs(-pre)?|sysinit)\.target")
_LOGIN = re.compile(
    r"(sshd?|dropbear|tinysshd?|sslh|autossh|cloudflared|teleport|knockd|fwknop|sssd|nslcd|winbind"
    r"|dbus|user(?=@)|systemd-(logind|user-sessions|homed)|(serial-|console-)?getty)[-@.]"
)


def sets_up_host(commands: Iterable[str], before: Iterable[str]) -> bool:
    """Return whether a unit's commands or ``Before=`` show that it is not an ordinary service."""
    has_setup_command = any(re.search(SETUP_COMMAND, command) for command in commands)
    return has_setup_command or any(map(_SETUP_TARGET.fullmatch, before))


def is_ordinary(unit: str, commands: Iterable[str] = (), before: Iterable[str] = ()) -> bool:
    """Return whether a unit leaves the network, the firewall, sysctls and mounts alone."""
    return _INFRASTRUCTURE.match(unit) is None and not sets_up_host(commands, before)


def is_needed_for_login(unit: str) -> bool:
    """Return whether a login may depend on a service, so that no fix may stop or delay it."""
    return _LOGIN.match(unit) is not None


def console_advice(action: str, *units: str) -> Fix:
    """Return the advice that replaces a command which could lock the owner out."""
    pronoun = "it" if len(units) == 1 else "them"
    return Fix.advice(
        f"check the configuration of {', '.join(units)}, then {action} {pronoun} from a console"
    )


def _systemctl(kind: FixKind, verb: str, units: tuple[str, ...]) -> Fix:
    """Return a ``systemctl`` call for the ordinary units, and advice for the others."""
    action = verb.partition(" ")[0]
    can_stop = action == "restart"
    risky = [
        unit for unit in units if not is_ordinary(unit) or (can_stop and is_needed_for_login(unit))
    ]
    fixes = []
    if ordinary := [unit for unit in units if unit not in risky]:
        fixes.append(kind.fix(f"systemctl {verb} {quote_units(*ordinary)}"))
    if risky:
        fixes.append(console_advice(action, *risky))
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


def install_section_advice(unit: str, target: str = "multi-user.target") -> Fix:
    """Return the advice for a unit without an [Install] section, which may be a one-off job."""
    return Fix.advice(
        f"if {unit} is meant to run at every boot, give it an [Install] section with "
        f"WantedBy={target} and enable it; a one-off job needs no change",
        f"systemctl cat {quote_units(unit)}",
    )


def cycle_advice(unit: str) -> Fix:
    """Return the advice for a unit that would be in an ordering cycle once it is enabled."""
    return Fix.advice(
        f"{unit} waits for the end of the boot, so WantedBy=multi-user.target would create an "
        "ordering cycle; correct its After= before you enable it",
        f"systemctl cat {quote_units(unit)}",
    )


def unmask_units(*units: str) -> Fix:
    """Return the command that unmasks units. Give it a condition unless they were seen enabled."""
    return _systemctl(ENABLE_SERVICE, "unmask", units)


def enable_linger(user: str) -> Fix:
    """Return the fix that starts a user's service manager at boot."""
    return ENABLE_LINGER.fix(f"loginctl enable-linger {quote(user)}")


def start_user_manager(user: str) -> Fix:
    """Return the fix that starts a user's service manager, and waits until that is ready."""
    return CONTROL_SERVICE.fix(f"systemctl start user@$(id -u {quote(user)})")


def as_user(user: str, fix: Fix) -> Fix:
    """Apply a fix to a user's units. ``systemctl -M`` would need a D-Bus that servers lack."""
    commands = tuple(
        replace(command, text=re.sub(r"^systemctl ", "systemctl --user ", command.text))
        for command in fix.data.commands
    )
    setup = "cd; export XDG_RUNTIME_DIR=/run/user/$UID"
    return Fix(replace(fix.data, commands=commands)).wrapped(
        lambda line: f"runuser -u {quote(user)} -- bash -c {quote(f'{setup}; {line}')}"
    )
