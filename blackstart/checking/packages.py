"""How a host's own tools install a package, build an initrd and keep firewall rules."""

from __future__ import annotations

import re

from blackstart.model.host_boot import HostBootFacts

_INSTALL = {
    r"\.(el|fc|amzn)\d": "dnf install",
    r"-default$": "zypper install",
    r"-(arch|zen|hardened)\d|-\d+-lts$": "pacman -S",
}
"""By the release of its kernel: Fedora, Red Hat and their kin, openSUSE, Arch Linux."""
APT = "apt install"


def installing(facts: HostBootFacts) -> str:
    """The command before a package's name; Debian's and Ubuntu's where nothing else is known."""
    running = facts.kernels.value.running if facts.kernels.value else ""
    return next((said for sign, said in _INSTALL.items() if re.search(sign, running)), APT)


def new_initrd(facts: HostBootFacts) -> str:
    """The command that builds its initrds again."""
    known = {APT: "update-initramfs -u", "pacman -S": "mkinitcpio -P"}
    return known.get(installing(facts), "dracut -f --regenerate-all")


def saving_rules(facts: HostBootFacts) -> str:
    """How the present rules of iptables are kept for the next boot."""
    known = {
        APT: "apt install iptables-persistent, then: netfilter-persistent save",
        "dnf install": "dnf install iptables-services, then: iptables-save "
        ">/etc/sysconfig/iptables; systemctl enable iptables",
        "pacman -S": "iptables-save >/etc/iptables/iptables.rules; systemctl enable iptables",
    }
    # Saved rules would compete with these, and Debian's package removes ufw.
    active = {unit.name for unit in facts.units.value or () if unit.active == "active"}
    if "ufw.service" in active:
        return "add the rule to /etc/ufw/before.rules, or to a systemd unit if ufw is off"
    if "firewalld.service" in active:
        return "add the rule to firewalld's permanent configuration"
    return known.get(installing(facts), "add the rule to a systemd unit that starts at boot")
