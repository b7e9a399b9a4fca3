"""Network of one host: the configuration for the next boot, and the present state."""

from __future__ import annotations

from typing import Literal

from blackstart.model.located import Located
from blackstart.model.observed import Record

GeneratedNetwork = Literal["none", "read", "not read"]
Fate = Literal["stays", "gone", "unseen"]


class OwnName(Record):
    """A host's own name and the addresses that it resolves to, in the resolver's order."""

    name: str
    addresses: tuple[str, ...]


class Stanza(Located):
    """What the program ``by`` (a unit) does at boot with one interface, and the file that says so.

    ``line`` is that of its first ``iface``. ``ports`` are the members of a bridge or bond;
    ``vlan_aware`` belongs to bridges, ``vlans`` (``2-4094``) to bridges and ports.
    ``vlan_default`` is the untagged VLAN (0: none), ``vlan_id`` that of a VLAN interface, ``raw``
    its parent. ``may_pass``: VLANs that a port may pass or not. ``by_mac``: the card is chosen by
    its MAC address, whatever its name. ``late``: a boot brings it up, and nothing that waits for
    the network waits for this one (interfaces(5), ``allow-hotplug``; systemd.network(5),
    ``RequiredForOnline=no``). ``fate``: whether a file configures it after a boot, which empties
    /run. ``ifupdown2``: that program reads it, in place of ifupdown.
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


class Card(Record):
    """One interface as the kernel has it (ip(8)).

    ``kind`` is empty for hardware, else ``bridge``, ``vlan``, ``veth`` ...; ``master`` is its
    bridge or bond; ``errors`` counts those of receiving and sending since it came up.
    ``alone``: addresses with a prefix of 32 bits, as VRRP sets them; ``leased``: those that end, as
    DHCP gives them. ``mac`` is the permanent one.
    ``other_names``: alternative names, which programs take as well (ip-link(8), altname).
    ``vlan_default`` is the untagged VLAN that a bridge gives each new port, 0 for none.
    ``by_daemon``: a daemon such as FRR, or a script, brings it up at boot with these addresses;
    ``None`` where that is not seen. ``dhcpcd_ignores``: dhcpcd.conf excludes it. ``served``: its
    IPv4 addresses with a TCP port that is open at no other address.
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


class Bridging(Record):
    """VLANs that a bridge passes on one of its ports (bridge(8)): all, and the untagged one."""

    vlans: tuple[int, ...]
    untagged: int | None
