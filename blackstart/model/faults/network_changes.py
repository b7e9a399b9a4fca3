"""Decides whether a user's shell command, or stopping a unit, changes a host's network.

Such a change may cut off every way in except the BMC. Queries (``ip addr show``) and packet filters
do not count: the dead-man timer undoes the latter on the host itself. No pattern can see into a
script, so a custom fault can also declare ``cuts_network=True``.
"""

import re


def _abbreviated(*words: str) -> str:
    """Return a pattern for the words and their abbreviations, as iproute2 and nmcli accept them."""
    prefixes = {word[:end] for word in words for end in range(1, len(word) + 1)}
    return f"({'|'.join(sorted(prefixes))})"


_UNITS = (
    r"(networking|network|NetworkManager|network-manager|systemd-networkd|openvswitch(-switch)?"
    r"|ovs-vswitchd|dhcpcd|connman|wickedd?|iwd|wpa_supplicant|tailscaled|frr"
    r"|(ifup|dhcpcd|wpa_supplicant|wg-quick)@[^\s;&|]+)"
)
_UNIT = rf"{_UNITS} (\.service|\.socket)?"
_DAEMONS = r"(dhclient|dhcpcd|NetworkManager|systemd-network\w*|wpa_supplicant|ovs-vswitchd)"
_DRIVERS = (
    r"(bonding|bridge|8021q|openvswitch|e1000e?|igb|igc|ixgbe|i40e|ice|r81\d\d|tg3|bnx\w+|mlx\w+"
    r"|atlantic|virtio[_-]net|vmxnet3|iwl\w+|brcmfmac)"
)
_STOP = r"(stop|condstop|(try-|cond|force-|reload-or-)*(restart|reload)|kill|freeze)"
_OPTIONS = r"(-\S+\s([^-\s;&|]+\s)?)*"
"""Options before a subcommand, each with at most one value."""
_ARGUMENTS = r"([^\s;&|]+\s)*"
_EDIT = _abbreviated("add", "append", "change", "delete", "replace")
_COMMANDS = (
    rf"ip \s {_OPTIONS} {_abbreviated('link')} \s ({_EDIT}|{_abbreviated('set')})",
    rf"ip \s {_OPTIONS} {_abbreviated('address', 'route', 'rule', 'nexthop')} \s"
    rf" ({_EDIT}|{_abbreviated('flush', 'prepend')})",
    rf"ip \s {_OPTIONS} {_abbreviated('neighbor', 'neighbour')} \s {_EDIT}",
    rf"bridge \s {_OPTIONS} {_abbreviated('link')} \s {_abbreviated('set')}",
    rf"bridge \s {_OPTIONS} {_abbreviated('vlan', 'fdb')} \s ({_EDIT}|set?)",
    rf"tc \s {_OPTIONS} {_abbreviated('qdisc', 'class', 'filter')} \s {_EDIT}",
    rf"(ip|tc|bridge) \s {_OPTIONS} --?(b|batch)",
    rf"ifconfig \s {_OPTIONS} [^-\s;&|]\S* \s (up|down|mtu|hw|inet6?|add|del|netmask|-arp|\d\S*)",
    rf"route \s {_OPTIONS} (add|del|delete)",
    r"ethtool \s (-s|--change|-r|--negotiate|--reset)",
    rf"dhclient \s {_ARGUMENTS} -[rx]",
    rf"dhcpcd \s {_ARGUMENTS} (-[kx]|--release|--exit)",
    r"brctl \s (addbr|delbr|addif|delif|stp|setfd)",
    rf"ovs-(vsctl|ofctl) \s {_OPTIONS} (add|del|set|clear|remove|mod)[\w-]*",
    r"ifup | ifdown | ifreload | ifenslave",
    rf"netplan \s {_OPTIONS} (apply|try)",
    rf"nmcli \s {_OPTIONS} {_abbreviated('connection')} \s"
    rf" ({_abbreviated('up', 'down', 'modify', 'delete', 'reload', 'add')}|load)",
    rf"nmcli \s {_OPTIONS} {_abbreviated('device')} \s"
    rf" ({_abbreviated('connect', 'disconnect', 'reapply', 'modify', 'delete', 'down', 'up')}"
    "|set)",
    rf"nmcli \s {_OPTIONS} {_abbreviated('networking', 'radio')} \s (\w+\s)? off",
    rf"networkctl \s {_OPTIONS} (up|down|reload|reconfigure|renew|delete)",
    r"(wg-quick|tailscale) \s down | rfkill \s block | iw \s (dev\s)? \S+ \s (disconnect|del)",
    rf"systemctl \s {_OPTIONS} {_STOP} \s {_ARGUMENTS} {_UNIT}",
    rf"systemctl \s (?=[^;&|]*--now\b) {_OPTIONS} (disable|mask) \s {_ARGUMENTS} {_UNIT}",
    rf"systemctl \s {_OPTIONS} (isolate|rescue|emergency)",
    rf"((service|invoke-rc\.d|rc-service) \s {_OPTIONS} | init\.d/) {_UNIT} \s {_STOP}",
    rf"(pkill|killall) \s {_ARGUMENTS} {_DAEMONS}",
    rf"(rmmod | modprobe \s {_OPTIONS} (-\w*r\w*|--remove)) \s {_ARGUMENTS} {_DRIVERS}",
    rf"sysctl \s {_ARGUMENTS} net\S+disable_ipv6=1",
)
_SYSFS_WRITE = rf"(>\s?|\btee\s{_OPTIONS}) /sys/(class/net/|bus/\w+/drivers/{_DRIVERS}/unbind)"
_CHANGES = rf"(?x) \b({'|'.join(_COMMANDS)})(?![\w-]) | {_SYSFS_WRITE}"
"""Matches commands that change the network. Not precompiled: every inventory imports this."""


def changes_network(line: str) -> bool:
    """Return whether a command in the line reconfigures interfaces, routes or their services."""
    unquoted = re.sub(r"""["'\\]""", "", line)
    return re.search(_CHANGES, " ".join(unquoted.split())) is not None


def is_network_unit(unit: str) -> bool:
    """Return whether the unit configures the interfaces of its host."""
    return re.fullmatch(f"(?x){_UNIT}", unit) is not None
