"""Firewall rules, WireGuard peers and files that a running host has, and that a boot loses."""

from typing import Literal

from blackstart.model.values.observed import Record


class UnsavedFirewallRule(Record):
    """A firewall or NAT rule that a boot does not restore.

    Attributes:
        chain: Such as ``inet filter input`` or ``iptables nat POSTROUTING``.
        file: The file that its table is loaded from at boot, if any.
        position: Whether it is ``first`` or ``last`` relative to the saved rules of its chain.
            Empty if it is between them, or if a boot does not create the chain.
        opens: The ports that would open without the unsaved input rules, if it is one of those.
        scripts: The scripts and units that might add it at boot.
    """

    chain: str
    text: str
    file: str = ""
    position: Literal["first", "last", ""] = ""
    opens: tuple[str, ...] = ()
    scripts: tuple[str, ...] = ()

    @property
    def exposes_a_port(self) -> bool:
        """Return whether a port opens at boot, with no sign of another source of rules."""
        return bool(self.opens and self.file and not self.scripts)


class UnsavedWireGuardPeer(Record):
    """A WireGuard peer, or some of its allowed addresses, that its interface's file lacks.

    Attributes:
        key: The start of its public key.
        is_listed: Whether the file has the peer, and lacks only ``addresses``.
        doubt: A script or program that might add the peer at boot.
    """

    interface: str
    key: str
    addresses: tuple[str, ...]
    file: str
    is_listed: bool = False
    doubt: str = ""


class VolatileDirectory(Record):
    """A directory whose files a boot deletes.

    Its oldest and newest files were last changed ``first_s`` and ``last_s`` seconds after the boot,
    and it was listed after ``uptime_s``.
    """

    path: str
    first_s: float
    last_s: float
    uptime_s: float
