"""Suggest how to keep an interface, or an address that was added by hand, across a boot."""

from blackstart.checking.fixes import edit_file_command, with_shell_comment
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.network import InterfaceConfig
from blackstart.model.hosts.units import IFUPDOWN_UNIT, NETWORK_MANAGER_UNIT, NETWORKD_UNIT


def persist_address_fix(text: str, facts: HostBootFacts) -> str:
    """Return advice on how to configure ``ADDRESS/PREFIX on NIC`` at boot."""
    address, _, name = text.partition(" on ")
    active = {unit.name for unit in facts.units.value or () if unit.active == "active"}
    configs = (
        *(facts.ifupdown_interfaces.value or ()),
        *(facts.networkd_and_nm_interfaces.value or ()),
    )
    config = next((entry for entry in configs if entry.name == name and entry.by in active), None)
    note = f"add the address {address} to a configuration that applies only to {name or 'its NIC'}"
    if config is None or not config.file.startswith("/etc/"):
        is_netplan = config is not None and "netplan-" in config.file
        return with_shell_comment("ls /etc/netplan" if is_netplan else "ip -br address", note)
    if config.by == IFUPDOWN_UNIT:
        note += "; the stanza of an alias needs its own auto line"
    return edit_file_command(config, note)


def interface_autostart_fix(config: InterfaceConfig) -> str:
    """Return advice on how to bring an interface up at boot."""
    if config.by == NETWORK_MANAGER_UNIT:
        note = f"turn on connection.autoconnect, for all users, in the profile of {config.name}"
        note += ", if it has the settings that are in use"
        return with_shell_comment("nmcli connection show", note)
    if "netplan-" in config.file:
        note = f"remove that setting of {config.name}"
        return with_shell_comment("grep -rn activation-mode /etc/netplan", note)
    if config.by == NETWORKD_UNIT:
        return edit_file_command(config.file, "remove ActivationPolicy=")
    note = f"add the line 'auto {config.name}', if this stanza has the settings that are in use"
    return edit_file_command(config, note)
