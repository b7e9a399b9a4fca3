"""Distribution-specific commands to install packages, build an initrd and save firewall rules."""

from __future__ import annotations

import re

from blackstart.checking.fixes import edit_file_command
from blackstart.model.hosts.boot import HostBootFacts

_INSTALL = {
    r"\.(el|fc|amzn)\d": "dnf install",
    r"-default$": "zypper install",
    r"-(arch|zen|hardened)\d|-\d+-lts$": "pacman -S",
}
"""Install commands by kernel release pattern: the Red Hat family, openSUSE and Arch Linux."""
APT_INSTALL_COMMAND = "apt install"


def package_install_command(facts: HostBootFacts) -> str:
    """Return the host's package install command, defaulting to ``apt install``."""
    running = facts.kernels.value.running if facts.kernels.value else ""
    return next(
        (said for sign, said in _INSTALL.items() if re.search(sign, running)), APT_INSTALL_COMMAND
    )


def rebuild_initrd_command(facts: HostBootFacts) -> str:
    """Return the command that rebuilds the host's initrds."""
    known = {APT_INSTALL_COMMAND: "update-initramfs -u", "pacman -S": "mkinitcpio -P"}
    return known.get(package_install_command(facts), "dracut -f --regenerate-all")


def save_iptables_rules_fix(facts: HostBootFacts) -> str:
    """Return instructions for saving the host's current iptables rules for the next boot."""
    known = {
        APT_INSTALL_COMMAND: "apt install iptables-persistent && netfilter-persistent save",
        "dnf install": "dnf install iptables-services && iptables-save "
        ">/etc/sysconfig/iptables; systemctl enable iptables",
        "pacman -S": "iptables-save >/etc/iptables/iptables.rules; systemctl enable iptables",
    }
    # Saved rules would conflict with these firewalls, and Debian's iptables-persistent removes ufw.
    active = {unit.name for unit in facts.units.value or () if unit.active == "active"}
    if "ufw.service" in active:
        return edit_file_command(
            "/etc/ufw/before.rules", "add the rule; if ufw is off, use a systemd unit"
        )
    if "firewalld.service" in active:
        return "iptables-save  # add the rule to firewalld's permanent configuration"
    return known.get(
        package_install_command(facts),
        "iptables-save  # add the rule to a unit that starts at boot",
    )
