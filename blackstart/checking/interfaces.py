"""Save an address that was added by hand in the configuration of its interface."""

from __future__ import annotations

from shlex import quote

from blackstart.checking.fixes import append_lines_command, edit_file_command, with_shell_comment
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.units import IFUPDOWN_UNIT, NETWORK_MANAGER_UNIT, NETWORKD_UNIT
from blackstart.model.results.fixes import add_address_stanza_command


def persist_address_fix(text: str, facts: HostBootFacts) -> str:
    """Return the fix that configures ``ADDRESS/PREFIX on NIC`` at boot, and changes nothing now."""
    address, _, name = text.partition(" on ")
    is_ipv6 = ":" in address
    active = {it.name for it in facts.units.value or () if it.active == "active"}
    configured = (
        *(facts.ifupdown_interfaces.value or ()),
        *(facts.networkd_and_nm_interfaces.value or ()),
    )
    stanza = next((it for it in configured if it.name == name and it.by in active), None)
    note = f"add the address {address} to the configuration of {name or 'its NIC'}"
    if stanza is not None and stanza.file.startswith("/etc/"):
        if stanza.by == NETWORK_MANAGER_UNIT:
            setting = f"+ipv{6 if is_ipv6 else 4}.addresses {quote(address)}"
            return f"nmcli connection modify filename {quote(stanza.file)} {setting}"
        if stanza.by == NETWORKD_UNIT:
            return append_lines_command(stanza.file, "[Address]", f"Address={address}")
        # Proxmox VE rewrites ifupdown2's file, and keeps only one stanza for each interface.
        if stanza.by == IFUPDOWN_UNIT and not stanza.ifupdown2:
            return add_address_stanza_command(stanza.file, stanza.name, address)
        return edit_file_command(stanza, note)
    is_netplan = stanza is not None and "netplan-" in stanza.file
    return with_shell_comment("ls /etc/netplan" if is_netplan else "ip -br address", note)
