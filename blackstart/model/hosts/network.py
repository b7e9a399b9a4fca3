"""Network of one host: the configuration for the next boot, and the present state."""

from typing import Literal

from blackstart.model.values.located import FileLocation
from blackstart.model.values.observed import Record

GeneratedNetwork = Literal["none", "read", "not read"]
Fate = Literal["stays", "gone", "unseen"]


class ResolvedHostname(Record):
    """A host's own name and the addresses that it resolves to, in the resolver's order."""

    name: str
    addresses: tuple[str, ...]


class InterfaceConfig(FileLocation):
    """The boot configuration of one network interface, and the file that contains it.

    Attributes:
        line: The line of its first ``iface``.
        by: The unit that applies the configuration.
        ports: The members of a bridge or bond.
        vlan_aware: Whether a bridge is VLAN-aware.
        vlans: The VLANs of a bridge or port, such as ``2-4094``.
        vlan_default: The untagged VLAN; 0 for none.
        vlan_id: The id of a VLAN interface, whose parent is ``raw``.
        may_pass: VLANs that a port may or may not carry.
        by_mac: Whether the NIC is matched by its MAC address, whatever its name.
        late: Whether a boot brings it up without waiting for it (``allow-hotplug`` in
        interfaces(5), ``RequiredForOnline=no`` in systemd.network(5)).
        fate: Whether a file still configures it after a reboot has cleared /run.
        ifupdown2: Whether ifupdown2 reads the configuration instead of ifupdown.
    """

    name: str
    auto: bool
    ports: tuple[str, ...]
    vlan_aware: bool
    vlans: str
    vlan_default: int | None
    vlan_id: int | None
    raw: str = ""
    by: str = "networking.service"
    may_pass: tuple[int, ...] = ()
    by_mac: bool = False
    late: bool = False
    fate: Fate = "stays"
    ifupdown2: bool = False


class Nic(Record):
    """The current state of one network interface (ip(8)).

    Attributes:
        kind: Empty for a physical NIC, otherwise ``bridge``, ``vlan``, ``veth`` ...
        master: The bridge or bond that it belongs to.
        errors: The receive and transmit errors since it came up.
        alone: Its /32 addresses, as VRRP sets them.
        leased: Its addresses with a limited lifetime, as DHCP assigns them.
        mac: Its permanent MAC address.
        other_names: Its alternative names, which programs also accept (ip-link(8), altname).
        vlan_default: The untagged VLAN that a bridge gives each new port; 0 for none.
        by_daemon: Whether a script or a daemon such as FRR configures these addresses at boot;
        ``None`` if unknown.
        dhcpcd_ignores: Whether dhcpcd.conf excludes it.
        served: Its IPv4 addresses that have a TCP port that is open on no other address.
    """

    name: str
    kind: str
    up: bool
    master: str
    addresses: tuple[str, ...]
    errors: int
    vlan_aware: bool
    vlan_id: int | None
    alone: tuple[str, ...] = ()
    leased: tuple[str, ...] = ()
    mac: str = ""
    other_names: tuple[str, ...] = ()
    vlan_default: int = 1
    by_daemon: bool | None = False
    dhcpcd_ignores: bool = False
    served: tuple[str, ...] = ()


class BridgePortVlans(Record):
    """The VLANs that a bridge carries on one of its ports, and which is untagged (bridge(8))."""

    vlans: tuple[int, ...]
    untagged: int | None
