"""Work out on which NIC and VLAN each of a host's addresses is reached."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Interface, IPv6Interface, ip_interface
from typing import Any

Json = Mapping[str, Any]


@dataclass(frozen=True, slots=True, order=True)
class NicVlan:
    """A NIC of the host, and the VLAN tag on its cable (0: untagged)."""

    nic: str
    vlan: int = 0


@dataclass(frozen=True, slots=True)
class NetworkSegment:
    """An interface that has addresses, and the wires that lead to it.

    ``lease`` is the address that it has from a DHCP server, ``router`` its default IPv4 gateway.
    """

    interface: str
    mac: str
    wires: tuple[NicVlan, ...]
    addresses: tuple[IPv4Interface | IPv6Interface, ...]
    gateways: tuple[str, ...] = ()
    router: str | None = None
    lease: IPv4Interface | None = None


def is_comparable(address: Json) -> bool:
    """Report whether a twin can have this address of ``ip -j address``.

    IPv6 addresses from router advertisements or DHCPv6 are not offered to a twin.
    """
    automatic = address.get("family") == "inet6" and address.get("dynamic")
    return address.get("scope") == "global" and "local" in address and not automatic


def segments_of(
    nics: Collection[str], links: Sequence[Json], routes: Sequence[Json], vlans: Sequence[Json]
) -> tuple[NetworkSegment, ...]:
    """Return the segments behind these NICs, that of the default route first.

    The other arguments are the JSON of ``ip -d address``, ``ip route`` and ``bridge vlan``.
    """
    topology = _InterfaceTopology(nics, {link["ifname"]: link for link in links}, vlans)
    segments = []
    for link in links:
        name = link["ifname"]
        entries = [entry for entry in link.get("addr_info", ()) if is_comparable(entry)]
        wires = tuple(sorted(set(topology.wires(name, 0))))
        if not entries or not wires:
            continue
        own = [route for route in routes if route.get("dev") == name and "gateway" in route]
        defaults = [it["gateway"] for it in own if it["dst"] == "default" and "." in it["gateway"]]
        by_dhcp = any(route.get("protocol") == "dhcp" for route in own)
        leases = [it for it in entries if it.get("dynamic")] or entries[: int(by_dhcp)]
        lease = ip_interface(_cidr(leases[0])) if leases else None
        segments.append(
            NetworkSegment(
                interface=name,
                mac=link["address"],
                wires=wires,
                addresses=tuple(ip_interface(_cidr(entry)) for entry in entries),
                gateways=tuple(dict.fromkeys(route["gateway"] for route in own)),
                router=defaults[0] if defaults else None,
                lease=lease if isinstance(lease, IPv4Interface) else None,
            )
        )
    return tuple(sorted(segments, key=lambda segment: segment.router is None))


def _cidr(entry: Json) -> str:
    return f"{entry['local']}/{entry['prefixlen']}"


@dataclass(frozen=True, slots=True)
class _InterfaceTopology:
    nics: Collection[str]
    links: Mapping[str, Json]
    vlans: Sequence[Json]

    def wires(self, name: str, tag: int) -> Iterator[NicVlan]:
        """Follow a frame with this tag from an interface down to the NICs."""
        link = self.links.get(name, {})
        info = link.get("linkinfo", {})
        kind, data = info.get("info_kind"), info.get("info_data", {})
        ports = [port for port, it in self.links.items() if it.get("master") == name]
        if name in self.nics:
            yield NicVlan(name, tag)
        elif kind in ("vlan", "macvlan", "ipvlan"):
            yield from self.wires(link.get("link", ""), data["id"] if kind == "vlan" else tag)
        elif kind == "bridge" and data.get("vlan_filtering"):
            own = (it["vlan"] for it in self._vlans(name) if "PVID" in it.get("flags", ()))
            vlan = tag or next(own, 1)
            for port in ports:
                for entry in self._vlans(port):
                    if entry["vlan"] <= vlan <= entry.get("vlanEnd", entry["vlan"]):
                        untagged = "Egress Untagged" in entry.get("flags", ())
                        yield from self.wires(port, 0 if untagged else vlan)
        elif kind == "openvswitch":  # only its database knows the ports
            yield from (
                NicVlan(nic, tag)
                for nic in self.nics
                if self.links[nic].get("master") == "ovs-system"
            )
        else:
            for port in ports:
                yield from self.wires(port, tag)

    def _vlans(self, name: str) -> Iterator[Json]:
        return (it for port in self.vlans if port["ifname"] == name for it in port["vlans"])
