"""Distribution-specific package and initrd commands, and the place of saved firewall rules."""

import re

from blackstart.model.firewall.advice import save_chain_advice
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.results.fixes import Fix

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


def iptables_rules_place(facts: HostBootFacts) -> str:
    """Describe where a host keeps the iptables rules that it loads at boot."""
    # Saved rules would conflict with these firewalls, and Debian's iptables-persistent removes ufw.
    units = facts.units.value or ()
    active = {unit.name for unit in units if unit.active == "active"}
    if "ufw.service" in active:
        return "ufw's configuration, such as /etc/ufw/before.rules (or a unit, if ufw is off)"
    if "firewalld.service" in active:
        return "firewalld's permanent configuration"
    if any(unit.name == "nftables.service" and unit.wanted_by for unit in units):
        return "a unit that starts after nftables.service, which flushes all rules"
    places = {
        APT_INSTALL_COMMAND: "/etc/iptables, for the package iptables-persistent",
        "dnf install": "/etc/sysconfig, for the package iptables-services",
        "pacman -S": "/etc/iptables, for iptables.service",
    }
    return places.get(package_install_command(facts), "a unit that starts at boot")


def save_iptables_rules_fix(facts: HostBootFacts) -> str:
    """Return instructions for saving the host's current iptables rules for the next boot."""
    note = save_chain_advice("each chain", (), iptables_rules_place(facts))
    return Fix.advice(note, "iptables-save")
